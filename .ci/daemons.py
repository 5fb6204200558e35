"""Real daemons on loopback, and a container for them to run: the parts that `chaos` and `soak` share."""

import http.client
import json
import os
import random
import shutil
import socket
import subprocess
import tempfile
import time
import tomllib
import urllib.request

IMAGE = "tombolo/busybox:1"
# The image stands in for one in a registry, so borrowers must not find it in the providers' engine.
os.environ["TOMBOLO_DOCKER"] = "false"
# Seconds that a command or a recovery may take on a busy machine.
PATIENCE = 80

# A container that finds another one's mark in its volume reports it on the page.
NOTES = """
me=$(cat /proc/sys/kernel/random/uuid)
[ -s /data/index.html ] || { echo $me >/data/new; mv /data/new /data/index.html; }
echo $me >/data/new && mv /data/new /data/user || exit
httpd -p 8080 -h /data
trap exit TERM
while sleep 1; do [ $(cat /data/user) = $me ] || echo twice >>/data/index.html; done
"""


def notes_manifest(name, annotations, version=1):
    """Returns an application that shows the page which it wrote into its volume at its first start."""
    container = {
        "name": name,
        "image": IMAGE,
        "command": ["sh", "-c", NOTES],
        "env": [{"name": "VERSION", "value": str(version)}],
        "ports": [{"containerPort": 8080}],
        "resources": {"limits": {"memory": "32Mi", "cpu": "100m"}},
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    }
    pod = {"containers": [container], "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]}
    labels = {"app": name}
    claim = {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Mi"}}},
    }
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "annotations": annotations},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}},
    }
    return f"{json.dumps(claim)}\n---\n{json.dumps(deployment)}\n"


def docker(*args, **options):
    return subprocess.run(["docker", *args], capture_output=True, check=True, **options).stdout.decode().strip()


def create_image():
    with tempfile.TemporaryDirectory() as root:
        os.chmod(root, 0o755)
        os.mkdir(f"{root}/bin")
        shutil.copy("/bin/busybox", f"{root}/bin")
        for program in ("sh", "httpd", "cat", "mv", "sleep", "mkdir", "chmod", "wget", "echo"):
            os.symlink("busybox", f"{root}/bin/{program}")
        archive = subprocess.run(["tar", "-C", root, "-c", "."], capture_output=True, check=True).stdout
    docker("import", "-c", "ENV PATH=/bin", "-", IMAGE, input=archive)


def until(what, look, patience=PATIENCE):
    """Repeats `look` until it returns something true, and returns that."""
    end, seen = time.monotonic() + patience, None
    while time.monotonic() < end:
        try:
            if seen := look():
                return seen
        except (OSError, LookupError, RuntimeError, http.client.HTTPException) as error:
            seen = error
        time.sleep(0.3)
    raise AssertionError(f"waited {patience} s for {what}: {seen!r}")


def free_port(taken=set()):
    """Returns a port below those that the system assigns, so that it is still free when a daemon restarts."""
    while True:
        port = random.SystemRandom().randrange(20000, 32000)
        with socket.socket() as probe:
            if port not in taken and probe.connect_ex(("127.0.0.1", port)):
                taken.add(port)
                return port


class Node:
    """A data directory, and its daemon. The daemon writes to `log`, and gets the variables in `environment`."""

    def __init__(self, program, folder):
        self.program, self.folder, self.name = program, folder, os.path.basename(folder)
        self.log, self.environment, self.process = f"{folder}.log", {}, None

    def create(self, init, settings, listen="tcp/{}"):
        self.command("init", "--no-offer", *init)
        with open(f"{self.folder}/config.toml", "rb") as file:
            kept = {key: value for key, value in tomllib.load(file).items() if key in ("role", "bootstrap")}
        address = f"/ip4/127.0.0.1/{listen.format(free_port())}"
        kept |= {"name": self.name, "listen": [address], "mdns": False, "api": "127.0.0.1:0"}
        with open(f"{self.folder}/config.toml", "w") as file:
            file.write("".join(f"{key} = {json.dumps(value)}\n" for key, value in kept.items()) + settings)

    def command(self, *args, cwd=None):
        line = [self.program, "--data-dir", self.folder, *args]
        done = subprocess.run(line, capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=PATIENCE, cwd=cwd)
        if done.returncode:
            raise RuntimeError(f"{self.name}: {' '.join(args)}: {done.stdout}{done.stderr}")
        return done.stdout.strip()

    def start(self):
        with open(self.log, "ab") as log:
            run = [self.program, "run", "--json", "--data-dir", self.folder]
            self.process = subprocess.Popen(run, stdout=subprocess.PIPE, stderr=log, env=os.environ | self.environment)
        ready = self.process.stdout.readline()
        assert ready, f"{self.name} does not start"
        ready = json.loads(ready)
        self.api, self.id = ready["api"].rstrip("/"), ready["id"]

    def kill(self):
        self.process.kill()
        self.process.communicate()

    def read(self, path):
        with open(f"{self.folder}/api.token") as file:
            request = urllib.request.Request(f"{self.api}/v1/{path}", headers={"Authorization": f"Bearer {file.read().strip()}"})
        with urllib.request.urlopen(request, timeout=10) as response:
            return json.load(response)

    def invitation(self):
        return ("--join", self.command("domain", "invite"))
