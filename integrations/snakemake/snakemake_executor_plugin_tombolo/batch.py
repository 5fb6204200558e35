"""Runs several steps as the tasks of one job, whose slots each run one after another."""

import json
import queue
import re
import subprocess
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from snakemake_interface_common.exceptions import WorkflowError

from . import batch_bundle
from .job import RESULT_FILES, Job, ask_node, printable
from .submission import Submission

# The step's exit code, which `slot.sh` writes.
STATUS = "smk-status"
# What `tombolo job run` exits with in these cases. Any other failure of a task may be the fault of an earlier one.
LIMIT_CODES = {"TimeLimit": 124, "OutOfMemory": 137}
# Seconds between two looks for the files of a result, which Tombolo announces before it writes them.
ARRIVAL_INTERVAL = 0.01
# The summary of an ended job. It counts tasks, which also succeed if their step fails.
SUMMARY = re.compile(r"\S+ \d+ succeeded(?:.*? left: (.*?)(?:; run `tombolo job retry .*)?|.*)")


@dataclass
class End:
    submission: Submission
    # `None` if the batch hasn't been able to run the step, which must then run alone.
    code: int | None


class Batch:
    def __init__(self, submissions: list[Submission], show: Callable[[str], None]) -> None:
        self.job = Job(submissions[0].step.name)
        self.kind = submissions[0].kind
        # The steps that haven't ended, by the numbers of their tasks.
        self.unfinished = dict(enumerate(submissions, 1))
        # Why the job has ended without them.
        self.reason = ""
        self._show = show
        self._said: set[str] = set()

    def run(self) -> Iterator[End]:
        """Yields each step as soon as its results are in the folder of its own job."""
        if self.submit():
            yield from self.follow()
        else:
            # A single step's file is enough to have the job refused.
            yield from (End(self.unfinished.pop(task), None) for task in list(self.unfinished))

    def has_unstarted_steps(self) -> bool:
        try:
            tasks = json.loads(ask_node("intents", "show", "--json", self.job.name))["tasks"]
        except (WorkflowError, OSError, ValueError):
            # The job hasn't been submitted yet, or has been deleted.
            return False
        return bool(tasks["succeeded"] + tasks["failed"] + len(tasks["running"]) < tasks["count"])

    def submit(self) -> bool:
        submissions = list(self.unfinished.values())
        values = batch_bundle.write(self.job.bundle, submissions)
        largest = max(submissions, key=lambda submission: submission.disk.total_mb)
        options = [*largest.options, largest.disk.option, f"--out-file={STATUS}"]
        options += ["--detach", "--scatter", f"--each=step={','.join(values)}", f"--max-failures={len(values)}"]
        self.say(f"{self.job.name}: {len(values)} steps share this job, and print their output when they end")
        with self.job.submit(options, ["sh", batch_bundle.SCRIPT, "{step}"]) as process:
            for line in process.stdout or ():
                self.say(line)
        return process.returncode == 0

    def follow(self) -> Iterator[End]:
        lines = queue.SimpleQueue[str | None]()
        results = self.job.start("job", "attach", "--json", self.job.name)
        threading.Thread(target=forward, args=(results, lines, None)).start()
        # With --json, that command doesn't say what the job is waiting for.
        progress = self.job.start("job", "wait", self.job.name)
        threading.Thread(target=forward, args=(progress, lines, "")).start()

        arriving: dict[str, Any] | None = None
        line: str | None = ""
        has_failures = False
        # Tombolo may repeat a failed task elsewhere, but only Snakemake decides on retries.
        while line is not None and (self.unfinished or not has_failures):
            try:
                line = lines.get(timeout=ARRIVAL_INTERVAL if arriving else None)
            except queue.Empty:
                line = ""
            # The command handles one result after another, and a result's folder appears whole.
            is_overtaken = line is None or line.startswith("{")
            if arriving and (is_overtaken or not arriving["archive"] or self.folder_of(arriving).exists()):
                has_failures |= arriving["failure"] is not None
                yield self.collect(arriving)
                arriving = None
            if line and line.startswith("{"):
                progress.kill()
                arriving = self.read(line)
            elif line:
                self.say(line)

    def read(self, line: str) -> dict[str, Any] | None:
        """Returns a result, unless its step will run again or has ended already."""
        result: dict[str, Any] = json.loads(line)
        if result["task"] not in self.unfinished:
            return None
        if result["interrupted"]:
            self._show(f"{self.unfinished[result['task']].job.name}: was interrupted, and starts again")
            return None
        return result

    def folder_of(self, result: dict[str, Any]) -> Path:
        return self.job.folder / ("results/failed" if result["failure"] else "results") / str(result["task"])

    def collect(self, result: dict[str, Any]) -> End:
        job, failure = self.unfinished[result["task"]].job, result["failure"]
        arrived = {it.name: it for it in self.folder_of(result).glob("*") if it.is_file() and not it.is_symlink()}
        code = LIMIT_CODES.get(failure["cause"]) if failure else read_status(arrived.get(STATUS))
        if code is None:
            reason = printable(failure["reason"]) if failure else "its result is missing"
            self._show(f"{job.name}: starts again in a container of its own, after this in a shared one: {reason}")
        else:
            for stream in filter(None, map(arrived.get, ("stdout", "stderr"))):
                with stream.open(errors="replace") as output:
                    job.record(output, self._show)
            for name in arrived.keys() & RESULT_FILES:
                arrived[name].rename(job.folder / name)
        return End(self.unfinished.pop(result["task"]), code)

    def say(self, line: str) -> None:
        """Passes on a note of Tombolo, which several commands may print."""
        text = printable(self.job.without_advice(line))
        if summary := SUMMARY.fullmatch(text):
            self.reason = summary[1] or self.reason
        elif text and text != self.job.name and text not in self._said:
            self._said.add(text)
            self.reason = text
            self._show(text)


def forward(process: subprocess.Popen[str], lines: queue.SimpleQueue[str | None], last: str | None) -> None:
    with process:
        for line in process.stdout or ():
            lines.put(line)
    lines.put(last)


def read_status(file: Path | None) -> int | None:
    found = file and re.fullmatch(rb"(\d{1,3})\n", file.read_bytes())
    return int(found[1]) if found else None
