"""The work of users. Each application knows its next steps, and the result that its owner expects."""

import contextlib
import itertools
import json
import os
import shutil
import subprocess
import urllib.request

from daemons import IMAGE, notes_manifest, until
from world import write

HELLO = os.path.abspath(f"{os.path.dirname(__file__)}/../../examples/hello.wasm")
# Seconds for a recovery. It may take a lease, a redial, a search and the start of a container, on a busy machine.
RECOVERY = 150
NUMBERS = itertools.count(1)


class Application:
    STEPS = ("delete",)

    def __init__(self, world, chance):
        self.world, self.chance, self.kind = world, chance, type(self).__name__.lower()
        self.name, self.owner, self.version = f"{self.kind}-{next(NUMBERS)}", world.customer, 1
        self.path = f"{world.work}/{self.name}"

    def is_patient(self, step):
        """Returns whether the step must succeed while other nodes are down."""
        return step in ("submit", "update", "delete")

    def delete(self):
        self.owner.command("delete", self.name, "--delete-data")

    def abandon(self):
        """Keeps the explanation of a failure, and removes the application, so that it causes no further violations."""
        for step in (self.explain, self.delete):
            with contextlib.suppress(OSError, RuntimeError, subprocess.SubprocessError):
                step()

    def explain(self):
        write(f"{self.world.out}/{self.name}.json", json.dumps(self.owner.read(f"intents/{self.name}"), indent=1))
        write(f"{self.world.out}/{self.name}.txt", self.owner.command("explain", self.name))

    def visit(self):
        """Checks a result at any time, also during a fault. No result is fine then, but a wrong one is not."""


class Server(Application):
    """An intent with a page. Its place is in a domain that the owner has chosen, or anywhere."""

    STEPS = ("update", "update", "scale", "restart", "logs", "delete", "delete")

    def __init__(self, world, chance):
        super().__init__(world, chance)
        self.replicas, self.address = 1, None
        self.owner = chance.choice([world.customer, world.customer, world.providers[2]])
        self.spec = chance.choice([{}, *({"where": {"domains": [domain]}} for domain in ("alpha", "beta", "gamma"))])

    def file(self):
        usual = {"name": "web", "replicas": self.replicas, "resources": {"cpu": "100m", "memory": "32Mi"}}
        usual["ports"] = [{"name": "http", "port": 8080}]
        spec = {"workloads": [usual | self.workload()], "wait": "1d"} | self.spec
        return json.dumps({"apiVersion": "tombolo/v1", "kind": "Intent", "metadata": {"name": self.name}, "spec": spec})

    def submit(self, *options):
        write(f"{self.path}.yaml", self.file())
        self.owner.command("submit", f"{self.path}.yaml", *options)
        os.remove(f"{self.path}.yaml")

    def update(self):
        self.version += 1
        self.submit("--replace")

    def scale(self):
        self.replicas = self.chance.randint(1, 3)
        self.owner.command("scale", self.name, str(self.replicas))

    def restart(self):
        self.verify()
        self.owner.command("restart", self.name)

    def logs(self):
        self.verify()
        self.owner.command("logs", self.name)

    def fetch(self):
        with urllib.request.urlopen(self.address, timeout=5) as response:
            return response.read()

    def is_served(self):
        view = self.owner.read(f"intents/{self.name}")
        assert view["phase"] not in ("Failed", "Succeeded"), f"{self.name} has ended: {view.get('reason')}"
        replicas = sum(it["workload"] != "db" for it in view["workloads"])
        if view["state"] != "running" or replicas != self.replicas:
            raise RuntimeError(f"{view['state']}, {replicas} replicas: {view.get('problem') or view.get('reason')}")
        self.address = view["addresses"][0]["url"]
        for page in [self.fetch() for _ in range(self.replicas)]:
            if not self.is_current(page):
                raise RuntimeError(f"it shows {page[:80]!r}")
        return True

    def verify(self):
        until(f"version {self.version} of {self.name} at {self.owner.name}", self.is_served, RECOVERY)

    def visit(self):
        page = self.address and self.fetch()
        assert not page or self.is_own(page), f"{self.name} shows {page[:80]!r}"

    def is_current(self, page):
        return page.startswith(f"{self.name} {self.version} ".encode())

    def is_own(self, page):
        return page.startswith(f"{self.name} ".encode())


class Component(Server):
    def workload(self):
        return {"wasm": HELLO, "env": {"GREETING": f"{self.name} {self.version}"}}


class Container(Server):
    STEPS = (*Server.STEPS, "exec")

    def workload(self):
        program = f"mkdir -p /www; echo {self.name} {self.version} . >/www/index.html && exec httpd -f -p 8080 -h /www"
        return {"image": IMAGE, "command": ["sh", "-c", program]}

    def exec(self):
        self.verify()
        output = self.owner.command("exec", self.name, "--", "cat", "/www/index.html")
        assert self.is_own(output.encode()), f"a command in {self.name} prints {output!r}"


