"""Steps that work out a path above their working folder or linked data, and ignore it if it is missing."""

from pathlib import Path

import pytest
from test_workflows import TOOLS, failure, rule, success


@pytest.fixture(autouse=True)
def batch(folder):
    """A folder elsewhere, of which only one sample is linked."""
    batch = folder.with_name("store") / "batch 7"
    (batch / "s2").mkdir(parents=True)
    for name in ("s2/reads", "FAILED_QC", ".skip", "bad wells.txt", "salaries"):
        (batch / name).touch()
    Path("s2").symlink_to(batch / "s2")
    return batch


@pytest.mark.parametrize("name", ["FAILED_QC", ".skip", "bad wells.txt"])
def test_a_named_file_above_linked_data_is_noticed(node, batch, name):
    rule("input: 's2/reads'", "output: 'out'", TOOLS, f"""shell: '[ -e "s2/../{name}" ] || echo fine >out'""")
    assert f"weren't sent ('{batch / name}')" in failure()
    assert not Path("out").exists()


def test_a_script_that_builds_a_path_above_the_working_folder_is_noticed(node, folder):
    folder.with_name("mask.bed").touch()
    Path("check.py").write_text("import pathlib\nprint((pathlib.Path.cwd().parent / 'mask.bed').exists())\n")
    rule("input: 'check.py'", "output: 'out'", "shell: 'python3 check.py >out'")
    assert f"weren't sent ('{folder.with_name('mask.bed')}')" in failure()


def test_listing_a_folder_above_causes_a_warning_and_shows_no_other_names(node, batch):
    rule("input: 's2/reads'", "output: 'out'", TOOLS, "shell: 'echo s2/../* >out'")
    assert f"listed folders that weren't sent in full ('{batch}')" in success()
    assert Path("out").read_text() == "s2/../s2\n"


def test_a_name_that_is_only_mentioned_causes_no_warning(node):
    rule("input: 's2/reads'", "output: 'out'", TOOLS, "shell: 'echo FAILED_QC >out'")
    assert "warning" not in success()


@pytest.mark.parametrize("home", ["Path.home()", "Path(os.environ['HOME'])"])
def test_a_path_that_starts_at_the_home_folder_causes_a_warning(node, home):
    rule("output: touch('out')", f"run: print(({home} / 'mask.bed').exists())")
    assert "aren't sent ('~')" in success()


def test_a_marker_that_is_named_after_linked_data_is_noticed(node, batch):
    (batch / "s2.failed").touch()
    rule("input: 's2/reads'", "output: touch('out')", TOOLS, """shell: '[ -e "$(realpath s2).failed" ] || true'""")
    assert f"weren't sent ('{batch}/s2.failed')" in failure()


def test_a_path_in_a_sample_sheet_does_not_hide_other_files_in_its_folder(node, folder):
    folder.with_name("qc").mkdir()
    for name in ("report", "bad"):
        (folder.with_name("qc") / name).touch()
    Path("sheet").write_text(f"{folder.parent}/qc/report")
    rule("input: 'sheet'", "output: touch('out')", TOOLS, "shell: '[ -e $(dirname $PWD)/qc/bad ] || true'")
    assert f"weren't sent ('{folder.parent}/qc')" in failure()


def test_a_pattern_above_causes_a_warning_even_if_the_provider_lists_that_folder_too(node):
    rule("output: touch('out')", TOOLS, "shell: 'du -s $TMPDIR/..; cat ../*.bed || true'")
    assert "aren't sent ('../*.bed')" in success()


def test_an_empty_folder_above_can_hold_scratch_files(node, folder):
    folder.with_name("scratch").mkdir()
    rule("output: 'out'", TOOLS, "shell: 'it=$(dirname $PWD)/scratch; mkdir -p $it; echo 1 >$it/a; mv $it/a out'")
    success()
    assert Path("out").read_text() == "1\n"
