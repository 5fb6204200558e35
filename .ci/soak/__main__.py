"""Runs three domains of real daemons for hours, under a random mix of users' work and faults.

Usage: python3 -B .ci/soak TOMBOLO HOURS [--seed N] [--out FOLDER]

Needs root, dockerd, busybox-static and libfaketime. The daemons, their disks and a container engine of their own live in namespaces
that end with this program.

| file | contents |
|---|---|
| world.py | the nodes, their disks and clocks, the engine, and a service |
| applications.py | the work of users, and the result that each expects |
| faults.py | the faults, each with its end |
| checks.py | the invariants: at all times, after each fault, and at rest |
| curves.py | memory, disk and open files over time |

The folder of `--out` gets the logs, `journal.log` with each action and violation, `curves.csv` and `curves.svg`.
"""

import argparse
import collections
import os
import random
import subprocess
import sys
import threading
import time

sys.path.append(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

import applications
import checks
import curves
import faults
from world import World

# Seconds between two rests, at which users delete everything.
REST_INTERVAL = 15 * 60
# Applications at a time; all fit into one provider.
MOST_APPLICATIONS = 8


class Journal:
    """Writes down each action, and counts them and the violations."""

    def __init__(self, path):
        self.file, self.counts, self.violations = open(path, "w", buffering=1), collections.Counter(), []

    def note(self, kind, text=""):
        self.counts[kind] += 1
        print(f"{time.strftime('%T')} {kind} {text}", file=self.file)

    def violation(self, text):
        self.violations.append(text)
        for file in (self.file, sys.stdout):
            print(f"{time.strftime('%T')} VIOLATION {text}", file=file, flush=True)

    def attempt(self, step, *args):
        """Runs a step that must succeed, and returns whether it has."""
        try:
            step(*args)
            return True
        except (AssertionError, OSError, LookupError, RuntimeError, subprocess.SubprocessError) as error:
            self.violation(str(error).strip() or repr(error))
            return False


class Soak:
    def __init__(self, world, journal, chance):
        self.world, self.journal, self.chance = world, journal, chance
        self.live, self.rests = [], checks.Rests(world)

    def act(self, struck=()):
        """Lets one user do one thing, unless the fault has struck the nodes for it."""
        if len(self.live) < self.chance.randint(2, MOST_APPLICATIONS):
            kind = self.chance.choice(applications.KINDS)
            application, step = kind(self.world, self.chance), "submit"
        else:
            application = self.chance.choice(self.live)
            step = self.chance.choice(application.STEPS)
        if struck and (not application.is_patient(step) or application.owner in struck):
            return
        self.journal.note(f"{application.kind}: {step}", f"{application.name} at {application.owner.name}")
        self.live = [other for other in self.live if other is not application]
        if not self.journal.attempt(getattr(application, step)):
            application.abandon()
        elif step != "delete":
            self.live.append(application)

    def verify(self):
        for application in list(self.live):
            if not self.journal.attempt(application.verify):
                self.live.remove(application)
                application.abandon()
        self.journal.attempt(checks.after_fault, self.world)

    def round(self):
        for _ in range(self.chance.randint(1, 3)):
            self.act()
        # Most faults come while the last action is under way.
        time.sleep(self.chance.choice([0, 0.05, 0.3, 2]))
        self.journal.attempt(self.strike)
        # A node that stays down ends the soak: all else would fail for that reason.
        for node in self.world.lost():
            node.start()
        self.verify()

    def strike(self):
        fault = self.chance.choice(faults.ALL)
        with fault(self.world, self.chance) as struck:
            seconds = self.chance.uniform(0, self.chance.choice(faults.LONGEST))
            self.journal.note(f"fault: {fault.__name__}", f"{' '.join(node.name for node in struck)} for {seconds:.0f} s")
            end = time.monotonic() + seconds
            self.act(struck)
            time.sleep(max(0, end - time.monotonic()))

    def rest(self):
        self.journal.note("rest")
        while self.live:
            self.journal.attempt(self.live.pop().delete)
        for check in self.rests.checks():
            self.journal.attempt(check)

    def run(self, seconds):
        end, rested = time.monotonic() + seconds, time.monotonic()
        while time.monotonic() < end:
            if time.monotonic() > rested + REST_INTERVAL:
                self.rest()
                rested = time.monotonic()
            self.round()
        self.rest()


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("tombolo", type=os.path.abspath)
    parser.add_argument("hours", type=float)
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000))
    parser.add_argument("--out", type=os.path.abspath, default="target/soak")
    args = parser.parse_args()
    if not os.environ.get("TOMBOLO_SOAK_INSIDE"):
        if missing := World.missing():
            sys.exit(f"the soak needs {', '.join(missing)}; Debian has them in docker.io, busybox-static, iproute2 and faketime")
        namespaces = ["unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
        # The first process of the namespace inherits the engine's ended processes, and a shell collects them.
        line = [*namespaces, "bash", "-c", '"$@"; exit', "soak", sys.executable, "-B", *sys.argv]
        os.execvpe("unshare", line, os.environ | {"TOMBOLO_SOAK_INSIDE": "1"})
    os.makedirs(args.out, exist_ok=True)
    print(f"seed {args.seed}; the journal is {args.out}/journal.log", flush=True)
    journal, world = Journal(f"{args.out}/journal.log"), World(args.tombolo, args.out)
    soak = Soak(world, journal, random.Random(args.seed))
    threading.excepthook = lambda crash: journal.violation(f"a check has ended: {crash.exc_value!r}")
    with curves.Recorder(world, args.out) as recorder, checks.Watch(world, soak, recorder):
        journal.attempt(soak.run, args.hours * 3600)
    journal.attempt(checks.idle_node_stays_the_same, recorder.of(world.idle))
    world.stop()
    print(", ".join(f"{count} {kind}" for kind, count in sorted(journal.counts.items())))
    print(recorder.summary())
    sys.exit(f"{len(journal.violations)} violations" if journal.violations else print("all held"))


main()
