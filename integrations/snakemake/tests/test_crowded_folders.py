"""Steps beside many files that aren't sent."""

import os
import shutil
import tarfile
from pathlib import Path

import pytest
from lab.commands import run
from test_workflows import TOOLS, contents, failure, kept, rule, success

ODD_NAMES = ["-n", ".hidden", "it's $(id) *", "two\nlines", os.fsdecode(b"\xe4")]


def fill(folder, count):
    folder.mkdir(exist_ok=True)
    for name in (*range(count), *ODD_NAMES):
        (folder / str(name)).write_text("sample")


@pytest.fixture(autouse=True)
def data(folder):
    fill(Path("data"), 200)


def test_a_step_sends_only_the_names_of_many_other_files(fake_tombolo, tmp_path):
    fake_tombolo(f"cp -rL bundle {tmp_path}/sent; exit 125")
    rule("input: 'data/1'", "output: 'out'", "shell: 'true'")

    def sent():
        failure()
        files = [it for it in (tmp_path / "sent").rglob("*") if it.is_file()]
        links = sum(len(tarfile.open(it).getnames()) for it in files if it.suffix == ".tar")  # noqa: SIM115
        size = sum(it.stat().st_size for it in files)
        shutil.rmtree(tmp_path / "sent")
        return links, size

    links, size = sent()
    fill(Path("data"), 2000)
    names = sum(len(f"{it}\n") for it in range(200, 2000))
    more_links, more_size = sent()
    assert more_links == links
    assert more_size < size + 2 * names


@pytest.mark.parametrize("image", [TOOLS, "container: 'docker://lab/user:1'"])
def test_the_files_are_those_of_a_local_run(node, folder, image):
    fill(Path("data"), 3500)
    fill(Path(), 100)
    Path("data/empty").mkdir()
    listing = "export LC_ALL=C; echo data/* data/.h* [0-9]* >out; ls -l data >/dev/null"
    command = f"{listing}; cat data/1 >data/1.bai; mkdir data/new; touch data/new/a data/empty/b extra"
    rule("input: 'data/1'", "output: 'out'", image, f"shell: {command!r}")
    local = shutil.copytree(folder, folder.with_name("local"))
    run("snakemake", "--cores=1", cwd=local)
    assert all("other paths" in it for it in success().splitlines() if "warning" in it)
    assert contents(folder) == contents(local)


@pytest.mark.parametrize(
    "command, named",
    [
        ("[ -f data/$((6*7)) ]; cat data/it*", """"data/it's $(id) *", 'data/42'"""),
        ("cat data/19?", "'data/190', 'data/191', 'data/192', 'data/193', 'data/194' and 5 more"),
    ],
)
def test_a_step_that_tolerates_unsent_files_fails(node, command, named):
    rule("input: 'data/1'", "output: touch('out')", TOOLS, f"shell: {f'({command}) || true'!r}")
    assert f"weren't sent ({named})" in failure()
    assert not Path("out").exists()


def test_an_unsent_file_beside_a_linked_input_is_noticed(node, folder):
    store = folder.with_name("store")
    fill(store, 200)
    Path("linked").symlink_to(store / "1")
    rule("input: 'linked'", "output: touch('out')", TOOLS, """shell: '[ -s "$(realpath linked)7" ] || true'""")
    assert f"weren't sent ('{store}/17')" in failure()


def test_a_step_cannot_change_other_files_or_its_input(node):
    command = "echo a >data/2; echo b >new; mv new data/3; printf c >data/1; ln -s .. data/up"
    rule("input: 'data/1'", "output: touch('out')", TOOLS, f"shell: '{command}'")
    said = success()
    assert "would overwrite others ('data/2', 'data/3')" in said
    assert "changed or deleted its input ('data/1')" in said
    assert "can't come back ('data/up')" in said
    assert [kept(f"data/{it}") for it in "123"] == [["c"], ["a\n"], ["b\n"]]
    assert {Path("data", it).read_text() for it in "123"} == {"sample"}
