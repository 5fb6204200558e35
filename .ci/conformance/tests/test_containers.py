"""How a container starts, and the commands that work inside it."""

import os
import re

import pytest
from lab.commands import eventually, run

ONE = "services: {main: {image: @tools}}"


def test_an_image_serves_at_a_local_port(mira):
    mira("submit", "--name", "app", "--image", mira.image("nginx"), "--port", "80", "--timeout", "3m")
    assert eventually(lambda: run("curl", "-sSf", mira.address())) == "welcome"


def test_the_entrypoint_of_the_image_gets_the_command(mira):
    mira.submit("services: {main: {image: @greeter, command: [compose]}}")
    assert eventually(lambda: re.findall("hello .*", mira("logs", "app"))) == ["hello compose"]


def test_a_log_outlives_restart_stop_and_start(mira):
    script = "trap 'echo down; exit' TERM; echo up; sleep 999 & wait"
    mira.submit(f'services: {{main: {{image: @tools, command: [sh, -c, "{script}"]}}}}')

    def runs() -> list[str]:
        return re.findall("(?m)^(?:up|down)$", mira("logs", "app"))

    eventually(lambda: runs() == ["up"])
    mira("restart", "app")
    eventually(lambda: runs() == ["up", "down", "up"])
    mira("stop", "app")
    assert runs() == ["up", "down", "up", "down"]
    mira("start", "app")
    eventually(lambda: runs() == ["up", "down", "up", "down", "up"])


def test_a_restart_of_the_lender_repeats_no_line_of_an_earlier_run(borrow, lender_with):
    lender = lender_with("docker")
    mira = borrow(lender)
    mira.submit('services: {main: {image: @tools, command: [sh, -c, "trap exit TERM; echo up; sleep 999 & wait"]}}')

    def lines() -> list[str]:
        return re.findall("(?m)^(?:up|later)$", mira("logs", "app"))

    eventually(lambda: lines() == ["up"])
    mira("stop", "app")
    mira("start", "app")
    eventually(lambda: lines() == ["up", "up"])

    lender("node", "stop")
    lender("node", "start")
    eventually(lambda: mira.sh("main", "echo later >/proc/1/fd/1") == "")
    eventually(lambda: "later" in lines())
    assert lines() == ["up", "up", "later"]


def test_the_image_names_the_user(mira):
    mira.submit("services: {main: {image: @dev}}")
    assert mira.sh("main", "stat -c %U:%G /proc/1; pwd") == "dev:dev\n/home/dev"


def test_a_service_names_its_user(mira):
    mira.submit("services: {main: {image: @tools, user: postgres}}")
    assert mira.sh("main", "stat -c %U:%G /proc/1") == "postgres:postgres"


def test_a_missing_program_is_named(mira):
    mira.submit("services: {main: {image: @tools, command: [pyton3]}}", wait=False)
    eventually(lambda: re.search("pyton3.*not found", mira("intents", "show", "app")))


def test_a_service_has_more_than_the_usual_shared_memory(mira):
    mira.submit(ONE)
    assert mira.sh("main", "dd if=/dev/zero of=/dev/shm/large bs=1M count=100; echo $?") == "0"


def test_a_service_may_run_set_user_id_programs(mira):
    mira.submit("services: {main: {image: @dev}}")
    assert mira.sh("main", "grep NoNewPrivs /proc/1/status").split() == ["NoNewPrivs:", "0"]


def test_exec_passes_on_input_output_and_the_exit_code(mira):
    mira.submit(ONE)
    result = mira.attempt("exec", "app", "--", "sh", "-c", "cat; echo problem >&2; exit 7", input="text")
    assert (result.stdout, result.stderr, result.returncode) == ("text", "problem\n", 7)


@pytest.mark.differs("kubernetes", "The command is refused.", "Kubernetes' `exec` always uses the container's user.")
def test_exec_chooses_a_user(mira):
    """`exec --user` runs a command as another user."""
    mira.submit(ONE)
    assert mira.attempt("exec", "app", "--user", "dev", "--", "id", "-un").stdout == "dev\n"


