"""Runs each test with a new borrower at two lenders with Docker, one with Podman, one with Apptainer, and a cluster.

    pytest .ci/conformance --program=target/debug/tombolo [-k 'kubernetes and volume'] [--keep-servers]

Needs root, and the tools in .ci/stages/conformance. Only the lenders that the selected tests use are started.
"""

import functools
import itertools
import os
import re
import signal
import tempfile
from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from lab.commands import Failed, eventually, run
from lab.lenders import Account, Cluster, Lender, Machine, Site
from lab.nodes import Borrower
from lab.servers import CLUSTER, KEPT_FOLDER, KEPT_NUMBER, Servers

# The lender `containerd` has a new Docker with containerd's image store.
DRIVERS = ["docker", "containerd", "podman", "kubernetes", "apptainer"]
# Apptainer only runs the tests of these files, without those marked `servers`.
JOB_FILES = ["test_folders.py", "test_jobs.py", "test_packages.py", "test_shell_access.py", "test_shells.py"]
# The borrowers and lenders of a test.
PARTIES = pytest.StashKey[dict[str, Borrower | Lender]]()
NUMBERS = itertools.count(1)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--program", type=Path, help="the build of tombolo to test")
    parser.addoption("--number", type=int, default=90, help="the first of three free numbers for `cluster`")
    parser.addoption("--keep-servers", action="store_true", help="reuse the engines and the cluster, and keep them")


def applies(item: pytest.Function) -> bool:
    if not hasattr(item, "callspec") or item.callspec.params.get("lender") != "apptainer":
        return True
    return item.path.name in JOB_FILES and not item.get_closest_marker("servers")


def pytest_collection_modifyitems(items: list[pytest.Function]) -> None:
    items[:] = filter(applies, items)
    for item in items:
        for mark in item.iter_markers("differs"):
            driver, instead, _ = mark.args
            if item.callspec.params["lender"] == driver:
                item.add_marker(pytest.mark.xfail(reason=instead, raises=AssertionError, strict=True))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and report.when != "teardown":
        for name, party in item.stash.get(PARTIES, {}).items():
            try:
                report.sections.append((name, party.state()))
            except Failed as error:
                report.sections.append((name, str(error)))
    return report


@pytest.fixture(scope="session")
def site(pytestconfig: pytest.Config) -> Iterator[Site]:
    if not pytestconfig.option.program:
        pytest.exit("name the build of tombolo with --program")
    # Also removes the engines and the cluster if the run is terminated.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with ExitStack() as cleanup:
        # pytest's own folders have paths that are too long for sockets.
        # Podman refuses a folder for its sockets whose path has more than 50 characters.
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="conform-")))
        if pytestconfig.option.keep_servers:
            servers = Servers(KEPT_FOLDER, KEPT_NUMBER)
        else:
            servers = Servers(folder / "servers", pytestconfig.option.number)
            cleanup.callback(servers.stop)
        os.environ["SSL_CERT_FILE"] = run(CLUSTER, "authority")
        servers.start_registry()
        environment = os.environ | {"REGISTRY": servers.registry}
        yield Site(pytestconfig.option.program.resolve(), folder, servers, environment, cleanup)


@pytest.fixture(scope="session")
def lender_with(site: Site) -> Callable[[str], Lender]:
    @functools.cache
    def create(driver: str) -> Lender:
        if driver == "kubernetes":
            return Cluster(site)
        if driver == "apptainer":
            return Account(site)
        return Machine(site, driver)

    return create


@pytest.fixture(scope="session", params=DRIVERS)
def lender(request: pytest.FixtureRequest, lender_with: Callable[[str], Lender]) -> Lender:
    return lender_with(request.param)


@pytest.fixture
def borrow(request: pytest.FixtureRequest, site: Site) -> Iterator[Callable[..., Borrower]]:
    """Creates a borrower with a loan from each of some lenders. `terms` are options of `lend`."""
    parties: dict[str, Borrower | Lender] = request.node.stash.setdefault(PARTIES, {})

    def create(*lenders: Lender, terms: tuple[str, ...] = ()) -> Borrower:
        folder = site.folder / f"mira-{next(NUMBERS)}"
        borrower = parties[folder.name] = Borrower(site.program, folder, site.environment, "--no-offer")
        for lender in lenders:
            parties[lender.name] = lender
            invitation = lender("lend", "--to", borrower.name, "--notice", "20s", *terms)
            borrower("join", re.findall(r"tombolo-partner-\S+", invitation)[-1])
            cleanup.callback(lender, "partner", "remove", borrower.name, "--force-local")
        cleanup.callback(borrower.close)
        eventually(lambda: all(it.name in borrower("discover") for it in lenders))
        return borrower

    with ExitStack() as cleanup:
        yield create


@pytest.fixture
def mira(borrow: Callable[..., Borrower], lender: Lender) -> Borrower:
    return borrow(lender)
