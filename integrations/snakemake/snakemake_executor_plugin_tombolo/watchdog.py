"""Notices that the node hangs. TOMBOLO_DAEMON_WAIT doesn't apply while `job run` uploads files or submits the job."""

import threading
import time
from collections.abc import Callable

from snakemake_interface_common.exceptions import WorkflowError

from .job import ask_node

# Seconds. Each check starts a process.
CHECK_INTERVAL = 10


def watch(patience: int, finished: threading.Event, give_up: Callable[[], None]) -> None:
    """Tolerates an outage of `patience` seconds, because jobs survive a restart of the node."""
    last_seen = time.monotonic()
    while not finished.wait(CHECK_INTERVAL):
        try:
            ask_node("job", "list")
            last_seen = time.monotonic()
        except (WorkflowError, OSError):
            if time.monotonic() - last_seen > patience:
                give_up()
