"""Checks traits as their callers and their implementers see them."""

from collections.abc import Iterator

from . import values
from .api import Item
from .check import Check, satisfies
from .syntax import Generics, Syntax, angled


def implementer(syntax: Syntax, item: Item, path: str) -> tuple[str, Generics]:
    """Returns the trait with its parameters, and generics in which the type `This` implements it."""
    own = syntax.with_self("This").generics(item.inner["generics"])
    trait = path + own.arguments
    return trait, own + Generics((), ("This",), (f"This: {'?Sized + ' * item.inner['is_dyn_compatible']}{trait}",))


def uses(syntax: Syntax, item: Item, path: str) -> Iterator[Check]:
    """Uses the supertraits and all members through a generic type."""
    trait, generics = implementer(syntax, item, path)
    syntax = syntax.with_self("This")
    yield Check(path, "traits", generics, (satisfies("This", syntax.bounds(item.inner["bounds"]) or trait, generics),))
    if item.inner["is_dyn_compatible"]:
        types = [f"{it.name} = This::{it.name}" for it in item.children("items") if it.kind == "assoc_type"]
        own = syntax.generics(item.inner["generics"])
        object_ = path + angled((*own.lifetimes, *own.names, *types))
        yield Check(path, "traits that are dyn-compatible", generics, (f"let _: &dyn {object_};",))
    for member in item.children("items"):
        member_path = f"{path}::{member.name}"
        qualified = f"<This as {trait}>::{member.name}"
        if member.kind == "assoc_type":
            bounds = syntax.bounds(member.inner["bounds"]) or "Sized"
            yield Check(member_path, "associated types", generics, (satisfies(qualified, bounds, generics),))
        else:
            yield from values.checks(syntax, member, member_path, qualified, generics)


def implementations(syntax: Syntax, item: Item, path: str) -> Iterator[Check]:
    """Implements the trait with its required members, and again with the provided ones."""
    if any("generic" in it.inner["for"] for it in item.children("implementations")):
        # Outside types get the trait from its blanket impl, which has a check like any other impl.
        return
    syntax = syntax.without_inference()
    members = item.children("items")
    required = [it for it in members if not (it.inner.get("has_body") or it.inner.get("value"))]
    yield Check(path, "traits implemented with required members", Generics(), _impl(syntax, item, path, required))
    if required != members:
        yield Check(path, "traits implemented with provided members", Generics(), _impl(syntax, item, path, members))


def _impl(syntax: Syntax, item: Item, path: str, members: list[Item]) -> tuple[str, ...]:
    # The implementer and its associated types are generic, so that they satisfy no more than the release's bounds.
    types = [it for it in members if it.kind == "assoc_type"]
    bounded = [("Self", item), *((it.name, it) for it in types)]
    predicates = tuple(f"{name}: {syntax.bounds(it.inner['bounds'])}" for name, it in bounded if it.inner["bounds"])
    outside = Generics((), ("Any", *(it.name for it in types)), predicates)
    own = syntax.generics(item.inner["generics"])
    generics = own + outside
    return (
        f"struct Outside{outside.parameters}({', '.join(outside.types)});",
        f"impl{generics.parameters} {path}{own.arguments} for Outside{outside.parameters}{generics.where} {{",
        *(f"    {_member(syntax, it)}" for it in members),
        "}",
    )


def _member(syntax: Syntax, member: Item) -> str:
    if member.kind == "assoc_type":
        return f"type {member.name} = {member.name};"
    if member.kind == "assoc_const":
        return f"const {member.name}: {syntax.type(member.inner['type'])} = any_value();"
    generics = syntax.generics(member.inner["generics"])
    signature = member.inner["sig"]
    inputs = ", ".join(f"{name if name == 'self' else '_'}: {syntax.type(it)}" for name, it in signature["inputs"])
    head = f"{'async ' if member.inner['header']['is_async'] else ''}fn {member.name}{generics.parameters}"
    return f"{head}({inputs}) -> {syntax.type(signature['output'])}{generics.where} {{ any_value() }}"
