"""Describes the stand-ins of a folder that has too many for `survey.py` to send and record one by one.

Only their names travel, and `survey.sh` creates thousands with one command. They all lead through the same hop, so
their own access times only need to be read if the step has followed one of them.
"""

import os
from dataclasses import dataclass
from pathlib import Path
from shlex import join, quote

from .files import Files

# With fewer unsent entries, ordinary stand-ins cost no more than the programs that a crowd needs.
SMALLEST = 50
# This many of the longest names, each with its link's folder, fit the megabyte that Linux allows for arguments.
NAMES_AT_ONCE = 3000


@dataclass(frozen=True)
class Crowd:
    folder: Path
    unsent: set[str]
    # The folder's other entries, such as the step's input. With these, steps have the same list, which a batch sends once.
    others: set[str]

    @property
    def path(self) -> str:
        """The folder, as `survey.sh` names it."""
        return os.path.join(".", self.folder) if self.folder.parts else "."

    def lists(self, files: Files) -> list[str]:
        """Adds the names to the bundle. Returns each file, followed by a script with which `sed` drops the `others`."""
        words = []
        names = sorted(self.unsent | {it for it in self.others if can_join(it)})
        for start in range(0, len(names), NAMES_AT_ONCE):
            part = names[start : start + NAMES_AT_ONCE]
            omitted = [line for line, name in enumerate(part, 1) if name not in self.unsent]
            if len(omitted) < len(part):
                words.append(files.add_text(os.fsencode("\n".join(part) + "\n")))
                words.append("".join(f"{line}d;" for line in omitted))
        return words


def functions(crowds: list[Crowd], files: Files) -> str:
    """Returns the functions that describe the crowds to `survey.sh`."""
    paths = "|".join(quote(it.path) for it in crowds) or "''"
    calls = ""
    for number, crowd in enumerate(crowds):
        arguments = join([f"c{number}", crowd.path, *crowd.lists(files)])
        calls += f'"$1" {arguments}; '
    return f"is_crowded() {{ case $1 in {paths}) true ;; *) false ;; esac; }}\nfor_crowds() {{ {calls}true; }}\n"


def can_join(name: str) -> bool:
    """The list has a line for each name."""
    return "\n" not in name
