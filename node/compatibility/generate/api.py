"""Finds all public paths of the released crates, through re-exports and globs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from . import GenerationError
from .build import Build, Json


def tagged(value: Json | str) -> tuple[str, Any]:
    """Returns the variant and the content of an enum in rustdoc's JSON."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


@dataclass(frozen=True)
class Definition:
    """Identifies an item across crates, by the possibly private path that defines it."""

    kind: str
    path: str

    @property
    def crate(self) -> str:
        return self.path.split("::")[0]


class Crate:
    """Rustdoc's description of a crate, whose numbers of items mean nothing in other crates."""

    def __init__(self, description: Json) -> None:
        self.items = {int(number): Item(self, item) for number, item in description["index"].items()}
        self.root = self.items[description["root"]]
        self.definitions = {
            int(number): Definition(it["kind"], "::".join(it["path"])) for number, it in description["paths"].items()
        }
        self.numbers = {definition: number for number, definition in self.definitions.items()}


class Item:
    """A module, type, field, function, impl or any other entry of a crate's description."""

    def __init__(self, crate: Crate, description: Json) -> None:
        self.crate = crate
        self.number: int = description["id"]
        self.name: str = description["name"]
        self.kind, self.inner = tagged(description["inner"])
        self.is_exhaustive = "non_exhaustive" not in description["attrs"]

    @property
    def definition(self) -> Definition:
        return self.crate.definitions[self.number]

    def children(self, key: str) -> list[Item]:
        return [self.crate.items[number] for number in self.inner[key]]


class Api:
    """The items that a program can name if it depends on the released crates alone."""

    def __init__(self, builds: Sequence[Build], released: Sequence[str]) -> None:
        """Takes each crate from the last build that has it."""
        self._builds = {crate: build for build in builds for crate in build.arguments}
        self._crates: dict[str, Crate] = {}
        self.exports = [export for name in released for export in self._walk(self._crate(name).root, name)]
        # The path by which the checks name each item.
        self.names: dict[Definition, str] = {}
        for path, item in sorted(self.exports, key=_preference):
            self.names.setdefault(item.definition, path)

    def is_ours(self, definition: Definition) -> bool:
        return definition.crate in self._builds

    def item(self, definition: Definition) -> Item:
        if self.is_ours(definition):
            crate = self._crate(definition.crate)
            if (number := crate.numbers.get(definition, -1)) in crate.items:
                return crate.items[number]
        raise GenerationError(f"rustdoc has no description of {definition.path}")

    def _crate(self, name: str) -> Crate:
        if name not in self._crates:
            self._crates[name] = Crate(self._builds[name].document(name))
        return self._crates[name]

    def _walk(self, module: Item, path: str) -> Iterator[tuple[str, Item]]:
        for (name, _), item in sorted(self._members(module).items()):
            yield f"{path}::{name}", item
            if item.kind == "module":
                yield from self._walk(item, f"{path}::{name}")

    def _members(self, module: Item) -> dict[tuple[str, str], Item]:
        """Returns the members by name and kind."""
        named: dict[tuple[str, str], Item] = {}
        globbed: dict[tuple[str, str], Item] = {}
        for item in module.children("items"):
            if item.kind != "use":
                named[item.name, item.kind] = item
                continue
            number = item.inner["id"]
            target = module.crate.items.get(number) or self.item(module.crate.definitions[number])
            if not item.inner["is_glob"]:
                named[item.inner["name"], target.kind] = target
            elif target.kind == "module":
                globbed |= self._members(target)
            else:
                raise GenerationError(f"the glob of {item.inner['source']} is not that of a module")
        return globbed | named


def _preference(export: tuple[str, Item]) -> tuple[bool, bool, int, str]:
    """Sorts the paths of an item so that the one nearest to its definition comes first."""
    path, item = export
    module, _, name = path.rpartition("::")
    return name != item.name, not item.definition.path.startswith(f"{module}::"), len(path), path
