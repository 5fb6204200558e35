"""Builds the command that runs a step in its container, with the values that the user's Snakemake has worked out."""

import io
import os
import pickle
import re
import shlex
import shutil
from contextlib import suppress
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any

from snakemake.common.tbdstring import TBDString
from snakemake.io import is_flagged
from snakemake.iocontainers import Namedlist, ResourceList
from snakemake.settings.types import ConfigSettings, ResourceSettings, WorkflowSettings
from snakemake.shell import shell
from snakemake_interface_common.exceptions import WorkflowError
from snakemake_interface_executor_plugins.settings import ExecMode

from . import remote, software, steps
from .layout import BUNDLE
from .steps import RUN_LOCALLY, Step, Workflow

# Snakemake sets NAME_NUM_THREADS for these libraries.
THREADED_LIBRARIES = ("OMP", "GOTO", "OPENBLAS", "MKL", "NUMEXPR")
# The value of `resources.tmpdir`.
TEMPORARY = f"{BUNDLE}/smk-aside/tmp"


class Command:
    def __init__(self, step: Step, workflow: Workflow, bundle: Path) -> None:
        self.step = step
        self.workflow = workflow
        self.bundle = bundle
        # The container's paths of the files that come from Snakemake's cache of sources.
        owners = [owner for member in steps.members(step) for owner in (member, member.rule)]
        self.sources = {name: self.add_source([Path(name)]) for name in steps.cached_sources(owners)}

    def text(self) -> str:
        return self.in_snakemake() if steps.needs_snakemake(self.step) else self.in_shell()

    def in_shell(self) -> str:
        step = self.step
        executable = os.path.basename(step.resources.get("shell_exec") or shell.get_executable() or "sh")
        _, _, command = self.decided(step)
        (self.bundle / "command").write_text(
            f"{shell._get_process_prefix(executable)} {command} {shell._process_suffix}"
        )
        threads = [f"{name}_NUM_THREADS={step.threads}" for name in THREADED_LIBRARIES]
        run = shlex.join(["env", *threads, executable, f"{BUNDLE}/command"])
        return f"sh {BUNDLE}/survey.sh before && {run} && {touch(step)}"

    def in_snakemake(self) -> str:
        step, workflow = self.step, self.workflow
        levels = step.toposorted if step.is_group() else [[step]]
        plan = {
            "levels": [[self.member(member) for member in level] for level in levels],
            "snakefile": os.path.relpath(workflow.main_snakefile) if steps.needs_snakefile(step) else None,
            "settings": self.settings(),
            "shell_prefix": shell._process_prefix,
            "shell_suffix": shell._process_suffix,
            "has_environment": software.has_environment(step, workflow),
        }
        (self.bundle / remote.PLAN).write_bytes(pickle.dumps(plan))
        shutil.copyfile(remote.__file__, self.bundle / "remote.py")
        python = f"{software.SNAKEMAKE_FOLDER}/bin/python" if software.sends_snakemake(step, workflow) else "python3"
        missing = f"echo {shlex.quote(remote.NO_SNAKEMAKE)}; false"
        return f"if command -v {python} >/dev/null; then {python} {BUNDLE}/remote.py; else {missing}; fi"

    def settings(self) -> dict[str, object]:
        """Returns what the provider needs to read the Snakefile."""
        workflow = self.workflow
        if not steps.needs_snakefile(self.step):
            return {}
        config = workflow.config_settings
        return {
            "resource_settings": ResourceSettings(
                cores=max(self.step.threads, 1), overwrite_scatter=dict(workflow.resource_settings.overwrite_scatter)
            ),
            "config_settings": ConfigSettings(
                config=dict(config.overwrite_config), replace_workflow_config=config.replace_workflow_config
            ),
            "workflow_settings": WorkflowSettings(
                exec_mode=ExecMode.REMOTE, wrapper_prefix=workflow.workflow_settings.wrapper_prefix
            ),
        }

    def member(self, member: Step) -> remote.Member:
        resources, params, command = self.decided(member)
        unsent_params = [number for number, value in enumerate(params) if pickled(value) is None]
        for number in unsent_params:
            if member.is_script or member.is_wrapper or callable(member.rule.params[number]):
                raise WorkflowError(f"params[{number}] cannot be sent to a provider: use plain data, or {RUN_LOCALLY}")
        served = {file for other in steps.members(self.step) for file in other.output if is_flagged(file, "service")}
        body = member.rule.run_func
        script = steps.script(member, self.workflow)
        values = {name: self.portable(getattr(member, name)) for name in ("input", "output", "wildcards", "log")}
        values |= {
            "params": type(params)(toclone=params, custom_map=lambda value: None if pickled(value) is None else value),
            "threads": member.threads,
            "resources": resources,
            "config": body.__globals__["config"] if script else None,
            "jobid": member.jobid,
            "benchmark": str(member.benchmark) if member.benchmark else None,
            "benchmark_repeats": member.benchmark_repeats or 1,
            "benchmark_extended": self.workflow.output_settings.benchmark_extended,
        }
        return {
            "rule": member.rule.name,
            "values": values,
            "command": command,
            "script": self.place_of_script(script) if script else None,
            "variables": variables(body) if steps.needs_snakefile(member) else {},
            "unsent_params": unsent_params,
            "touch": touch(member),
            "pipes": [str(file) for file in member.output if is_flagged(file, "pipe")],
            "awaited": [str(file) for file in member.input if file in served],
            "is_service": member.is_service,
        }

    def decided(self, member: Step) -> tuple[Any, Any, str | None]:
        """Returns the resources, parameters and shell command, with the paths that they have in the container."""
        resources = dict(member.resources.items())
        if isinstance(resources.get("tmpdir"), TBDString):
            resources["tmpdir"] = TEMPORARY
        # Snakemake leaves `tmpdir` open for a remote step, but a parameter may be computed from it.
        original = member._resources, member._params
        member._resources, member._params = ResourceList(fromdict=resources), None
        try:
            decided = member.resources, self.portable(member.params), self.portable(member.shellcmd)
        finally:
            member._resources, member._params = original
        if any(isinstance(value, str) and TBDString() in value for value in (*decided[1], decided[2])):
            raise WorkflowError(
                f"rule {member.name} computes a value from a file that its group has yet to write: remove its `group:`"
            )
        return decided

    def portable(self, value: Any) -> Any:
        """Turns Snakemake's own kinds of text, which refer to the whole workflow, into plain text."""
        if isinstance(value, str):
            text = str.__str__(value)
            for name, place in self.sources.items():
                text = text.replace(name, place)
            return text
        if isinstance(value, Namedlist):
            return type(value)(toclone=value, custom_map=self.portable)
        if type(value) in (list, tuple):
            return type(value)(map(self.portable, value))
        if type(value) is dict:
            return {key: self.portable(item) for key, item in value.items()}
        return value

    def place_of_script(self, script: Path) -> str:
        return (
            os.path.relpath(script)
            if steps.is_in_working_folder(script)
            else self.add_source(steps.with_siblings(script))
        )

    def add_source(self, files: list[Path]) -> str:
        """Puts files into a folder of the bundle, and returns the first one's path in the container."""
        sources = self.bundle / "smk-sources"
        sources.mkdir(exist_ok=True)
        folder = sources / str(len(os.listdir(sources)))
        folder.mkdir()
        for file in files:
            (folder / file.name).symlink_to(file.absolute())
        return str(BUNDLE / folder.relative_to(self.bundle) / files[0].name)


