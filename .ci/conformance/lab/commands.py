"""Runs programs, and waits for their effects."""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

ROOT = Path(__file__).resolve().parents[3]
# Seconds that a command or an effect may take on a busy machine.
PATIENCE = 180

T = TypeVar("T")


class Failed(RuntimeError):
    """A step of a test has failed. Unlike an AssertionError, this never counts as a known difference."""


def attempt(*command: str | Path, **options: Any) -> subprocess.CompletedProcess[str]:
    options.setdefault("input", "")
    return subprocess.run(command, capture_output=True, text=True, check=False, timeout=2 * PATIENCE, **options)


def output_of(result: subprocess.CompletedProcess[str]) -> str:
    __tracebackhide__ = True
    if result.returncode:
        command = " ".join(map(str, result.args))
        raise Failed(f"{command} has exited with {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout.strip()


def run(*command: str | Path, **options: Any) -> str:
    return output_of(attempt(*command, **options))


def eventually(look: Callable[[], T], patience: float = PATIENCE) -> T:
    """Repeats a function until it returns something true, and returns that."""
    __tracebackhide__ = True
    deadline = time.monotonic() + patience
    while True:
        try:
            if seen := look():
                return seen
            problem = f"the last result was {seen!r}"
        except (Failed, OSError) as error:
            problem = str(error)
        if time.monotonic() > deadline:
            raise Failed(f"waited for {patience} s: {problem}")
        time.sleep(0.5)
