"""Applies the changes that a step has made beyond its outputs and logs, without harming the user's files."""

import filecmp
import hashlib
import json
import os
import shutil
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from . import results
from .locations import entries
from .steps import Step, members, products

CHANGES = "smk-changes.tar"
KINDS = ("written", "deleted", "links", "modes")
# Records the files and folders that have come back, and each step's files, to tell them from the user's own.
RECEIPTS = Path(".snakemake/tombolo/receipts")
# Snakemake or Python could run new files with these names on this machine.
CODE_ROOTS = {"snakefile", "profiles", "workflow", "config", "scripts"}
CODE_SUFFIXES = {".py", ".pyc", ".pth", ".so", ".smk"}
# The most that a step gets of the undeclared files of other steps: enough for indexes and reports.
SMALL_FILE = 16 << 20
SMALL_FILES_BYTES = 64 << 20
SMALL_FILES_COUNT = 1000
# Several steps may return the same path at once.
LOCK = threading.Lock()


@dataclass
class Changes:
    written: set[Path]
    deleted: set[Path]
    links: set[Path]
    modes: set[Path]
    edited: set[Path] = field(default_factory=set)
    unsafe: set[Path] = field(default_factory=set)
    conflicting: set[Path] = field(default_factory=set)


class Leftovers:
    """The undeclared files of earlier steps that a step gets. It may read, change and delete them, as in a local run."""

    def __init__(self, step: Step, inputs: list[Path]) -> None:
        self.receipt = receipt(repr(sorted((it.name, sorted(it.wildcards.items())) for it in members(step))))
        self.declared = {*inputs, *products(step)}
        # A shadow is there to keep a step's stray files away from all others.
        self.is_shadowed = all(member.is_shadow for member in members(step))
        with LOCK:
            # Those from earlier runs of the same step, and the small ones of other steps.
            self.own = set() if self.is_shadowed else self.read()
            self.others = set() if self.is_shadowed else self.nearby() - self.own
            self.versions = {path: version(path) for path in self.own | self.others}

    def nearby(self) -> set[Path]:
        """Returns the smallest files that have come back to the folders of the step's inputs and outputs."""
        folders = {folder for path in self.declared for folder in path.parents}
        receipts = {it.name for it in entries(RECEIPTS)}
        found = {file for folder in folders for file in self.come_back_to(folder, receipts)}
        chosen, total = set[Path](), 0
        for size, file in sorted((file.stat().st_size, file) for file in found)[:SMALL_FILES_COUNT]:
            total += size
            if size <= SMALL_FILE and total <= SMALL_FILES_BYTES:
                chosen.add(file)
        return chosen

    def come_back_to(self, folder: Path, receipts: set[str]) -> Iterator[Path]:
        for path in come_back_in(folder, receipts):
            if path not in self.declared:
                yield from self.come_back_to(path, receipts) if path.is_dir() else [path]

    def unchanged(self) -> set[Path]:
        """Returns the files that nobody else has changed while the step was running."""
        return {path for path, sent in self.versions.items() if path.is_file() and version(path) == sent}

    def read(self) -> set[Path]:
        """Omits files that have been changed or declared since."""
        try:
            versions = {Path(name): it for name, it in json.loads(self.receipt.read_text()).items()}
        except (OSError, ValueError):
            return set()
        unchanged = (it for it in versions if it.is_file() and version(it) == versions[it])
        return {it for it in unchanged if self.declared.isdisjoint((it, *it.parents))}

    def write(self, paths: set[Path]) -> None:
        if paths:
            self.receipt.write_text(json.dumps({str(it): version(it) for it in paths if it.is_file()}))


def receive(folder: Path, inputs: set[Path], folders: set[Path], leftovers: Leftovers, kept: Path) -> Changes:
    """The step has had `inputs` and `folders`. A file that can't have its usual place goes to `kept`."""
    unpacked = folder / "changes"
    archive = folder / CHANGES
    if archive.exists() and archive.stat().st_size and not leftovers.is_shadowed:
        results.unpack(archive, unpacked, set(map(Path, KINDS)), refused=set())
    changes = Changes(*(leaves(unpacked / it) for it in KINDS))
    gone = {it for it in inputs | folders if not changes.deleted.isdisjoint((it, *it.parents))}
    with LOCK:
        changeable, own = leftovers.unchanged(), leftovers.read()
        declared = inputs - leftovers.versions.keys()
        changes.edited = (gone | changes.links | changes.modes) & declared
        for path in sorted(gone, reverse=True):
            if path in changeable:
                move(path, kept / path)
            elif path not in inputs and path.is_dir() and has_come_back(path) and not any(path.iterdir()):
                path.rmdir()
        for path in sorted(changes.written):
            new, target = unpacked / "written" / path, kept / path
            if path in changeable:
                target = path
            elif path in declared:
                if is_same(path, new):
                    continue
                changes.edited.add(path)
            elif is_unsafe(path):
                changes.unsafe.add(path)
            elif any(it.is_symlink() or it.is_file() for it in path.parents if it not in folders):
                changes.conflicting.add(path)
            elif not os.path.lexists(path) or (path.is_dir() and new.is_dir()):
                target = path
            else:
                # Even if the contents are the same, the step may have meant to append them.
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
                own.add(path)
                for it in {path, *path.parents} - folders:
                    receipt(it).write_text(version(it))
        leftovers.write(own)
    return changes


def come_back_in(folder: Path, receipts: set[str]) -> list[Path]:
    """Returns the entries of a folder that are undeclared results. Only those with one of the `receipts` are examined."""
    if not receipts:
        return []
    start = f"{folder}/" if folder.parts else ""
    paths = [folder / it.name for it in entries(folder) if receipt_name(start + it.name) in receipts]
    return list(filter(has_come_back, paths))


def has_come_back(path: Path) -> bool:
    try:
        return receipt(path).read_text() == version(path)
    except OSError:
        return False


def receipt(name: Path | str) -> Path:
    return RECEIPTS / receipt_name(name)


def receipt_name(name: Path | str) -> str:
    return hashlib.sha256(os.fsencode(name)).hexdigest()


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
    # These folders may be links, so their files can have other names too.
    is_code = is_code or any(path.resolve().is_relative_to(Path(it).resolve()) for it in CODE_ROOTS)
    return is_code or parts[0].startswith(".") or not results.TRUSTED_NAMES.isdisjoint(parts)


def move(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    if source.is_dir():
        target.mkdir(exist_ok=True)
    else:
        shutil.move(source, target)
