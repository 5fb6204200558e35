"""Starts two lenders with Docker, and a borrower. Run these tests with `.ci/full snakemake`."""

import os
import re
import shutil
import signal
import subprocess
import sysconfig
import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest
from lab.commands import eventually
from lab.lenders import Machine, Site
from lab.nodes import Borrower
from lab.servers import Engine, Servers

LOOPBACK = ["/ip4/127.0.0.1/tcp/0"]
# Each image's user, and the folder of its Python packages.
IMAGES = {
    "lab/tools:1": (0, []),
    "lab/user:1": (1000, []),
    "lab/snakemake:1": (0, [sysconfig.get_path("purelib")]),
}


@pytest.fixture(scope="session")
def site():
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # A stage starts with SIGINT ignored, which Snakemake would inherit.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="snakemake-")))
        # Only its engines are started, so the number of its hosts doesn't matter.
        servers = Servers(folder / "servers", 0)
        servers.folder.mkdir()
        yield Site(Path(shutil.which("tombolo")), folder, servers, dict(os.environ), cleanup)


@pytest.fixture(scope="session")
def lenders(site):
    machines = []
    for name in ("ben", "carla"):
        site.cleanup.callback(Engine(site.servers.folder / f"{name}.engine").stop)
        machines.append(Machine(site, name))
    return machines


@pytest.fixture(scope="session")
def mira(site, lenders):
    mira = Borrower(site.program, site.folder / "mira", lenders[0].environment, "--no-offer")
    mira.configure("listen", LOOPBACK)
    site.cleanup.callback(mira.close)
    for lender in lenders:
        lender.node.configure("listen", LOOPBACK)
        lender.node.configure("shared-images", list(IMAGES))
        invitation = lender("lend", "--to", "mira", "--cpu", "2", "--notice", "10s")
        mira("join", re.findall(r"tombolo-partner-\S+", invitation)[-1])
    for name, (user, packages) in IMAGES.items():
        archive = site.folder / "root.tar"
        archive.write_bytes(subprocess.check_output([Path(__file__).with_name("root"), *packages]))
        for lender in lenders:
            lender.engine("import", "--change=ENV PATH=/bin:/usr/bin", f"--change=USER {user}", archive, name)
    eventually(lambda: all(it.name in mira("discover") for it in lenders))
    return mira


@pytest.fixture
def node(mira, monkeypatch):
    """Lets Snakemake use the borrower, and checks that it leaves no job behind."""
    for name in ("TOMBOLO_DATA_DIR", "DOCKER_HOST"):
        monkeypatch.setenv(name, mira.environment[name])
    yield mira
    eventually(lambda: "smk-" not in mira("job", "list"))


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    folder = tmp_path / "project:1"
    folder.mkdir()
    monkeypatch.chdir(folder)
    monkeypatch.setenv("TOMBOLO_DATA_DIR", str(tmp_path / "no-node"))
    return folder


@pytest.fixture
def fake_tombolo(tmp_path, monkeypatch):
    """Returns a function that replaces `tombolo job run` with a script. Other commands print an empty list."""

    def install(script):
        program = tmp_path / "bin/tombolo"
        program.parent.mkdir()
        program.write_text(f'#!/bin/bash\n[ "$1 $2" = "job run" ] || {{ echo "[]"; exit; }}\n{script}\n')
        program.chmod(0o755)
        monkeypatch.setenv("PATH", f"{program.parent}:{os.environ['PATH']}")

    return install
