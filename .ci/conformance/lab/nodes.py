"""Daemons on this machine, which the tests only use through the command line."""

import json
import re
import subprocess
import textwrap
from pathlib import Path
from typing import Any

from .commands import PATIENCE, attempt, eventually, output_of

# This machine's address in the network of `.ci/kubernetes/cluster`.
HOST = "198.18.0.254"
WAIT = ("--wait", "--timeout", f"{PATIENCE}s")


class Node:
    """Commands run in `folder`, and the data directory lies beside it."""

    def __init__(self, program: Path, folder: Path, environment: dict[str, str], *init: str) -> None:
        self.program, self.folder, self.name = program, folder, folder.name
        self.data = folder.with_suffix(".node")
        self.environment = environment | {"TOMBOLO_DATA_DIR": str(self.data)}
        folder.mkdir()
        self("init", "--domain", self.name, *init)
        self.configure("mdns", False)
        self.configure("map-ports", False)
        self.configure("listen", [f"/ip4/{HOST}/tcp/0"])

    def __call__(self, *arguments: str, **options: Any) -> str:
        __tracebackhide__ = True
        return output_of(self.attempt(*arguments, **options))

    def attempt(self, *arguments: str, **options: Any) -> subprocess.CompletedProcess[str]:
        return attempt(self.program, *arguments, cwd=self.folder, env=self.environment, **options)

    def json(self, *arguments: str) -> Any:
        return json.loads(self("--json", *arguments))

    def configure(self, key: str, value: object) -> None:
        file = self.data / "config.toml"
        line = f"{key} = {json.dumps(value)}"
        file.write_text(re.sub(f"(?m)^(# )?{key} = .*", line, file.read_text(), count=1))

    def log(self) -> str:
        return attempt("tail", "-n", "15", self.data / "daemon.log").stdout


class Borrower(Node):
    """A customer. Its application and its job are both called `app`."""

    def write(self, path: str, text: str) -> None:
        (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / path).write_text(textwrap.dedent(text))

    def read(self, path: str) -> str:
        return (self.folder / path).read_text().strip()

    def submit(self, text: str, wait: bool = True) -> None:
        """Submits a compose file or manifests, in which `@name` stands for an image."""
        __tracebackhide__ = True
        file = "app.yaml" if "apiVersion" in text else "compose.yaml"
        self.write(file, re.sub(r"@(\w+)", lambda name: self.image(name[1]), text))
        self("submit", "--name", "app", file, *(WAIT if wait else ()))

    def image(self, name: str) -> str:
        return f"{self.environment['REGISTRY']}/{name}:1"

    def job(self, *arguments: str, image: str = "tools") -> subprocess.CompletedProcess[str]:
        return self.attempt(*self.job_command(*arguments, image=image))

    def job_command(self, *arguments: str, image: str = "tools") -> list[str]:
        size = ["--cpu", "500m", "--memory", "256Mi"]
        return ["job", "run", "--name", "app", "--image", self.image(image), "--wait", "2m", *size, *arguments]

    def sh(self, service: str, script: str) -> str:
        __tracebackhide__ = True
        return self("exec", "app", service, "--", "sh", "-c", script)

    def address(self) -> str:
        """Returns the local address of the application's first port."""
        return str(eventually(lambda: re.findall(r"127\.0\.0\.1:\d+", self("intents", "show", "app")))[0])

    def addresses_of(self, service: str, seen_by: str) -> set[str]:
        """Returns the addresses of a service's interfaces, and the one that its name has for another service."""
        resolve = f"python3 -c 'import socket; print(socket.gethostbyname(\"{service}\"))'"
        return {self.sh(seen_by, resolve), *re.findall(r"inet ([\d.]+)", self.sh(service, "ip address"))}

    def restart(self, service: str) -> None:
        """Restarts a service, and waits for its new process."""
        before = self.process(service)
        self("restart", "app", service)
        eventually(lambda: self.process(service) != before)

    def process(self, service: str) -> str:
        """Returns the time at which the first process of a service has started."""
        return self.sh(service, "cut -d' ' -f22 /proc/1/stat")

    def state(self) -> str:
        results = [self.attempt(*it) for it in (["intents", "show", "app"], ["explain", "app"], ["logs", "app"])]
        return "".join(it.stdout[-3000:] + it.stderr for it in results) + self.log()

    def close(self) -> None:
        try:
            self.attempt("node", "start")
            for intent in self.json("intents"):
                self("delete", intent["id"], "--delete-data", *WAIT)
        finally:
            self("node", "stop")
