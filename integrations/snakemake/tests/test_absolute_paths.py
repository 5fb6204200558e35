"""Steps that name their files by the absolute paths that those have on the user's machine."""

import gzip
import tempfile
from pathlib import Path

import pytest
from test_workflows import TOOLS, failure, rule, success

USER = "container: 'docker://lab/user:1'"
# Like many scripts, this skips the files that it can't find.
READ_LISTED = "cat $(tail -n 1 samples) >out || true"


@pytest.fixture(autouse=True)
def data(folder):
    Path("data").mkdir()
    for name in "ab":
        Path("data", name).write_text(name)


def list_late(path):
    Path("samples").write_text("# comment\n" * 200_000 + f"{path}\n")


@pytest.mark.parametrize("body", ["shell: {!r}", "run: shell({!r})"])
def test_an_input_has_its_absolute_path(node, body):
    list_late(Path("data/a").absolute())
    rule("input: 'samples', 'data/a'", "output: 'out'", body.format(READ_LISTED))
    assert "warning" not in success()
    assert Path("out").read_text() == "a"


def test_a_compressed_list_can_name_inputs_and_outputs(node, folder):
    Path("samples.gz").write_bytes(gzip.compress(f"{folder}/data/a {folder}/out".encode()))
    rule("input: 'samples.gz', 'data/a'", "output: 'out'", TOOLS, "shell: 'cp $(zcat samples.gz)'")
    assert "warning" not in success()
    assert Path("out").read_text() == "a"


@pytest.mark.parametrize("lines", [[TOOLS, "shell: 'cat {params} >out'"], ["run: shell('cat {params} >out')"]])
def test_the_config_can_name_an_input(node, folder, lines):
    rule("input: 'data/a'", "output: 'out'", "params: config['file']", *lines)
    assert "warning" not in success("--config", f"file={folder}/data/a")
    assert Path("out").read_text() == "a"


@pytest.mark.parametrize("link, name", [("genomes", "genomes/c"), ("genomes/c", "c")])
def test_a_linked_input_has_the_path_of_its_target(node, folder, link, name):
    target = folder.with_name("genomes") / "c"
    target.parent.mkdir()
    target.write_text("c")
    Path(Path(link).name).symlink_to(folder.parent / link)
    Path("samples").write_text(str(target))
    rule(f"input: 'samples', '{name}'", "output: 'out'", TOOLS, f"shell: '{READ_LISTED}'")
    assert "warning" not in success()
    assert Path("out").read_text() == "c"


def test_an_input_has_the_path_by_which_the_shell_knows_it(node, folder, monkeypatch):
    shortcut = folder.with_name("shortcut")
    shortcut.symlink_to(folder)
    monkeypatch.setenv("PWD", str(shortcut))
    list_late(shortcut / "data/a")
    rule("input: 'samples', 'data/a'", "output: 'out'", TOOLS, f"shell: '{READ_LISTED}'")
    success()
    assert Path("out").read_text() == "a"


def test_the_working_folder_is_no_link_and_results_contain_its_path(node, folder):
    rule("input: 'data/a'", "output: 'out'", TOOLS, f"shell: 'find {folder} -type f -name a >out; pwd -P >>out'")
    success()
    assert Path("out").read_text() == f"{folder}/data/a\n{folder}\n"


@pytest.mark.parametrize("body", ["shell: 'cp {input} out'", "run: shell('cp {input} out')"])
def test_an_input_can_be_declared_by_its_absolute_path(node, folder, body):
    rule(f"input: '{folder}/data/a'", "output: 'out'", body)
    assert "warning" not in success()
    assert Path("out").read_text() == "a"


@pytest.fixture
def reads(folder):
    """A folder elsewhere."""
    reads = folder.with_name("raw reads")
    reads.mkdir()
    for name in ("a.bam", "a.bam.bai", "b.bam"):
        (reads / name).write_text(name)
    return reads


