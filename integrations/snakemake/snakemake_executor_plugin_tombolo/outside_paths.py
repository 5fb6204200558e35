"""Searches the text that a step gets for paths that exist only on the user's machine."""

import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from .locations import SYSTEM_PATHS, Locations, children

START = r"(?:(?<=file://)|(?<![\w./})*-]))"
FIRST_NAME = r"(?:~|\.\.|\$HOME)?/[\w.]"
REST = r"[\w./+-]*"
# Closing tags look like paths.
TAGS = re.compile(r"</[\w.-]+>")
# A sample sheet or a list of files has its first path within this many bytes.
HEAD_SIZE = 16 << 10


def heads(files: Iterable[Path]) -> Iterator[str]:
    """Yields the start of each text file."""
    for path in filter(Path.is_file, files):
        with path.open("rb") as file:
            head = file.read(HEAD_SIZE)
        if b"\0" not in head:
            yield os.fsdecode(head)


def find(texts: Iterable[str], locations: Locations, *, is_data: bool) -> set[str]:
    """Returns paths outside the working folder. Data is full of links and other machines' paths, which often start like ours."""
    # A path usually ends at a space or a colon, but not in the name of a folder that the step gets, or of its copy.
    known = [*locations.names, *locations.outside_folders, *(it.parent for it in locations.outside_files)]
    known += [it for name in locations.names for it in children(name.parent) if it.name.startswith(name.name)]
    unusual = {str(it) for it in known if not re.fullmatch(REST, str(it))}
    beginnings = "|".join([*map(re.escape, sorted(unusual, reverse=True)), FIRST_NAME])
    paths = re.compile(f"{START}(?:{beginnings}){REST}")
    names = {name for text in texts if "/" in text for name in paths.findall(TAGS.sub(" ", text))}
    found = set()
    for name in names:
        part = existing_part(name)
        is_specific = (
            "/" in part.strip("/")
            and os.path.basename(part) != ".."
            or not is_data
            and part in (name, os.path.dirname(name))
        )
        if is_specific and is_only_here(part, locations):
            found.add(part)
    return found


def absolute(name: str) -> str:
    return os.path.abspath(os.path.expanduser(os.path.expandvars(name)))


def existing_part(name: str) -> str:
    """For a pattern, a prefix or a new file, only a folder above it exists."""
    while name and not os.path.exists(absolute(name)):
        name = os.path.dirname(name)
    return name


def is_only_here(name: str, locations: Locations) -> bool:
    path = absolute(name)
    return not locations.covers(Path(path)) and not SYSTEM_PATHS.fullmatch(path)
