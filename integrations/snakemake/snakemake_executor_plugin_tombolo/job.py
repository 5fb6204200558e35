"""Runs one job through the `tombolo` command."""

import re
import secrets
import subprocess
import threading
from collections.abc import Callable
from pathlib import Path

from snakemake_interface_common.exceptions import WorkflowError

from .bundle import SCRIPT
from .results import ARCHIVE
from .survey import REPORT
from .undeclared import CHANGES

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
        self._process: subprocess.Popen[str] | None = None
        self._lock = threading.Lock()

    def run(self, options: list[str], show: Callable[[str], None]) -> int:
        """Waits for the job, and returns its exit code. The results arrive in `folder`."""
        files = [f"--in={self.bundle.name}", "--follow-links", "--shared-folder"]
        files += [f"--out-file={it}" for it in (ARCHIVE, CHANGES, REPORT)]
        with self._lock:
            if self.cancelled:
                return 1
            process = self._process = subprocess.Popen(
                ["tombolo", "job", "run", "--rm", f"--name={self.name}", *files, *options, "--", "sh", SCRIPT],
                cwd=self.folder,
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                errors="replace",
                # Ctrl-C must reach only Snakemake, or it could take the stopped job for a failure and retry it.
                start_new_session=True,
            )
        with process, self.log.open("w", buffering=1) as log:
            for line in process.stdout or ():
                # `delete` follows this advice for the user.
                if line.startswith(f"{self.name}: not removed"):
                    continue
                if not (rest := re.sub(f"{self.name}: ({OFFLINE_ADVICE})\n", "", line)):
                    continue
                text = self.last_line = CONTROLS.sub("", rest)
                print(text, file=log)
                show(text)
        return process.returncode

    def cancel(self) -> None:
        self.cancelled = True
        with self._lock:
            if self._process:
                self._process.kill()

    def delete(self) -> None:
        """Removes a job that `--rm` has left on the node."""
        if f'"{self.name}"' in ask_node("job", "list", "--json"):
            ask_node("delete", self.name, "--delete-data")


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
