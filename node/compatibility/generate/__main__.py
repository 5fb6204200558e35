"""Writes the compile test for the public API of a release to node/compatibility/src."""

import argparse
import re
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from . import GenerationError, release


def main() -> None:
    parser = argparse.ArgumentParser(prog="python3 -m node.compatibility.generate", description=__doc__)
    parser.add_argument("version", help="the version of the release, such as 0.4")
    parser.add_argument("checkout", type=Path, help="a Git checkout of the release")
    options = parser.parse_args()
    if not re.fullmatch(r"\d+(\.\d+)+", options.version):
        parser.error(f"{options.version} is not a version such as 0.4")
    folder = release.SOURCES / f"v{options.version.replace('.', '_')}"
    if folder.exists():
        parser.error(f"{folder} exists, and the test of a release never changes")

    checkout = options.checkout.resolve()
    commit = subprocess.check_output(["git", "rev-parse", "--short=8", "HEAD"], cwd=checkout, text=True).strip()
    with TemporaryDirectory() as scratch:
        files = release.files(checkout, f"version {options.version} (commit {commit})", Path(scratch))
    folder.mkdir()
    for name, text in files.items():
        (folder / name).write_text(text)
    print(files["coverage.txt"], end="")


if __name__ == "__main__":
    try:
        main()
    except (GenerationError, OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"error: {error}")
