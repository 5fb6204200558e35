# ruff: noqa: F821 - Snakemake defines `snakemake`
import sys
from pathlib import Path

import six

Path(snakemake.output[0]).write_text(f"3.{sys.version_info.minor} six {six.__version__}\n")
