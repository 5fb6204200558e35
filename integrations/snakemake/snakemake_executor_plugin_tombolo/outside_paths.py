"""Searches the text that a step gets for paths that exist only on the user's machine."""

import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from .aliases import Aliases

PATHS = re.compile(r"""(?:(?<=file://)|(?<![\w./})*-]))(?:~|\.\.|\$HOME)?/[\w.][\w./+-]*""")
IMAGE_PATHS = re.compile(r"/(bin|dev|etc|lib|lib64|proc|sbin|sys|usr)(/.*)?|/(opt|run|var)?|(/var)?/tmp")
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


def find(texts: Iterable[str], aliases: Aliases, *, is_data: bool) -> set[str]:
    """Returns paths outside the working folder. Data is full of links and other machines' paths, which often start like ours."""
    names = {name for text in texts if "/" in text for name in PATHS.findall(aliases.relative(TAGS.sub(" ", text)))}
    found = set()
    for name in names:
        part = existing_part(name)
        is_specific = (
            "/" in part.strip("/")
            and os.path.basename(part) != ".."
            or not is_data
            and part in (name, os.path.dirname(name))
        )
        if is_specific and is_only_here(part, aliases):
            found.add(part)
    return found


def absolute(name: str) -> str:
    return os.path.abspath(os.path.expanduser(os.path.expandvars(name)))


def existing_part(name: str) -> str:
    """For a pattern, a prefix or a new file, only a folder above it exists."""
    while name and not os.path.exists(absolute(name)):
        name = os.path.dirname(name)
    return name


def is_only_here(name: str, aliases: Aliases) -> bool:
    path = absolute(name)
    return not aliases.covers(Path(path)) and not IMAGE_PATHS.fullmatch(path)
