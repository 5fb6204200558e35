"""Runs Snakemake for one step, in the container. This file is sent there alone, so it can't import the others."""

import hashlib
import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator, Mapping
from enum import Enum
from functools import cache
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any

# Stands for `resources.tmpdir` until the step is on its machine.
UNDETERMINED = "<TBD>"
NO_SNAKEMAKE = "this rule needs Snakemake in its image: install it there, or make the rule a plain `shell:` command"
# Stands for an object whose contents can't be compared.
OPAQUE = "<opaque>"
# Snakemake adapts these resources to the machine, or guesses them.
MACHINE_RESOURCES = re.compile(r"_.*|tmpdir|runtime|(mem|disk)(_mi?b)?")
# The absolute paths that the working folder has on the user's machine. Both sides fill this in, because it may have
# another path in the container.
FOLDER_NAMES: set[str] = set()


def original(value: object) -> str | None:
    """Returns the file behind a result of `workflow.source_path`."""
    return getattr(value, "flags", {}).get("sourcecache_entry") if isinstance(value, str) else None


def plain(root: object, skipped: list[object] | None = None) -> object:
    """Reduces a value to the data that can be compared between machines, and adds the rest to `skipped`."""
    # Keeping the objects stops Python from reusing their ids.
    seen: dict[int, tuple[object, str]] = {}
    here = re.compile("|".join(map(re.escape, sorted({os.getcwd(), *FOLDER_NAMES}, key=len, reverse=True))))

    def reduce(value: object) -> object:
        if isinstance(value, Enum):
            return reduce([value.name, value.value])
        if value is None or isinstance(value, (str, bytes, int, float, Path)):
            return here.sub(".", str(original(value) or value))
        if isinstance(value, Mapping):
            return {str(reduce(key)): reduce(item) for key, item in value.items()}
        if isinstance(value, (list, tuple)):
            return [reduce(it) for it in value]
        if isinstance(value, (set, frozenset)):
            return sorted(map(reduce, value), key=repr)
        if id(value) not in seen:
            seen[id(value)] = value, "cycle"
            contents = state(value)
            if contents is OPAQUE and skipped is not None:
                skipped.append(value)
            seen[id(value)] = value, digest(reduce(contents))
        return seen[id(value)][1]

    return reduce(root)


def digest(data: object) -> str:
    text = json.dumps(data, sort_keys=True)
    return UNDETERMINED if UNDETERMINED in text else hashlib.sha256(text.encode()).hexdigest()


def state(value: Any) -> object:
    """Returns what an object's behaviour depends on, apart from the code of libraries."""
    kind = type(value)
    if isinstance(value, (type, ModuleType)):
        if not is_own(value):
            return None
        owners = filter(is_own, value.__mro__) if isinstance(value, type) else [value]
        return [{name: it for name, it in vars(owner).items() if is_written(name, it)} for owner in owners]
    if isinstance(value, FunctionType):
        if not is_own_file(value.__code__.co_filename):
            return getattr(value, "__wrapped__", None)
        return [variables(value), value.__defaults__, value.__kwdefaults__, value.__closure__]
    if str(kind.__module__).startswith("snakemake") and not is_own(kind):
        return OPAQUE if kind.__name__ in ("Rules", "RuleProxy", "Checkpoints", "CheckpointsProxy") else None
    try:
        # The tables of pandas and the arrays of NumPy have other internals in each version.
        if not is_own(kind) and (convert := getattr(kind, "to_dict", None) or getattr(kind, "tolist", None)):
            return convert(value)
        if isinstance(value, re.Pattern):
            return [value.pattern, value.flags]
        for name in () if is_own(kind) else ("__wrapped__", "fget", "cell_contents"):
            if hasattr(value, name):
                return getattr(value, name)
        return [list(it) if isinstance(it, Iterator) else it for it in value.__reduce_ex__(4)]
    except Exception:  # noqa: BLE001 - open files and the like refuse to be pickled, each with its own error
        return OPAQUE


def is_written(name: str, value: object) -> bool:
    """Tells the user's attributes from those that Python adds, which depend on its version."""
    generated = name.startswith("_") and name.endswith("_")
    return not generated or (isinstance(value, FunctionType) and is_own_file(value.__code__.co_filename))


