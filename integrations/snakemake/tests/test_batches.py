"""Steps that are ready together, and share containers."""

import os
import re
import shutil
import signal
import tempfile
from pathlib import Path

import pytest
from lab.commands import PATIENCE, attempt, eventually
from test_workflows import TOOLS, contents, failure, rule, started, success, wait_at_gate

USER = "container: 'docker://lab/user:1'"
# Ben's loan then has room for one container.
ONE_SLOT = ["--jobs=20", "--keep-going", "--tombolo-where=domain=ben"]
WHOLE_LOAN = "threads: 2"
GATE = "mkfifo /tmp/gate; cat /tmp/gate"


def open_gate(lender, process):
    wait_at_gate(lender, process)
    lender.in_guest("exec 3>/tmp/gate; rm /tmp/gate")


def test_steps_that_are_ready_together_share_a_container(node):
    rule(
        "output: '{x}'",
        WHOLE_LOAN,
        TOOLS,
        "shell: 'readlink /proc/1/ns/pid >{output}; cut -d\" \" -f22 /proc/1/stat >>{output}'",
    )
    assert "warning" not in success(*ONE_SLOT, *"abcd")
    assert len({Path(it).read_text() for it in "abcd"}) == 1
    assert not os.listdir(".snakemake/tombolo")


def test_each_step_has_the_files_and_attempts_of_a_local_run(node, folder):
    Path("data").mkdir()
    for name in ("common", *map(str, range(14))):
        Path("data", name).write_text(name)
        Path("data", name).chmod(0o751)
        os.utime(Path("data", name), (0, 1_234_567_890))
    # Tombolo would stop a job whose first ten tasks fail.
    command = (
        "echo attempt {resources.n} of {wildcards.x} | tee {log}; /usr/bin/find {input} -printf '%m %T@ ' >{output}; "
        "cat {input} >>{output}; [ {wildcards.x} = 13 -o {wildcards.x}{resources.n} = 122 ] || exit 1{wildcards.x}"
    )
    lines = ["input: 'data/common', 'data/{x}'", "output: 'out/{x}'", "log: 'logs/{x}'", "retries: 1", TOOLS]
    rule(*lines, "resources: n=lambda wildcards, attempt: attempt", f"shell: {command!r}")
    local, targets = shutil.copytree(folder, folder.with_name("local")), [f"out/{it}" for it in range(14)]
    expected = attempt("snakemake", "--cores=2", "--keep-going", *targets, cwd=local).stdout.splitlines()
    said = failure("--jobs=20", "--keep-going", *targets)
    assert sorted(re.findall(r"(?m)^attempt .*", said)) == sorted(expected)
    assert contents(folder) == contents(local)
    assert "exited with code 17" in said
    assert sorted(it.read_text() for it in Path(".snakemake/tombolo").glob("*.log")) == sorted(
        f"{it}\n" for it in expected if it not in ("attempt 1 of 13", "attempt 2 of 12")
    )


@pytest.fixture
def top(monkeypatch):
    """Moves the project out of /tmp and /var/tmp, which Tombolo itself resets."""
    with tempfile.TemporaryDirectory(dir="/srv") as top, monkeypatch.context() as patch:
        Path(top, "project").mkdir()
        patch.chdir(Path(top, "project"))
        yield Path(top)


@pytest.mark.parametrize("image", [TOOLS, USER])
def test_no_step_sees_the_files_of_another(node, top, image):
    for name in "abc":
        (top / f"own-{name}").write_text(name)
        Path(f"{name}.in").symlink_to(top / f"own-{name}")
    look = "find / -path /proc -prune -o -path /sys -prune -o -name 'own-*' -type f -print 2>/dev/null || true"
    litter = "mkdir $it/d$$ && touch $it/d$$/own-x && chmod 500 $it/d$$ || true"
    command = f"({look}) | sed 's|.*/||' >{{output}}; for it in . .. /tmp $TMPDIR ~ /; do {litter}; done"
    rule("input: '{x}.in'", "output: '{x}.seen'", WHOLE_LOAN, image, f"shell: {command!r}")
    said = success(*ONE_SLOT, "a.seen", "b.seen", "c.seen")
    assert [Path(f"{it}.seen").read_text() for it in "abc"] == ["own-a\n", "own-b\n", "own-c\n"]
    assert "3 steps share" in said
    assert "starts again" not in said
    assert ("other paths" in said) == (image == USER)


