"""Decides whether and how a step can run on another machine."""

import os
from pathlib import Path
from typing import Any, TypeAlias

from snakemake.io import is_flagged
from snakemake_interface_common.exceptions import WorkflowError
from snakemake_interface_executor_plugins.settings import DeploymentMethod

from .locations import working_folder_names
from .remote import UNDETERMINED, original

# Snakemake's interfaces for these lack most of the attributes that are needed to move files.
Step: TypeAlias = Any
Workflow: TypeAlias = Any

RUN_LOCALLY = "add `localrule: True` to the rule"


def members(step: Step) -> list[Step]:
    """Returns the steps of a group in the order of their dependencies, or else the step itself."""
    return [member for level in step.toposorted for member in level] if step.is_group() else [step]


def products(step: Step) -> set[Path]:
    return {Path(it) for one in members(step) for it in (*one.output, *one.log, one.benchmark) if it}


def outputs(step: Step) -> list[Any]:
    files = [file for member in members(step) for file in (*member.output, member.benchmark) if file]
    return [file for file in files if not any(is_flagged(file, it) for it in ("pipe", "service", "nodelocal"))]


def needs_snakemake(step: Step) -> bool:
    """A plain shell command runs without Snakemake, which the images of most tools lack."""
    if step.is_group() or not step.is_shell or step.benchmark or step.is_shadow:
        return True
    # `resources.tmpdir` and the source cache have other paths at the provider.
    if UNDETERMINED in step.shellcmd or "{workflow.basedir" in step.rule.shellcmd or cached_sources(step):
        return True
    return any(is_flagged(file, "ensure") for file in step.output)


def cached_sources(step: Step) -> list[str]:
    return [name for member in members(step) for it in (*member.input, *member.params) if (name := original(it))]


def inside(name: str, *, may_be_absolute: bool = True) -> Path:
    """Returns a path relative to the working folder."""
    path = Path(name)
    if may_be_absolute:
        path = next((path.relative_to(it) for it in working_folder_names() if path.is_relative_to(it)), path)
    if path.is_absolute() or ".." in path.parts or not path.parts:
        raise WorkflowError(
            f"'{name}' isn't a relative path inside the working folder: "
            f"link it into that folder if it is elsewhere, and use its name there, or {RUN_LOCALLY}"
        )
    return path


def image(step: Step, workflow: Workflow) -> str:
    default = workflow.remote_execution_settings.container_image
    names = {str(it.container_img_url or default).removeprefix("docker://") for it in members(step)}
    if len(names) > 1:
        raise WorkflowError("the rules of the group have different images: give them the same `container:`")
    [name] = names
    if "://" in name or name.endswith((".sif", ".simg", ".img")):
        raise WorkflowError(f"'{name}' isn't a Docker image: use one that starts with docker://")
    return name


def check(step: Step, workflow: Workflow) -> None:
    """Refuses a step that would fail, or behave differently than in a local run."""
    image(step, workflow)
    if ".." in Path(os.path.relpath(workflow.main_snakefile)).parts and not step.is_group() and not step.is_shell:
        raise WorkflowError(
            f"the Snakefile is outside the working folder: move it there, omit --directory and `workdir:`, or {RUN_LOCALLY}"
        )
    methods = workflow.deployment_settings.deployment_method
    for member in members(step):
        for file in (*member.input, *member.log, *outputs(member)):
            if file.is_storage or is_flagged(file, "update") or is_flagged(file, "before_update"):
                raise WorkflowError(f"'{file}' uses storage() or update(), which only work locally: {RUN_LOCALLY}")
            if not original(file):
                inside(file, may_be_absolute=file in member.input)
        if (member.rule.conda_env and DeploymentMethod.CONDA in methods) or (
            member.rule.env_modules and DeploymentMethod.ENV_MODULES in methods
        ):
            raise WorkflowError("providers can't set up `conda:` or `envmodules:`: use `container:`, and omit --sdm")