class Reader(Server):
    """Serves a file of the library."""

    def __init__(self, world, chance):
        super().__init__(world, chance)
        self.owner, self.contents = world.customer, []

    def workload(self):
        command = ["httpd", "-f", "-p", "8080", "-h", "/www"]
        return {"image": IMAGE, "command": command, "mounts": {"/www": f"library.internal/{self.name}:{self.version}"}}

    def submit(self, *options):
        self.contents.append(self.chance.randbytes(self.chance.choice([100, 300_000, 3_000_000])))
        publish(self.owner, self.path, f"{self.name}:{self.version}", self.contents[-1])
        super().submit(*options)

    def delete(self):
        super().delete()
        for version in range(1, len(self.contents) + 1):
            self.owner.command("library", "remove", f"{self.name}:{version}")

    def is_current(self, page):
        return page == self.contents[-1]

    def is_own(self, page):
        return page in self.contents


class Client(Server):
    """Shows the response of the service to its account."""

    def __init__(self, world, chance):
        super().__init__(world, chance)
        self.owner = world.customer
        self.spec = self.spec | {"uses": [{"name": "db", "service": "greeter"}]}

    def workload(self):
        script = f"#!/bin/sh\necho; echo {self.name} {self.version} `wget -qO- http://db/$DB_USERNAME`\n"
        index = "/www/cgi-bin/index.cgi"
        program = f'mkdir -p /www/cgi-bin; echo "$SCRIPT" >{index} && chmod +x {index} && exec httpd -f -p 8080 -h /www'
        return {"image": IMAGE, "command": ["sh", "-c", program], "env": {"SCRIPT": script}}

    def is_current(self, page):
        return page == f"{self.name} {self.version} welcome\n".encode()


class Notes(Server):
    """Keeps its first page in a volume."""

    STEPS = ("update", "restart", "logs", "delete")

    def __init__(self, world, chance):
        super().__init__(world, chance)
        # Not at gamma: the end of a partnership ends the access to data.
        self.owner, self.domain, self.page = world.customer, chance.choice(["alpha", "beta"]), None

    def is_patient(self, step):
        # Manifests wait only a minute for their first place, and a change needs the provider of the data.
        return step == "delete"

    def file(self):
        return notes_manifest(self.name, {"tombolo.io/selector": f"domain={self.domain}"}, self.version)

    def submit(self, *options):
        super().submit(*options)
        if not self.page:
            self.verify()

    def update(self):
        self.verify()
        super().update()

    def is_current(self, page):
        self.page = self.page or page
        return self.is_own(page)

    def is_own(self, page):
        assert self.page in (page, None), f"{self.name} has lost its data: it shows {page!r} instead of {self.page!r}"
        return True


class Job(Application):
    """Tasks that each return a file."""

    def submit(self):
        self.tasks = self.chance.choice([1, 5, 30])
        os.mkdir(self.path)
        options = ["--name", self.name, "--image", IMAGE, "--cpu", "100m", "--memory", "64Mi", "--tasks", str(self.tasks)]
        options += ["--disk", "64Mi", "--at-once", "2", "--retries", "10", "--out", "results", "--detach"]
        self.owner.command("job", "run", *options, "--", "sleep 0.2; echo $TOMBOLO_TASK >results/answer", cwd=self.path)

    def has_ended(self):
        view = self.owner.read(f"intents/{self.name}")
        assert view["phase"] != "Failed", f"{self.name} has failed: {view.get('reason')}"
        return view["phase"] == "Succeeded"

    def verify(self):
        until(f"the end of {self.name}", self.has_ended, RECOVERY)
        self.owner.command("job", "fetch", self.name, cwd=self.path)
        answers = [open(f"{folder}/answer").read() for folder, _, files in os.walk(self.path) if "answer" in files]
        assert sorted(answers) == sorted(f"{task}\n" for task in range(1, self.tasks + 1)), f"{self.name} has returned {answers}"

    def delete(self):
        super().delete()
        shutil.rmtree(self.path)


class Model(Application):
    """An item of alpha's library, which beta follows."""

    STEPS = ("update", "delete")

    def __init__(self, world, chance):
        super().__init__(world, chance)
        self.owner = world.alpha

    def submit(self):
        self.content = self.chance.randbytes(self.chance.choice([100, 2_000_000]))
        publish(self.owner, self.path, f"{self.name}:{self.version}", self.content, "--release", "--licence", "MIT")
        self.owner.command("library", "share", self.name, "--partner", "beta")

    def update(self):
        self.version += 1
        self.submit()

    def copy(self):
        self.world.beta.command("library", "ask", str(self.world.beta.read("library/subscriptions")[0]["id"]))
        self.world.beta.command("library", "fetch", f"alpha/{self.name}:{self.version}", "--to", self.path)
        with open(f"{self.path}/index.html", "rb") as file:
            assert file.read() == self.content, f"the copy of {self.name} differs"
        shutil.rmtree(self.path)
        return True

    def verify(self):
        until(f"the copy of {self.name}:{self.version}", self.copy, RECOVERY)

    def is_patient(self, step):
        return step != "delete"

    def delete(self):
        for node, item in ((self.owner, self.name), (self.world.beta, f"alpha/{self.name}")):
            for revision in node.read("library"):
                if revision["item"] == item:
                    node.command("library", "remove", f"{item}:{revision['revision']}")


def publish(node, folder, revision, content, *options):
    os.mkdir(folder)
    with open(f"{folder}/index.html", "wb") as file:
        file.write(content)
    try:
        node.command("library", "publish", revision, folder, *options)
    finally:
        shutil.rmtree(folder)


KINDS = (Component, Component, Container, Reader, Client, Notes, Job, Model)
