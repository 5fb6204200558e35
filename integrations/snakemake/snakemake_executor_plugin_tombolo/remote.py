"""Runs the members of a step with Snakemake's own code, in the container.

Their inputs, parameters and resources come from the user's Snakemake, so nothing is decided here. The Snakefile is only
read for code that is written in it. This file is sent alone, so it can't import the others.
"""

import inspect
import io
import os
import pickle
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace
from typing import Any

NO_SNAKEMAKE = "this rule needs Snakemake: pass `--sdm conda` to send it along, or install it in the rule's image"
PLAN = "smk-plan.pickle"
# The positions of these among the arguments with which Snakemake calls the body of a rule.
BENCH_RECORD, BENCH_ITERATION = 13, 16
# Seconds between two looks for the files of a service.
SERVICE_INTERVAL = 0.2

Member = dict[str, Any]


class OrderedSet(set[object]):
    """Keeps the order that a set has on the user's machine, where a rule's list of inputs may have been made from it."""

    def __init__(self, items: list[object]) -> None:
        super().__init__(items)
        self.places = {item: place for place, item in enumerate(items)}

    def __iter__(self) -> Iterator[object]:
        return iter(sorted(super().__iter__(), key=lambda item: self.places.get(item, len(self.places))))

    def __repr__(self) -> str:
        return repr(set(self))


class Unpickler(pickle.Unpickler):
    def persistent_load(self, items: list[object]) -> OrderedSet:
        return OrderedSet(items)


def call(function: Callable[..., Any], values: dict[str, Any]) -> None:
    """Calls one of Snakemake's functions, whose many other arguments turn on features that a step doesn't use here."""
    function(**{name: values.get(name) for name in inspect.signature(function).parameters})


def stand_in_for_rule(member: Member, values: dict[str, Any]) -> SimpleNamespace:
    """Returns a rule that runs a shell command or a script."""
    from snakemake.script import script
    from snakemake.shell import shell

    def body(*arguments: Any) -> None:
        measuring = {"bench_record": arguments[BENCH_RECORD], "bench_iteration": arguments[BENCH_ITERATION]}
        if member["script"]:
            call(script, values | measuring | {"path": member["script"], "basedir": None, "rulename": member["rule"]})
            return
        context = {name: values[name] for name in ("jobid", "threads", "resources")}
        shell("{text}", text=member["command"], is_shell=True, bench_record=measuring["bench_record"], **context)

    return SimpleNamespace(name=member["rule"], run_func=body, shellcmd=member["command"], script=member["script"])


def run(member: Member, workflow: Any) -> None:
    from snakemake.executors.local import run_wrapper

    cache = Path(os.environ["TMPDIR"], "snakemake-sources")
    cache.mkdir(exist_ok=True)
    values = member["values"] | {"sourcecache_path": cache, "runtime_sourcecache_path": cache, "runtime_paths": []}
    values |= {"linemaps": workflow.linemaps if workflow else {}, "cleanup_scripts": True, "singularity_args": ""}
    if member["command"] or member["script"]:
        rule = stand_in_for_rule(member, values)
    else:
        rule = workflow.get_rule(member["rule"])
        values["basedir"] = rule.basedir
        for number in member["unsent_params"]:
            values["params"][number] = rule.params[number]
        values["params"] = type(values["params"])(toclone=values["params"])
        for name, value in member["variables"].items():
            # A value whose class is missing here stays as the Snakefile has computed it.
            with suppress(Exception):
                rule.run_func.__globals__[name] = Unpickler(io.BytesIO(value)).load()

    for name in member["awaited"]:
        while not os.path.exists(name):
            time.sleep(SERVICE_INTERVAL)
    call(run_wrapper, values | {"job_rule": rule})
    subprocess.run(["sh", "-c", member["touch"]], check=True)


def run_together(members: list[Member], workflow: Any) -> None:
    """Runs members that pipes or services connect."""
    for member in members:
        for name in member["pipes"]:
            os.mkfifo(name)
    pool = ThreadPoolExecutor(len(members))
    running = {pool.submit(run, member, workflow): member for member in members}
    waiting = {future for future, member in running.items() if not member["is_service"]}
    for future in as_completed(running):
        future.result()
        waiting.discard(future)
        if not waiting:
            return


def stop_services() -> None:
    """Tombolo fails a task that leaves processes running."""
    # This comes with Snakemake.
    import psutil  # type: ignore[import-untyped]

    for process in psutil.Process().children(recursive=True):
        with suppress(psutil.Error):
            process.kill()


def use_python_of_environment() -> None:
    """Lets scripts run with the Python of the step's conda environment, unless that is too old for Snakemake."""
    from snakemake.common import MIN_PY_VERSION

    python = Path(os.environ["CONDA_PREFIX"], "bin/python")
    test = f"import sys; sys.exit(sys.version_info < {MIN_PY_VERSION})"
    if python.exists() and subprocess.run([python, "-c", test], check=False).returncode == 0:
        sys.executable = str(python)


def run_plan(plan: dict[str, Any], api: Any) -> None:
    from snakemake.shell import shell

    workflow = None
    if plan["snakefile"]:
        workflow = api.workflow(snakefile=Path(plan["snakefile"]), **plan["settings"])._workflow
    shell._process_prefix, shell._process_suffix = plan["shell_prefix"], plan["shell_suffix"]
    if plan["has_environment"]:
        use_python_of_environment()
    # Only now, because a Snakefile often looks at files that only other steps need.
    subprocess.run(["sh", Path(__file__).with_name("survey.sh"), "before"], check=True)

    for level in plan["levels"]:
        if any(member["pipes"] or member["is_service"] for member in level):
            run_together(level, workflow)
        else:
            for member in level:
                run(member, workflow)
    if any(member["is_service"] for level in plan["levels"] for member in level):
        stop_services()


def main() -> int:
    try:
        from snakemake.api import SnakemakeApi
    except ImportError as error:
        print(f"{NO_SNAKEMAKE} ({error})", file=sys.stderr)
        return 1

    plan = pickle.loads(Path(__file__).with_name(PLAN).read_bytes())
    with SnakemakeApi() as api:
        try:
            run_plan(plan, api)
        except subprocess.CalledProcessError as error:
            return error.returncode
        except Exception as error:  # noqa: BLE001 - Snakemake shows any error with its line in the Snakefile
            api.print_exception(error)
            return 1
    return 0


if __name__ == "__main__":
    code = main()
    sys.stdout.flush()
    sys.stderr.flush()
    # Python would wait for the threads of services, and of the other ends of a failed member's pipes.
    os._exit(code)
