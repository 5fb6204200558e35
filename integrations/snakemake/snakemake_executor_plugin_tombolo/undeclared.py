"""Applies the changes that a step has made beyond its outputs and logs, without harming the user's files."""

import filecmp
import hashlib
import os
import shutil
import threading
from dataclasses import dataclass, field
from pathlib import Path

from . import results

CHANGES = "changes.tar"
KINDS = ("written", "deleted", "links")
# Has a file for each path that has come back, which tells those paths from the user's own.
RECEIPTS = Path(".snakemake/tombolo/receipts")
# Snakemake or Python could run new files with these names on this machine.
CODE_ROOTS = {"snakefile", "profiles", "workflow", "config", "scripts"}
CODE_SUFFIXES = {".py", ".pyc", ".pth", ".so", ".smk"}
# Several steps may return the same path at once.
LOCK = threading.Lock()


@dataclass
class Changes:
    written: set[Path]
    deleted: set[Path]
    links: set[Path]
    edited: set[Path] = field(default_factory=set)
    unsafe: set[Path] = field(default_factory=set)
    conflicting: set[Path] = field(default_factory=set)
    replaced: set[Path] = field(default_factory=set)


def receive(folder: Path, inputs: set[Path], folders: set[Path], kept: Path) -> Changes:
    """The step has had `inputs` and `folders`. A file that can't have its usual place goes to `kept`."""
    unpacked = folder / "changes"
    if (folder / CHANGES).exists():
        results.unpack(folder / CHANGES, unpacked, set(map(Path, KINDS)), refused=set())
    changes = Changes(*(leaves(unpacked / it) for it in KINDS))
    changes.edited = {it for it in inputs if it in changes.links or not changes.deleted.isdisjoint((it, *it.parents))}
    with LOCK:
        for path in sorted(changes.written):
            new, target = unpacked / "written" / path, kept / path
            if path in inputs:
                if is_same(path, new):
                    continue
                changes.edited.add(path)
            elif is_unsafe(path):
                changes.unsafe.add(path)
            elif any(it.is_symlink() or it.is_file() for it in path.parents if it not in folders):
                changes.conflicting.add(path)
            elif not os.path.lexists(path) or (path.is_dir() and new.is_dir()):
                target = path
            elif is_same(path, new):
                changes.replaced.add(path)
                # An index must not look older than its data.
                if has_come_back(path):
                    target = path
                else:
                    continue
            elif path.is_file() and has_come_back(path):
                changes.replaced.add(path)
                move(path, kept / path)
                target = path
            else:
                changes.conflicting.add(path)
            try:
                move(new, target)
            except OSError:
                # The folder of an input may be read-only.
                changes.conflicting.add(path)
                move(new, kept / path)
                continue
            if target == path:
                RECEIPTS.mkdir(parents=True, exist_ok=True)
                for it in {path, *path.parents} - folders:
                    receipt(it).write_text(version(it))
    return changes


def has_come_back(path: Path) -> bool:
    """Is false for a file that has changed since."""
    try:
        return receipt(path).read_text() == version(path)
    except OSError:
        return False


def receipt(path: Path) -> Path:
    return RECEIPTS / hashlib.sha256(bytes(path)).hexdigest()


def version(path: Path) -> str:
    found = path.lstat()
    return f"{found.st_ino}" if path.is_dir() else f"{found.st_ino} {found.st_size} {found.st_mtime_ns}"


def leaves(root: Path) -> set[Path]:
    return {it.relative_to(root) for it in root.rglob("*") if it.is_file() or not any(it.iterdir())}


def is_same(path: Path, new: Path) -> bool:
    return path.is_file() and filecmp.cmp(path, new, shallow=False)


def is_unsafe(path: Path) -> bool:
    parts = [it.lower() for it in path.parts]
    is_code = parts[0] in CODE_ROOTS or path.suffix.lower() in CODE_SUFFIXES
    return is_code or parts[0].startswith(".") or not results.TRUSTED_NAMES.isdisjoint(parts)


def move(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    if source.is_dir():
        target.mkdir(exist_ok=True)
    else:
        shutil.move(source, target)