def test_a_result_arrives_while_the_batch_runs_and_ctrl_c_removes_the_rest(node, lenders):
    rule("output: touch('{x}.out')", WHOLE_LOAN, TOOLS, f"shell: '{GATE}'")
    with started(*ONE_SLOT, "a.out", "b.out", "c.out") as process:
        open_gate(lenders[0], process)
        eventually(lambda: list(Path().glob("*.out")))
        wait_at_gate(lenders[0], process)
        assert node("job", "list").count("smk-one") == 1
        os.killpg(process.pid, signal.SIGINT)
        assert process.wait(PATIENCE) != 0
    eventually(lambda: not lenders[0].guests())
    assert len(list(Path().glob("*.out"))) == 1
    assert not os.listdir(".snakemake/tombolo")


def test_a_step_that_runs_out_of_memory_fails_alone_and_leaves_nothing_behind(node, top):
    command = "echo sees *; touch {output}; [ {output} = a ] || tail /dev/zero"
    rule("output: '{x}'", "resources: mem_mb=256", WHOLE_LOAN, TOOLS, f"shell: '{command}'")
    said = failure(*ONE_SLOT, *"abc")
    assert len(re.findall(r"(?m)^smk-\S+ exited with code 137: raise the rule's `mem_mb`", said)) == 2
    assert re.findall(r"(?m)^sees .*", said) == ["sees Snakefile"] * 3
    assert "starts again" not in said
    assert "other paths" not in said
    assert [Path(it).exists() for it in "abc"] == [True, False, False]


def test_each_step_has_its_own_resources(node):
    command = "cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes >{output} || true"
    rule("output: '{mb}.{x}'", "resources: mem_mb=lambda it: int(it.mb)", TOOLS, f"shell: '{command}'")
    names = ["300.a", "300.b", "400.a", "400.b"]
    assert success("--jobs=4", *names).count("2 steps share") == 2
    assert [round(int(Path(it).read_text()) / 10**6) for it in names] == [300, 300, 400, 400]


def test_a_step_that_leaves_a_daemon_succeeds_as_in_a_local_run(node):
    rule("output: touch('{x}')", TOOLS, "shell: 'if [ {output} = b ]; then setsid sleep 600 >/dev/null 2>&1 & fi'")
    assert success("a", "b").count("starts again") == 1


def test_a_file_that_cannot_be_sent_only_fails_its_own_step(node):
    Path("a.in").write_text("a")
    shutil.copy(next(Path(node.environment["TOMBOLO_DATA_DIR"]).glob("*.key")), "b.in")
    rule("input: '{x}.in'", "output: touch('{x}.out')", TOOLS, "shell: 'cat {input} >/dev/null'")
    failure("--keep-going", "a.out", "b.out")
    assert [it.name for it in Path().glob("*.out")] == ["a.out"]


def test_a_variable_with_braces_keeps_its_value(node, monkeypatch):
    monkeypatch.setenv("WORD", "{step} {#}")
    rule("output: '{x}'", TOOLS, """shell: 'echo "$WORD" >{output}'""")
    success("a", "b", "--envvars", "WORD")
    assert {Path(it).read_text() for it in "ab"} == {"{step} {#}\n"}


def test_steps_that_fit_nowhere_fail_with_the_reason(node):
    rule("output: touch('{x}')", "resources: mem='9TB'", TOOLS, "shell: 'true'")
    said = failure("--tombolo-wait=5s", "a", "b")
    assert len(re.findall(r"(?m)^smk-one-\w+: .*memory.*; exited with code 125", said)) == 2
    assert "job retry" not in said


def test_a_large_file_is_sent_once_for_the_steps_that_share_it(fake_tombolo, tmp_path):
    fake_tombolo(f"find -L bundle -type f -size +1024k | wc -l >>{tmp_path}/sent; [[ $* = *--detach* ]]")
    for name in ("index", "a.in", "b.in"):
        Path(name).write_bytes(bytes(2 << 20))
    rule("input: lambda it: 'index' if it.x.isdigit() else f'{it.x}.in'", "output: '{x}.out'", "shell: 'true'")
    failure("--jobs=9", *(f"{it}.out" for it in "123ab"))
    assert (tmp_path / "sent").read_text().split() == ["1", "1", "1"]


def test_the_steps_of_an_interrupted_batch_run_elsewhere(node, lenders, request):
    ben, carla = lenders
    carla("lend", "--pause")
    request.addfinalizer(lambda: [it("lend", "--resume") for it in lenders])
    rule("output: '{x}.out'", WHOLE_LOAN, TOOLS, f"shell: 'echo started >>{{output}}; {GATE}'")
    with started("a.out", "b.out") as process:
        wait_at_gate(ben, process)
        ben("lend", "--pause")
        carla("lend", "--resume")
        for _ in range(2):
            open_gate(carla, process)
        assert process.wait(PATIENCE) == 0
    assert [Path(f"{it}.out").read_text() for it in "ab"] == ["started\n"] * 2
