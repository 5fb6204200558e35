"""Notices when a step uses files that its rule doesn't declare.

In the folders that a step gets, a broken link stands in for each file or folder that isn't sent. Patterns therefore
match the same names as in a local run. Following a link changes its access time, even if the program ignores the error.
Writing to a link creates its target, outside the working folder. A search such as `find -type f` skips the links, but
changes the access time of their folder.
"""

import os
import re
import shutil
import tarfile
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from shlex import quote

from . import undeclared
from .locations import BUNDLE, MISSING, Locations, children
from .steps import Step, members, products

REPORT = "smk-survey"
PROBE = Path(".snakemake/probe")
BOOKKEEPING = {".snakemake", ".snakemake_timestamp", "__pycache__"}
NAMES_SHOWN = 5


@dataclass
class Findings:
    reliable: bool
    followed: set[Path]
    listed: set[Path]
    # The absolute paths that couldn't be created.
    missing: set[str]


class Survey:
    def __init__(self, step: Step, inputs: list[Path], leftovers: undeclared.Leftovers, locations: Locations) -> None:
        self.locations = locations
        self.leftovers = leftovers
        self.products = products(step)
        self.inputs = set(inputs)
        self.folders = {Path(), *(folder for path in (*inputs, *self.products) for folder in path.parents)}
        self.folders.update(filter(Path.is_dir, inputs))
        with undeclared.LOCK:
            self.unsent = {it for folder in self.folders for it in self.unsent_in(folder)}
        self.empty = set(filter(is_empty_folder, self.unsent))
        self.neighbours = locations.neighbours()
        self.partial = {it.parent for it in (self.unsent - self.empty) | self.neighbours}
        # Snakemake follows every link while it sets up a full shadow.
        self.possible = all(it.rule.shadow_depth != "full" for it in members(step))

    def unsent_in(self, folder: Path) -> Iterator[Path]:
        for path in children(folder):
            is_sent = path in self.inputs or path in self.folders
            if is_sent or path.name in BOOKKEEPING or not self.products.isdisjoint((path, *path.parents)):
                continue
            # Later steps must be able to add to a folder that an earlier one has created.
            if path.is_dir() and undeclared.has_come_back(path) and not is_empty_folder(path):
                yield from self.unsent_in(path)
            else:
                yield path

    def write(self, bundle: Path) -> None:
        for script in ("survey.sh", "outside.sh"):
            shutil.copy(Path(__file__).with_name(script), bundle)
        names = "|".join(quote(f"./{it}") for it in self.products) or "''"
        function = f"is_declared() {{ case $1 in {names}) true ;; *) false ;; esac; }}\n"
        folders = " ".join(quote(os.path.join(".", it)) for it in self.partial)
        function += f'with_partial_folders() {{ "$@" {folders}; }}\n'
        folders = " ".join(quote(str(it)) for it in self.partial if it.is_absolute())
        function += f'find_beside_twins() {{ find . {folders} -maxdepth 1 -path "/*" "$@"; }}\n'
        (bundle / "declared.sh").write_text(function, errors="surrogateescape")
        numbers = count()
        for name, paths in (("stand-ins", [*sorted(self.unsent), PROBE]), ("neighbours", sorted(self.neighbours))):
            with tarfile.open(bundle / f"{name}.tar", "w", format=tarfile.GNU_FORMAT) as archive:
                for path in paths if self.possible else ():
                    entry = tarfile.TarInfo(str(path).lstrip("/"))
                    if path in self.empty:
                        entry.type, entry.mode = tarfile.DIRTYPE, 0o755
                    else:
                        entry.type, entry.linkname = tarfile.SYMTYPE, f"{BUNDLE}/not-sent/{next(numbers)}"
                    archive.addfile(entry)

    def read(self, folder: Path) -> Findings:
        report = folder / REPORT
        first, ended, second = os.fsdecode(report.read_bytes() if report.exists() else b"").partition("\nafter\n")
        before, after = access_times(first if ended else ""), access_times(second)
        followed = {it for it in before.keys() & after.keys() if before[it] != after[it]}
        missing = set(re.findall(rf"^{MISSING} (.+)", first, re.MULTILINE))
        return Findings(PROBE in followed, followed & (self.unsent | self.neighbours), followed & self.partial, missing)

    def used(self, findings: Findings, changes: undeclared.Changes) -> set[Path]:
        deleted = {it for it in self.unsent - self.empty if not changes.deleted.isdisjoint((it, *it.parents))}
        return (findings.followed - changes.written) | deleted


def access_times(text: str) -> dict[Path, str]:
    return {Path(name): time for time, name in re.findall(r"^(\d+) (\.?/.+)", text, re.MULTILINE)}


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
