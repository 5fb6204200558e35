"""The values that are compared between the user's machine and the provider."""

from datetime import date
from enum import Enum
from pathlib import Path

import pytest
from snakemake_executor_plugin_tombolo.remote import plain


@pytest.mark.parametrize(
    "code",
    [
        "import array; value = array.array('i', [N])",
        "import datetime; value = datetime.date(2020, 1, N)",
        "import re; value = re.compile(str(N))",
        "import functools; value = functools.partial(max, N)",
        "import collections; value = collections.deque([bytes(N)])",
        "class C: pass\nvalue = C(); value.n = N; value.cycle = value",
        "class C: __slots__ = ['n']\nvalue = C(); value.n = N",
        "class C:\n  @property\n  def n(self): return N\nvalue = C()",
        "def value(): return N or value()",
        "def value(n=N): return n",
        "import functools\n@functools.cache\ndef value(): return N",
        "value = (lambda n: lambda: n)(N)",
        "import types; value = types.ModuleType('lib'); value.__file__ = 'Snakefile'; value.n = N",
    ],
)
def test_values_are_compared_by_their_contents(code):
    def reduced(number):
        names = {"__name__": None, "N": number}
        exec(compile(code, "Snakefile", "exec"), names)  # noqa: S102 - Snakemake does the same
        return plain(names["value"])

    Path("Snakefile").write_text(code)
    assert reduced(1) == reduced(1) != reduced(2)


def test_the_order_in_which_objects_are_met_does_not_matter():
    day = date(2020, 1, 1)
    assert plain({"a": day, "b": day}) == plain({"b": day, "a": day})


def test_enums_are_compared_by_name_and_value_because_versions_of_python_pickle_them_differently():
    assert plain(Enum("Mode", ["FAST"]).FAST) == plain(["FAST", 1])
