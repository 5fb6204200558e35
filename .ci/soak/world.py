"""The nodes of the soak, each on a small disk and with a clock of its own; their container engine; and a service.

    alpha ── alpha-1 (customer), alpha-2 (provider), idle
      │   ╲
    beta ── gamma          alpha and beta stay partners; gamma comes and goes
      │       │
    beta-1  gamma-1        providers; beta-1 offers the service, and gamma-1 is a customer, too
"""

import glob
import http.server
import json
import os
import shutil
import subprocess
import threading

import daemons
from daemons import IMAGE, docker, until

# Seconds. Short, so that outages can outlast them.
LEASE, KEEP_DATA = 10, 30
# Places for pods at each provider.
PODS = 64
DISKS = "/run/soak"
FAKETIME = next(iter(glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")), None)

SETTINGS = f"""
[contract]
lease = "{LEASE}s"
[transport]
ping-every = "3s"
redial-most = "2s"
[rear]
keep-data = "{KEEP_DATA}s"
[library]
size = "128Mi"
[runtime]
lend-wasm = true
shared-images = ["{IMAGE}"]
[orchestrator]
longest-retry = "5s"
[vfabric]
grace = "1s"
longest-retry = "2s"
"""

PROVIDER = f"""runtimes = ["oci", "wasm"]
[[offer]]
name = "spare"
characteristics = {{ architecture = "amd64", runtimes = ["oci", "wasm"], cpu = "8", memory = "4Gi", storage = "1Gi", pods = "{PODS}" }}
price = {{ amount = "0.08", currency = "EUR", period = "hour" }}
policies.partitionable.min = {{ cpu = "100m", memory = "32Mi", storage = "0", pods = "1" }}
policies.partitionable.step = {{ cpu = "100m", memory = "32Mi", storage = "1Mi", pods = "1" }}
"""


def write(path, text, mode=0o644):
    """Replaces a file in one step, since daemons read some of them all the time."""
    with open(f"{path}.new", "w") as file:
        file.write(text)
    os.chmod(f"{path}.new", mode)
    os.replace(f"{path}.new", path)


def mount_disk(path, size):
    os.makedirs(path, exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "disk", path], check=True)
    return path


class Node(daemons.Node):
    def __init__(self, world, name, *init, settings="", listen="udp/{}/quic-v1"):
        self.disk = mount_disk(f"{DISKS}/{name}", "512m")
        super().__init__(world.program, f"{self.disk}/{name}")
        self.log, self.clock = f"{world.out}/{name}.log", f"{DISKS}/{name}.clock"
        # False while a fault has ended the daemon on purpose.
        self.should_run = False
        open(self.log, "w").close()
        self.set_clock(0)
        self.environment = {
            "LD_PRELOAD": FAKETIME,
            "FAKETIME_TIMESTAMP_FILE": self.clock,
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "NO_FAKE_STAT": "1",
        }
        self.create(init, SETTINGS + settings, listen)
        self.start()
        world.nodes.append(self)

    def start(self):
        super().start()
        self.should_run = True

    def kill(self):
        self.should_run = False
        super().kill()

    def stop(self):
        self.should_run = False
        self.process.terminate()
        self.process.communicate(timeout=daemons.PATIENCE)
        assert self.process.returncode == 0, f"{self.name} stops with code {self.process.returncode}"

    def set_clock(self, seconds_ahead):
        write(self.clock, f"{seconds_ahead:+}\n")


class Engine:
    def __init__(self, out):
        self.disk, self.log = mount_disk(f"{DISKS}/engine", "2g"), f"{out}/engine.log"
        os.environ["DOCKER_HOST"] = f"unix://{DISKS}/engine.sock"
        open(self.log, "w").close()
        self.start()
        daemons.create_image()

    def start(self):
        options = ["--data-root", f"{self.disk}/data", "--host", os.environ["DOCKER_HOST"], "--bridge", "none", "--iptables=false"]
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(["dockerd", *options, "--shutdown-timeout", "1"], stdout=log, stderr=log)
        until("the engine", lambda: subprocess.run(["docker", "version"], capture_output=True).returncode == 0)

    def stop(self):
        self.process.terminate()
        self.process.wait(daemons.PATIENCE)

    def leftovers(self):
        return docker("ps", "--all", "--format", "{{.Names}}").split() + docker("volume", "ls", "--quiet").split()


class Service:
    """Greets each user that has an account. An account is a file, which the seller's programs create and remove."""

    def __init__(self, seller):
        self.accounts = accounts = f"{DISKS}/accounts"
        os.mkdir(accounts)

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200)
                self.end_headers()
                self.wfile.write(b"welcome\n" if os.path.isfile(accounts + self.path) else b"no such account\n")

            def log_message(self, *_):
                pass

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        write(f"{DISKS}/create", f"#!/bin/sh\n: >{accounts}/$1 && echo USERNAME=$1\n", 0o755)
        write(f"{DISKS}/remove", f"#!/bin/sh\nrm -f {accounts}/$1\n", 0o755)
        offer = {
            "name": "greeter",
            "kind": "Service",
            "characteristics": {"name": "greeter", "category": "database", "seats": PODS},
            "price": {"amount": "2.00", "currency": "EUR"},
            "endpoints": [{"name": "http", "port": 80, "to": f"127.0.0.1:{server.server_port}"}],
            "account": {"create": f"{DISKS}/create", "remove": f"{DISKS}/remove"},
        }
        write(f"{DISKS}/greeter.yaml", json.dumps(offer))
        seller.command("flavours", "offer", f"{DISKS}/greeter.yaml")


