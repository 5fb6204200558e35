"""Describes differences from a local run that are often harmless, so they don't fail the step."""

import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from . import remote
from .mentions import sent_variables
from .steps import Step, Workflow, members, needs_snakemake
from .survey import Findings, Survey, some
from .undeclared import Changes

# Snakemake imports its plugins before it reads the Snakefile.
FIRST_ENVIRONMENT = dict(os.environ)
MACHINE_VARIABLES = re.compile(r"HOME|HOSTNAME|PATH|(OLD)?PWD|SHELL|USER|_|TE?MP(DIR)?|\w+_NUM_THREADS|TOMBOLO_\w+")
# These describe the user's terminal, desktop or installed software, which a container doesn't share.
SESSION_VARIABLES = re.compile(
    r"_.*|(XDG|SSH|DBUS|GNOME|GTK|QT|KDE|VSCODE|CONDA|MAMBA|SUDO|DOCKER|VIRTUAL|WAYLAND|LESS|TERM|TMUX|HIST)\w*|"
    r"DISPLAY|EDITOR|VISUAL|PAGER|LOGNAME|MAIL|SHLVL|LS_COLORS|COLORTERM|COLUMNS|LINES|PS\d"
)
# How shells, Python, R, Perl and Julia read a variable.
VARIABLES = re.compile(r"""(?:\$ENV\{|\$\{*|(?:environ(?:\.get)?|getenv|ENV)[\[(])["']?(\w+)""")


def unsent_variables(names: Iterable[str], workflow: Workflow) -> list[str]:
    """They may hold secrets, so only the user can decide to send them."""
    sent = sent_variables(workflow)
    return sorted(it for it in names if it not in sent and not MACHINE_VARIABLES.fullmatch(it))


def at_start(workflow: Workflow) -> Iterator[str]:
    """Any program may read a variable or have a built-in path, and nothing shows that it does."""
    yield "outside the working folder, steps see only the files of their image: link other data into that folder, and add it to `input:`"
    if names := unsent_variables((it for it in os.environ if not SESSION_VARIABLES.fullmatch(it)), workflow):
        yield f"steps don't get these environment variables unless you list them in `envvars:`: {', '.join(names)}"


def before(step: Step, workflow: Workflow, survey: Survey) -> Iterator[str]:
    mentioned = {it for it in VARIABLES.findall(survey.mentions.code) if it in os.environ}
    assigned = {name for name, value in os.environ.items() if FIRST_ENVIRONMENT.get(name) != value}
    wanted = mentioned - assigned if needs_snakemake(step) else mentioned | assigned
    if missing := unsent_variables(wanted, workflow):
        yield f"some environment variables aren't sent ({some(missing)}): list those that the step needs in `envvars:`"

    if paths := survey.mentions.paths:
        yield f"paths outside the working folder aren't sent ({some(paths)}): link them into it, and add them to `input:`"

    values = [item for it in members(step) for item in remote.values_of(it).items()] if needs_snakemake(step) else []
    if opaque := {name for name, it in values if not remote.is_comparable(it)}:
        yield f"cannot check that some values are the same at the provider ({some(opaque)}): pass plain data in `params:`"


def after(findings: Findings) -> Iterator[str]:
    if not findings.reliable:
        yield "cannot check whether the step has used files that weren't sent: make sure that its `input:` is complete"


def listings(findings: Findings) -> tuple[str, str]:
    """Returns a level and a text. Python lists the working folder to find modules, so that alone is rarely a mistake."""
    level = "note" if findings.listed <= {Path()} else "warning"
    verb, folders = (
        ("has", findings.listed)
        if level == "warning" or not findings.maybe_listed
        else ("may have", findings.listed | findings.maybe_listed)
    )
    return level, (
        f"the step {verb} listed folders that weren't sent in full ({some(folders)}): "
        "if it searches them, add the files that it should find to `input:`"
    )


def about(findings: Findings, changes: Changes, kept: Path) -> Iterator[str]:
    if findings.missing:
        yield (
            f"some of your files or folders have other paths at the provider ({some(findings.missing)}), usually because the image "
            "has files there or its user can't create them: make sure that the step neither reads nor writes absolute paths"
        )
    if changes.unsafe:
        yield f"undeclared files that could run as code ({some(changes.unsafe)}) are in {kept}: check and move them"
    if changes.outside:
        yield (
            f"files written outside the working folder ({some('/' / it for it in changes.outside)}) are in "
            f"{kept / 'outside'}: write results inside the working folder, and temporary files in $TMPDIR"
        )
    if changes.discarded:
        yield (
            f"links, unreadable files and changes to the image's software ({some('/' / it for it in changes.discarded)}) are discarded: "
            "write results inside the working folder, and build software into the image"
        )
