"""Finds the outputs of Snakemake's checkpoints that a step's input functions read."""

from typing import Any

from snakemake.checkpoints import Checkpoint

from .steps import Step, Workflow, members


def consulted(step: Step, workflow: Workflow) -> list[str]:
    """Snakemake keeps no record of these, so this watches the functions while it calls them again."""
    if not workflow.checkpoints.created_output:
        return []
    files: list[str] = []
    get: Any = Checkpoint.get

    def watched_get(self: Any, **wildcards: Any) -> Any:
        checkpoint = get(self, **wildcards)
        files.extend(map(str, checkpoint.output))
        return checkpoint

    Checkpoint.get = watched_get  # type: ignore[method-assign]
    try:
        for member in members(step):
            member.rule.expand_input(member.wildcards_dict, groupid=workflow.group_settings.local_groupid)
    finally:
        Checkpoint.get = get  # type: ignore[method-assign]
    return files
