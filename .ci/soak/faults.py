"""The faults of the soak. Each is a context that yields the nodes which it has struck, and undoes the fault at its end."""

import contextlib
import os
import shutil
import signal

from daemons import until
from world import LEASE

# Seconds that a fault lasts at most: within a lease, or beyond it.
LONGEST = (3, 3, 2.5 * LEASE)


def victims(world, chance):
    return chance.sample(world.busy, chance.choice([1, 1, 2]))


@contextlib.contextmanager
def applied(nodes, begin, end):
    try:
        for node in nodes:
            begin(node)
        yield nodes
    finally:
        for node in nodes:
            end(node)


def crash(world, chance):
    return applied(victims(world, chance), lambda node: node.kill(), lambda node: node.start())


def restart(world, chance):
    return applied(victims(world, chance), lambda node: node.stop(), lambda node: node.start())


def sleep(world, chance):
    def sending(number):
        return lambda node: node.process.send_signal(number)

    return applied(victims(world, chance), sending(signal.SIGSTOP), sending(signal.SIGCONT))


def power_cut(world, chance):
    """Ends a daemon, and damages the files of its tables, which no sync protects."""

    def damage(node):
        node.kill()
        for folder, _, names in os.walk(f"{node.folder}/tables"):
            for path in (f"{folder}/{name}" for name in names if chance.random() < 0.5):
                with open(path, "r+b") as file:
                    file.seek(chance.randint(0, os.path.getsize(path)))
                    file.truncate() if chance.random() < 0.5 else file.write(bytes(4096))

    return applied(victims(world, chance), damage, lambda node: node.start())


def wrong_clock(world, chance):
    step = chance.choice([-7200, -120, -10, 10, 120, 7200])
    return applied([chance.choice(world.busy)], lambda node: node.set_clock(step), lambda node: node.set_clock(0))


def fill(disk):
    with open(f"{disk}/ballast", "wb", buffering=0) as file, contextlib.suppress(OSError):
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(disk).free - 2**20)
        file.seek(0, os.SEEK_END)
        while file.write(bytes(4096)):
            pass


def full_disk(world, chance):
    return applied([chance.choice(world.busy)], lambda node: fill(node.disk), lambda node: os.remove(f"{node.disk}/ballast"))


@contextlib.contextmanager
def full_engine(world, _):
    fill(world.engine.disk)
    try:
        yield world.providers
    finally:
        os.remove(f"{world.engine.disk}/ballast")


@contextlib.contextmanager
def engine_restart(world, _):
    world.engine.stop()
    try:
        yield world.providers
    finally:
        world.engine.start()


def suspension(world, chance):
    one, other = chance.sample([world.alpha, world.beta, world.gamma], 2)
    return applied([one], lambda _: one.command("partner", "suspend", other.name), lambda _: one.command("partner", "resume", other.name))


@contextlib.contextmanager
def partner_leaves(world, chance):
    """One side ends a partnership with gamma without asking. Later the two begin anew."""
    one, other = chance.sample([world.gamma, chance.choice([world.alpha, world.beta])], 2)
    one.command("partner", "remove", other.name, "--force-local")
    try:
        # Names of domains mean nothing at the customers meanwhile.
        yield [one, other, world.customer, world.providers[2]]
    finally:
        until(f"the news at {other.name}", lambda: any(it["name"] == one.name and it["hasLeft"] for it in other.read("partners")))
        other.command("partner", "remove", one.name)
        world.join(one, other)


ALL = (crash, crash, restart, sleep, sleep, power_cut, wrong_clock, wrong_clock, full_disk, full_disk, full_engine, engine_restart)
ALL += (suspension, partner_leaves)
