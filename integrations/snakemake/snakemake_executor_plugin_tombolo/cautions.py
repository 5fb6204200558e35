"""Describes differences from a local run that are often harmless, so they don't fail the step."""

import os
import re
from collections.abc import Iterator
from pathlib import Path

from .steps import Step, Workflow, members, needs_snakemake
from .survey import Findings, Survey, some
from .undeclared import Changes

# Snakemake imports its plugins before it reads the Snakefile.
FIRST_ENVIRONMENT = dict(os.environ)
MACHINE_VARIABLES = re.compile(r"HOME|HOSTNAME|PATH|(OLD)?PWD|SHELL|USER|_|TE?MP(DIR)?|\w+_NUM_THREADS|TOMBOLO_\w+")
# These commands skip links, so the survey can't see what they miss.
SEARCHES = re.compile(r"\b(?:find|du|rg|grep(?= [^|;&\n]*(?<= )-\w*r)) ([^|;&\n)]*)")
# How shells, Python, R, Perl and Julia read a variable.
VARIABLES = re.compile(r"""(?:\$ENV\{|\$\{*|(?:environ(?:\.get)?|getenv|ENV)[\[(])["']?(\w+)""")
SCRIPT_SUFFIXES = {".sh", ".bash", ".py", ".r", ".rmd", ".pl", ".jl"}


def code(step: Step, inputs: set[Path]) -> Iterator[str]:
    """Yields the body of a rule, and the scripts that it names."""
    body = step.shellcmd or step.rule.run_func_src or ""
    yield body
    names = set(re.findall(r"[\w.+-]+", body))
    if step.is_script:
        names.add(Path(step.format_wildcards(str(step.rule.script))).name)
    for file in inputs:
        if file.name in names and file.suffix.lower() in SCRIPT_SUFFIXES and file.is_file():
            yield file.read_text(errors="replace")


def before(step: Step, workflow: Workflow, survey: Survey) -> Iterator[str]:
    command = "\n".join(text for it in members(step) for text in code(it, survey.inputs))
    mentioned = {it for it in VARIABLES.findall(command) if it in os.environ}
    assigned = {name for name, value in os.environ.items() if FIRST_ENVIRONMENT.get(name) != value}
    wanted = mentioned - assigned if needs_snakemake(step) else mentioned | assigned
    # They may hold secrets, so only the user can decide to send them.
    wanted -= {*workflow.envvars, *workflow.remote_execution_settings.envvars}
    if missing := [it for it in wanted if not MACHINE_VARIABLES.fullmatch(it)]:
        yield f"some environment variables aren't sent ({some(missing)}): list those that the step needs in `envvars:`"

    searched = {Path(it.strip("'\"")) for arguments in SEARCHES.findall(command) for it in arguments.split()}
    if partial := searched & (survey.unsent | {folder for it in survey.unsent for folder in it.parents}):
        yield f"the step searches folders that aren't sent in full ({some(partial)}): add them to `input:`"


def after(findings: Findings) -> Iterator[str]:
    if not findings.reliable:
        yield "cannot check whether the step has used files that weren't sent: make sure that its `input:` is complete"


def about(changes: Changes, kept: Path) -> Iterator[str]:
    if changes.unsafe:
        yield f"undeclared files that could run as code ({some(changes.unsafe)}) are in {kept}: check and move them"
