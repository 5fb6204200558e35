"""Runs Snakemake for one step, in the container. This file is sent there alone, so it can't import the others."""

import json
import re
import sys
from collections.abc import Mapping
from pathlib import Path
from types import CodeType
from typing import Any

# Stands for `resources.tmpdir` until the step is on its machine.
UNDETERMINED = "<TBD>"
NO_SNAKEMAKE = "this rule needs Snakemake in its image: install it there, or make the rule a plain `shell:` command"


def plain(value: object) -> object:
    """Reduces a value to the data that can be compared between machines."""
    if isinstance(value, Mapping):
        return {str(key): plain(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [plain(it) for it in value]
    if isinstance(value, (set, frozenset)):
        return sorted((plain(it) for it in value), key=repr)
    if isinstance(value, (str, int, float, Path)):
        return str(value).replace(str(Path.cwd()), ".")
    # The tables of pandas and the arrays of NumPy often hold sample sheets.
    convert = getattr(type(value), "to_dict", None) or getattr(type(value), "tolist", None)
    return plain(convert(value)) if convert else None


def words(code: object) -> set[str]:
    """Finds the names that code uses, also as placeholders in its shell commands."""
    if isinstance(code, CodeType):
        return set(code.co_names).union(*map(words, code.co_consts))
    return set(re.findall(r"\{(\w+)", code)) if isinstance(code, str) else set()


def describe(step: Any) -> dict[str, Any]:
    body = step.rule.run_func
    values = {name: body.__globals__.get(name) for name in words(body.__code__)}
    values |= {"input": step.input, "output": step.output, "params": step.params}
    if step.is_script:
        values["config"] = body.__globals__["config"]
    return {"rule": step.rule.name, "wildcards": dict(step.wildcards_dict or {}), "values": plain(values)}


def compare(actual: dict[str, Any], planned: list[dict[str, Any]]) -> None:
    """The Snakefile sees fewer files here, so `glob_wildcards`, for example, could silently change a step."""
    expected = next((it for it in planned if all(it[key] == actual[key] for key in ("rule", "wildcards"))), None)
    values = expected["values"] if expected else {"wildcards": "unplanned"}
    known = {name: value for name, value in values.items() if UNDETERMINED not in str(value)}
    if changed := [name for name, value in known.items() if actual["values"].get(name) != value]:
        from snakemake_interface_common.exceptions import WorkflowError

        raise WorkflowError(
            f"rule {actual['rule']} has other values for {', '.join(sorted(changed))} at the provider: "
            "pass the files that the Snakefile looks at to --tombolo-send, and sort lists of files, "
            "or add `localrule: True` to the rule"
        )


def main() -> None:
    try:
        from snakemake import cli
        from snakemake.checkpoints import Checkpoint
        from snakemake.scheduling.job_scheduler import JobScheduler
        from snakemake_interface_executor_plugins.utils import TargetSpec
    except ImportError as error:
        sys.exit(f"{NO_SNAKEMAKE} ({error})")

    plan = json.loads(Path(__file__).with_name("plan.json").read_text())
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
        run(self, jobs, executor)

    Checkpoint.get = get_finished  # type: ignore[method-assign]
    JobScheduler.run = checked_run  # type: ignore[method-assign]
    parser, arguments = cli.parse_args(plan["arguments"])
    # The option --target-jobs can't express wildcards with commas or quotes.
    arguments.target_jobs = targets
    sys.exit(0 if cli.args_to_api(arguments, parser) else 1)


if __name__ == "__main__":
    main()
