"""Decides which steps may share containers."""

import os
from collections.abc import Hashable
from pathlib import Path

from . import files, options
from .layout import BUNDLE
from .locations import Locations
from .options import Disk
from .steps import Workflow

# A job has this many slots by default, so all steps of a batch can run at once.
MOST_STEPS = 64
# Together, the steps must stay below the 100,000 files that a job may have.
MOST_FILES = 1500
# A file of this size can take longer to upload than a container takes to start.
LARGE_FILE = 1 << 20
# A batch only starts when the files of all its steps are at the node.
MOST_SMALL_FILES_BYTES = 16 << 20


def kind(workflow: Workflow, bundle: Path, locations: Locations, arguments: list[str], disk: Disk) -> Hashable | None:
    """Returns a value that is the same for steps that may be in a batch, or `None` if the step must run alone."""
    sizes = {it.name: it.stat().st_size for it in (bundle / files.FOLDER).iterdir()}
    small_bytes = sum(it for it in sizes.values() if it < LARGE_FILE)
    if len(sizes) > MOST_FILES or small_bytes > MOST_SMALL_FILES_BYTES:
        return None
    # The node keeps a copy of all results until their batch ends.
    if disk.written_mb > options.DEFAULT_MB:
        return None
    # This command may change the image in a way that only works once.
    if workflow.remote_execution_settings.precommand:
        return None
    # In a job with several tasks, Tombolo could take text in braces for a placeholder.
    if any("{" in os.environ.get(name, "") for name in options.variables(workflow)):
        return None
    # `slot.sh` can't tell the step's files from the worker's.
    if os.path.dirname(BUNDLE) in map(str, locations.absolute_paths()):
        return None
    # The large files are then the same for all steps, and are only sent once.
    return tuple(arguments), frozenset(name for name, size in sizes.items() if size >= LARGE_FILE)
