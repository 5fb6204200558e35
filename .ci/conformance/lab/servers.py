"""The registry, the container engines and the cluster, which can outlive a run of the tests.

Their state is in a folder, so a later run can reuse or stop them. `python3 -m lab.servers` stops the kept ones.
"""

import hashlib
import json
import os
import resource
import shlex
import shutil
import signal
import subprocess
from pathlib import Path

from . import images
from .commands import ROOT, attempt, eventually, run

CLUSTER = ROOT / ".ci/kubernetes/cluster"
NEW_DOCKER = Path(__file__).with_name("new-docker")
KEPT_FOLDER = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "tombolo/kept")
KEPT_NUMBER = 80
# Kept servers start afresh when one of these files changes.
RECIPES = [
    *(Path(__file__).with_name(name) for name in ("images.py", "new-docker", "root", "runc", "servers.py")),
    *(CLUSTER.with_name(name) for name in ("cluster", "policies", "provisioner")),
]


class Engine:
    """By its folder's name: `podman`, `containerd` for a new Docker with that image store, or the system's Docker."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.socket = f"unix://{folder}/socket"
        self.variables = {"DOCKER_HOST": self.socket, "CONTAINERS_CONF": f"{folder}/podman.conf"}
        if folder.stem == "containerd":
            root = run(NEW_DOCKER)
            self.plugins = f"{root}/usr/libexec/docker/cli-plugins"
            self.variables["PATH"] = f"{folder}/bin:{root}/usr/bin:{root}/usr/sbin:{os.environ['PATH']}"
            self.variables["DOCKER_CONFIG"] = str(folder)
            self.variables["PAUSE_FAILURES"] = str(folder)

    def __call__(self, *arguments: str) -> str:
        return run("docker", *arguments, env=os.environ | self.variables)

    def process(self) -> int | None:
        """Returns the id of the engine's process while it runs."""
        try:
            process = int((self.folder / "process").read_text())
            command = Path(f"/proc/{process}/cmdline").read_text()
        except (FileNotFoundError, ProcessLookupError):
            return None
        # Another program may have got the id since.
        return process if self.socket in command else None

    def start(self) -> None:
        """Starts the engine unless it runs. Of what an earlier run has left in it, only the images stay."""
        if self.process() is None:
            self.folder.mkdir(exist_ok=True)
            command = {"podman": self.podman, "containerd": self.new_docker}.get(self.folder.stem, self.docker)()
            with (self.folder / "log").open("w") as log:
                engine = subprocess.Popen(
                    command,
                    cwd=self.folder,
                    env=os.environ | self.variables,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    start_new_session=True,
                )
            (self.folder / "process").write_text(str(engine.pid))
        eventually(lambda: self("version"))
        self.empty()

    def docker(self) -> list[str]:
        paths = [f"--data-root={self.folder}/data", f"--exec-root={self.folder}/run", f"--pidfile={self.folder}/pid"]
        return ["dockerd", *paths, "--bridge=none", "--iptables=false", f"--host={self.socket}"]

    def new_docker(self) -> list[str]:
        (self.folder / "config.json").write_text(json.dumps({"cliPluginsExtraDirs": [self.plugins]}))
        (self.folder / "bin").mkdir(exist_ok=True)
        shutil.copy(Path(__file__).with_name("runc"), self.folder / "bin")
        # These plugins would write outside of the folder.
        unused = ["grpc.v1.cri", "cri.v1.images", "cri.v1.runtime", "nri.v1.nri", "internal.v1.opt"]
        plugins = json.dumps([f"io.containerd.{plugin}" for plugin in unused])
        (self.folder / "containerd.toml").write_text(f"version = 3\ndisabled_plugins = {plugins}\n")
        address = f"{self.folder}/containerd.sock"
        paths = [f"--root={self.folder}/store", f"--state={self.folder}/state", f"--address={address}"]
        containerd = ["setpriv", "--pdeathsig=TERM", "containerd", "--config=containerd.toml", *paths]
        # These are the defaults of Docker 29.
        hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        defaults = ["--feature=containerd-snapshotter", f"--default-ulimit=nofile=1024:{hard_limit}"]
        # Docker would otherwise prefer the system's containerd, if that is running.
        docker = [*self.docker(), *defaults, "--ip6tables=false", f"--containerd={address}"]
        return ["sh", "-c", f"{shlex.join(containerd)} & exec {shlex.join(docker)}"]

    def podman(self) -> list[str]:
        # These settings also work without systemd, and with low resource limits.
        engine = 'cgroup_manager="cgroupfs"\nevents_logger="file"\nlock_type="file"\nruntime="runc"'
        # The lender's own files and variables, which Podman gives to every container.
        site = self.folder / "site"
        site.mkdir(exist_ok=True)
        (site / "key").write_text("private")
        (self.folder / "mounts.conf").write_text(f"{site}:/run/secrets\n{site}:/opt/site\n{site}/key:/etc/site.key\n")
        containers = f'default_ulimits=[]\nvolumes=["{site}:/site:ro"]\nenv=["SITE_KEY=private"]'
        (self.folder / "podman.conf").write_text(f"[engine]\n{engine}\n[containers]\n{containers}\n")
        paths = [f"--root={self.folder}/data", f"--runroot={self.folder}/run", f"--tmpdir={self.folder}/tmp"]
        paths.append(f"--default-mounts-file={self.folder}/mounts.conf")
        # A late clean-up of a container would otherwise mount the folder again while it is being deleted.
        storage = ["--storage-driver=overlay", "--storage-opt=overlay.skip_mount_home=true"]
        return ["podman", *paths, *storage, "system", "service", "--time=0", self.socket]

    def empty(self) -> None:
        if containers := self("ps", "--all", "--quiet").split():
            attempt("docker", "rm", "--force", *containers, env=os.environ | self.variables)
        if volumes := self("volume", "ls", "--quiet").split():
            attempt("docker", "volume", "rm", *volumes, env=os.environ | self.variables)

    def stop(self) -> None:
        if process := self.process():
            try:
                self.empty()
            finally:
                os.kill(process, signal.SIGTERM)
                eventually(lambda: self.process() is None)
        for mount in reversed(run("findmnt", "--list", "--noheadings", "--output", "TARGET").splitlines()):
            if Path(mount).is_relative_to(self.folder):
                attempt("umount", "--lazy", mount)