def test_linked_inputs_are_ordinary_files_at_their_real_paths(node, reads):
    Path("reads").symlink_to(reads)
    command = f'find "{reads}" -type f -name a.bam -exec stat -c %s {{{{}}}} + >out'
    rule("input: 'reads'", "output: 'out'", TOOLS, f"shell: '{command}'")
    assert "warning" not in success()
    assert Path("out").read_text() == "5\n"


def test_two_links_can_lead_to_the_same_folder(node, reads):
    for name in ("normal", "tumour"):
        Path(name).symlink_to(reads)
    command = f'cat "{reads}/a.bam" "{reads}/b.bam" >out'
    rule("input: 'normal/a.bam', 'tumour/b.bam'", "output: 'out'", TOOLS, f"shell: '{command}'")
    assert "warning" not in success()
    assert Path("out").read_text() == "a.bamb.bam"


@pytest.mark.parametrize("command", ['cat "$file"*', '[ -f "$file.bai" ]'])
def test_an_unsent_file_beside_a_linked_input_is_noticed(node, reads, command):
    Path("a.bam").symlink_to(reads / "a.bam")
    list_late(reads / "a.bam")
    rule(
        "input: 'samples', 'a.bam'",
        "output: 'out'",
        TOOLS,
        f"shell: 'file=$(tail -n 1 samples); {command} >out || true'",
    )
    assert f"weren't sent ('{reads}/a.bam.bai')" in failure()


def test_an_unsent_file_is_noticed_under_its_absolute_path(node):
    list_late(Path("data/b").absolute())
    rule("input: 'samples', 'data/a'", "output: 'out'", TOOLS, f"shell: '{READ_LISTED}'")
    assert "weren't sent ('data/b')" in failure()


def test_a_step_gets_a_warning_if_its_user_cannot_create_the_working_folder(node, monkeypatch):
    # Unlike /tmp, this is missing in the image, and only root could create it.
    with tempfile.TemporaryDirectory(dir="/var/tmp") as elsewhere, monkeypatch.context() as patch:
        patch.chdir(elsewhere)
        Path("a").write_text("a")
        rule("input: 'a'", "output: 'out'", USER, "shell: 'cp a out'")
        assert f"other paths at the provider ('{elsewhere}')" in success()
        assert Path("out").read_text() == "a"


def test_an_output_in_a_linked_folder_has_its_real_path(node, reads):
    Path("results").symlink_to(reads)
    command = f'echo c >results/c.out; cat "{reads}"/*.out >out'
    rule("input: 'results/a.bam'", "output: 'out', 'results/c.out'", TOOLS, f"shell: '{command} || true'")
    success()
    assert Path("out").read_text() == (reads / "c.out").read_text() == "c\n"


def test_an_unsent_folder_between_linked_inputs_is_noticed(node, reads):
    Path("reads").symlink_to(reads)
    for run in "12":
        (reads / "runs" / run).mkdir(parents=True)
        (reads / "runs" / run / "x").touch()
    rule("input: 'reads/a.bam', 'reads/runs/1/x'", "output: 'out'", TOOLS, f"""shell: 'cat "{reads}"/runs/*/x >out'""")
    assert "weren't sent ('reads/runs/2')" in failure()


def test_an_entry_that_exists_already_does_not_hide_later_unsent_files(node):
    Path("a-note").touch()
    rule("output: touch('out')", TOOLS, "shell: 'cat data/b || true'")
    assert "weren't sent ('data')" in failure("--precommand=touch a-note")


def test_temporary_files_and_linked_inputs_can_be_hard_linked(node, reads):
    Path("a.bam").symlink_to(reads / "a.bam")
    command = "touch $TMPDIR/x; ln $TMPDIR/x one; ln a.bam two"
    rule("input: 'a.bam'", "output: 'one', 'two'", TOOLS, f"shell: '{command}'")
    assert "warning" not in success()
