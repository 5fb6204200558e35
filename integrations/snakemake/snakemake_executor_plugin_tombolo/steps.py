"""Decides whether and how a step can run on another machine."""

import os
from collections.abc import Iterable
from pathlib import Path
from typing import Any, TypeAlias

from snakemake import wrapper
from snakemake.io import is_flagged
from snakemake.script import get_source
from snakemake.sourcecache import SourceFile
from snakemake_interface_common.exceptions import WorkflowError
from snakemake_interface_executor_plugins.settings import DeploymentMethod

from .locations import working_folder_names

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
    return bool(step.is_group() or not step.is_shell or step.benchmark)


def needs_snakefile(step: Step) -> bool:
    return not all(member.is_shell or member.is_script or member.is_wrapper for member in members(step))


def original(value: object) -> str | None:
    """Returns the file behind a result of `workflow.source_path`."""
    return getattr(value, "flags", {}).get("sourcecache_entry") if isinstance(value, str) else None


def cached_sources(owners: Iterable[Any]) -> set[str]:
    """Returns the results of `workflow.source_path` among the inputs and parameters of steps or rules."""
    values = [value for owner in owners for value in (*owner.input, *owner.params)]
    values += [item for value in values if isinstance(value, (list, tuple)) for item in value]
    return set(filter(original, values))


def script(member: Step, workflow: Workflow) -> Path | None:
    """Returns the script or wrapper of a rule on this machine. One from the internet is in Snakemake's cache."""
    if member.is_wrapper:
        prefix = workflow.workflow_settings.wrapper_prefix
        source = wrapper.get_script(member.rule.wrapper, workflow.sourcecache, prefix=prefix)
        if not isinstance(source, SourceFile):
            raise WorkflowError(f"cannot find the wrapper {member.rule.wrapper}: check its name, and your connection")
        basedir = None
    elif member.is_script:
        source, basedir = member.rule.script, member.rule.basedir
    else:
        return None
    source, _, _, is_local, cached = get_source(
        source if isinstance(source, SourceFile) else str(source),
        workflow.sourcecache,
        basedir,
        member.wildcards,
        member.params,
    )
    return Path(source.get_path_or_uri(secret_free=True) if is_local else cached)


def with_siblings(script: Path) -> list[Path]:
    """A script may import the files beside it that are in the same language."""
    siblings = (path for path in script.parent.iterdir() if path.suffix == script.suffix and path.is_file())
    return [script, *(path for path in siblings if path != script)]


def is_in_working_folder(path: Path | str) -> bool:
    return ".." not in Path(os.path.relpath(path)).parts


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


def check(step: Step, workflow: Workflow) -> None:
    """Refuses a step that would fail, or behave differently than in a local run."""
    if needs_snakefile(step) and not is_in_working_folder(workflow.main_snakefile):
        raise WorkflowError(
            f"the Snakefile is outside the working folder: move it there, omit --directory and `workdir:`, or {RUN_LOCALLY}"
        )
    for member in members(step):
        for file in (*member.input, *member.log, *outputs(member)):
            if file.is_storage or is_flagged(file, "update") or is_flagged(file, "before_update"):
                raise WorkflowError(f"'{file}' uses storage() or update(), which only work locally: {RUN_LOCALLY}")
            if not original(file):
                inside(file, may_be_absolute=file in member.input)
        if member.rule.env_modules and DeploymentMethod.ENV_MODULES in workflow.deployment_settings.deployment_method:
            raise WorkflowError(
                "providers have no `envmodules:`: use `conda:` or `container:`, and omit --sdm env-modules"
            )
        if workflow.workflow_settings.cache is not None and member.rule.cache and member.rule.cache.output:
            raise WorkflowError(f"only local steps can use the cache between workflows: omit --cache, or {RUN_LOCALLY}")
