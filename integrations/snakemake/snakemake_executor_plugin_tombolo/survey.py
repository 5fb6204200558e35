"""Notices when a step opens a file that wasn't sent.

In the folders that a step gets, a broken link stands in for each file or folder that isn't sent, so patterns match the
same names as in a local run. Each leads to a second link, its *hop*, whose access time changes when a program follows
it, even if the program ignores the error. A listing such as `ls -l` only reads the first link. Writing to a stand-in
creates its target, outside the working folder.
"""

import os
import re
import shutil
import tarfile
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from shlex import quote

from . import crowds, undeclared
from .crowds import Crowd
from .files import Files
from .layout import BUNDLE
from .locations import Locations, entries
from .steps import Step, members, products

REPORT = "smk-survey"
# The step's script follows this stand-in, to show that the file system records access times.
PROBE = Path(".snakemake/probe")
BOOKKEEPING = {".snakemake", ".snakemake_timestamp", "__pycache__"}
NAMES_SHOWN = 5


@dataclass
class Findings:
    reliable: bool
    followed: set[Path]
    # The absolute paths that couldn't be created.
    missing: set[str]


class Survey:
    def __init__(self, step: Step, inputs: list[Path], leftovers: undeclared.Leftovers, locations: Locations) -> None:
        self.locations = locations
        self.leftovers = leftovers
        self.products = {locations.place(it).name for it in products(step)}
        self.inputs = locations.input_names(inputs)
        self.links = locations.folder_links()
        self.folders = {it for folder in locations.folders for it in (folder.name, *folder.name.parents)}
        self.stand_ins = [PROBE]
        self.crowds: list[Crowd] = []
        # In a local run, a step in a minimal shadow doesn't see the other files either.
        if not any(str(member.rule.shadow_depth).endswith("minimal") for member in members(step)):
            own = by_folder({*self.inputs, *self.folders, *self.links, *self.products})
            with undeclared.LOCK:
                for place in sorted(locations.folders):
                    if self.products.isdisjoint((place.name, *place.name.parents)):
                        self.add_folder(place.name, own)
        outside = by_folder(locations.absolute_paths())
        for folder in sorted(locations.watched):
            visible = [it for it in entries(folder) if not it.name.startswith(".")]
            self.add_stand_ins(folder, visible, outside[folder])

    def add_folder(self, folder: Path, own: defaultdict[Path, set[str]]) -> None:
        found = []
        for entry in entries(folder):
            is_unsent_folder = is_folder(entry) and entry.name not in own[folder] and entry.name not in BOOKKEEPING
            # Later steps must be able to add to a folder that an earlier one has created.
            if is_unsent_folder and undeclared.has_come_back(folder / entry.name) and not is_empty_folder(entry):
                self.add_folder(folder / entry.name, own)
            else:
                found.append(entry)
        self.add_stand_ins(folder, found, own[folder])

    def add_stand_ins(self, folder: Path, found: list[os.DirEntry[str]], own: set[str]) -> None:
        names = {it.name for it in found} - BOOKKEEPING
        unsent = names - own
        empty = {it.name for it in found if is_folder(it) and is_empty_folder(it)}
        crowd = set(filter(crowds.can_join, unsent - empty))
        if len(crowd) >= crowds.SMALLEST:
            self.crowds.append(Crowd(folder, crowd, names - crowd))
            unsent -= crowd
        self.stand_ins += [folder / name for name in sorted(unsent)]

    def write(self, bundle: Path) -> None:
        shutil.copy(Path(__file__).with_name("survey.sh"), bundle)
        names = "|".join(quote(f"./{it}") for it in self.products | self.links) or "''"
        functions = f"is_declared() {{ case $1 in {names}) true ;; *) false ;; esac; }}\n"
        areas = [".", *(quote(f"./{it.name}") for it in self.locations.areas[1:])]
        functions += f'for_areas() {{ for area in {" ".join(areas)}; do "$@" "$area"; done; }}\n'
        functions += crowds.functions(self.crowds, Files(bundle))
        (bundle / "declared.sh").write_text(functions, errors="surrogateescape")

        targets: dict[Path, str | None] = {}
        hops: dict[Path, str | None] = {}
        for number, path in enumerate(self.stand_ins):
            targets[path] = None if is_empty_folder(path) else f"{BUNDLE}/smk-hops/{number}"
            hops[Path(f"smk-hops/{number}")] = f"{BUNDLE}/not-sent/{number}"
        for number in range(len(self.crowds)):
            hops[Path(f"smk-hops/c{number}")] = f"{BUNDLE}/not-sent/c{number}"
        write_links(bundle / "hops.tar", hops)
        write_links(bundle / "stand-ins.tar", {path: it for path, it in targets.items() if not path.is_absolute()})
        if neighbours := {path: it for path, it in targets.items() if path.is_absolute()}:
            write_links(bundle / "neighbours.tar", neighbours)
        # This is slower than the archives, but copes with names that are taken.
        lines = (f"stand_in {quote(os.path.join('.', path))} {target or ''}\n" for path, target in targets.items())
        (bundle / "stand-ins.sh").write_text("".join(lines), errors="surrogateescape")

    def read(self, folder: Path) -> Findings:
        file = folder / REPORT
        report = os.fsdecode(file.read_bytes() if file.exists() else b"")
        numbers = {int(number) for number in re.findall(r"^followed (\d+)$", report, re.MULTILINE)}
        followed = {path for number, path in enumerate(self.stand_ins) if number in numbers}
        for number, crowd in enumerate(self.crowds):
            names = re.findall(rf"^followed in c{number} (.+)$", report, re.MULTILINE)
            followed |= {crowd.folder / name for name in crowd.unsent.intersection(names)}
        missing = set(re.findall(r"^missing (.+)", report, re.MULTILINE))
        return Findings(reliable=PROBE in followed, followed=followed - {PROBE}, missing=missing)


def write_links(file: Path, targets: dict[Path, str | None]) -> None:
    """Writes an archive of links, and of empty folders for the paths without a target."""
    with tarfile.open(file, "w", format=tarfile.GNU_FORMAT) as archive:
        for path, target in targets.items():
            entry = tarfile.TarInfo(str(path).lstrip("/"))
            entry.type, entry.mode = tarfile.SYMTYPE if target else tarfile.DIRTYPE, 0o755
            entry.linkname = target or ""
            archive.addfile(entry)


def by_folder(paths: set[Path]) -> defaultdict[Path, set[str]]:
    names = defaultdict[Path, set[str]](set)
    for path in paths:
        names[path.parent].add(path.name)
    return names


def is_folder(entry: os.DirEntry[str]) -> bool:
    return os.path.isdir(entry) if entry.is_symlink() else entry.is_dir()


def is_empty_folder(path: os.PathLike[str]) -> bool:
    try:
        with os.scandir(path) as contents:
            return not any(contents)
    except OSError:
        return False


def some(names: Iterable[str | Path]) -> str:
    quoted = sorted(repr(str(it)) for it in names)
    rest = len(quoted) - NAMES_SHOWN
    return ", ".join(quoted[:NAMES_SHOWN]) + (f" and {rest} more" if rest > 0 else "")
