"""Gives a step's files the absolute paths that they have on the user's machine.

Sample sheets and scripts often name files that way. In the container, each such path is a link into the working folder.
"""

import mmap
import os
import re
import shutil
from collections.abc import Iterable
from pathlib import Path
from shlex import quote

SCRIPT = "aliases.sh"
# What can precede or follow a path, if that is only part of a longer one.
BEFORE, AFTER = rb"[\w.]", rb"[\w.-]"


class Aliases:
    def __init__(self, sent: Iterable[Path]) -> None:
        found = {Path(it): Path() for it in working_folder_names()}
        for link in filter(Path.is_symlink, sorted(sent)):
            for target in (link.resolve(), Path(os.path.normpath(link.parent.resolve() / link.readlink()))):
                if not target.is_relative_to(Path.cwd()) and target.exists() and target.samefile(link):
                    found.setdefault(target, link)
        # A link must not be created through the link of a folder above it.
        self.targets = dict(sorted(found.items(), reverse=True))
        self.pattern = any_of(self.targets)

    def covers(self, path: Path) -> bool:
        return any(it in self.targets for it in (path, *path.parents))

    def relative(self, text: str) -> str:
        """Replaces these paths with dots. A search for other paths would stop at any space or colon in them."""
        return os.fsdecode(self.pattern.sub(b".", os.fsencode(text)))

    def write(self, bundle: Path) -> None:
        shutil.copyfile(Path(__file__).with_name(SCRIPT), bundle / SCRIPT)
        with (bundle / SCRIPT).open("a", errors="surrogateescape") as script:
            for number, (path, target) in enumerate(self.targets.items()):
                print(f"add {number} {quote(str(path))} {quote(str(target))}", file=script)

    def missing(self, report: str) -> list[Path]:
        """Returns the paths that the container's user couldn't create."""
        numbers = set(re.findall(r"^no alias (\d+)$", report, re.MULTILINE))
        return [path for number, path in enumerate(self.targets) if str(number) in numbers]


def working_folder_names() -> list[str]:
    """The user's shell may know that folder by a link."""
    names = (os.getcwd(), os.path.abspath(os.environ.get("PWD", ".")))
    return [it for it in dict.fromkeys(names) if os.path.realpath(it) == os.getcwd()]


def any_of(paths: Iterable[Path]) -> re.Pattern[bytes]:
    """Doesn't check what comes before a path, because a pattern is much faster if it starts with a fixed text."""
    return re.compile(b"(?:%b)(?!%b)" % (b"|".join(re.escape(bytes(it)) for it in paths), AFTER))


def named_in(content: bytes | mmap.mmap, paths: list[Path]) -> str | None:
    """Returns one of the paths, if the content has it."""
    matches = ((it.start(), it[0]) for it in any_of(paths).finditer(content))
    return next((os.fsdecode(path) for at, path in matches if not re.match(BEFORE, content[at - 1 : at])), None)


def named_in_file(file: Path, paths: list[Path]) -> str | None:
    if not file.is_file() or not file.stat().st_size:
        return None
    with file.open("rb") as opened, mmap.mmap(opened.fileno(), 0, access=mmap.ACCESS_READ) as content:
        return named_in(content, paths)
