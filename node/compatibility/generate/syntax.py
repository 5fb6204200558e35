"""Writes rustdoc's types, bounds and generics as Rust, with the paths that an outside program would use."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from . import GenerationError, foreign
from .api import Api, Crate, tagged
from .build import Json


class UnnameableError(GenerationError):
    """A check needs an item without a public path in a place where the compiler can't infer it."""


def angled(parts: Iterable[str], prefix: str = "") -> str:
    text = ", ".join(parts)
    return f"{prefix}<{text}>" if text else ""


@dataclass(frozen=True)
class Generics:
    """Generic parameters, with all their bounds in the `where` clause."""

    lifetimes: tuple[str, ...] = ()
    # Constants stand among the types, as `const N: usize`.
    types: tuple[str, ...] = ()
    predicates: tuple[str, ...] = ()

    def __add__(self, other: Generics) -> Generics:
        return Generics(self.lifetimes + other.lifetimes, self.types + other.types, self.predicates + other.predicates)

    @property
    def parameters(self) -> str:
        return angled(self.lifetimes + self.types)

    @property
    def names(self) -> tuple[str, ...]:
        """The names of the types and constants."""
        return tuple(it.removeprefix("const ").split(":")[0] for it in self.types)

    @property
    def arguments(self) -> str:
        return angled(self.lifetimes + self.names)

    @property
    def where(self) -> str:
        return f" where {', '.join(self.predicates)}" if self.predicates else ""


