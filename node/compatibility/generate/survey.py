"""Collects the checks for every public path, with a note for each one that Rust can't express."""

from collections.abc import Iterator
from typing import TypeVar

from . import impls, shapes, traits, values
from .api import Api, Item
from .check import Check, satisfies
from .syntax import Generics, Syntax, UnnameableError

T = TypeVar("T")


class Survey:
    """The checks of an API."""

    def __init__(self, api: Api) -> None:
        self._api = api
        self.inferred: set[str] = set()
        self.omitted: set[str] = set()
        self.implementations: set[impls.Implementation] = set()
        self.checks = [check for path, item in api.exports for check in self._attempt(path, self._export(path, item))]

    def _export(self, path: str, item: Item) -> Iterator[Check]:
        syntax = Syntax(self._api, item.crate, self.inferred)
        name = self._api.names[item.definition]
        match item.kind:
            case "module" | "macro":
                yield Check(path, f"{item.kind}s", Generics(), (f"use {path};",))
            case "type_alias":
                generics = syntax.generics(item.inner["generics"])
                yield _same_type(path, "aliases", generics, syntax.type(item.inner["type"]))
            case "struct" | "enum" if path != name:
                generics = syntax.generics(item.inner["generics"])
                yield _same_type(path, "further paths of types", generics, name + generics.arguments)
            case "struct" | "enum":
                yield from shapes.checks(syntax, item, path)
                yield from self._impls(syntax, path, item.children("impls"))
            case "trait" if path != name:
                trait, _ = traits.implementer(syntax, item, path)
                _, generics = traits.implementer(syntax, item, name)
                yield Check(path, "further paths of traits", generics, (satisfies("This", trait, generics),))
            case "trait":
                yield from traits.uses(syntax, item, path)
                yield from self._attempt(f"implementing {path}", traits.implementations(syntax, item, path))
                yield from self._impls(syntax, path, item.children("implementations"))
            case _:
                yield from values.checks(syntax, item, path, path, Generics())

    def _impls(self, syntax: Syntax, path: str, blocks: list[Item]) -> Iterator[Check]:
        found: set[impls.Implementation] = set()
        for impl in blocks:
            if trait := impl.inner["trait"]:
                found.update(self._attempt(f"{path}, an impl of {trait['path']}", impls.implementation(syntax, impl)))
                continue
            for member in impl.children("items"):
                member_path = f"{path}::{member.name}"
                yield from self._attempt(member_path, impls.member(syntax, impl, member, member_path))
        # Rustdoc lists an impl under its trait and under each type that it mentions.
        yield from impls.checks(path, list(found - self.implementations))
        self.implementations |= found

    def _attempt(self, subject: str, results: Iterator[T]) -> Iterator[T]:
        try:
            yield from results
        except UnnameableError as error:
            self.omitted.add(f"{subject}: {error}")


def _same_type(path: str, category: str, generics: Generics, other: str) -> Check:
    statement = f"let it: *mut {path}{generics.arguments} = any_value(); exactly!(it: *mut ({other}));"
    return Check(path, category, generics, (statement,))
