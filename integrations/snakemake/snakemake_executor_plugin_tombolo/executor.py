"""Connects Snakemake's scheduler to Tombolo, with a thread for each running job."""

import os
import shutil
import threading
from collections.abc import Callable, Hashable
from pathlib import Path
from typing import Any

from snakemake_interface_common.exceptions import WorkflowError
from snakemake_interface_executor_plugins.executors.base import AbstractExecutor, SubmittedJobInfo

from . import cautions, results, software, steps, undeclared
from .batch import Batch
from .job import Job, ask_node
from .lobby import Lobby
from .steps import Step, Workflow
from .submission import Submission
from .survey import some

# Tombolo couldn't complete the job, and its last line says why.
INCOMPLETE = 125
REMEDIES = {
    124: "raise the rule's `runtime`",
    INCOMPLETE: "check the rule's threads, `mem_mb` and `disk_mb` if it didn't fit, or its `conda:` file if that failed",
    137: "raise the rule's `mem_mb` if it ran out of memory",
}


class Executor(AbstractExecutor):
    """Not a `RemoteExecutor`, which misses steps if Ctrl-C arrives while it submits or polls them."""

    workflow: Workflow
    logger: Any

    def __init__(self, workflow: Workflow, logger: Any) -> None:
        super().__init__(workflow, logger)
        self.running: dict[Job, threading.Thread] = {}
        # The steps that have been submitted, and haven't ended.
        self.unfinished: set[Submission] = set()
        self.batches: set[Batch] = set()
        self.lobby = Lobby(self.start, self.is_backed_up)
        self.cancelled = False
        self.lock = threading.Lock()
        self.warnings: set[tuple[str, str]] = set()
        if workflow.remote_execution_settings.immediate_submit:
            raise WorkflowError("Snakemake must keep running to receive the results: omit --immediate-submit")
        remote = [it for it in workflow.dag.needrun_jobs() if not it.is_local]
        for step in remote:
            try:
                self.check(step)
            except WorkflowError as error:
                raise WorkflowError(f"rule {step.name}: {error}") from None
        # Snakemake asks `conda` for this path before every local step, even one without an environment.
        if not shutil.which("conda") and not workflow.deployment_settings.conda_base_path:
            workflow.deployment_settings.conda_base_path = Path.cwd()
        # Each job's command runs in a folder of its own.
        if directory := os.environ.get("TOMBOLO_DATA_DIR"):
            os.environ["TOMBOLO_DATA_DIR"] = os.path.join(workflow.workdir_init, directory)
        if remote:
            ask_node("job", "list")
            for note in cautions.at_start(workflow):
                logger.warning(f"warning: {note}")
        os.environ["TOMBOLO_DAEMON_WAIT"] = f"{workflow.executor_settings.wait_seconds()}s"

    def check(self, step: Step) -> None:
        software.image(step, self.workflow)
        steps.check(step, self.workflow)

    def run_jobs(self, jobs: list[Step]) -> None:
        super().run_jobs(jobs)
        waiting = self.lobby.waiting()
        # Only a running step can make others ready. It can also delete an undeclared file that a waiting one is to get.
        is_any_running = len(self.unfinished) > len(waiting)
        if is_any_running and not any(it.survey.leftovers.versions for it in waiting):
            self.lobby.release_soon()
        else:
            self.lobby.release()

    def run_job(self, step: Step) -> None:
        job = Job(step.name)
        try:
            submission = Submission(step, job, self.workflow)
        except Exception as error:  # noqa: BLE001 - a rule's own functions run here, and only fail their step
            shutil.rmtree(job.folder, ignore_errors=True)
            self.fail(step, job, str(error))
            return
        self.unfinished.add(submission)
        self.report_job_submission(SubmittedJobInfo(step, job.name))
        step.register()
        if submission.kind is None:
            self.start([submission])
        else:
            self.lobby.add(submission)

    def start(self, submissions: list[Submission]) -> None:
        if len(submissions) == 1:
            self.start_thread(submissions[0].job, lambda: self.follow_alone(submissions[0]))
        else:
            batch = Batch(submissions, self.logger.info)
            self.batches.add(batch)
            self.start_thread(batch.job, lambda: self.follow_batch(batch))

    def is_backed_up(self, kind: Hashable) -> bool:
        return any(it.kind == kind and it.has_unstarted_steps() for it in self.batches.copy())

    def start_thread(self, job: Job, follow: Callable[[], None]) -> None:
        def run() -> None:
            try:
                follow()
            finally:
                del self.running[job]

        with self.lock:
            if not self.cancelled:
                thread = self.running[job] = threading.Thread(target=run)
                thread.start()

    def warn(self, step: Step, text: str) -> None:
        if (step.name, text) not in self.warnings:
            self.warnings.add((step.name, text))
            self.logger.warning(f"warning: rule {step.name}: {text}")

    def run_job_pre(self, step: Step) -> None:
        # A checkpoint may have added this step. Reporting it as failed instead would delete its existing outputs.
        self.check(step)
        super().run_job_pre(step)

    def follow_alone(self, submission: Submission) -> None:
        job = submission.job
        try:
            code = job.run([*submission.options, submission.disk.option], self.logger.info)
            problem = self.complete(submission, code)
        except Exception as error:  # noqa: BLE001 - the scheduler would otherwise wait for this step for ever
            problem = describe(error)
        self.delete(job)
        self.report(submission, problem)

    def follow_batch(self, batch: Batch) -> None:
        try:
            for end in batch.run():
                if end.code is None:
                    self.start([end.submission])
                else:
                    self.conclude(end.submission, end.code)
            problem = f"{batch.reason}; {explain(INCOMPLETE)}"
        except Exception as error:  # noqa: BLE001 - the scheduler would otherwise wait for these steps for ever
            problem = describe(error)
        self.batches.remove(batch)
        self.delete(batch.job)
        shutil.rmtree(batch.job.folder, ignore_errors=True)
        for submission in batch.unfinished.values():
            self.report(submission, problem)

    def conclude(self, submission: Submission, code: int) -> None:
        try:
            problem = self.complete(submission, code)
        except Exception as error:  # noqa: BLE001 - this must not fail the other steps of the batch
            problem = describe(error)
        self.report(submission, problem)

    def complete(self, submission: Submission, code: int) -> str | None:
        """Installs the results of a step. Returns the reason if it has failed."""
        step, job, survey = submission.step, submission.job, submission.survey
        if self.cancelled:
            return None
        problems = [job.last_line] if code == INCOMPLETE else []
        if code:
            problems.append(explain(code))
        findings = survey.read(job.folder)
        changes = undeclared.receive(job.folder, survey.inputs, survey.folders, survey.leftovers, job.kept)
        for caution in cautions.about(findings, changes, job.kept):
            self.warn(step, caution)
        # Writing a file also follows its stand-in, and so does the `rm` of BusyBox.
        used = {
            path for path in findings.followed - changes.written if changes.deleted.isdisjoint((path, *path.parents))
        }
        if used:
            link = "link them into the working folder and " if any(it.is_absolute() for it in used) else ""
            problems.append(
                f"the step has tried to use files that weren't sent ({some(used)}): "
                f"{link}add them to `input:` and to the `output:` of any rule that creates them, use --tombolo-send, "
                "or move them away if they are left over from an earlier run"
            )
        results.receive(job.folder, step, not problems, self.workflow.execution_settings.keep_incomplete)
        if problems:
            return "; ".join(problems)
        for member in steps.members(step):
            ensured = [file for file in member.output if file in steps.outputs(member)]
            self.workflow.async_run(self.workflow.dag.handle_ensure(member, ensured))
        if not findings.reliable:
            self.warn(step, "the provider can't tell whether the step has opened files that weren't sent")
        return None

    def delete(self, job: Job) -> None:
        try:
            job.delete()
        except (WorkflowError, OSError) as error:
            remedy = f"run `tombolo delete {job.name} --delete-data`"
            self.logger.error(f"{error}\n{job.name} may still be running: {remedy}")

    def report(self, submission: Submission, problem: str | None) -> None:
        step, job = submission.step, submission.job
        shutil.rmtree(job.folder, ignore_errors=True)
        self.unfinished.remove(submission)
        if self.cancelled:
            return
        if problem:
            self.fail(step, job, problem)
        else:
            self.report_job_success(SubmittedJobInfo(step, job.name))
            job.log.unlink(missing_ok=True)

    def fail(self, step: Step, job: Job, problem: str) -> None:
        info = SubmittedJobInfo(step, job.name)
        try:
            # Snakemake doesn't print the message of a failed group.
            self.logger.error(f"{job.name}: {problem}")
            self.print_job_error(info, problem, aux_logs=[str(job.log)] if job.log.exists() else [])
        finally:
            self.workflow.scheduler.error_callback(info.job)

    def handle_job_success(self, step: Step) -> None:
        for member in steps.members(step):
            self.workflow.dag.handle_protected(member)

    def handle_job_error(self, step: Step) -> None:
        pass

    def cancel(self) -> None:
        with self.lock:
            self.cancelled = True
        for job in list(self.running):
            job.cancel()
        self.shutdown()
        for submission in self.unfinished:
            shutil.rmtree(submission.job.folder, ignore_errors=True)

    def shutdown(self) -> None:
        self.lobby.release()
        # A batch may start further jobs.
        while threads := [it for it in list(self.running.values()) if it.is_alive()]:
            threads[0].join()


def explain(code: int) -> str:
    return f"exited with code {code}: {REMEDIES.get(code, 'see its output above, and its logs')}"


def describe(error: Exception) -> str:
    return str(error) or repr(error)
