"""Snakemake's executor `tombolo`. Here, a *step* is a job or a group of Snakemake, and a *job* is one of Tombolo."""

from .executor import Executor
from .settings import ExecutorSettings, common_settings

__all__ = ["Executor", "ExecutorSettings", "common_settings"]
