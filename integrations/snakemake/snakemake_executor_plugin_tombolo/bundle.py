"""Writes the folder that is sent to the provider.

Inputs travel under digests, and results in one archive. That way, `tombolo job run` never sees a name that it could
take for a pattern or a placeholder, or leave out as hidden.

If the working folder can't have its usual path, the step sees this folder as `..`. The prefix `smk-` leaves common
names such as `../tmp` free for its own files.
"""

from pathlib import Path
from shlex import quote

from . import layout
from .command import Command
from .layout import BUNDLE
from .locations import Locations
from .results import ARCHIVE
from .steps import Step, Workflow, outputs
from .survey import REPORT
from .undeclared import CHANGES

SCRIPT = "step.sh"
TEMPLATE = """set -e
for tool in tar stat find touch sed; do
    command -v $tool >/dev/null || {{ echo "the image has no $tool: install it there" >&2; exit 127; }}
done
# An interrupted step starts afresh.
if [ -e {report} ] || [ -e /.smk-aside ]; then
    for area in smk-work smk-linked/*; do
        [ ! -d "$area" ] || find "$area/" -mindepth 1 -maxdepth 1 -exec rm -rf {{}} +
    done
    rm -rf smk-work smk-linked smk-displaced smk-before smk-hops not-sent smk-changes {changes} {archive}
    rm -rf /.smk-aside smk-aside
fi
: >{report}
mkdir -p smk-linked not-sent smk-changes/written smk-changes/deleted smk-changes/links smk-changes/modes
# Programs move temporary files into the working folder, so these should be on the same file system.
if mkdir -p -m 1777 /.smk-aside/tmp 2>/dev/null; then
    ln -s /.smk-aside smk-aside
    TMPDIR=/.smk-aside/tmp
else
    mkdir -p -m 1777 smk-aside/tmp
    TMPDIR=$PWD/smk-aside/tmp
fi
export TMPDIR TMP="$TMPDIR" TEMPDIR="$TMPDIR" TEMP="$TMPDIR"
[ -w "${{XDG_CACHE_HOME:-$HOME}}" ] || export XDG_CACHE_HOME="$TMPDIR"
{unpack}
{precommand}
status=0
{run} || status=$?
sh {bundle}/survey.sh after
# Snakemake creates the logs that a step hasn't written.
for log in {logs}; do [ -e "$log" ] || : >"$log"; done
if [ $status = 0 ] || {keep_incomplete}; then set -- {outputs}; fi
set -- "$@" {logs}
for path do
    shift
    [ ! -e "$path" ] || set -- "$@" "$path"
done
if [ $# != 0 ]; then
    # Links come back as copies, and a broken one has nothing to copy.
    for path do
        [ ! -d "$path" ] || find "$path" -type l ! -exec sh -c '[ -e "$0" ]' {{}} \\; \\
            -exec echo 'warning: left out the broken link' {{}} \\; -exec rm {{}} \\;
    done
    tar -chf {bundle}/{archive} "$@"
fi
sh {bundle}/survey.sh changes
exit $status
"""


def create(folder: Path) -> None:
    folder.mkdir(parents=True)
    # The project's rules have been applied to the original names, and must not match those in this folder.
    (folder / ".tomboloignore").write_text("!*\n.tomboloignore\n")


def write(folder: Path, step: Step, workflow: Workflow, locations: Locations, leftovers: set[Path]) -> None:
    create(folder)
    script = TEMPLATE.format(
        bundle=BUNDLE,
        archive=ARCHIVE,
        changes=CHANGES,
        report=REPORT,
        keep_incomplete="true" if workflow.execution_settings.keep_incomplete else "false",
        unpack=layout.write(folder, locations, leftovers),
        precommand=workflow.remote_execution_settings.precommand or "",
        run=Command(step, workflow, folder).text(),
        outputs=" ".join(map(literal, outputs(step))),
        logs=" ".join(map(literal, step.log)),
    )
    (folder / SCRIPT).write_text(script, errors="surrogateescape")


def literal(path: str | Path) -> str:
    return quote(f"./{Path(path)}")
