"""Gives a step's files the absolute paths that they have on the user's machine.

Sample sheets and scripts often name files that way. The working folder therefore has its usual path in the container.
An input that is linked into it from elsewhere has a *twin*, a hard link at its real path.
"""

import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from shlex import quote

# The folder in which Tombolo starts a job, with the files of the bundle.
BUNDLE = "/job/work"
# These belong to the image, or all users share them.
SYSTEM_PATHS = re.compile(r"/(bin|dev|etc|lib|lib64|proc|sbin|sys|usr)(/.*)?|/(opt|run|var)?|(/var)?/tmp")
# Starts a line of the step's report about a path that couldn't be created.
MISSING = "missing"


class Locations:
    def __init__(self, inputs: Iterable[Path], products: Iterable[Path]) -> None:
        self.names = [Path(it) for it in working_folder_names()]
        self.twins = {twin: path for path in sorted(inputs) for twin in real_paths(path) if not self.is_inside(twin)}
        self.folders = {twin if path.is_dir() else twin.parent for twin, path in self.twins.items()}
        # Like those of the working folder, their other entries get stand-ins.
        own = {it for it in self.folders if not SYSTEM_PATHS.fullmatch(str(it))}
        between = {it for folder in own for it in folder.parents if not own.isdisjoint(it.parents)}
        self.watched = own | between
        # These don't exist yet, so they get symbolic links.
        self.products = {it.resolve(): it for it in products if it.resolve().parent in self.watched}

    def is_inside(self, path: Path) -> bool:
        return any(map(path.is_relative_to, self.names))

    def covers(self, path: Path) -> bool:
        """Returns whether a step either finds a path, or fails if it uses it."""
        is_neighbour = path.parent in self.watched and not path.name.startswith(".")
        return self.is_inside(path) or path in self.twins or path in self.watched or is_neighbour

    def neighbours(self) -> set[Path]:
        """Returns the entries beside the twins. Hidden ones are left out, because the folder may be the image's home."""
        present = {it for path in (*self.twins, *self.products, *self.names) for it in (path, *path.parents)}
        entries = (it for folder in self.watched for it in children(folder))
        return {it for it in entries if it not in present and not it.name.startswith(".")}

    def enter(self) -> str:
        """Returns commands that create the working folder, enter it, and make `smk-work` lead to it."""
        real, *links = (quote(str(it)) for it in self.names)
        # Programs can't be started from /dev/shm.
        is_possible = "false" if self.names[0].is_relative_to("/dev") else "true"
        lines = [
            f'if {is_possible} && mkdir -p {real} 2>/dev/null && [ -w {real} ] && [ -z "$(ls -A {real})" ]; then',
            f"    ln -s {real} smk-work",
            f"else mkdir smk-work; {report(Path.cwd())}; fi",
            "cd -P smk-work",
        ]
        for name, link in zip(self.names[1:], links, strict=True):
            create = f'mkdir -p {quote(str(name.parent))} && [ ! -e {link} ] && ln -s "$PWD" {link}'
            lines.append(
                f"if {{ [ {link} -ef . ] || {{ {create}; }}; }} 2>/dev/null; then cd {link}; else {report(name)}; fi"
            )
        return "\n".join(lines)

    def create_twins(self) -> str:
        """Returns commands for the unpacked working folder."""
        lines = ['twin() { ln "$1" "$2" || { [ ! -e "$2" ] && cp -p "$1" "$2"; } || cmp -s "$1" "$2"; } 2>/dev/null']
        lines += [f"mkdir -p {quote(str(it))} 2>/dev/null || {report(it)}" for it in sorted(self.folders)]
        for twin, path in self.twins.items():
            if path.is_file():
                lines.append(f"twin {quote(f'./{path}')} {quote(str(twin))} || {report(twin.parent)}")
        for real, path in self.products.items():
            link = quote(str(real))
            lines.append(
                f'[ -L {link} ] || ln -s "$PWD"/{quote(str(path))} {link} 2>/dev/null || {report(real.parent)}'
            )
        return "\n".join(lines)


def report(path: Path) -> str:
    return f"printf '%s\\n' {quote(f'{MISSING} {path}')} >>{BUNDLE}/smk-survey"


def working_folder_names() -> list[str]:
    """Returns its real path, and any other by which the user's shell knows it."""
    names = (os.getcwd(), os.path.abspath(os.environ.get("PWD", ".")))
    return [it for it in dict.fromkeys(names) if os.path.realpath(it) == os.getcwd()]


def real_paths(path: Path) -> Iterator[Path]:
    """Yields the path without any links, and the paths that the links on the way name."""
    yield path.resolve()
    for link in filter(Path.is_symlink, (path, *path.parents)):
        named = Path(os.path.normpath(link.parent.resolve() / link.readlink()), path.relative_to(link))
        if named.exists() and named.samefile(path):
            yield named


def children(folder: Path) -> list[Path]:
    try:
        return list(folder.iterdir())
    except OSError:
        return []
