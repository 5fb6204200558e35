"""Steps that bring their software, to an image that has neither Python nor R."""

import shutil
from pathlib import Path

from test_workflows import failure, rule, success

CONDA = ["--sdm=conda", "--container-image=lab/tools:1"]


def blobs(lenders):
    return {blob for lender in lenders for blob in (lender.node.data / "library/blobs").iterdir()}


def test_scripts_wrappers_and_code_run_in_their_environments(node, lenders, folder, tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    shutil.copytree(Path(__file__).with_name("conda"), folder, dirs_exist_ok=True)
    said = success(*CONDA, "--tombolo-where=domain=ben")
    assert Path("summary").read_text() == "jq-1.7.1 deployed\n3.12 six 1.16.0\nwrapped 2\n"
    assert Path("benchmark.tsv").read_text().startswith("s\t")
    assert said.count("installing the packages") == 3

    before = blobs(lenders)
    assert "installing the packages" not in success(*CONDA, "--tombolo-where=domain=ben", "--forceall")
    assert sum(blob.stat().st_size for blob in blobs(lenders) - before) < 1_000_000


def test_a_named_environment_is_refused(node):
    rule("output: 'out'", "conda: 'mine'", "shell: 'true'")
    assert "use a YAML file" in failure(*CONDA)
