"""The unit of the generated code: a function that must compile, and that nothing calls."""

from dataclasses import dataclass

from .syntax import Generics, angled


@dataclass(frozen=True)
class Check:
    """A claim about the item at a public path."""

    path: str
    # A plural, under which the summary counts the check.
    category: str
    generics: Generics
    statements: tuple[str, ...]
    # Types of parameters, for the bounds that they imply: `&'a T` implies `T: 'a`.
    given: tuple[str, ...] = ()
    is_const: bool = False
    # Rustdoc doesn't say whether the claim holds, so the compiler decides whether the check stays.
    is_guess: bool = False

    def code(self, name: str) -> str:
        given = ", ".join(f"_: {type_}" for type_ in self.given)
        head = f"{'const ' if self.is_const else ''}fn {name}{self.generics.parameters}({given}){self.generics.where}"
        if len(self.statements) == 1:
            return f"{head} {{ {self.statements[0]} }}"
        return "\n    ".join((f"{head} {{", *self.statements)) + "\n}"


def satisfies(type_: str, bounds: str, generics: Generics) -> str:
    """Returns a statement that requires a type to satisfy bounds, which may mention the generics."""
    if generics == Generics():
        return f"implements!({type_}: {bounds});"
    # A caller can pass a lifetime only if a bound mentions it.
    passable = tuple(f"{it}:" for it in generics.lifetimes)
    inner = generics + Generics((), ("It",), (*passable, f"It: ?Sized + {bounds}"))
    arguments = angled((*generics.lifetimes, *generics.names, type_))
    return f"{{ fn has{inner.parameters}(){inner.where} {{}} has::{arguments}(); }}"
