"""Runs one job through the `tombolo` command."""

import re
import secrets
import subprocess
import threading
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from snakemake_interface_common.exceptions import WorkflowError

from .bundle import SCRIPT
from .results import ARCHIVE
from .survey import REPORT
from .undeclared import CHANGES

RESULT_FILES = (ARCHIVE, CHANGES, REPORT)
# Seconds. A healthy node responds at once, even on a busy machine.
NODE_TIMEOUT = 60
# Terminals would act on these characters in a provider's output.
CONTROLS = re.compile(r"\x1b\[[0-9;]*m|[\x00-\x08\x0a-\x1f\x7f-\x9f]")

# What Tombolo says about turning this machine off. Wherever a job is managed, the workflow stops without Snakemake.
OFFLINE_ADVICE = "your lab's node, .* close your laptop|while this machine is offline, .*"


class Job:
    def __init__(self, rule: str) -> None:
        # The name is chosen here so that the job can be deleted at any moment.
        self.name = "-".join(["smk", *re.findall("[a-z0-9]+", rule.lower()[:20]), secrets.token_hex(4)])
        self.folder = Path(".snakemake/tombolo", self.name).absolute()
        self.bundle = self.folder / "bundle"
        self.log = Path(".snakemake/tombolo", f"{self.name}.log")
        self.kept = self.log.with_suffix(".kept")
        self.last_line = ""
        self.cancelled = False
        self._is_removed = False
        self._is_kept = False
        self._processes: list[subprocess.Popen[str]] = []
        self._lock = threading.Lock()

    def run(self, options: list[str], show: Callable[[str], None]) -> int:
        """Runs a single step, and returns its exit code. The results arrive in `folder`."""
        with self.submit(["--rm", "--shared-folder", *options], ["sh", SCRIPT]) as process:
            self.record(self._without_notes(process.stdout or ()), show)
        self._is_removed = process.returncode == 0 and not self._is_kept
        return process.returncode

    def _without_notes(self, lines: Iterable[str]) -> Iterator[str]:
        for line in lines:
            # `delete` follows this advice for the user.
            if f"{self.name}: not removed" in line:
                self._is_kept = True
                line = line.partition(f"{self.name}: not removed")[0]
            if text := self.without_advice(line):
                yield text

    def without_advice(self, line: str) -> str:
        return re.sub(f"{self.name}: ({OFFLINE_ADVICE})\n", "", line)

    def record(self, lines: Iterable[str], show: Callable[[str], None]) -> None:
        with self.log.open("a", buffering=1) as log:
            for line in lines:
                text = self.last_line = printable(line)
                print(text, file=log)
                show(text)

    def submit(self, options: list[str], command: list[str]) -> subprocess.Popen[str]:
        files = [f"--in={self.bundle.name}", "--follow-links", *(f"--out-file={it}" for it in RESULT_FILES)]
        return self.start("job", "run", f"--name={self.name}", *files, *options, "--", *command)

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        """Starts a command that `cancel` kills."""
        with self._lock:
            if self.cancelled:
                raise WorkflowError(f"{self.name} has been cancelled")
            process = subprocess.Popen(
                ["tombolo", *arguments],
                cwd=self.folder,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                errors="replace",
                # Ctrl-C must reach only Snakemake, or it could take the stopped job for a failure and retry it.
                start_new_session=True,
            )
            self._processes.append(process)
            return process

    def cancel(self) -> None:
        self.cancelled = True
        self._kill()

    def _kill(self) -> None:
        with self._lock:
            for process in self._processes:
                process.kill()

    def delete(self) -> None:
        """Removes the job from the node, unless it has never been submitted, or `--rm` has removed it."""
        self._kill()
        if self._processes and not self._is_removed and f'"{self.name}"' in ask_node("job", "list", "--json"):
            ask_node("delete", self.name, "--delete-data")


def printable(line: str) -> str:
    return CONTROLS.sub("", line)


def ask_node(*arguments: str) -> str:
    try:
        return subprocess.run(
            ["tombolo", *arguments],
            input="",
            capture_output=True,
            text=True,
            check=True,
            timeout=NODE_TIMEOUT,
            start_new_session=True,
        ).stdout
    except FileNotFoundError:
        raise WorkflowError("cannot find the `tombolo` command: install it, or add its folder to PATH") from None
    except subprocess.TimeoutExpired:
        raise WorkflowError("the Tombolo node doesn't respond: run `tombolo doctor`") from None
    except subprocess.CalledProcessError as error:
        raise WorkflowError(error.stderr.strip()) from None
