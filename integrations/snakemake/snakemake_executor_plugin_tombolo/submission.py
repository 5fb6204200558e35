"""Packs a step, so that it can run alone or in a batch."""

from . import bundle, inputs, options, sharing, steps, undeclared
from .job import Job
from .locations import Locations
from .steps import Step, Workflow
from .survey import Survey


class Submission:
    def __init__(self, step: Step, job: Job, workflow: Workflow) -> None:
        """`job` holds the step's bundle, results and log. It is only started if the step runs alone."""
        self.step = step
        self.job = job
        for member in steps.members(step):
            workflow.async_run(member.check_protected_output())
        files = inputs.select(step, workflow)
        leftovers = undeclared.Leftovers(step, files)
        files += sorted(leftovers.versions)
        locations = Locations(files, steps.products(step))
        bundle.write(job.bundle, step, workflow, locations, leftovers.own)
        self.options = options.for_step(step, workflow)
        self.disk = options.disk(step, sum(it.stat().st_size for it in files))
        workflow.async_run(step.remove_existing_output())
        self.survey = Survey(step, files, leftovers, locations)
        self.survey.write(job.bundle)
        self.kind = sharing.kind(workflow, job.bundle, locations, self.options, self.disk)
