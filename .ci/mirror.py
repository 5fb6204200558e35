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


@dataclass(frozen=True)
class Link:
    target: Path


# Files and symbolic links by their paths from the root of a checkout.
Files = dict[Path, File | Link]


def read(path: Path) -> File | Link | None:
    if path.is_symlink():
        return Link(path.readlink())
    if not path.is_file():
        return None
    return File(path.read_bytes(), is_executable=bool(path.stat().st_mode & 0o100))


def write(path: Path, file: File | Link) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    if isinstance(file, Link) or path.is_symlink():
        path.unlink(missing_ok=True)
    if isinstance(file, Link):
        path.symlink_to(file.target)
        return
    path.write_bytes(file.content)
    mode = path.stat().st_mode
    path.chmod(mode | 0o100 if file.is_executable else mode & ~0o111)


def checkout_files(checkout: Path) -> Files:
    """Returns what `git add --all` would commit: new files count, but deleted and ignored ones don't."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    files = {}
    for name in os.fsdecode(subprocess.check_output(command, cwd=checkout)).split("\0"):
        if file := read(checkout / name):
            files[Path(name)] = file
    return files


def ignored(checkout: Path, files: Files) -> set[Path]:
    names = b"".join(bytes(name) + b"\0" for name in files)
    command = ["git", "check-ignore", "-z", "--stdin"]
    result = subprocess.run(command, cwd=checkout, input=names, stdout=subprocess.PIPE, check=False)
    return {Path(name) for name in os.fsdecode(result.stdout).split("\0")}


def update(copy: Path, files: Files) -> None:
    """Makes the copy contain exactly these files."""
    # In reverse order, a folder comes after its contents.
    for path in sorted(copy.rglob("*"), reverse=True):
        if path.is_dir() and not path.is_symlink():
            if not any(path.iterdir()):
                path.rmdir()
        elif path.relative_to(copy) not in files:
            path.unlink()
    for name, file in files.items():
        if read(copy / name) != file:
            write(copy / name, file)


def copy_back(copy: Path, checkout: Path, before: Files) -> list[Path]:
    """Gives the checkout the files that a command has written in the copy, such as Cargo.lock and generated pages.

    Returns those that it has left out, because somebody has edited them in the checkout meanwhile.
    """
    written = {}
    for path in copy.rglob("*"):
        name = path.relative_to(copy)
        file = read(path)
        # `cargo new` creates a repository, because the copy isn't in one.
        if file is not None and file != before.get(name) and ".git" not in name.parts:
            written[name] = file

    conflicts = []
    for name in written.keys() - ignored(checkout, written):
        if read(checkout / name) == before.get(name):
            write(checkout / name, written[name])
        else:
            conflicts.append(name)
    return conflicts
