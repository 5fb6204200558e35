"""Steps that name their files by the absolute paths that those have on the user's machine."""

import gzip
import os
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


def test_inputs_join_a_folder_that_the_image_has_too(node):
    rule("input: 'samples'", "output: 'out'", TOOLS, f"shell: '{READ_LISTED}'")
    with tempfile.NamedTemporaryFile("w", dir="/tmp") as file:
        print("c", end="", file=file, flush=True)
        Path("scratch").symlink_to("/tmp")
        list_late(file.name)
        success("--tombolo-send", f"scratch/{os.path.basename(file.name)}")
    assert Path("out").read_text() == "c"


def test_an_unsent_file_is_noticed_under_its_absolute_path(node):
    list_late(Path("data/b").absolute())
    rule("input: 'samples', 'data/a'", "output: 'out'", TOOLS, f"shell: '{READ_LISTED}'")
    assert "weren't sent ('data/b')" in failure()


def test_a_step_fails_if_its_user_cannot_create_a_path_that_it_names(node, monkeypatch):
    # Unlike /tmp, this is missing in the image, and only root could create it.
    with tempfile.TemporaryDirectory(dir="/var/tmp") as elsewhere, monkeypatch.context() as patch:
        patch.chdir(elsewhere)
        Path("a").write_text("a")
        rule("input: 'samples', 'a'", "output: 'out'", USER, f"shell: '{READ_LISTED}'")
        list_late(f"{elsewhere}/a")
        assert f"'samples' names {elsewhere}" in failure()
        assert not Path("out").exists()
        list_late("a")
        assert "absolute paths" in success()
        assert Path("out").read_text() == "a"
