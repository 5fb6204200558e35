"""Builds the command that runs a step in its container."""

import json
import os
import re
import shlex
import shutil
from pathlib import Path

import yaml
from snakemake.io import is_flagged
from snakemake.shell import shell

from . import checkpoints, remote
from .layout import BUNDLE
from .locations import working_folder_names
from .steps import Step, Workflow, members

# Snakemake sets NAME_NUM_THREADS for these libraries.
THREADED_LIBRARIES = ("OMP", "GOTO", "OPENBLAS", "MKL", "NUMEXPR")


def in_shell(step: Step, bundle: Path) -> str:
    executable = os.path.basename(step.resources.get("shell_exec") or shell.get_executable() or "sh")
    (bundle / "command").write_text(f"{shell._get_process_prefix(executable)} {step.shellcmd} {shell._process_suffix}")
    threads = [f"{name}_NUM_THREADS={step.threads}" for name in THREADED_LIBRARIES]
    commands = [["sh", f"{BUNDLE}/survey.sh", "before"], ["env", *threads, executable, f"{BUNDLE}/command"]]
    for file in step.output:
        if is_flagged(file, "touch"):
            commands.append(["mkdir", "-p", f"./{file}"] if file.is_directory else ["touch", f"./{file}"])
    return " && ".join(map(shlex.join, commands))


def in_snakemake(step: Step, workflow: Workflow, bundle: Path) -> str:
    """Doesn't use Snakemake's `format_job_exec`, which lets the shell expand some wildcards and config values."""
    arguments = [
        f"--snakefile={os.path.relpath(workflow.main_snakefile)}",
        f"--cores={max(step.threads, 1)}",
        f"--attempt={step.attempt}",
        f"--wrapper-prefix={workflow.workflow_settings.wrapper_prefix}",
        f"--local-groupid={step.jobid if step.is_group() else workflow.group_settings.local_groupid}",
        *(
            "--mode=remote",
            "--directory=.",
            f"--configfile={BUNDLE}/smk-config.yaml",
            "--scheduler=greedy",
            "--retries=0",
        ),
        *("--force", "--force-use-threads", "--notemp", "--no-hooks", "--nocolor", "--latency-wait=0"),
        *("--workflow-profile=none", "--quiet", "progress", "rules", "host", "--allowed-rules", *step.rules),
    ]
    if workflow.workflow_settings.wrapper_prefix is None:
        arguments.remove("--wrapper-prefix=None")
    if workflow.config_settings.replace_workflow_config:
        arguments.append("--replace-workflow-config")
    if workflow.output_settings.benchmark_extended:
        arguments.append("--benchmark-extended")
    if scatter := workflow.resource_settings.overwrite_scatter:
        arguments += ["--set-scatter", *(f"{name}={count}" for name, count in scatter.items())]
    # These values are in Base64, so they are safe to split.
    factory = workflow.spawned_job_args_factory
    defaults = factory.workflow_property_to_arg(
        "resource_settings._parsed_default_resources", flag="--default-resources", attr="args", base64_encode=True
    )
    # Snakemake omits its own guesses from those defaults.
    given = {re.split("[_=]", it)[0] for it in workflow.resource_settings._parsed_default_resources.args}
    guesses = [
        f"{it}={step.resources.get(it)}"
        for it in ("mem_mb", "disk_mb")
        if step.resources.get(it) and it.removesuffix("_mb") not in given
    ]
    arguments += " ".join([defaults or "--default-resources", *guesses, *factory.get_set_resources_args()]).split()

    remote.FOLDER_NAMES.update(working_folder_names())
    plan = {
        "folder_names": sorted(remote.FOLDER_NAMES),
        "arguments": arguments,
        "steps": [remote.describe(it) for it in members(step)],
        "checkpoints": checkpoints.consulted(step, workflow),
    }
    (bundle / "smk-plan.json").write_text(json.dumps(plan))
    (bundle / "smk-config.yaml").write_text(
        yaml.safe_dump(dict(workflow.config_settings.overwrite_config), sort_keys=False)
    )
    shutil.copyfile(remote.__file__, bundle / "remote.py")
    return f"if command -v python3 >/dev/null; then python3 {BUNDLE}/remote.py; else echo {shlex.quote(remote.NO_SNAKEMAKE)}; false; fi"
