"""Selects the files that a step takes along."""

import json
import os
from collections.abc import Iterator
from pathlib import Path

from snakemake.sourcecache import LocalSourceFile
from snakemake_interface_common.exceptions import WorkflowError

from . import steps
from .job import ask_node
from .steps import Step, Workflow, inside, members, outputs

# By convention, these hold the code and the sample sheets that rules use without declaring them.
SOURCE_FOLDERS = ("workflow", "config", "scripts")
# Snakemake puts this file into each folder that is the output of a rule.
PRODUCT_MARK = ".snakemake_timestamp"


def select(step: Step, workflow: Workflow) -> list[Path]:
    """Lists files and folders, with each folder before its contents."""
    declared = (*step.input, *(workflow.executor_settings.send or ()))
    named = {inside(name) for name in declared if not steps.original(name)}
    named |= {inside(os.path.relpath(it)) for it in sources(step, workflow) if steps.is_in_working_folder(it)}
    scripts = filter(None, (steps.script(member, workflow) for member in members(step)))
    siblings = (it for script in scripts for it in steps.with_siblings(script) if steps.is_in_working_folder(it))
    implied = {Path(it) for it in SOURCE_FOLDERS if os.path.isdir(it)} | {Path(os.path.relpath(it)) for it in siblings}
    # An earlier result must not come back as a new one.
    products = {Path(it) for it in (*outputs(step), *step.log)}
    whole = {it for it in named if not it.is_dir() or (it / PRODUCT_MARK).exists()}
    unsent = ask_for_unsent(named - whole, implied - named)
    found = {path for root in whole for path in walk(root, products, set())}
    found |= {path for root in named - whole for path in walk(root, products, unsent - {as_text(root)})}
    return sorted(found | {path for root in implied - named for path in walk(root, products, unsent)})


def ask_for_unsent(named: set[Path], implied: set[Path]) -> set[str]:
    """Returns the paths that Tombolo's rules keep at home. Fails if a hidden file needs a decision."""
    if not named and not implied:
        return set()
    return set(json.loads(ask_node("job", "unsent", *(f"--named={it}" for it in named), "--", *map(str, implied))))


def as_text(path: Path) -> str:
    return os.fsencode(path).decode(errors="replace")


def sources(step: Step, workflow: Workflow) -> Iterator[str | Path]:
    if steps.needs_snakefile(step):
        yield from (it.path for it in workflow.included if isinstance(it, LocalSourceFile))
        yield from (it for it in workflow.configfiles if it not in workflow.overwrite_configfiles)
        originals = (str(steps.original(name)) for name in steps.cached_sources(workflow.rules))
        yield from filter(os.path.exists, originals)
    for member in members(step):
        if script := steps.script(member, workflow):
            yield script
        elif member.is_notebook and isinstance(member.rule.basedir, LocalSourceFile):
            yield Path(member.rule.basedir.path, member.format_wildcards(str(member.rule.notebook)))


def walk(path: Path, excluded: set[Path], unsent: set[str], above: tuple[Path, ...] = ()) -> Iterator[Path]:
    if path in excluded or as_text(path) in unsent:
        return
    if not (path.is_file() or path.is_dir()) or path.resolve() in above:
        raise WorkflowError(f"cannot send '{path}': check that it is a file or folder, not a broken or circular link")
    yield path
    if path.is_dir():
        for child in path.iterdir():
            yield from walk(child, excluded, unsent, (*above, path.resolve()))
