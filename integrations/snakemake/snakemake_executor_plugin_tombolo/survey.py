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
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from shlex import quote

from . import undeclared
from .layout import BUNDLE
from .locations import Locations, children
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
        with undeclared.LOCK:
            unsent = {it for folder in locations.folders for it in self.unsent_in(folder.name)}
        # In a local run, a step in a minimal shadow doesn't see the other files either.
        if any(str(member.rule.shadow_depth).endswith("minimal") for member in members(step)):
            unsent = set()
        self.stand_ins = [PROBE, *sorted(unsent), *sorted(locations.neighbours())]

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
        shutil.copy(Path(__file__).with_name("survey.sh"), bundle)
        names = "|".join(quote(f"./{it}") for it in self.products | self.links) or "''"
        functions = f"is_declared() {{ case $1 in {names}) true ;; *) false ;; esac; }}\n"
        areas = [".", *(quote(f"./{it.name}") for it in self.locations.areas[1:])]
        functions += f'for_areas() {{ for area in {" ".join(areas)}; do "$@" "$area"; done; }}\n'
        (bundle / "declared.sh").write_text(functions, errors="surrogateescape")

        targets: dict[Path, str | None] = {}
        hops: dict[Path, str | None] = {}
        for number, path in enumerate(self.stand_ins):
            targets[path] = None if is_empty_folder(path) else f"{BUNDLE}/smk-hops/{number}"
            hops[Path(f"smk-hops/{number}")] = f"{BUNDLE}/not-sent/{number}"
        write_links(bundle / "hops.tar", hops)
        write_links(bundle / "stand-ins.tar", {path: it for path, it in targets.items() if not path.is_absolute()})
        write_links(bundle / "neighbours.tar", {path: it for path, it in targets.items() if path.is_absolute()})
        # This is slower than the archives, but copes with names that are taken.
        lines = (f"stand_in {quote(os.path.join('.', path))} {target or ''}\n" for path, target in targets.items())
        (bundle / "stand-ins.sh").write_text("".join(lines), errors="surrogateescape")

    def read(self, folder: Path) -> Findings:
        file = folder / REPORT
        report = os.fsdecode(file.read_bytes() if file.exists() else b"")
        numbers = {int(number) for number in re.findall(r"^followed (\d+)$", report, re.MULTILINE)}
        followed = {path for number, path in enumerate(self.stand_ins) if number in numbers}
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
