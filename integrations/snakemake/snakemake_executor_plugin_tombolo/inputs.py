"""Selects the files that a step takes along."""

import os
from collections.abc import Iterator
from pathlib import Path

from snakemake.sourcecache import LocalSourceFile
from snakemake_interface_common.exceptions import WorkflowError

from . import checkpoints
from .remote import original
from .steps import Step, Workflow, cached_sources, inside, members, needs_snakemake, outputs

# By convention, these hold the code and the sample sheets that rules use without declaring them.
SOURCE_FOLDERS = ("workflow", "config", "scripts")


def select(step: Step, workflow: Workflow) -> list[Path]:
    """Lists files and folders, with each folder before its contents."""
    roots = [Path(it) for it in SOURCE_FOLDERS if os.path.isdir(it)]
    roots += [inside(it) for it in (*step.input, *(workflow.executor_settings.send or ())) if not original(it)]
    if needs_snakemake(step):
        roots += [inside(os.path.relpath(it)) for it in sources(step, workflow)]
    # An earlier result must not come back as a new one.
    products = {Path(it) for it in (*outputs(step), *step.log)}
    return sorted({path for root in roots for path in walk(root, products)})


def sources(step: Step, workflow: Workflow) -> Iterator[str | Path]:
    yield from (it.path for it in workflow.included if isinstance(it, LocalSourceFile))
    yield from (it for it in workflow.configfiles if it not in workflow.overwrite_configfiles)
    yield from filter(os.path.exists, checkpoints.consulted(step, workflow))
    yield from filter(os.path.exists, cached_sources(step))
    for member in members(step):
        name = str(member.rule.script or member.rule.notebook or "")
        if name and "://" not in name and isinstance(member.rule.basedir, LocalSourceFile):
            script = Path(member.rule.basedir.path, member.format_wildcards(name))
            # A script may import its neighbours.
            yield from (it for it in script.parent.iterdir() if it.suffix == script.suffix and it.is_file())


def walk(path: Path, excluded: set[Path], above: tuple[Path, ...] = ()) -> Iterator[Path]:
    if path in excluded:
        return
    if not (path.is_file() or path.is_dir()) or path.resolve() in above:
        raise WorkflowError(f"cannot send '{path}': check that it is a file or folder, not a broken or circular link")
    yield path
    if path.is_dir():
        for child in path.iterdir():
            yield from walk(child, excluded, (*above, path.resolve()))
