"""A lender for each driver. Each registers the steps that remove it in an ExitStack."""

import json
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from .commands import PATIENCE, ROOT, attempt, eventually, run
from .nodes import Node

CLUSTER = ROOT / ".ci/kubernetes/cluster"
TIMEOUT = f"--timeout={PATIENCE}s"
# The cores that a machine offers, however many it has.
CORES = "4"


@dataclass
class Site:
    """What all lenders and borrowers share. Its hosts use `number` and the next two numbers."""

    program: Path
    folder: Path
    number: int
    environment: dict[str, str]
    cleanup: ExitStack

    @property
    def registry(self) -> str:
        return f"198.18.0.{self.number}:5000"


class Lender(ABC):
    name: str

    @abstractmethod
    def __call__(self, *arguments: str) -> str:
        """Runs a command of tombolo."""

    @abstractmethod
    def guests(self) -> Sequence[object]:
        """Lists the running containers or pods of borrowers."""

    @abstractmethod
    def kill_guests(self) -> None:
        """Ends the containers of borrowers, without telling the node."""

    @abstractmethod
    def in_guest(self, script: str) -> str:
        """Runs a script in the only container of a borrower, without the node."""

    @abstractmethod
    def work(self) -> None:
        """Runs the owner's own work, which needs nearly all cores, until it ends."""

    @abstractmethod
    def state(self) -> str:
        """Describes the lender, for the report of a failure."""


class Machine(Lender):
    """A node with a container engine of its own: Podman if that is its name, or else Docker."""

    def __init__(self, site: Site, name: str) -> None:
        self.name, self.site = name, site
        folder = site.folder / f"{name}.engine"
        folder.mkdir()
        socket = f"unix://{folder}/socket"
        self.environment = site.environment | {"DOCKER_HOST": socket, "CONTAINERS_CONF": f"{folder}/podman.conf"}
        command = self.podman(folder, socket) if name == "podman" else self.docker(folder, socket)
        with (folder / "log").open("w") as log:
            engine = subprocess.Popen(command, cwd=folder, env=self.environment, stdout=log, stderr=log)
        site.cleanup.callback(self.stop_engine, engine, folder)
        eventually(lambda: self.engine("version"))
        self.node = Node(site.program, site.folder / name, self.environment, "--runtime", "wasm,docker")
        self.node.configure("cpu", CORES)
        self.node.configure("registries", [site.registry])
        site.cleanup.callback(self.node.attempt, "node", "stop")

    @staticmethod
    def docker(folder: Path, socket: str) -> list[str]:
        paths = [f"--data-root={folder}/data", f"--exec-root={folder}/run", f"--pidfile={folder}/pid"]
        return ["dockerd", *paths, "--bridge=none", "--iptables=false", f"--host={socket}"]

    @staticmethod
    def podman(folder: Path, socket: str) -> list[str]:
        # These settings also work without systemd, and with low resource limits.
        engine = 'cgroup_manager="cgroupfs"\nevents_logger="file"\nlock_type="file"\nruntime="runc"'
        (folder / "podman.conf").write_text(f"[engine]\n{engine}\n[containers]\ndefault_ulimits=[]\n")
        paths = [f"--root={folder}/data", f"--runroot={folder}/run", f"--tmpdir={folder}/tmp"]
        # A late clean-up of a container would otherwise mount the folder again while it is being deleted.
        storage = ["--storage-driver=overlay", "--storage-opt=overlay.skip_mount_home=true"]
        return ["podman", *paths, *storage, "system", "service", "--time=0", socket]

    def stop_engine(self, engine: subprocess.Popen[bytes], folder: Path) -> None:
        try:
            attempt("docker", "rm", "--force", *self.engine("ps", "--all", "--quiet").split(), env=self.environment)
        finally:
            engine.terminate()
            engine.wait()
        for mount in reversed(run("findmnt", "--list", "--noheadings", "--output", "TARGET").splitlines()):
            if Path(mount).is_relative_to(folder):
                attempt("umount", "--lazy", mount)

    def engine(self, *arguments: str) -> str:
        return run("docker", *arguments, env=self.environment)

    def __call__(self, *arguments: str) -> str:
        return self.node(*arguments)

    def guests(self) -> list[str]:
        # Each pod also has a container for its network.
        return [it for it in self.engine("ps", "--format={{.Names}}").split() if not it.endswith("-net")]

    def kill_guests(self) -> None:
        self.engine("kill", *self.guests())

    def in_guest(self, script: str) -> str:
        [container] = self.guests()
        return self.engine("exec", container, "sh", "-c", script)

    def work(self) -> None:
        self("job", "run", "--rm", "--image", f"{self.site.registry}/tools:1", "--cpu", CORES, "--", "true")

    def state(self) -> str:
        return self.engine("ps", "--all") + "\n" + self.node.log()


