"""Searches the text that a step gets for paths that exist only on the user's machine."""

import os
import re
from collections.abc import Iterable
from pathlib import Path

from .locations import SYSTEM_PATHS, Locations, children

START = r"(?:(?<=file://)|(?<![\w./})*-]))"
FIRST_NAME = r"(?:~|\.\.|\$HOME)?/[\w.]"
REST = r"[\w./+-]*"
PATTERN_ABOVE = re.compile(r"\.\./[\w.-]*\*[\w.*-]*")
# Closing tags look like paths.
TAGS = re.compile(r"</[\w.-]+>")
# How shells, Python, R and Julia ask for the home folder, which is a different one in the container.
HOME = re.compile(r"""\$\{+HOME\}|\$HOME\b(?!/)|["']HOME["']|(?:expanduser|expand)\(["']~["']|\bhome(?:dir)?\(\)""")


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
