"""The values that are compared between the user's machine and the provider."""

from array import array

from snakemake_executor_plugin_tombolo.remote import plain


def test_arrays_are_compared_by_their_contents():
    assert plain(array("i", [1])) == plain(array("i", [1])) != plain(array("i", [2]))
