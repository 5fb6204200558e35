"""Translates a step's requirements into options of `tombolo job run`."""

import json
import math
from dataclasses import dataclass

from snakemake_interface_common.exceptions import WorkflowError

from . import software
from .steps import Step, Workflow, members

# Tombolo's worker and Snakemake share the container with the step.
MINIMUM_MEMORY_MB = 256
# Snakemake's usual default for memory and disk space.
DEFAULT_MB = 1000
# What --default-resources gives a rule without inputs. Few loans have room for several such steps.
GUESSED_DISK_MB = 50000


@dataclass(frozen=True)
class Disk:
    input_mb: int
    written_mb: int

    @property
    def total_mb(self) -> int:
        # Inputs are copied to their usual path. Results exist three times: as files, in their archive, and in the
        # copy that waits to be fetched.
        return 2 * self.input_mb + 3 * self.written_mb

    @property
    def option(self) -> str:
        return f"--disk={self.total_mb}M"


def disk(step: Step, input_bytes: int) -> Disk:
    input_mb = math.ceil(input_bytes / 10**6)
    disk_mb = sum(amount(it, "disk_mb") for it in members(step) if not has_guessed_disk(it)) or 2 * input_mb
    return Disk(input_mb, max(disk_mb, DEFAULT_MB))


def variables(workflow: Workflow) -> list[str]:
    return sorted({*workflow.envvars, *workflow.remote_execution_settings.envvars})


def for_step(step: Step, workflow: Workflow) -> list[str]:
    """Returns all options but that for the disk."""
    settings = workflow.executor_settings
    gpus = amount(step, "gpu") or amount(step, "gpus") or amount(step, "nvidia_gpu")
    options = [
        *software.options(step, workflow, gpu_conditions(step) if gpus else []),
        f"--cpu={max(step.threads, 1)}",
        f"--memory={max(amount(step, 'mem_mb') or DEFAULT_MB, MINIMUM_MEMORY_MB)}M",
        f"--gpu={gpus}",
        f"--wait={settings.wait}",
        *(f"--reach={host}" for host in settings.reach or ()),
        *(f"--env={name}" for name in variables(workflow)),
    ]
    if minutes := amount(step, "runtime"):
        options.append(f"--time={minutes}m")
    return options


def gpu_conditions(step: Step) -> list[str]:
    chosen = {"gpu-model": step.resources.get("gpu_model"), "gpu-vendor": step.resources.get("gpu_manufacturer")}
    return [f"{field}={json.dumps(str(value).lower(), ensure_ascii=False)}" for field, value in chosen.items() if value]


def has_guessed_disk(step: Step) -> bool:
    return (
        not step.input and amount(step, "disk_mb") == GUESSED_DISK_MB and step.rule.resources["disk_mb"].is_evaluable()
    )


def amount(step: Step, resource: str) -> int:
    value = step.resources.get(resource) or 0
    if not str(value).isdecimal():
        raise WorkflowError(f"the resource {resource} is {value!r}: set it to a whole number")
    return int(value)
