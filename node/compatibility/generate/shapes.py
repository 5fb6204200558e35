"""Checks the fields of structs and the variants of enums."""

from collections.abc import Iterator
from dataclasses import dataclass

from .api import Item, tagged
from .check import Check
from .syntax import Syntax


def checks(syntax: Syntax, item: Item, path: str) -> Iterator[Check]:
    """Takes a value of the type apart, and builds it again if outside code can."""
    generics = syntax.generics(item.inner["generics"])
    type_ = path + generics.arguments
    syntax = syntax.with_self(type_)
    # Nothing can move out of a type that implements `Drop`.
    can_move = not any((it.inner["trait"] or {}).get("path") == "Drop" for it in item.children("impls"))
    if item.kind == "struct":
        arms = [_arm(syntax, item, path, can_move)]
        category = "structs that callers can build" if _fields(item).are_all else "other structs"
    else:
        arms = [_arm(syntax, it, f"{path}::{it.name}", can_move) for it in item.children("variants")]
        arms += [] if item.is_exhaustive and not item.inner["has_stripped_variants"] else ["_ => {}"]
        category = "enums"
    statements = (f"match any_value::<{type_}>() {{", *(f"    {arm}" for arm in arms), "}")
    if len(arms) == 1:
        statements = (" ".join(map(str.strip, statements)),)
    yield Check(path, category, generics, statements, (type_,) if generics.lifetimes else ())


@dataclass(frozen=True)
class _Fields:
    style: str
    public: list[Item]
    are_all: bool


def _fields(item: Item) -> _Fields:
    kind, it = tagged(item.inner["kind"])
    if it is None:
        return _Fields("unit", [], item.is_exhaustive)
    numbers = it if kind == "tuple" else it["fields"]
    has_private = None in numbers if kind == "tuple" else it["has_stripped_fields"]
    public = [item.crate.items[number] for number in numbers if number is not None]
    return _Fields(kind, public, item.is_exhaustive and not has_private)


def _arm(syntax: Syntax, item: Item, path: str, can_move: bool) -> str:
    fields = _fields(item)
    names = [f"f{it.name}" if fields.style == "tuple" else it.name for it in fields.public]

    def shape(values: list[str]) -> str:
        if fields.are_all and fields.style == "unit":
            return path
        if fields.are_all and fields.style == "tuple":
            return f"{path}({', '.join(values)})"
        pairs = zip(fields.public, values, strict=True)
        parts = [value if value == it.name else f"{it.name}: {value}" for it, value in pairs]
        return f"{path} {{ {', '.join(parts if fields.are_all else [*parts, '..'])} }}"

    if not names:
        return f"{shape([])} => {{}}"
    types = [("" if can_move else "&") + syntax.type(it.inner) for it in fields.public]
    body = f"exactly!({', '.join(f'{name}: {type_}' for name, type_ in zip(names, types, strict=True))});"
    if fields.are_all:
        body += f" let _ = {shape(names if can_move else ['any_value()'] * len(names))};"
    return f"{shape(names if can_move else [f'ref {name}' for name in names])} => {{ {body} }}"
