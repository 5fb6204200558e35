"""What needs care when Docker keeps its images in containerd, as new installations do."""

import itertools
import shutil
import subprocess

import pytest
from lab.commands import PATIENCE, eventually
from lab.lenders import CORES
from lab.nodes import WAIT

NUMBERS = itertools.count(1)


@pytest.fixture
def machine(lender_with):
    machine = lender_with("containerd")
    machine.node.attempt("node", "start")
    yield machine
    for intent in machine.node.json("intents"):
        machine("delete", intent["id"], "--delete-data", *WAIT)


def build(machine, name, script="true"):
    """Builds an image whose file /version has a new number. Returns that number."""
    version = str(next(NUMBERS))
    context = machine.node.folder / "context"
    (context / "bin").mkdir(parents=True, exist_ok=True)
    shutil.copy("/bin/busybox", context / "bin")
    steps = ["FROM scratch", "COPY bin /bin", 'RUN ["/bin/busybox", "--install", "/bin"]']
    (context / "Dockerfile").write_text("\n".join([*steps, f"RUN {script} && echo {version} >/version"]))
    machine.engine("build", "--network=none", "--tag", name, str(context))
    return version


def serve(machine, image):
    """Starts a server on the machine's own node, which writes a note outside of volumes."""
    idle = ["sh", "-c", "trap exit TERM; sleep 1d & wait"]
    machine("submit", "--name", "own", "--image", image, *WAIT, "--", *idle)
    machine("exec", "own", "--", "sh", "-c", "echo kept >/note")


def version_and_note(machine):
    return eventually(lambda: machine("exec", "own", "--", "cat", "/version", "/note")).split()


def own_tags(machine, image):
    """Returns the tags that the node has given to an image."""
    tags = machine.engine("image", "inspect", '--format={{join .RepoTags " "}}', image).split()
    return [tag for tag in tags if tag.startswith("tombolo.invalid/")]


@pytest.mark.parametrize("name", ["notes", "team/notes"])
def test_a_server_keeps_its_image_through_a_rebuild(machine, name):
    version = build(machine, name)
    serve(machine, name)
    build(machine, name)
    machine("node", "stop")
    machine("node", "start")
    assert version_and_note(machine) == [version, "kept"]
    assert machine("exec", "--new", "own", "--", "cat", "/version") == version


def test_a_server_whose_image_is_gone_survives_restarts(machine):
    version = build(machine, "lost")
    serve(machine, "lost")
    machine("node", "stop")
    for tag in own_tags(machine, "lost"):
        machine.engine("rmi", tag)
    build(machine, "lost")
    machine("node", "start")
    assert version_and_note(machine) == [version, "kept"]
    machine("stop", "own")
    machine("start", "own", *WAIT)
    assert version_and_note(machine) == [version, "kept"]


def test_a_queued_job_keeps_its_image_until_it_is_deleted(machine):
    build(machine, "blocker")
    version = build(machine, "model")
    first = machine.engine("image", "inspect", "--format={{.Id}}", "model")
    machine("submit", "--name", "blocker", "--image", "blocker", "--cpu", CORES, *WAIT, "--", "sleep", "1d")
    job = ["job", "run", "--name", "next", "--image", "model", "--wait", "10m", "--", "cat", "/version"]
    node = machine.node
    with subprocess.Popen([node.program, *job], cwd=node.folder, env=node.environment, stdout=subprocess.PIPE) as run:
        try:
            eventually(lambda: "next" in machine("job", "list"))
            build(machine, "model")
            machine("delete", "blocker")
            assert run.communicate(timeout=PATIENCE)[0].decode().strip() == version
        finally:
            run.kill()
    machine("delete", "next")
    eventually(lambda: first not in machine.engine("images", "--all", "--quiet", "--no-trunc"))


def test_a_loan_counts_the_unpacked_size_of_an_image(machine, borrow):
    mira = borrow(machine, terms=("--storage", "64Mi"))
    build(machine, "table", "head -c 100000000 /dev/zero >/table")
    machine.engine("save", "--output", str(mira.folder / "table.tar"), "table")
    machine.engine("rmi", "table")
    result = mira.attempt("submit", "--name", "app", "--image", "./table.tar", *WAIT, "--", "sleep", "1d")
    assert result.returncode
    assert "storage limit is 64Mi" in result.stdout + result.stderr


def test_an_export_repeats_a_failed_pause(machine, borrow):
    mira = borrow(machine)
    mira.submit("{services: {main: {image: @tools, volumes: [data:/data]}}, volumes: {data: }}")
    mira.sh("main", "echo precious >/data/note")
    failures = [machine.engine.folder / f"{number}.failure" for number in range(2)]
    for failure in failures:
        failure.touch()
    mira("volume", "export", "app/data", "data.tar")
    assert not any(failure.exists() for failure in failures)
    assert b"precious" in (mira.folder / "data.tar").read_bytes()
