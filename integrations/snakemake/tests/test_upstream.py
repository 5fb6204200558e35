"""Snakemake's own tests for executor plugins."""

import pytest
from snakemake.common import tests
from snakemake.settings.types import RemoteExecutionSettings
from snakemake_executor_plugin_tombolo import ExecutorSettings


@pytest.mark.usefixtures("node")
class TestWorkflows(tests.TestWorkflowsLocalStorageBase):
    __test__ = True

    def get_executor(self):
        return "tombolo"

    def get_executor_settings(self):
        return ExecutorSettings(wait="3m")

    def get_assume_shared_fs(self):
        return False

    def get_remote_execution_settings(self):
        return RemoteExecutionSettings(container_image="lab/snakemake:1")
