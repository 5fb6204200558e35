"""Steps whose files are behind symbolic links."""

import tempfile
from pathlib import Path

import pytest
from lab.commands import run
from test_workflows import TOOLS, failure, rule, success

USER = "container: 'docker://lab/user:1'"


@pytest.fixture(autouse=True)
def store(folder):
    """A folder elsewhere, with a folder for each sample."""
    store = folder.with_name("the store")
    for name in "123":
        (store / name).mkdir(parents=True)
        (store / name / "q").write_text(name)
    return store


def test_links_are_the_same_as_in_a_local_run(node, folder, store):
    Path("raw").mkdir()
    Path("raw/r").write_text("r")
    (folder.parent / "single").write_text("s")
    (folder.parent / "shortcut").symlink_to(store)
    (store / "latest").symlink_to("3")
    links = {"data": "../shortcut", "second": store / "2", "first": "data/1/q", "own": "raw/r", "-s": "../single"}
    links |= {"chain": "-s", "current": "second"}
    for name, target in links.items():
        Path(name).symlink_to(target)
    command = "for it in {input}; do realpath ./$it; readlink ./$it || stat -c %h ./$it; cat ./$it; done >out"
    inputs = "input: 'data/latest/q', 'second/q', 'first', 'own', '-s', 'chain', 'current/q'"
    rule(inputs, "output: 'out'", TOOLS, f"shell: '{command}; readlink data >>out; readlink current >>out'")
    run("snakemake", "--cores=1")
    expected = Path("out").read_text()
    assert "warning" not in success("--force")
    assert Path("out").read_text() == expected


def test_an_unsent_file_is_noticed_after_a_link_has_been_resolved(node, store):
    # SQLite looks for its journal in this way.
    (store / "1/q-wal").touch()
    Path("db").symlink_to(store / "1/q")
    rule("input: 'db'", "output: touch('out')", TOOLS, """shell: '[ -s "$(realpath db)-wal" ] || true'""")
    assert f"weren't sent ('{store}/1/q-wal'): link them into the working folder and add" in failure()


def test_a_pattern_on_the_real_path_of_a_linked_folder_notices_unsent_samples(node, store):
    Path("data").symlink_to(store)
    body = ["output: 'out'", TOOLS, f"""shell: 'cat "{store}"/*/q >out || true'"""]
    rule("input: 'data/1/q', 'data/2/q'", *body)
    assert "weren't sent ('data/3'): add them" in failure()
    rule("input: 'data/1/q', 'data/2/q', 'data/3/q'", *body)
    assert "warning" not in success()
    assert Path("out").read_text() == "123"


@pytest.mark.parametrize("body", ["shell: {!r}", "run: shell({!r})"])
def test_outputs_and_undeclared_files_can_be_written_by_their_real_paths(node, store, body):
    for name in ("data", "results"):
        Path(name).symlink_to(store)
    command = f'cd "{store}"; mkdir -p index; echo i >index/i; echo a >tmp; mv tmp qc/a; echo x >1/q.idx'
    rule("input: 'data/1/q'", "output: directory('data/index'), 'results/qc/a'", body.format(command))
    for arguments in ([], ["--force"]):
        assert "warning" not in success(*arguments)
        assert [(store / it).read_text() for it in ("index/i", "qc/a", "1/q.idx")] == ["i\n", "a\n", "x\n"]


@pytest.mark.parametrize("link, target, name", [("data", ".", "data/1/q"), ("q", "1/q", "q")])
def test_an_input_cannot_be_replaced_by_its_real_path(node, store, link, target, name):
    Path(link).symlink_to(store / target)
    rule(f"input: '{name}'", "output: touch('out')", TOOLS, f"""shell: 'sed -i s/1/x/ "{store}/1/q"'""")
    assert f"changed or deleted its input ('{name}')" in success()
    assert (store / "1/q").read_text() == "1"


def test_new_files_in_a_linked_folder_of_code_are_kept_aside(node):
    Path("pipeline/config").mkdir(parents=True)
    Path("config").symlink_to("pipeline/config")
    rule("output: touch('out')", TOOLS, "shell: 'touch config/auto.yaml'")
    assert "could run as code ('pipeline/config/auto.yaml')" in success()
    assert not Path("config/auto.yaml").exists()


def test_a_linked_script_can_import_its_neighbour_after_a_local_run(node, store):
    Path("scripts").mkdir()
    (store / "__pycache__").mkdir()
    for name, text in {"main.py": "import util; print(util.X)", "util.py": "X = 7"}.items():
        (store / name).write_text(text)
        Path("scripts", name).symlink_to(store / name)
    rule("output: 'out'", "shell: 'python scripts/main.py >out'")
    success()
    assert Path("out").read_text() == "7\n"


def test_linked_data_works_if_the_user_cannot_create_its_real_path(node):
    # Unlike /tmp, this is missing in the image, and only root could create it.
    with tempfile.TemporaryDirectory(dir="/var/tmp") as elsewhere:
        Path(elsewhere, "data").mkdir()
        for name in ("data/a", "b"):
            Path(elsewhere, name).write_text(name)
        for name, target in {"data": "data", "again": "data", "b": "b"}.items():
            Path(name).symlink_to(Path(elsewhere, target))
        command = "cat {input} >out; stat -c %h data/a >data/extra"
        rule("input: 'data/a', 'again/a', 'b'", "output: 'out'", USER, f"shell: '{command}'")
        assert f"other paths at the provider ('{elsewhere}/b', '{elsewhere}/data')" in success()
        assert Path("out").read_text() == "data/adata/ab"
        assert Path("data/extra").read_text() == "1\n"


def test_a_link_to_the_folder_above_works_with_a_warning(node, folder, store):
    Path("up").symlink_to("..")
    folder.with_name("a").write_text("a")
    command = "cat {input:q} >{output}"
    rule(f"input: 'up/a', 'up/{store.name}/1/q'", "output: 'up/out'", TOOLS, f"shell: '{command}'")
    assert f"other paths at the provider ('{folder}/up')" in success()
    assert folder.with_name("out").read_text() == "a1"
