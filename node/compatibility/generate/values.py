"""Checks the types of functions, methods and constants."""

import re
from collections.abc import Iterator
from dataclasses import replace

from . import GenerationError
from .api import Item
from .build import Json
from .check import Check
from .syntax import Generics, Syntax, angled


def checks(syntax: Syntax, item: Item, path: str, expression: str, outer: Generics) -> Iterator[Check]:
    """Checks the value that `expression` names. `outer` has the generics of its impl or trait."""
    if item.kind == "function":
        yield from _function(syntax, item.inner, path, expression, outer)
    elif item.kind in ("constant", "assoc_const"):
        type_ = replace(syntax, elided="'static").type(item.inner["type"])
        yield Check(path, "constants", outer, (f"let it = const {{ {expression} }}; exactly!(it: {type_});",))
    else:
        raise GenerationError(f"the tool can't check the {item.kind} {path}")


def _function(syntax: Syntax, function: Json, path: str, expression: str, outer: Generics) -> Iterator[Check]:
    parameters = function["sig"]["inputs"]
    output = function["sig"]["output"]
    anonymous: list[str] = []
    inputs = [replace(syntax, anonymous=anonymous).type(type_) for _, type_ in parameters]
    own = syntax.generics(function["generics"])
    generics = outer + own
    for at, bounds in enumerate(anonymous):
        generics += Generics((), (f"Impl{at}",), (f"Impl{at}: {bounds}",))
    expression += angled(own.names, "::")
    given = tuple(it for it in inputs if re.search(r"'(?!_|static)", it) and not re.search(r"(?<!')\b_\b", it))
    check = Check(path, "functions", generics, (), given)

    if function["header"]["is_const"]:
        arguments = ", ".join(f"any_value::<{it}>()" for it in inputs)
        statement = f"std::mem::forget({expression}({arguments}));"
        yield replace(check, category="functions that are const", statements=(statement,), is_const=True)

    if function["header"]["is_async"]:
        result = f"let _: &dyn Future<Output = {syntax.type(output)}> = &it;"
    elif output and "impl_trait" in output:
        result = " ".join(_opaque_bound(syntax, bound) for bound in output["impl_trait"])
    else:
        yield replace(check, statements=(f"let _: {_pointer(syntax, function['sig'], inputs)} = {expression};",))
        return

    # The result has no name, so a call replaces the pointer.
    typed = ", ".join(f"a{at}: {it}" for at, it in enumerate(inputs))
    call = f"{expression}({', '.join(f'a{at}' for at in range(len(inputs)))})"
    yield replace(check, statements=(f"let _ = |{typed}| {{ let it = {call}; {result} }};",))
    yield replace(
        check,
        category="futures and iterators that are Send",
        generics=generics + Generics(predicates=tuple(f"{it}: Send + Sync" for it in generics.types if ":" not in it)),
        statements=(f"let _ = |{typed}| is_send({call});",),
        is_guess=True,
    )


def _pointer(syntax: Syntax, signature: Json, inputs: list[str]) -> str:
    """Returns the type of a pointer to the function, which has no `self` from which the result could borrow."""
    binder = ""
    if receiver := dict(signature["inputs"]).get("self", {}).get("borrowed_ref"):
        syntax = replace(syntax, elided=receiver["lifetime"] or "'this")
    output = syntax.type(signature["output"])
    if "'this" in output:
        binder = "for<'this> "
        inputs = [inputs[0].replace("&", "&'this ", 1), *inputs[1:]]
    return f"{binder}fn({', '.join(inputs)})" + ("" if output == "()" else f" -> {output}")


def _opaque_bound(syntax: Syntax, bound: Json) -> str:
    """Returns a statement that requires the variable `it` to satisfy one bound of an `impl Trait`."""
    text = "'static" if bound == {"use": []} else syntax.bounds([bound])
    if text.endswith(">"):
        # Unlike a bound, a trait object can have inferred types and lifetimes.
        return f"let _: &dyn {text} = &it;"
    return f"{{ fn has(_: &(impl Sized + {text})) {{}} has(&it); }}"
