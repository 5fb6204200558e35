"""A cluster and a machine with Docker work for the same borrower."""

import csv
import shutil
from pathlib import Path

import pytest
from lab.commands import eventually, output_of, run
from lab.lenders import TIMEOUT
from lab.nodes import WAIT

SHOP_PORTS = {"web": 80, "api": 8000, "queue": 6379, "db": 5432}
# Prints the addresses that accept a connection. A proxy that closes it again at once doesn't count.
PROBE = """
import socket, sys
for address in sys.argv[1:]:
    try:
        client = socket.create_connection(address.split(":"), timeout=3)
        client.send(b"\\0\\0\\0\\x08\\x04\\xd2\\x16\\x2f\\r\\n\\r\\n" if address.endswith("5432") else b"PING\\r\\n\\r\\n")
        if client.recv(1):
            print(address)
    except OSError:
        pass
"""


@pytest.fixture
def cluster(lender_with):
    cluster = lender_with("kubernetes")
    yield cluster
    cluster.kubectl("uncordon", *cluster.machines)


def test_a_sweep_returns_each_result_once_although_a_machine_is_drained(borrow, lender_with, cluster):
    docker, (first, second) = lender_with("docker"), cluster.machines
    cluster.kubectl("cordon", first)
    mira = borrow(docker, cluster, terms=("--cpu", "1500m"))
    docker("lend", "--to", mira.name, "--cpu", "500m")
    for number in range(1, 201):
        mira.write(f"in/{number:03}.txt", f"{number}\n")
    script = "sleep 1; echo $(($(cat {}) * 2)) | tee -a results/double"
    output_of(mira.job("--detach", "--in", "in", "--each", "*.txt", "--out", "results", "--", script))

    def providers():
        mira.attempt("job", "fetch", "app")
        return [row["provider"] for row in csv.DictReader(mira.read("results/tasks.tsv").splitlines(), delimiter="\t")]

    eventually(lambda: cluster.name in providers())
    assert second in [machine for _, _, machine in cluster.guests()]
    cluster.kubectl("uncordon", first)
    cluster.kubectl("drain", second, "--force", "--ignore-daemonsets", "--delete-emptydir-data", TIMEOUT)
    eventually(lambda: {machine for _, _, machine in cluster.guests()} == {first})

    mira("job", "attach", "app")
    doubles = [str(2 * number) for number in range(1, 201)]
    assert [mira.read(f"results/{task}/double") for task in range(1, 201)] == doubles
    assert [mira.read(f"results/{task}/stdout") for task in range(1, 201)] == doubles
    assert len(providers()) == 200 and set(providers()) == {docker.name, cluster.name}


def test_a_shop_moves_into_the_cluster_with_its_data_and_stays_private(borrow, lender_with, cluster):
    docker = lender_with("docker")
    mira = borrow(docker, cluster)
    shutil.copytree(Path(__file__).with_name("shop"), mira.folder / "shop")
    mira("submit", "--name", "app", "--where", f"domain={docker.name}", "shop", *WAIT)

    def orders():
        return run("curl", "-sSf", "--max-time", "20", mira.address())

    def order(item):
        eventually(lambda: orders() is not None and mira.sh("queue", "redis-cli ping"))
        return run("curl", "-sSf", "-XPOST", f"{mira.address()}/{item}")

    assert order("pear") == "1"
    eventually(lambda: orders() == "1 pear")
    mira.sh("worker", "echo mine >/tmp/notes")
    refused = mira.attempt("move", "app", "--to", cluster.name)
    assert refused.returncode != 0
    assert "--discard-files" in refused.stderr
    mira("move", "app", "--to", cluster.name, "--discard-files", "--timeout", "5m")
    eventually(lambda: not docker.guests())
    assert order("plum") == "2"
    eventually(lambda: orders() == "1 pear, 2 plum")

    names = [f"{service}:{port}" for service, port in SHOP_PORTS.items()]
    assert mira("exec", "app", "worker", "--", "python3", "-c", PROBE, *names).split() == names
    addresses = [f"{it}:{port}" for name, port in SHOP_PORTS.items() for it in mira.addresses_of(name, "worker")]
    stranger = borrow(cluster)
    stranger.submit("services: {client: {image: @tools}, other: {image: @tools}}")
    assert not stranger("exec", "app", "client", "--", "python3", "-c", PROBE, *names, *addresses)


def test_a_cluster_keeps_the_volume_of_an_image_that_only_its_machines_have(borrow, cluster):
    mira = borrow(cluster)
    cluster.load(mira.image("redis"), mira.image("loaded"))
    mira.submit("services: {cache: {image: @loaded}}")
    eventually(lambda: mira.sh("cache", "redis-cli set fruit pear && redis-cli save"))
    mira.restart("cache")
    assert eventually(lambda: mira.sh("cache", "redis-cli --no-raw get fruit")) == '"pear"'