@pytest.mark.differs(
    "kubernetes",
    "The command is refused.",
    "A container that is added to a running pod can't have limits, and can't be removed again.",
)
def test_exec_starts_a_one_off_container(mira):
    """`exec --new` runs a command in a one-off container."""
    mira.submit(ONE)
    assert mira.attempt("exec", "app", "--new", "--", "echo", "new").stdout == "new\n"


def test_cp_copies_a_folder_into_a_container(mira):
    mira.submit("services: {main: {image: @dev}}")
    mira.write("tools/bin/hello", "#!/bin/sh\necho hello")
    (mira.folder / "tools/bin/hello").chmod(0o755)
    mira("cp", "tools", "app:/home/dev")
    assert mira.sh("main", "tools/bin/hello; stat -c %U tools/bin/hello") == "hello\ndev"


def test_cp_copies_a_folder_out_of_a_container(mira):
    mira.submit(ONE)
    digest = mira.sh("main", "cd /srv; head -c 5000000 /dev/urandom >large; ln -s large link; md5sum large")
    mira("cp", "app:/srv", "copy")
    assert run("md5sum", "large", cwd=mira.folder / "copy") == digest
    assert os.readlink(mira.folder / "copy/link") == "large"


@pytest.mark.differs(
    "kubernetes",
    "[Some workloads need `tar`](../guides/exec.md#copy-files) in their image.",
    "Kubernetes has no call that copies files, so a program in the container must do it.",
)
def test_cp_needs_no_tar_in_the_image(mira):
    """`cp` works with any image."""
    mira.submit(ONE)
    mira.sh("main", "rm /bin/tar")
    assert mira.attempt("cp", "app:/srv/index.html", "page").returncode == 0
    assert mira.read("page") == "welcome"


@pytest.mark.differs(
    "kubernetes",
    "The service starts with the files of its image.",
    "Kubernetes never starts a container twice: it creates a new one.",
)
def test_files_outside_of_volumes_survive_a_restart(mira):
    """Files outside of volumes survive a restart."""
    mira.submit(ONE)
    mira.sh("main", "echo changed >/srv/index.html")
    mira.restart("main")
    assert mira.sh("main", "cat /srv/index.html") == "changed"


@pytest.mark.differs(
    "kubernetes",
    "The files are lost, and `cp` only reads volumes.",
    "Kubernetes never starts a container twice: it creates a new one.",
)
def test_files_outside_of_volumes_survive_an_exit(mira):
    """Files outside of volumes survive an exit, and `cp` reads them."""
    script = "echo run >>/tmp/runs; cat /tmp/runs; exit 1"
    mira.submit(f"services: {{main: {{image: @tools, command: [sh, -c, '{script}']}}}}", wait=False)
    assert mira.attempt("wait", "app").returncode != 0
    assert mira.attempt("cp", "app:/tmp/runs", "runs").returncode == 0
    assert mira.read("runs") == "run"
    eventually(lambda: mira("start", "app"))
    eventually(lambda: mira("logs", "app").split().count("run") == 3)


def test_a_log_has_all_of_many_short_lines(mira):
    # A busy containerd drops what is still in a container's pipes two seconds after its exit, also for `kubectl logs`.
    command = "seq 100000; yes $(seq -s - 50) | head -n 2000"
    mira.submit(f"services: {{main: {{image: @tools, command: [sh, -c, '{command}']}}}}", wait=False)
    mira("wait", "app")
    # A provider may add lines of its own.
    numbers = [line for line in mira("logs", "app").splitlines() if line.isdigit()]
    assert numbers == [str(number) for number in range(1, 100001)]


def test_the_owner_s_work_preempts_a_guest_which_saves_and_returns(mira, lender):
    mira.submit("""
        services:
          main:
            image: @tools
            cpus: 0.5
            command: [sh, -c, "trap 'echo saved >/data/note; exit' TERM; idle & wait"]
            volumes: [data:/data]
        volumes: {data: }
    """)
    lender.work()
    assert eventually(lambda: mira.sh("main", "cat /data/note")) == "saved"
