"""Writes the commands that put a step's files and links where `Locations` wants them."""

import shutil
from collections.abc import Iterator
from pathlib import Path
from shlex import quote

from .files import Files
from .locations import Locations, Place

# The folder in which Tombolo starts a job, with the files of the bundle.
BUNDLE = "/job/work"
# This many of the longest paths fit the megabyte that Linux allows for arguments.
FOLDERS_AT_ONCE = 200


def write(bundle: Path, locations: Locations, leftovers: set[Path]) -> str:
    """Adds the files to the bundle. Returns commands that unpack them, and then enter the working folder."""
    shutil.copy(Path(__file__).with_name("layout.sh"), bundle)
    return "\n".join([". ./layout.sh", *Layout(bundle, locations).commands(leftovers)])


class Layout:
    def __init__(self, bundle: Path, locations: Locations) -> None:
        self.files = Files(bundle)
        self.locations = locations
        self.numbers = {area: number for number, area in enumerate(locations.areas)}

    def commands(self, leftovers: set[Path]) -> Iterator[str]:
        locations, old_files = self.locations, {it.resolve() for it in leftovers}
        for area, number in self.numbers.items():
            handle = f"smk-linked/{number}" if number else "smk-work"
            yield f"add_area {handle} {self.word(area.real)}; smk_area{number}=$(cd -P {handle} && pwd)"
        folders = [self.word(it) for it in sorted(locations.folders) if it.relative.parts]
        for start in range(0, len(folders), FOLDERS_AT_ONCE):
            yield "mkdir -p " + " ".join(folders[start : start + FOLDERS_AT_ONCE])
        yield from (f"missing {self.word(it.absolute())}" for it in sorted(locations.flattened))
        for place, file in locations.files.items():
            # The original must survive an interruption, and gzip refuses to work on hard links.
            yield f"cp -p {self.files.add(file)} {self.word(place)}"
            if file in old_files:
                # An old index must not look newer than its data.
                yield f"touch -t 200001010000 {self.word(place)}"
        home = Place(locations.areas[0])
        for name, target in (*((it, home) for it in locations.names[1:]), *sorted(locations.aliases.items())):
            yield f"add_alias {self.word(name)} {self.word(target)}"
        for file in sorted({it.target for it in locations.links.values() if isinstance(it.target, Path)}):
            yield f"add_outside_file {self.files.add(file)} {self.word(file)}"
        # One link may lead through another, so they are only checked once they all exist.
        yield from (f"ln -s -- {self.word(it.text)} {self.word(place)}" for place, it in locations.links.items())
        yield from (f"repair_link {self.word(place)} {self.word(it.target)}" for place, it in locations.links.items())
        yield "cd -P smk-work"
        yield from (f"[ ! {it} -ef . ] || cd {it}" for it in map(self.word, locations.names[1:]))

    def word(self, location: Place | Path) -> str:
        """Returns a path as a word for the shell."""
        if isinstance(location, Path):
            return quote(str(location))
        rest = quote(f"/{location.relative}") if location.relative.parts else ""
        return f'"$smk_area{self.numbers[location.area]}"{rest}'
