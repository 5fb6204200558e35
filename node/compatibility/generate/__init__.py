"""Generates Rust code that compiles only while the public API of a release holds."""


class GenerationError(Exception):
    """The tool can't write a complete and correct test."""
