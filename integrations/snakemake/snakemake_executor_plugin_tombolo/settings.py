"""The options that the plugin adds to Snakemake."""

import re
from dataclasses import dataclass, field

from snakemake_interface_common.exceptions import WorkflowError
from snakemake_interface_executor_plugins.settings import CommonSettings, ExecutorSettingsBase

common_settings = CommonSettings(
    non_local_exec=True,
    implies_no_shared_fs=True,
    job_deploy_sources=False,
    can_transfer_local_files=True,
    auto_deploy_default_storage_provider=False,
)


@dataclass
class ExecutorSettings(ExecutorSettingsBase):
    send: list[str] = field(
        default_factory=list,
        metadata={"help": "More files or folders to send with every step", "nargs": "+"},
    )
    reach: list[str] = field(
        default_factory=list,
        metadata={"help": "Internet hosts that steps may connect to", "nargs": "+"},
    )
    where: str = field(default="", metadata={"help": "Placement conditions, such as domain=ben"})
    wait: str = field(default="1h", metadata={"help": "How long a step may wait for capacity, or for a stopped node"})

    def wait_seconds(self) -> int:
        if not (span := re.fullmatch(r"(\d+)([smhd])", self.wait)):
            raise WorkflowError(f"--tombolo-wait is {self.wait!r}: use a duration such as 90s, 30m, 8h or 2d")
        return int(span[1]) * {"s": 1, "m": 60, "h": 3600, "d": 86400}[span[2]]
