"""Lays out the files of a release's folder."""

from collections import Counter
from collections.abc import Iterable

from .check import Check

ADVICE = """\
//!
//! A compile error here means that your change breaks programs written for that release. Undo the break, and don't edit
//! this file or generate it again. node/compatibility/README.md explains the promise.
"""

LINTS = """\
#![allow(warnings, clippy::all, reason = "this code never runs, and must not change for a new lint")]
"""


def root(release: str, crates: Iterable[str]) -> str:
    modules = "".join(f"mod {crate};\n" for crate in sorted(crates))
    return f"//! Generated: the public API of {release}.\n{ADVICE}\n{LINTS}\n{modules}"


def module(release: str, crate: str, checks: Iterable[Check]) -> str:
    head = f"//! Generated: the public API of `{crate}` in {release}.\n{ADVICE}"
    return f"{head}\nuse crate::support::*;\n\n{_functions(checks)}"


def planted(release: str, checks: Iterable[Check]) -> str:
    return (
        f"//! Generated: the items that the feature `planted` adds in {release}.\n"
        f"//! simulations/tests/mutations.rs includes this file, since only its build has that feature.\n{ADVICE}\n"
        f'{LINTS}\n#[path = "../support.rs"]\nmod support;\nuse support::*;\n\n{_functions(checks)}'
    )


def coverage(release: str, counts: Counter[str], lists: dict[str, Iterable[str]]) -> str:
    text = f"Generated: the coverage of {release}.\n\n"
    text += "".join(f"{count:6} {category}\n" for category, count in sorted(counts.items()))
    for title, entries in lists.items():
        text += f"\n{title}:\n" + "".join(f"  {entry}\n" for entry in sorted(entries) or ["none"])
    return text


def _functions(checks: Iterable[Check]) -> str:
    uses: Counter[str] = Counter()
    text = ""
    for check in checks:
        name = "_".join(check.path.split("::")[1:])
        uses[name] += 1
        text += check.code(f"{name}_{uses[name]}") + "\n"
    return text
