"""Connects Snakemake's scheduler to Tombolo, with a thread for each running step."""

import os
import shutil
import threading
from pathlib import Path
from typing import Any

from snakemake_interface_common.exceptions import WorkflowError
from snakemake_interface_executor_plugins.executors.base import AbstractExecutor, SubmittedJobInfo

from . import bundle, cautions, inputs, options, results, software, steps, undeclared
from .job import Job, ask_node
from .locations import Locations
from .steps import Step, Workflow
from .survey import Survey, some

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

    def run_job(self, step: Step) -> None:
        job = Job(step.name)
        info = SubmittedJobInfo(step, job.name)
        try:
            arguments, survey = self.prepare(step, job)
        except Exception as error:  # noqa: BLE001 - a rule's own functions run here, and only fail their step
            shutil.rmtree(job.folder, ignore_errors=True)
            self.fail(info, job, str(error))
            return
        self.report_job_submission(info)
        step.register()
        thread = self.running[job] = threading.Thread(target=self.follow, args=(info, job, arguments, survey))
        thread.start()

    def prepare(self, step: Step, job: Job) -> tuple[list[str], Survey]:
        for member in steps.members(step):
            self.workflow.async_run(member.check_protected_output())
        files = inputs.select(step, self.workflow)
        leftovers = undeclared.Leftovers(step, files)
        files += sorted(leftovers.versions)
        locations = Locations(files, steps.products(step))
        bundle.write(job.bundle, step, self.workflow, locations, leftovers.own)
        arguments = options.for_step(step, self.workflow, sum(it.stat().st_size for it in files))
        self.workflow.async_run(step.remove_existing_output())
        survey = Survey(step, files, leftovers, locations)
        survey.write(job.bundle)
        return arguments, survey

    def warn(self, step: Step, text: str) -> None:
        if (step.name, text) not in self.warnings:
            self.warnings.add((step.name, text))
            self.logger.warning(f"warning: rule {step.name}: {text}")

    def run_job_pre(self, step: Step) -> None:
        # A checkpoint may have added this step. Reporting it as failed instead would delete its existing outputs.
        self.check(step)
        super().run_job_pre(step)

    def complete(self, step: Step, job: Job, arguments: list[str], survey: Survey) -> str | None:
        """Runs the job and installs its results. Returns the reason if it has failed."""
        code = job.run(arguments, self.logger.info)
        if job.cancelled:
            return None
        problems = [job.last_line] if code == INCOMPLETE else []
        if code:
            problems.append(f"exited with code {code}: {REMEDIES.get(code, 'see its output above, and its logs')}")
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

    def follow(self, info: SubmittedJobInfo, job: Job, arguments: list[str], survey: Survey) -> None:
        try:
            problem = self.complete(info.job, job, arguments, survey)
        except Exception as error:  # noqa: BLE001 - the scheduler would otherwise wait for this step for ever
            problem = str(error) or repr(error)
        try:
            job.delete()
        except (WorkflowError, OSError) as error:
            self.logger.error(f"{error}\n{job.name} may still be running: run `tombolo delete {job.name}`")
        shutil.rmtree(job.folder, ignore_errors=True)
        if not job.cancelled:
            if problem:
                self.fail(info, job, problem)
            else:
                self.report_job_success(info)
                job.log.unlink(missing_ok=True)
        del self.running[job]

    def fail(self, info: SubmittedJobInfo, job: Job, problem: str) -> None:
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
        for job in list(self.running):
            job.cancel()
        self.shutdown()

    def shutdown(self) -> None:
        for thread in list(self.running.values()):
            if thread.is_alive():
                thread.join()
