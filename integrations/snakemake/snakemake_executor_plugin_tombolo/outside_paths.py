"""Finds the user's paths outside the working folder in the text that a step gets."""

import os
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

PATHS = re.compile(r"""(?<![\w./})*-])(?:~|\.\.|\$HOME)?/[\w.][\w./+-]*""")
IMAGE_PATHS = re.compile(r"/(bin|dev|etc|lib|lib64|proc|sbin|sys|usr)(/.*)?|/(opt|run|var)?|(/var)?/tmp")
# A sample sheet or a list of files has its first path within this many bytes.
HEAD_SIZE = 16 << 10


def heads(files: Iterable[Path]) -> Iterator[str]:
    """Yields the start of each text file."""
    for path in filter(Path.is_file, files):
        with path.open("rb") as file:
            head = file.read(HEAD_SIZE)
        if b"\0" not in head:
            yield os.fsdecode(head)


def find(texts: Iterable[str]) -> set[str]:
    names = {name for text in texts if "/" in text for name in PATHS.findall(text)}
    return set(filter(is_only_here, map(existing_part, names)))


def absolute(name: str) -> str:
    return os.path.abspath(os.path.expanduser(os.path.expandvars(name)))


def existing_part(name: str) -> str:
    """For a pattern, a prefix or a new file, only a folder above it exists."""
    while name and not os.path.exists(absolute(name)):
        name = os.path.dirname(name)
    return name


def is_only_here(name: str) -> bool:
    path = absolute(name)
    return not Path(path).is_relative_to(Path.cwd()) and not IMAGE_PATHS.fullmatch(path)
