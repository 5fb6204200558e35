"""Services at two providers reach each other without their borrower."""

import re

import pytest
from lab.commands import eventually

# Each provider lends one core, so it has room for only one of these.
PAIR = """
    services:
      one: {image: @nginx, cpus: 0.6, expose: [80]}
      two: {image: @nginx, cpus: 0.6, expose: [80]}
"""


@pytest.fixture
def providers(lender_with):
    return lender_with("docker"), lender_with("podman")


@pytest.fixture
def partners(providers):
    first, second = providers
    for provider in providers:
        provider("node", "start")
    invitation = first("partner", "invite", "--name", second.name)
    second("partner", "accept", "--name", first.name, re.findall(r"tombolo-partner-\S+", invitation)[-1])
    yield providers
    for provider, other in [(first, second), (second, first)]:
        provider.node.attempt("partner", "remove", other.name, "--force-local")


def reaches_both(provider):
    pages = provider.in_guest("for name in one two; do timeout 5 wget -qO- http://$name/ || true; echo; done")
    return pages.split() == ["welcome", "welcome"]


def test_partners_connect_services_while_the_borrower_is_off_even_after_they_restart(borrow, partners):
    mira = borrow(*partners, terms=("--cpu", "1"))
    mira.submit(PAIR)
    assert "between one and two goes directly" in mira("intents", "show", "app")

    mira("node", "stop")
    assert all(reaches_both(provider) for provider in partners)
    for restarted in partners:
        restarted("node", "stop")
        restarted("node", "start")
        eventually(lambda: all(reaches_both(provider) for provider in partners))

    mira("node", "start")
    eventually(lambda: "between one and two goes directly" in mira("intents", "show", "app"))
    eventually(lambda: all(reaches_both(provider) for provider in partners))


def test_strangers_leave_the_traffic_to_the_borrower(borrow, providers):
    mira = borrow(*providers, terms=("--cpu", "1"))
    mira.submit(PAIR, wait=False)
    assert "depends on this machine" in mira.attempt("submit", "--name", "app", "--wait", "compose.yaml").stderr
    assert "between one and two goes through this machine" in mira("intents", "show", "app")
    assert all(reaches_both(provider) for provider in providers)
