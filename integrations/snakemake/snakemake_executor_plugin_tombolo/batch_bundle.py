"""Writes the folder that is sent for a batch, from the bundles of its steps."""

import shutil
from pathlib import Path
from shlex import quote

from . import bundle, files
from .submission import Submission

FOLDER = "smk-batch"
SCRIPT = f"{FOLDER}/slot.sh"


def write(folder: Path, submissions: list[Submission]) -> list[str]:
    """Links the steps' bundles into one, and returns their paths there. Files that all steps get are only sent once."""
    bundle.create(folder)
    top = folder / FOLDER
    top.mkdir()
    shutil.copy(Path(__file__).with_name("slot.sh"), top)
    paths = {path for it in submissions for path in it.survey.locations.absolute_paths()}
    words = ['"${HOME:-/}"', *(quote(str(it)) for it in sorted(paths))]
    calls = "".join(f'"$1" {number} {word}; ' for number, word in enumerate(words))
    (top / "folders.sh").write_text(f"for_folders() {{ {calls}}}\n", errors="surrogateescape")

    data = [{file.name: file for file in (it.job.bundle / files.FOLDER).iterdir()} for it in submissions]
    common = set(data[0]).intersection(*data)
    link(top / "common", [data[0][name] for name in common])
    values = [f"{FOLDER}/{task}" for task in range(1, len(submissions) + 1)]
    for value, submission, own in zip(values, submissions, data, strict=True):
        link(folder / value, [it for it in submission.job.bundle.glob("[!.]*") if it.name != files.FOLDER])
        link(folder / value / files.FOLDER, [own[name] for name in own.keys() - common])
    return values


def link(folder: Path, targets: list[Path]) -> None:
    if targets:
        folder.mkdir()
    for target in targets:
        (folder / target.name).symlink_to(target)
