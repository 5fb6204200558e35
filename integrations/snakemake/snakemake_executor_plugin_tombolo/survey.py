"""Notices when a step uses files that its rule doesn't declare.

In the folders that a step gets, a broken link stands in for each file or folder that isn't sent. Patterns therefore
match the same names as in a local run. Following a link changes its access time, even if the program ignores the error.
"""

import os
import re
import shutil
import tarfile
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from .steps import Step, members

REPORT = "survey"
PROBE = Path(".snakemake/probe")
NOWHERE = "/not-sent/by-tombolo"
NAMES_SHOWN = 5


class Entry(NamedTuple):
    is_link: bool
    accessed: str
    version: str


@dataclass
class Findings:
    reliable: bool
    used: set[Path]
    changed: set[Path]


class Survey:
    def __init__(self, step: Step, inputs: list[Path]) -> None:
        self.products = {Path(it) for one in members(step) for it in (*one.output, *one.log, one.benchmark) if it}
        known = {*inputs, *self.products}
        folders = {Path(), *(folder for path in known for folder in path.parents)}
        self.unsent = {it for folder in folders for it in children(folder) if self.matters(it)} - known - folders
        # Snakemake follows every link while it sets up a full shadow.
        self.possible = all(it.rule.shadow_depth != "full" for it in members(step))

    def matters(self, path: Path) -> bool:
        """Many tools look for hidden settings and write caches, and work just as well without them."""
        hidden = any(it.startswith(".") or it == "__pycache__" for it in path.parts)
        return not hidden and self.products.isdisjoint((path, *path.parents))

    def write(self, bundle: Path) -> None:
        shutil.copy(Path(__file__).with_suffix(".sh"), bundle)
        with tarfile.open(bundle / "stand-ins.tar", "w", format=tarfile.GNU_FORMAT) as archive:
            for path in (*sorted(self.unsent), PROBE) if self.possible else ():
                entry = tarfile.TarInfo(str(path))
                if is_empty_folder(path):
                    entry.type, entry.mode = tarfile.DIRTYPE, 0o755
                else:
                    entry.type, entry.linkname = tarfile.SYMTYPE, NOWHERE
                archive.addfile(entry)

    def read(self, folder: Path) -> Findings:
        report = folder / REPORT
        first, ended, second = os.fsdecode(report.read_bytes() if report.exists() else b"").partition("\nafter\n")
        before, after = entries(first if ended else ""), entries(second)
        kept = {it for it in before.keys() & after.keys() if before[it].version == after[it].version}
        followed = {it for it in kept if before[it].is_link and before[it].accessed != after[it].accessed}
        changed = set(filter(self.matters, {*before, *after} - kept))
        return Findings(PROBE in followed, followed & self.unsent, changed)


def entries(text: str) -> dict[Path, Entry]:
    lines = re.findall(r"^(\S)\S+ (\S+) (\S+ \d+) \./(.+)", text, re.MULTILINE)
    return {Path(name): Entry(kind == "l", accessed, version) for kind, accessed, version, name in lines}


def children(folder: Path) -> list[Path]:
    try:
        return list(folder.iterdir())
    except OSError:
        return []


def is_empty_folder(path: Path) -> bool:
    try:
        with os.scandir(path) as contents:
            return not any(contents)
    except OSError:
        return False


def some(names: Iterable[str | Path]) -> str:
    quoted = sorted(repr(str(it)) for it in names)
    rest = len(quoted) - NAMES_SHOWN
    return ", ".join(quoted[:NAMES_SHOWN]) + (f" and {rest} more" if rest > 0 else "")