class Cluster(Lender):
    """A cluster of two machines, in which Helm has installed the chart."""

    name = "kubernetes"

    def __init__(self, site: Site) -> None:
        self.site, self.folder = site, site.folder / "cluster"
        self.kubeconfig = f"--kubeconfig={self.folder}/kubeconfig"
        self.programs = Path(run(CLUSTER, "programs"))
        self.machines = [f"conformance-{site.number + it}" for it in (1, 2)]
        first, second = self.machines
        site.cleanup.callback(run, CLUSTER, "down", self.folder, first)
        run(CLUSTER, "up", self.folder, first, str(site.number + 1))
        site.cleanup.callback(run, CLUSTER, "down", self.folder, second)
        run(CLUSTER, "join", self.folder, second, str(site.number + 2), first)

        image, archive = f"{site.registry}/tombolo:1", self.folder / "image.tar"
        with archive.open("wb") as file:
            subprocess.run([ROOT / "deploy/image", site.program, run(CLUSTER, "authority")], stdout=file, check=True)
        run("skopeo", "copy", f"docker-archive:{archive}", f"docker://{image}")
        values = {"image": image, "domain": self.name, "keep": 0, "nodeSelector": {"kubernetes.io/hostname": first}}
        images = [f'registries = ["{site.registry}"]', f'shared-images = ["{site.registry}/loaded:1"]']
        values["config"] = {"runtime": "\n".join([*images, "sudo = true"])}
        helm = Path(run(ROOT / ".ci/kubernetes/chart", "programs"), "helm")
        release = ["tombolo", str(ROOT / "deploy/kubernetes/chart"), "--namespace=tombolo", "--create-namespace"]
        run(helm, self.kubeconfig, "install", *release, "--values=-", input=json.dumps(values))
        self.kubectl("rollout", "status", "--namespace=tombolo", "statefulset/tombolo", TIMEOUT)

    def load(self, image: str, name: str) -> None:
        """Gives all machines an image of the registry under another name."""
        archive = self.folder / "loaded.tar"
        run("skopeo", "copy", f"docker://{image}", f"docker-archive:{archive}:{name}")
        for machine in self.machines:
            run(CLUSTER, "image", self.folder, machine, archive)
        archive.unlink()

    def kubectl(self, *arguments: str) -> str:
        return run(self.programs / "kubectl", self.kubeconfig, *arguments)

    def __call__(self, *arguments: str) -> str:
        return self.kubectl("exec", "--namespace=tombolo", "tombolo-0", "--", "tombolo", *arguments)

    def guests(self) -> list[tuple[str, str, str]]:
        """Returns the namespace, the name and the machine of each running pod of a borrower."""
        pods = json.loads(self.kubectl("get", "pods", "-A", "--field-selector=status.phase=Running", "-o=json"))
        return [
            (pod["metadata"]["namespace"], pod["metadata"]["name"], pod["spec"]["nodeName"])
            for pod in pods["items"]
            if any("/tombolo" not in it["image"] for it in pod["spec"]["containers"])
        ]

    def kill_guests(self) -> None:
        for namespace, name, _ in self.guests():
            self.kubectl("delete", "pod", "--namespace", namespace, name)

    def in_guest(self, script: str) -> str:
        [(namespace, name, _)] = self.guests()
        return self.kubectl("exec", "--namespace", namespace, name, "--", "sh", "-c", script)

    def work(self) -> None:
        machine = self.guests()[0][2]
        cores = int(self.kubectl("get", "node", machine, "-o=jsonpath={.status.allocatable.cpu}"))
        # The rest is for the node's own pod.
        resources = {"requests": {"cpu": f"{1000 * cores - 200}m"}}
        container = {"name": "own", "image": "busybox:1", "command": ["true"], "resources": resources}
        spec = {"containers": [container], "nodeSelector": {"kubernetes.io/hostname": machine}}
        self.kubectl("run", "own", "--image=busybox:1", "--restart=Never", "--overrides", json.dumps({"spec": spec}))
        try:
            self.kubectl("wait", "pod/own", "--for=jsonpath={.status.phase}=Succeeded", TIMEOUT)
        finally:
            self.kubectl("delete", "pod/own")

    def state(self) -> str:
        warnings = self.kubectl("get", "events", "-A", "--field-selector=type=Warning", "--sort-by=.lastTimestamp")
        log = self.kubectl("logs", "--namespace=tombolo", "tombolo-0", "--tail=15")
        return "\n".join([self.kubectl("get", "pods,pvc", "-A", "-o=wide"), *warnings.splitlines()[-8:], log])