class Servers:
    """Starts each server when it is first needed. The hosts use `number` and the next two numbers."""

    def __init__(self, folder: Path, number: int) -> None:
        self.folder = folder
        self.number = number
        self.registry = f"198.18.0.{number}:5000"
        self.registry_host = f"conformance-{number}"
        self.cluster_folder = folder / "cluster"
        self.machines = [f"conformance-{number + 1}", f"conformance-{number + 2}"]

    def start_registry(self) -> None:
        """Starts the registry with the tests' images. If a kept one is outdated or has ended, all servers start afresh."""
        recipe = hashlib.sha256(b"".join(file.read_bytes() for file in RECIPES)).hexdigest()
        stored = self.folder / "recipe"
        if stored.exists() and stored.read_text() == recipe and is_up(self.registry_host):
            return
        self.stop()
        self.folder.mkdir(parents=True)
        run(CLUSTER, "registry", self.folder, self.registry_host, str(self.number))
        images.push(self.registry, self.folder / "images")
        stored.write_text(recipe)

    def start_engine(self, name: str) -> Engine:
        engine = Engine(self.folder / f"{name}.engine")
        engine.start()
        return engine

    def start_cluster(self) -> None:
        if all(is_up(machine) for machine in self.machines):
            return
        self.stop_cluster()
        first, second = self.machines
        run(CLUSTER, "up", self.cluster_folder, first, str(self.number + 1))
        run(CLUSTER, "join", self.cluster_folder, second, str(self.number + 2), first)

    def stop_cluster(self) -> None:
        for machine in reversed(self.machines):
            stop_host(self.cluster_folder, machine)

    def stop(self) -> None:
        if not self.folder.exists():
            return
        try:
            for folder in self.folder.glob("*.engine"):
                Engine(folder).stop()
        finally:
            self.stop_cluster()
            stop_host(self.folder, self.registry_host)
        shutil.rmtree(self.folder)


def is_up(host: str) -> bool:
    return bool(attempt("ip", "netns", "pids", f"tombolo-{host}").stdout)


def stop_host(folder: Path, host: str) -> None:
    # Without this folder, a host of that name would belong to another run.
    if (folder / f"tombolo-{host}").exists():
        run(CLUSTER, "down", folder, host)


if __name__ == "__main__":
    Servers(KEPT_FOLDER, KEPT_NUMBER).stop()
