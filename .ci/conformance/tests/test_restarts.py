"""What happens after a program has exited, and how it is asked to."""

import time

import pytest
from lab.commands import eventually

IMPORT = """
    services:
      db: {image: @tools, restart: always, healthcheck: {test: "true"}, stop_grace_period: 1s, volumes: [data:/data]}
      import: {image: @tools, command: [sh, -c, "echo row >>/data/rows; exit 1"], volumes: [data:/data], NEEDS}
    volumes: {data: {}}
"""


@pytest.mark.parametrize("needs", ["[]", "{db: {condition: service_healthy}}"])
def test_a_failed_import_neither_repeats_nor_stops_its_database(borrow, lender_with, needs):
    mira = borrow(lender_with("docker"))
    mira.submit(IMPORT.replace("NEEDS", f"depends_on: {needs}"))
    eventually(lambda: mira.sh("db", "cat /data/rows"))
    time.sleep(5)
    assert mira.sh("db", "cat /data/rows") == "row"


def test_a_failed_service_runs_again_when_it_is_started(mira):
    script = "echo run >>/data/runs; wc -l </data/runs; exit 1"
    service = f"{{image: @tools, ports: [80], command: [sh, -c, '{script}'], volumes: [/data]}}"
    mira.submit(f"services: {{main: {service}}}", wait=False)
    eventually(lambda: mira.json("intents")[0]["phase"] == "Failed")
    eventually(lambda: mira("start", "app"))
    eventually(lambda: "2" in mira("logs", "app").splitlines())


def test_a_service_is_stopped_with_its_hook_and_its_signal(borrow, lender_with):
    mira = borrow(lender_with("docker"))
    mira.submit("""
        services:
          main:
            image: @tools
            command: [sh, -c, "trap 'cat /tmp/hook; exit' USR1; echo up; sleep 999 & wait"]
            stop_signal: SIGUSR1
            pre_stop: [{command: [sh, -c, "echo saved >/tmp/hook"]}]
    """)
    eventually(lambda: "up" in mira("logs", "app"))
    mira("stop", "app")
    assert "saved" in mira("logs", "app")
