"""Puts a step's results in the working folder. The provider isn't trusted to send only what was asked for."""

import shutil
import tarfile
from pathlib import Path

from snakemake_interface_common.exceptions import WorkflowError

from .steps import RUN_LOCALLY, Step, outputs

ARCHIVE = "smk-results.tar"
# Common tools run or trust these, so `tombolo job run` rejects them too.
TRUSTED_NAMES = {
    ".git",
    ".hg",
    ".svn",
    ".ssh",
    ".env",
    ".envrc",
    ".vscode",
    ".idea",
    ".cargo",
    ".venv",
    ".npmrc",
    ".rprofile",
    ".renviron",
    ".rdata",
}


def receive(folder: Path, step: Step, succeeded: bool, keep_incomplete: bool) -> None:
    """Installs the logs, and the outputs if all of them have arrived or the user wants them anyway."""
    unpacked, files = folder / "results", outputs(step)
    if (folder / ARCHIVE).exists():
        unpack(folder / ARCHIVE, unpacked, {Path(it) for it in (*files, *step.log)})
    wrong = [it for it in files if not (Path.is_dir if it.is_directory else Path.is_file)(unpacked / it)]
    accepted = [it for it in files if it not in wrong] if keep_incomplete or (succeeded and not wrong) else []
    # A folder comes first, and takes along any log or output that it contains.
    for path in sorted(map(Path, (*accepted, *step.log))):
        if (unpacked / path).exists():
            replace(path, unpacked / path)
    if succeeded and wrong:
        raise WorkflowError(f"the step hasn't written '{wrong[0]}': check its command, and its use of directory()")
    # Snakemake compares times, so they must follow the order of the steps, and come from this machine's clock.
    for file in accepted:
        file.touch()


def unpack(archive: Path, folder: Path, declared: set[Path], refused: set[str] = TRUSTED_NAMES) -> None:
    with tarfile.open(archive, "r:") as entries:
        for entry in entries:
            path = Path(entry.name)
            root = next((it for it in (path, *path.parents) if it in declared), None)
            if root is None or ".." in path.parts or refused & {it.lower() for it in path.relative_to(root).parts}:
                raise WorkflowError(f"{entry.name!r} isn't safe to accept from a provider: omit it, or {RUN_LOCALLY}")
            target = folder / path
            target.parent.mkdir(parents=True, exist_ok=True)
            if entry.isdir():
                target.mkdir(exist_ok=True)
            elif (entry.isfile() or entry.islnk()) and (content := entries.extractfile(entry)):
                target.unlink(missing_ok=True)
                target.touch(mode=entry.mode & 0o777 | 0o600)
                with target.open("wb") as file:
                    shutil.copyfileobj(content, file)
            else:
                raise WorkflowError(f"the result {entry.name!r} isn't a file or a folder: omit it, or {RUN_LOCALLY}")


def replace(path: Path, new: Path) -> None:
    """Snakemake has removed the earlier outputs, so a folder that is still there holds files of other steps."""
    if path.is_dir():
        if new.is_dir():
            for child in list(new.iterdir()):
                replace(path / child.name, child)
        elif new.stat().st_size:
            raise WorkflowError(f"the result '{path}' is a file, but a folder has that name: rename one of them")
        return
    path.unlink(missing_ok=True)
    path.parent.mkdir(parents=True, exist_ok=True)
    shutil.move(new, path)
