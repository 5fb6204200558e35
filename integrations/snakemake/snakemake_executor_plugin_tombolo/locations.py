"""Works out where a step's files and symbolic links belong in its container.

Sample sheets name files by their absolute paths, and many programs resolve links. So the container mirrors the user's
machine: each file is at its real path, and each link that leads to it is a link there too.
"""

import os
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

# These belong to the image, or all users share them.
SYSTEM_PATHS = re.compile(r"/(bin|dev|etc|lib|lib64|proc|sbin|sys|usr)(/.*)?|/(opt|run|var)?|(/var)?/tmp")


@dataclass(frozen=True, order=True)
class Area:
    """The working folder, or a folder that is linked into it from elsewhere. Changes in these folders come back."""

    # Relative to the working folder.
    name: Path
    real: Path


@dataclass(frozen=True, order=True)
class Place:
    """Identifies a file or folder, even if several links lead to it."""

    area: Area
    relative: Path = Path()

    @property
    def name(self) -> Path:
        return self.area.name / self.relative

    def lineage(self) -> Iterator["Place"]:
        """Yields this place, and the folders of its area that contain it."""
        return (Place(self.area, it) for it in (self.relative, *self.relative.parents))


@dataclass(frozen=True)
class Link:
    text: Path
    # A file that is in no area has only its real path.
    target: Place | Path


class Locations:
    def __init__(self, inputs: list[Path], products: set[Path]) -> None:
        self.names = [Path(it) for it in working_folder_names()]
        paths = with_folders_and_links([Path(), *inputs, *(it.parent for it in products)])
        folders = {it for it in paths if not it.is_file()}
        self.areas = [Area(Path(), self.names[0]), *linked_areas(folders)]
        self.roots = {it.real: it for it in self.areas}
        self.folders: set[Place] = set()
        # The real path of each file.
        self.files: dict[Place, Path] = {}
        self.links: dict[Place, Link] = {}
        # Other names for a link's target, for when that link leads through further links outside the areas.
        self.aliases: dict[Path, Place | Path] = {}
        # Links to a folder that contains the working folder. They become ordinary folders.
        self.flattened: set[Path] = set()
        for path in sorted(paths):
            self.add(path, is_folder=path in folders)
        self.aliases = {name: it for name, it in self.aliases.items() if self.aliases.keys().isdisjoint(name.parents)}

        targets = [it.target for it in self.links.values()]
        self.outside_files = {it for it in targets if isinstance(it, Path)}
        self.outside_files |= {name for name, it in self.aliases.items() if it not in self.folders}
        self.outside_folders = {*(it.real for it in self.areas[1:]), *(self.aliases.keys() - self.outside_files)}
        self.watched = watched_folders(self.outside_files, self.outside_folders)

    def add(self, path: Path, *, is_folder: bool) -> None:
        real = path.resolve()
        place, found = self.place(path), self.find(real)
        if is_folder:
            self.folders.update((found or place).lineage())
        elif found:
            self.folders.update(it for it in found.lineage() if it != found)
            self.files[found] = real
        if is_folder and not found:
            self.flattened.add(path)
        elif found != place:
            text = path.readlink() if path.is_symlink() else real
            self.links[place] = Link(text, found or real)
            named = Path(os.path.normpath(path.parent.resolve() / text))
            if named != real and named.resolve() == real and not self.is_inside(named):
                self.aliases[named] = found or real

    def find(self, real: Path) -> Place | None:
        root = next((it for it in (real, *real.parents) if it in self.roots), None)
        return Place(self.roots[root], real.relative_to(root)) if root else None

    def place(self, path: Path) -> Place:
        """If the path itself is a link, this returns the place of the link instead of its target."""
        folder = self.find(path.parent.resolve()) or self.place(path.parent)
        return Place(folder.area, folder.relative / path.name)

    def input_names(self, inputs: Iterable[Path]) -> set[Path]:
        """Returns the names under which the step's changes to its inputs are reported."""
        names = {(self.find(it.resolve()) or self.place(it)).name for it in inputs}
        return names | {place.name for place, it in self.links.items() if it.target not in self.folders}

    def folder_links(self) -> set[Path]:
        places = {place for place, it in self.links.items() if it.target in self.folders}
        return {it.name for it in (*places, *filter(None, map(self.find, self.names[1:])))}

    def is_inside(self, path: Path) -> bool:
        return self.find(path) is not None or any(map(path.is_relative_to, self.names))

    def absolute_paths(self) -> set[Path]:
        """Returns what the container gets outside the areas, the areas themselves, and the folders above all those."""
        paths = {*self.outside_files, *self.outside_folders, *self.names}
        return paths | {folder for path in paths for folder in path.parents}


def with_folders_and_links(paths: list[Path]) -> set[Path]:
    """Adds the folders above each path, and the paths in the working folder that its links lead through."""
    found, waiting = set[Path](), list(paths)
    while waiting:
        if (path := waiting.pop()) in found:
            continue
        found.add(path)
        waiting.append(path.parent)
        if path.is_symlink() and path.exists():
            named = Path(os.path.relpath(path.parent / path.readlink()))
            if ".." not in named.parts and named.resolve() == path.resolve():
                waiting.append(named)
    return found


def linked_areas(folders: set[Path]) -> list[Area]:
    """A folder that is inside another linked folder belongs to that one's area."""
    here, names = Path.cwd(), dict[Path, Path]()
    for folder in sorted(folders):
        real = folder.resolve()
        if not real.is_relative_to(here) and not here.is_relative_to(real):
            names.setdefault(real, folder)
    return [Area(name, real) for real, name in names.items() if names.keys().isdisjoint(real.parents)]


def watched_folders(files: set[Path], folders: set[Path]) -> set[Path]:
    """Returns the folders of files that are linked one by one, and those between them. These get stand-ins too."""
    own = {it.parent for it in files if not SYSTEM_PATHS.fullmatch(str(it.parent))}
    return own | {it for folder in own | folders for it in folder.parents if not own.isdisjoint(it.parents)}


def working_folder_names() -> list[str]:
    """Returns its real path, and any other by which the user's shell knows it."""
    names = (os.getcwd(), os.path.abspath(os.environ.get("PWD", ".")))
    return [it for it in dict.fromkeys(names) if os.path.realpath(it) == os.getcwd()]


def entries(folder: Path) -> list[os.DirEntry[str]]:
    """A folder may have very many, and making a `Path` of each would take ten times as long as listing it."""
    try:
        with os.scandir(folder) as found:
            return list(found)
    except OSError:
        return []
