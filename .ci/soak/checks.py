"""The invariants of the soak: at all times, after each fault, and at rest."""

import contextlib
import http.client
import itertools
import os
import shutil
import statistics
import threading

from applications import RECOVERY
from curves import MIB, measure
from daemons import until
from world import KEEP_DATA, PODS

# Several times the needs of these applications.
MOST_MEMORY, MOST_FILES = 400 * MIB, 400
# Open files of a daemon at rest beyond those at its first rest: its connections to other nodes vary.
SPARE_FILES = 12
# The idle node has settled after half an hour, or after half of a shorter run.
SETTLED = 30 * 60
# The allocator and the ledger work in blocks.
SPARE_MEMORY, SPARE_DISK = 1 * MIB, 64 * 1024


class Watch(threading.Thread):
    """Checks each second the invariants that also hold during a fault, and visits all pages meanwhile."""

    def __init__(self, world, soak, recorder):
        super().__init__(daemon=True)
        self.world, self.soak, self.recorder = world, soak, recorder
        self.ended, self.reported, self.logs = threading.Event(), set(), {node: open(node.log, "rb") for node in world.nodes}

    def __enter__(self):
        self.start()

    def __exit__(self, *_):
        self.ended.set()
        self.join()

    def run(self):
        while not self.ended.wait(1):
            for node in self.world.nodes:
                self.check(self.stays_healthy, node)
            for provider in self.world.providers:
                self.check(sells_no_more_than_it_has, provider)
            for application in list(self.soak.live):
                self.check(lambda it: it.visit(), application)

    def check(self, claim, subject):
        try:
            with contextlib.suppress(OSError, LookupError, http.client.HTTPException):
                claim(subject)
        except AssertionError as error:
            if str(error) not in self.reported:
                self.reported.add(str(error))
                self.soak.journal.violation(str(error))

    def stays_healthy(self, node):
        process = node.process
        has_ended = process.poll() is not None and node.should_run and node.process is process
        assert not has_ended, f"{node.name} (process {process.pid}) has ended with code {process.returncode}"
        for line in self.logs[node].readlines():
            assert b"panicked" not in line, f"{node.name} logs: {line.decode().strip()}"
        for sample in self.recorder.of(node)[-1:]:
            assert sample.memory < MOST_MEMORY, f"{node.name} takes over {MOST_MEMORY // MIB} MiB of memory"
            assert sample.files < MOST_FILES, f"{node.name} has over {MOST_FILES} open files"


def machine_offer(provider):
    """Raises `LookupError` while the provider has withdrawn the offer, as with a full disk."""
    return {it["kind"]: it for it in provider.read("flavours")}["K8Slice"]


def allocated_pods(provider):
    flavour = machine_offer(provider)["id"]
    sold = (it for it in provider.read("allocations") if it["status"] != "Released" and it.get("flavour") == flavour)
    return sum(int(it["resources"].get("pods", 0)) for it in sold)


def sells_no_more_than_it_has(provider):
    assert allocated_pods(provider) <= PODS, f"{provider.name} has sold more pods than it has"


def books_add_up(provider):
    return int(machine_offer(provider)["available"]["pods"]) + allocated_pods(provider) == PODS


def disagreements(world):
    """Returns the contracts that are in force for only one of their parties."""
    in_force = {node.id: {it["id"]: it for it in node.read("contracts") if it["state"] in ("Signed", "Active")} for node in world.nodes}
    return [
        f"{contract['id']} at {node.name}"
        for node in world.nodes
        for contract in in_force[node.id].values()
        if any(contract["id"] not in in_force[contract[party]] for party in ("buyer", "seller"))
    ]


def until_none(what, look, patience=RECOVERY):
    def is_empty():
        if found := look():
            raise RuntimeError(f"{len(found)} remain, such as {str(found[0])[:300]}")
        return True

    until(f"the end of {what}", is_empty, patience)


def after_fault(world):
    for provider in world.providers:
        until(f"the books of {provider.name}", lambda: books_add_up(provider))
    until_none("contracts that only one party has", lambda: disagreements(world))


class Rests:
    """Checks that nothing is left when users have deleted everything."""

    def __init__(self, world):
        self.world, self.first_files = world, {}

    def checks(self):
        return self.tables_are_empty, self.machines_are_clean, self.files_are_closed, self.ledgers_agree, self.backups_work

    def tables_are_empty(self):
        def rows(node):
            allocations = [it for it in node.read("allocations") if it["status"] != "Released"]
            contracts = [it for it in node.read("contracts") if it["state"] in ("Signed", "Active")]
            intents = [it for it in node.read("intents") if it["phase"] != "Deleted"]
            return [(node.name, row) for row in allocations + contracts + intents + node.read("routers") + node.read("hosted")]

        until_none("all rows", lambda: [row for node in self.world.nodes for row in rows(node)], RECOVERY + KEEP_DATA)

    def machines_are_clean(self):
        def files():
            folders = (f"{node.folder}/{name}" for node in self.world.nodes for name in ("containers", "scratch"))
            found = (f"{path}/{name}" for folder in folders for path, _, names in os.walk(folder) for name in names)
            # Each provider keeps its copy of the program.
            return [path for path in found if "/containers/program/" not in path]

        until_none("all containers and volumes", self.world.engine.leftovers)
        until_none("all accounts", lambda: os.listdir(self.world.service.accounts))
        until_none("all files of workloads", lambda: [path for path in files() if not path.endswith(KEPT_FILES)])

    def files_are_closed(self):
        for node in self.world.nodes:
            most = self.first_files.setdefault(node, measure(node).files) + SPARE_FILES
            until(f"at most {most} open files at {node.name}", lambda: measure(node).files <= most)

    def ledgers_agree(self):
        for one, other in itertools.combinations(self.world.busy, 2):
            if any(other.id in (it["buyer"], it["seller"]) for it in one.read("contracts")):
                one.command("audit", "--against", f"{other.folder}/ledger")

    def backups_work(self):
        for node in self.world.busy:
            node.command("backup", f"{self.world.work}/backup")
            shutil.rmtree(f"{self.world.work}/backup")


# Files among those of workloads that belong to the node.
KEPT_FILES = ("images", "images.json")


def idle_node_stays_the_same(samples):
    """Compares the node at the end with the node when it had settled."""
    settled = min(SETTLED, samples[-1].seconds / 2)
    then = [sample for sample in samples if sample.seconds <= settled][-6:]
    for what, spare in (("memory", SPARE_MEMORY), ("disk", SPARE_DISK), ("files", 0)):
        before, after = (statistics.median_low(getattr(sample, what) for sample in part) for part in (then, samples[-6:]))
        print(f"idle node, {what}: {before:,} after {settled / 60:.0f} min, {after:,} at the end")
        assert after <= before + spare, f"the idle node's {what} has grown from {before:,} to {after:,}"
