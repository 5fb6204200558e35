"""Describes differences from a local run that don't fail the step."""

import os
from collections.abc import Iterator
from pathlib import Path

from .steps import RUN_LOCALLY, Workflow
from .survey import Findings, some
from .undeclared import Changes

# Snakemake imports its plugins before it reads the Snakefile.
FIRST_ENVIRONMENT = dict(os.environ)


def at_start(workflow: Workflow) -> Iterator[str]:
    """Variables may hold secrets, so only the user can decide to send them."""
    assigned = {name for name, value in os.environ.items() if FIRST_ENVIRONMENT.get(name) != value}
    unsent = assigned - {*workflow.envvars, *workflow.remote_execution_settings.envvars}
    if names := {name for name in unsent if not name.startswith("TOMBOLO_")}:
        yield f"the Snakefile sets environment variables that aren't sent ({some(names)}): list them in `envvars:`"


def about(findings: Findings, changes: Changes, kept: Path) -> Iterator[str]:
    if findings.missing:
        yield (
            f"some of your files or folders have other paths at the provider ({some(findings.missing)}), usually because the image "
            "has files there or its user can't create them: make sure that the step neither reads nor writes absolute paths"
        )
    if changes.edited:
        copies = f"; the changed files are in {kept}" if changes.edited & changes.written else ""
        yield (
            f"the step has changed or deleted its input ({some(changes.edited)}), but your files are untouched: "
            f"if later steps need that change, {RUN_LOCALLY}{copies}"
        )
    if changes.conflicting:
        yield f"undeclared files that would overwrite others ({some(changes.conflicting)}) are in {kept}"
    if links := changes.links - changes.edited:
        yield f"links to folders or to files that weren't sent can't come back ({some(links)})"
    if changes.unsafe:
        yield f"undeclared files that could run as code ({some(changes.unsafe)}) are in {kept}: check and move them"
