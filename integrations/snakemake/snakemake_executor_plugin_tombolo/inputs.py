"""Selects the files that a step takes along."""

import os
from collections.abc import Iterator
from pathlib import Path

from snakemake.sourcecache import LocalSourceFile
from snakemake_interface_common.exceptions import WorkflowError

from . import steps
from .steps import Step, Workflow, inside, members, outputs

# By convention, these hold the code and the sample sheets that rules use without declaring them.
SOURCE_FOLDERS = ("workflow", "config", "scripts")


def select(step: Step, workflow: Workflow) -> list[Path]:
    """Lists files and folders, with each folder before its contents."""
    roots = [Path(it) for it in SOURCE_FOLDERS if os.path.isdir(it)]
    named = (*step.input, *(workflow.executor_settings.send or ()))
    roots += [inside(name) for name in named if not steps.original(name)]
    roots += [inside(os.path.relpath(file)) for file in sources(step, workflow) if steps.is_in_working_folder(file)]
    # An earlier result must not come back as a new one.
    products = {Path(it) for it in (*outputs(step), *step.log)}
    return sorted({path for root in roots for path in walk(root, products)})


def sources(step: Step, workflow: Workflow) -> Iterator[str | Path]:
    if steps.needs_snakefile(step):
        yield from (it.path for it in workflow.included if isinstance(it, LocalSourceFile))
        yield from (it for it in workflow.configfiles if it not in workflow.overwrite_configfiles)
        originals = (str(steps.original(name)) for name in steps.cached_sources(workflow.rules))
        yield from filter(os.path.exists, originals)
    for member in members(step):
        if script := steps.script(member, workflow):
            yield from steps.with_siblings(script)
        elif member.is_notebook and isinstance(member.rule.basedir, LocalSourceFile):
            yield Path(member.rule.basedir.path, member.format_wildcards(str(member.rule.notebook)))


def walk(path: Path, excluded: set[Path], above: tuple[Path, ...] = ()) -> Iterator[Path]:
    if path in excluded:
        return
    if not (path.is_file() or path.is_dir()) or path.resolve() in above:
        raise WorkflowError(f"cannot send '{path}': check that it is a file or folder, not a broken or circular link")
    yield path
    if path.is_dir():
        for child in path.iterdir():
            yield from walk(child, excluded, (*above, path.resolve()))
