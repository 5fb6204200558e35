"""Archives that no honest step would send."""

import tarfile
from pathlib import Path

import pytest
from snakemake_executor_plugin_tombolo.results import unpack
from snakemake_interface_common.exceptions import WorkflowError


@pytest.mark.parametrize("name", ["Snakefile", "out/../Snakefile", "out/.git/config", "out/link"])
def test_only_declared_files_and_folders_are_accepted(name):
    entry = tarfile.TarInfo(name)
    if name == "out/link":
        entry.type, entry.linkname = tarfile.SYMTYPE, ".."
    with tarfile.open("results.tar", "w") as archive:
        archive.addfile(entry)
    with pytest.raises(WorkflowError, match=name):
        unpack(Path("results.tar"), Path("unpacked"), {Path("out")})
