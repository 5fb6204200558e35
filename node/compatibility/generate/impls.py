"""Checks impl blocks: the members of inherent ones, and the existence of those for traits."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from . import values
from .api import Item
from .check import Check, satisfies
from .syntax import Generics, Syntax

UNCHECKED_TRAITS = {
    # Stable Rust can't name these.
    "core::clone::TrivialClone",
    "core::marker::Freeze",
    "core::marker::StructuralPartialEq",
    "core::marker::UnsafeUnpin",
    # These would freeze private details: a destructor, or the absence of any cell or trait object.
    "core::ops::drop::Drop",
    "core::panic::unwind_safe::RefUnwindSafe",
    "core::panic::unwind_safe::UnwindSafe",
}


@dataclass(frozen=True)
class Implementation:
    """A type that implements a trait."""

    type: str
    trait: str
    generics: Generics


def member(syntax: Syntax, impl: Item, item: Item, path: str) -> Iterator[Check]:
    """Checks a member of an inherent impl."""
    type_ = replace(syntax, inferred=None, elided="'any").type(impl.inner["for"])
    syntax = syntax.with_self(type_)
    yield from values.checks(syntax, item, path, f"<{type_}>::{item.name}", _generics(syntax, impl, type_))


def implementation(syntax: Syntax, impl: Item) -> Iterator[Implementation]:
    """Yields the promise that the impl of a trait makes, if it makes one."""
    # Rustdoc repeats a blanket impl for each type to which it applies.
    if impl.inner["blanket_impl"] or impl.inner["is_negative"]:
        return
    if impl.crate.definitions[impl.inner["trait"]["id"]].path in UNCHECKED_TRAITS:
        return
    syntax = replace(syntax, inferred=None, elided="'any")
    type_ = syntax.type(impl.inner["for"])
    syntax = syntax.with_self(type_)
    types = [f"{it.name} = {syntax.type(it.inner['type'])}" for it in impl.children("items") if it.kind == "assoc_type"]
    trait = syntax.path(impl.inner["trait"], types)
    if _has_default_parameter(syntax, impl):
        # The checks otherwise allow types without a size, which a parameter such as `M = Self` doesn't accept.
        trait = f"Sized + {trait}"
    generics = _generics(syntax, impl, type_ + trait)
    if trait == "serde::de::Deserialize<'de>" and generics == Generics(("'de",)):
        yield Implementation(type_, "serde::de::DeserializeOwned", Generics())
    else:
        yield Implementation(type_, trait, generics)


def checks(path: str, implementations: list[Implementation]) -> Iterator[Check]:
    """Requires the implementations, with one check for all that share their type and generics."""
    groups: dict[tuple[str, Generics], list[str]] = {}
    for it in sorted(implementations, key=repr):
        groups.setdefault((it.type, it.generics), []).append(it.trait)
    for (type_, generics), traits in groups.items():
        given = (f"&{type_}",) if generics.lifetimes else ()
        yield Check(path, "groups of trait impls", generics, (satisfies(type_, " + ".join(traits), generics),), given)


def _has_default_parameter(syntax: Syntax, impl: Item) -> bool:
    trait = impl.crate.definitions[impl.inner["trait"]["id"]]
    if not syntax.api.is_ours(trait):
        return False
    parameters = syntax.api.item(trait).inner["generics"]["params"]
    return any(parameter["kind"].get("type", {}).get("default") for parameter in parameters)


def _generics(syntax: Syntax, impl: Item, header: str) -> Generics:
    return syntax.generics(impl.inner["generics"]) + Generics(("'any",) if "'any" in header else ())