class World:
    @staticmethod
    def missing():
        needs = {"root": os.geteuid() == 0, "libfaketime": FAKETIME, "busybox": os.path.exists("/bin/busybox")}
        needs |= {program: shutil.which(program) for program in ("dockerd", "ip")}
        return [name for name, is_here in needs.items() if not is_here]

    def __init__(self, program, out):
        self.program, self.out, self.nodes = program, out, []
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        # The engine and libfaketime keep files in these.
        mount_disk("/run", "1g"), mount_disk("/dev/shm", "64m")
        self.work = mount_disk(f"{DISKS}/work", "1g")
        self.engine = Engine(out)
        self.alpha, self.beta, self.gamma = (self.found(name) for name in ("alpha", "beta", "gamma"))
        self.customer = Node(self, "alpha-1", *self.alpha.invitation())
        self.providers = [
            Node(self, "alpha-2", *self.alpha.invitation(), settings=PROVIDER),
            Node(self, "beta-1", *self.beta.invitation(), settings=PROVIDER),
            Node(self, "gamma-1", *self.gamma.invitation(), settings=PROVIDER),
        ]
        self.busy = list(self.nodes)
        # It never restarts.
        self.idle = Node(self, "idle", *self.alpha.invitation())
        self.service = Service(self.providers[1])
        for one, other in ((self.alpha, self.beta), (self.alpha, self.gamma), (self.beta, self.gamma)):
            self.join(one, other)
        self.beta.command("library", "subscribe", "alpha", "model-*", "--files")

    def found(self, domain):
        partners = json.dumps([name for name in ("alpha", "beta", "gamma") if name != domain])
        # Connections to gamma's supernode use TCP, and all others QUIC.
        listen = {"listen": "tcp/{}"} if domain == "gamma" else {}
        shares = f"[[discovery.expose]]\npartners = {partners}\n"
        return Node(self, domain, "--domain", domain, "--role", "supernode", settings=shares, **listen)

    def join(self, one, other):
        other.command("partner", "accept", one.command("partner", "invite", "--name", other.name), "--name", one.name)

    def lost(self):
        """Returns the nodes without a daemon."""
        return [node for node in self.nodes if node.process.poll() is not None]

    def stop(self):
        for node in self.nodes:
            node.kill()
        self.engine.stop()