def touch(member: Step) -> str:
    """Returns a command that creates the outputs that are marked with `touch()`."""
    commands = [["true"]]
    for file in member.output:
        if is_flagged(file, "touch"):
            commands.append(["mkdir", "-p", f"./{file}"] if file.is_directory else ["touch", f"./{file}"])
    return " && ".join(map(shlex.join, commands))


class Pickler(pickle.Pickler):
    """Sends a set as a list, because its order differs in every process. `remote.Unpickler` reads it."""

    def persistent_id(self, value: object) -> list[object] | None:
        return list(value) if type(value) is set else None


def pickled(value: object) -> bytes | None:
    """Returns `None` for open files, objects of the Snakefile's own classes, and the like."""
    with suppress(Exception):
        content = io.BytesIO()
        Pickler(content).dump(value)
        return content.getvalue()
    return None


def variables(body: FunctionType) -> dict[str, bytes]:
    """Returns the Snakefile's data that a rule's code uses. The provider sees fewer files, and could compute other values."""
    found = {}
    seen = set()
    names = words(body.__code__)
    while names:
        name = names.pop()
        seen.add(name)
        value = body.__globals__.get(name)
        if isinstance(value, FunctionType) and value.__globals__ is body.__globals__:
            names |= words(value.__code__) - seen
        is_data = not callable(value) and not isinstance(value, ModuleType) and name in body.__globals__
        if is_data and not type(value).__module__.startswith("snakemake") and (content := pickled(value)):
            found[name] = content
    return found


def words(code: object) -> set[str]:
    """Finds the names that code uses, also as placeholders in its shell commands."""
    if isinstance(code, CodeType):
        return set(code.co_names).union(*map(words, code.co_consts))
    return set(re.findall(r"\{(\w+)", code)) if isinstance(code, str) else set()