def is_own(value: type | ModuleType) -> bool:
    module = sys.modules.get(value.__module__) if isinstance(value, type) else value
    # The classes of a Snakefile belong to no module.
    return module is None or is_own_file(getattr(module, "__file__", None) or "")


def is_own_file(name: str) -> bool:
    """A Python environment may be inside the working folder too."""
    return os.path.isfile(name) and not re.search(r"^\.\./|lib(64)?/python3", os.path.relpath(name))


def variables(function: FunctionType) -> dict[str, object]:
    return {name: function.__globals__.get(name) for name in sorted(words(function.__code__))}


def words(code: object) -> set[str]:
    """Finds the names that code uses, also as placeholders in its shell commands."""
    if isinstance(code, CodeType):
        return set(code.co_names).union(*map(words, code.co_consts))
    return set(re.findall(r"\{(\w+)", code)) if isinstance(code, str) else set()


def values_of(step: Any) -> dict[str, object]:
    body = step.rule.run_func
    values = variables(body) | {"input": step.input, "output": step.output, "shell": step.rule.shellcmd}
    values |= {f"params[{number}]": it for number, it in enumerate(step.params)}
    for name, amount in step.resources.items():
        if not MACHINE_RESOURCES.fullmatch(name) and name not in step.dag.workflow.global_resources:
            values[f"resources.{name}"] = amount
    if step.is_script or step.is_notebook or step.is_wrapper:
        values["config"] = body.__globals__["config"]
    return values


def is_comparable(value: object) -> bool:
    skipped: list[object] = []
    plain(value, skipped)
    return not skipped


def describe(step: Any) -> dict[str, Any]:
    # The values may come from files that the provider shouldn't see.
    digests = {name: text for name, it in values_of(step).items() if (text := digest(plain(it))) != UNDETERMINED}
    return {"rule": step.rule.name, "wildcards": dict(step.wildcards_dict or {}), "values": digests}


def compare(actual: dict[str, Any], planned: list[dict[str, Any]]) -> None:
    """The Snakefile sees fewer files here, so `glob_wildcards`, for example, could silently change a step."""
    expected = next((it for it in planned if all(it[key] == actual[key] for key in ("rule", "wildcards"))), None)
    values = expected["values"] if expected else {"wildcards": "unplanned"}
    if changed := [name for name, value in values.items() if actual["values"].get(name) != value]:
        from snakemake_interface_common.exceptions import WorkflowError

        raise WorkflowError(
            f"rule {actual['rule']} has other values for {', '.join(sorted(changed))} at the provider: "
            "pass the files that the Snakefile looks at to --tombolo-send, and sort lists of files, "
            "or add `localrule: True` to the rule"
        )


@cache
def start_survey() -> None:
    """Runs after the Snakefile has been read, because that often looks at files that only other steps need."""
    subprocess.run(["sh", Path(__file__).with_name("survey.sh"), "before"], check=True)


def main() -> None:
    try:
        from snakemake import cli
        from snakemake.checkpoints import Checkpoint
        from snakemake.scheduling.job_scheduler import JobScheduler
        from snakemake_interface_executor_plugins.utils import TargetSpec
    except ImportError as error:
        sys.exit(f"{NO_SNAKEMAKE} ({error})")

    plan = json.loads(Path(__file__).with_name("smk-plan.json").read_text())
    FOLDER_NAMES.update(plan["folder_names"])
    targets = [TargetSpec(it["rule"], it["wildcards"]) for it in plan["steps"]]
    run: Any = JobScheduler.run
    get: Any = Checkpoint.get

    def get_finished(self: Any, **wildcards: Any) -> Any:
        self.checkpoints.created_output.update(plan["checkpoints"])
        return get(self, **wildcards)

    def checked_run(self: Any, jobs: Any, executor: Any = None) -> None:
        for step in jobs:
            for member in step if step.is_group() else [step]:
                compare(describe(member), plan["steps"])
        start_survey()
        run(self, jobs, executor)

    Checkpoint.get = get_finished  # type: ignore[method-assign]
    JobScheduler.run = checked_run  # type: ignore[method-assign]
    parser, arguments = cli.parse_args(plan["arguments"])
    # The option --target-jobs can't express wildcards with commas or quotes.
    arguments.target_jobs = targets
    sys.exit(0 if cli.args_to_api(arguments, parser) else 1)


if __name__ == "__main__":
    main()