@dataclass(frozen=True)
class Syntax:
    """Writes the types that one crate's description mentions."""

    api: Api
    crate: Crate
    # Collects the types without a public path, which are written as `_`. None where Rust forbids that.
    inferred: set[str] | None
    # Replacements for `Self` and for generic parameters.
    substitutes: dict[str, str] = field(default_factory=dict)
    # The name for elided lifetimes.
    elided: str = "'_"
    # Collects the bounds of each `impl Trait`, which is then written as a parameter: `Impl0`, `Impl1` and so on.
    anonymous: list[str] | None = None

    def with_self(self, type_: str) -> Syntax:
        return replace(self, substitutes={"Self": type_})

    def without_inference(self) -> Syntax:
        return replace(self, inferred=None)

    def type(self, type_: Json | None) -> str:
        kind, it = tagged(type_ or {"tuple": []})
        match kind:
            case "resolved_path":
                return self.path(it)
            case "generic":
                return self.substitutes.get(it, str(it))
            case "primitive":
                return "!" if it == "never" else str(it)
            case "tuple":
                return f"({', '.join(map(self.type, it))}{',' if len(it) == 1 else ''})"
            case "slice":
                return f"[{self.type(it)}]"
            case "array" if it["len"].isalnum():
                return f"[{self.type(it['type'])}; {it['len']}]"
            case "borrowed_ref":
                lifetime = f"{self._lifetime(it['lifetime'])} ".removeprefix("'_ ")
                target = self.type(it["type"])
                if target.startswith(("dyn ", "impl ")) and "+" in target:
                    target = f"({target})"
                return f"&{lifetime}{'mut ' if it['is_mutable'] else ''}{target}"
            case "dyn_trait":
                parts = [self._binder(part) + self.path(part["trait"]) for part in it["traits"]]
                parts += [self._lifetime(it["lifetime"])] if it["lifetime"] else []
                return "_" if "_" in parts else f"dyn {' + '.join(parts)}"
            case "impl_trait":
                bounds = self.without_inference().bounds(it)
                if self.anonymous is None:
                    return f"impl {bounds}"
                self.anonymous.append(bounds)
                return f"Impl{len(self.anonymous) - 1}"
            case "function_pointer":
                inputs = [input_ for _, input_ in it["sig"]["inputs"]]
                return f"{self._binder(it)}fn{self._call(inputs, it['sig']['output'])}"
            case "qualified_path":
                owner = f"<{self.type(it['self_type'])} as {self.path(it['trait'])}>"
                return f"{owner}::{it['name']}{angled(self._arguments(it['args']))}"
        raise GenerationError(f"the tool can't write the type {type_}")

    def path(self, path: Json, constraints: Iterable[str] = ()) -> str:
        definition = self.crate.definitions.get(path["id"])
        if definition is None:
            raise UnnameableError(f"{path['path']} is private")
        if definition in self.api.names:
            name = self.api.names[definition]
        elif not self.api.is_ours(definition):
            name = foreign.public_path(definition.path)
        elif definition.kind == "type_alias":
            alias = self.api.item(definition)
            parameters = [it["name"] for it in alias.inner["generics"]["params"]]
            substitutes = dict(zip(parameters, self._arguments(path["args"]), strict=True))
            return replace(self, crate=alias.crate, substitutes=substitutes).type(alias.inner["type"])
        elif self.inferred is None:
            raise UnnameableError(f"{definition.path} has no public path")
        else:
            self.inferred.add(definition.path)
            return "_"
        if call := (path["args"] or {}).get("parenthesized"):
            return name + self._call(call["inputs"], call["output"])
        return name + angled([*self._arguments(path["args"]), *constraints])

    def bounds(self, bounds: list[Json]) -> str:
        return " + ".join(map(self._bound, bounds))

    def generics(self, generics: Json) -> Generics:
        """Leaves out the defaults of parameters, which functions and impls can't have."""
        strict = self.without_inference()
        lifetimes, types, predicates = [], [], []
        for parameter in generics["params"]:
            kind, it = tagged(parameter["kind"])
            if kind == "lifetime":
                lifetimes.append(parameter["name"])
                predicates.append((parameter["name"], " + ".join(it["outlives"])))
            elif kind == "const":
                types.append(f"const {parameter['name']}: {strict.type(it['type'])}")
            elif not it["is_synthetic"]:
                types.append(parameter["name"])
                predicates.append((parameter["name"], strict.bounds(it["bounds"])))
        for kind, it in map(tagged, generics["where_predicates"]):
            if kind == "lifetime_predicate":
                predicates.append((it["lifetime"], " + ".join(it["outlives"])))
            else:
                predicates.append((self._binder(it) + strict.type(it["type"]), strict.bounds(it["bounds"])))
        return Generics(tuple(lifetimes), tuple(types), tuple(f"{it}: {bounds}" for it, bounds in predicates if bounds))

    def _bound(self, bound: Json) -> str:
        kind, it = tagged(bound)
        if kind == "outlives":
            return self._lifetime(it)
        if kind == "trait_bound":
            return self._binder(it) + ("?" if it["modifier"] == "maybe" else "") + self.path(it["trait"])
        raise GenerationError(f"the tool can't write the bound {bound}")

    def _arguments(self, arguments: Json | None) -> list[str]:
        if not arguments:
            return []
        parts = [
            self._lifetime(it) if kind == "lifetime" else self.type(it) if kind == "type" else it["expr"]
            for kind, it in map(tagged, arguments["angle_bracketed"]["args"])
        ]
        for constraint in arguments["angle_bracketed"]["constraints"]:
            kind, it = tagged(constraint["binding"])
            binding = f" = {self.type(it['type'])}" if kind == "equality" else f": {self.bounds(it)}"
            parts.append(constraint["name"] + binding)
        return parts

    def _call(self, inputs: list[Json], output: Json | None) -> str:
        # These parentheses bind their own elided lifetimes.
        inner = replace(self, elided="'_")
        return f"({', '.join(map(inner.type, inputs))})" + (f" -> {inner.type(output)}" if output else "")

    def _lifetime(self, name: str | None) -> str:
        return self.elided if name is None or name == "'_" else self.substitutes.get(name, name)

    @staticmethod
    def _binder(owner: Json) -> str:
        binder = angled((it["name"] for it in owner["generic_params"]), "for")
        return binder and f"{binder} "
