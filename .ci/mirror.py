"""Keeps a permanent copy of a checkout, in which cargo builds.

Cargo decides what to compile by paths and modification times, and a new clone changes both. The copy keeps its path,
and a file in it is only written when its content changes.
"""

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class File:
    content: bytes
    is_executable: bool


# Files by their paths from the root of a checkout.
Files = dict[Path, File]


def read(path: Path) -> File | None:
    if not path.is_file():
        return None
    return File(path.read_bytes(), is_executable=bool(path.stat().st_mode & 0o100))


def write(path: Path, file: File) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(file.content)
    path.chmod(0o755 if file.is_executable else 0o644)


def checkout_files(checkout: Path) -> Files:
    """Returns what `git add --all` would commit: new files count, but deleted and ignored ones don't."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    files = {}
    for name in os.fsdecode(subprocess.check_output(command, cwd=checkout)).split("\0"):
        if file := read(checkout / name):
            files[Path(name)] = file
    return files


def update(copy: Path, files: Files) -> None:
    """Makes the copy contain exactly these files."""
    # In reverse order, a folder comes after its contents.
    for path in sorted(copy.rglob("*"), reverse=True):
        if path.is_dir() and not path.is_symlink():
            if not any(path.iterdir()):
                path.rmdir()
        elif path.is_symlink() or path.relative_to(copy) not in files:
            path.unlink()
    for name, file in files.items():
        if read(copy / name) != file:
            write(copy / name, file)


def copy_back(copy: Path, checkout: Path, before: Files) -> list[Path]:
    """Gives the checkout the files that a command has written in the copy, such as Cargo.lock and generated pages.

    Returns those that it has left out, because somebody has edited them in the checkout meanwhile.
    """
    conflicts = []
    for path in copy.rglob("*"):
        name = path.relative_to(copy)
        file = read(path)
        if file is None or file == before.get(name):
            continue
        if read(checkout / name) == before.get(name):
            write(checkout / name, file)
        else:
            conflicts.append(name)
    return conflicts
