"""Notices when a step uses files that its rule doesn't declare.

In the folders that a step gets, a broken link stands in for each file or folder that isn't sent. Patterns therefore
match the same names as in a local run. Following a link changes its access time, even if the program ignores the error.
Writing to a link creates its target, outside the working folder. A search such as `find -type f` skips the links, but
changes the access time of their folder.

The names in the folders further up, such as the user's home folder, are private. There, only the files that the step
already names get a stand-in.
"""

import os
import re
import shutil
import tarfile
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from shlex import quote

from . import undeclared
from .layout import BUNDLE
from .locations import Locations, children
from .mentions import Mentions
from .steps import Step, Workflow, members, products

REPORT = "smk-survey"
PROBE = Path(".snakemake/probe")
# No step lists this folder, but the provider does when it measures the job's disk space.
UNLISTED = Path(BUNDLE, "smk-aside/unlisted")
# Seconds. The folders that the provider has listed have about the same access time as that one.
WALK_TIME = 2
BOOKKEEPING = {".snakemake", ".snakemake_timestamp", "__pycache__"}
NAMES_SHOWN = 5


@dataclass
class Times:
    access: int
    modification: int


@dataclass
class Findings:
    reliable: bool
    followed: set[Path]
    listed: set[Path]
    maybe_listed: set[Path]
    # The links that have been deleted or replaced.
    replaced: set[Path]
    # The absolute paths that couldn't be created.
    missing: set[str]


class Survey:
    def __init__(
        self, step: Step, workflow: Workflow, inputs: list[Path], leftovers: undeclared.Leftovers, locations: Locations
    ) -> None:
        self.locations = locations
        self.leftovers = leftovers
        self.products = {locations.place(it).name for it in products(step)}
        self.inputs = locations.input_names(inputs)
        self.links = locations.folder_links()
        self.folders = {it for folder in locations.folders for it in (folder.name, *folder.name.parents)}
        with undeclared.LOCK:
            self.unsent = {it for folder in locations.folders for it in self.unsent_in(folder.name)}
        self.empty = set(filter(is_empty_folder, self.unsent))
        self.neighbours = locations.neighbours()
        self.mentions = Mentions(step, workflow, self.inputs, locations)
        self.partial = {it.parent for it in (self.unsent - self.empty) | locations.surroundings}
        named = self.mentions.by_name_only(locations.surroundings - self.neighbours)
        self.neighbours |= {it for it in named if not is_empty_folder(it)}
        # Snakemake follows every link while it sets up a full shadow.
        self.possible = all(it.rule.shadow_depth != "full" for it in members(step))

    def unsent_in(self, folder: Path) -> Iterator[Path]:
        for path in children(folder):
            is_sent = path in self.inputs or path in self.folders or path in self.links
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
        names = "|".join(quote(f"./{it}") for it in self.products | self.links) or "''"
        function = f"is_declared() {{ case $1 in {names}) true ;; *) false ;; esac; }}\n"
        folders = " ".join(quote(os.path.join(".", it)) for it in (*self.partial, UNLISTED))
        function += f'with_partial_folders() {{ "$@" {folders}; }}\n'
        folders = " ".join(quote(str(it)) for it in {it.parent for it in self.neighbours})
        function += f'find_neighbours() {{ find . {folders} -maxdepth 1 -path "/*" "$@"; }}\n'
        areas = [".", *(quote(f"./{it.name}") for it in self.locations.areas[1:])]
        function += f'for_areas() {{ for area in {" ".join(areas)}; do "$@" "$area"; done; }}\n'
        function += f'find_in_areas() {{ find {"/ ".join(areas)}/ "$@"; }}\n'
        (bundle / "declared.sh").write_text(function, errors="surrogateescape")
        outside = {*self.locations.outside_files, *self.locations.aliases, *self.locations.names[1:]}
        (bundle / "sent-outside").write_bytes(b"".join(b"\n%b\n" % bytes(it) for it in outside))
        paths = [*sorted(self.unsent), PROBE, *sorted(self.neighbours)] if self.possible else []
        targets = {it: None if it in self.empty else f"{BUNDLE}/not-sent/{number}" for number, it in enumerate(paths)}
        write_stand_ins(bundle, targets)

    def read(self, folder: Path) -> Findings:
        report = folder / REPORT
        first, ended, second = os.fsdecode(report.read_bytes() if report.exists() else b"").partition("\nafter\n")
        missing = set(re.findall(r"^missing (.+)", first, re.MULTILINE))
        first = first if ended else ""
        links, old_links = times(second, "link"), times(first, "link")
        folders, old_folders = times(second, "folder"), times(first, "folder")
        followed, listed = accessed(old_links, links), accessed(old_folders, folders)
        unsure = {
            it for it in listed if UNLISTED in listed and folders[it].access >= folders[UNLISTED].access - WALK_TIME
        }
        return Findings(
            reliable=PROBE in followed,
            followed=followed & (self.unsent | self.neighbours),
            listed=(listed & self.partial) - unsure,
            maybe_listed=unsure & self.partial,
            replaced={
                it for it, old in old_links.items() if it not in links or links[it].modification != old.modification
            },
            missing=missing,
        )

    def used(self, findings: Findings, changes: undeclared.Changes) -> set[Path]:
        deleted = {it for it in self.unsent - self.empty if not changes.deleted.isdisjoint((it, *it.parents))}
        return (findings.followed - changes.written) | deleted | (findings.replaced & self.neighbours)


def write_stand_ins(bundle: Path, targets: dict[Path, str | None]) -> None:
    """Writes archives of links and empty folders, and a slower script for when some of their names are taken."""
    for name, is_absolute in (("stand-ins", False), ("neighbours", True)):
        with tarfile.open(bundle / f"{name}.tar", "w", format=tarfile.GNU_FORMAT) as archive:
            for path, target in targets.items():
                if path.is_absolute() == is_absolute:
                    entry = tarfile.TarInfo(str(path).lstrip("/"))
                    entry.type, entry.mode = tarfile.SYMTYPE if target else tarfile.DIRTYPE, 0o755
                    entry.linkname = target or ""
                    archive.addfile(entry)
    lines = (f"stand_in {quote(os.path.join('.', path))} {target or ''}\n" for path, target in targets.items())
    (bundle / "stand-ins.sh").write_text("".join(lines), errors="surrogateescape")


def times(report: str, kind: str) -> dict[Path, Times]:
    lines = re.findall(rf"^{kind} (\d+) (\d+) (\.?/.+)", report, re.MULTILINE)
    return {Path(name): Times(int(access), int(modification)) for access, modification, name in lines}


def accessed(before: dict[Path, Times], after: dict[Path, Times]) -> set[Path]:
    return {it for it in before.keys() & after.keys() if before[it].access != after[it].access}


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
