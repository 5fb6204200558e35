"""Generates the files for one release, after the compiler has confirmed their checks against it."""

from collections import Counter
from pathlib import Path

from . import GenerationError, output
from .api import Api
from .build import Build
from .check import Check
from .impls import UNCHECKED_TRAITS
from .survey import Survey

RELEASED = ("kernel", "rear_proto", "runtime", "transport", "agent", "simulations")

# The tests of the workspace turn on every feature but `planted`, which therefore needs a second build.
PLANTED = ["--package=kernel", "--package=simulations", "--features=simulations/planted,kernel/schema"]

SOURCES = Path(__file__).parent.parent / "src"


def files(checkout: Path, release: str, scratch: Path) -> dict[str, str]:
    """Returns the text of each file by its name."""
    build = Build(checkout, ["--workspace"], scratch / "usual")
    api = Api([build], RELEASED)
    _require_macro_tests(api)
    usual = Survey(api)
    refuted = _refuted_guesses(build, usual.checks)
    checks = [it for it in usual.checks if it not in refuted]

    planted_build = Build(checkout, PLANTED, scratch / "planted")
    whole = Survey(Api([build, planted_build], RELEASED))
    known = set(usual.checks)
    additions = [it for it in whole.checks if it not in known]
    refuted |= _refuted_guesses(planted_build, additions)
    planted = [it for it in additions if it not in refuted]

    counts = Counter(it.category for it in checks + planted)
    counts["trait impls"] = len(whole.implementations)
    coverage = output.coverage(
        release,
        counts,
        {
            "Checks that outside code can't express": usual.omitted | whole.omitted,
            "Results that aren't Send": [it.path for it in refuted],
            "Traits whose impls aren't checked": UNCHECKED_TRAITS,
            "Types without a public path, which are left to inference": usual.inferred | whole.inferred,
        },
    )
    return {
        "mod.rs": output.root(release, RELEASED),
        "planted.rs": output.planted(release, planted),
        "coverage.txt": coverage,
    } | {
        f"{crate}.rs": output.module(release, crate, (it for it in checks if it.path.startswith(f"{crate}::")))
        for crate in RELEASED
    }


def _require_macro_tests(api: Api) -> None:
    tests = (SOURCES / "macros.rs").read_text()
    for path, item in api.exports:
        if item.kind == "macro" and f"{path}!" not in tests:
            raise GenerationError(f"the tool can't invent input for {path}!: add a test to src/macros.rs")


def _refuted_guesses(build: Build, checks: list[Check]) -> set[Check]:
    """Returns the guesses that don't compile, and fails if any other check doesn't."""
    refuted: set[Check] = set()
    while True:
        by_line = dict(enumerate((it for it in checks if it not in refuted), start=1))
        lines = [it.code(f"check_{line}").replace("\n", " ") for line, it in by_line.items()]
        lines.append(f'#[path = "{SOURCES / "support.rs"}"] mod support; use support::*;')
        errors = build.errors("\n".join(lines))
        if not errors:
            return refuted
        if faults := [text for line, text in errors.items() if line not in by_line or not by_line[line].is_guess]:
            raise GenerationError("these checks don't compile against the release itself:\n" + "".join(faults))
        refuted |= {by_line[line] for line in errors}
