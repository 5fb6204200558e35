"""Collects the text that a step gets, and finds the user's files that this text names."""

import os
import re
from collections.abc import Iterable, Iterator
from itertools import chain
from pathlib import Path

from . import outside_paths, remote
from .locations import Locations
from .steps import Step, Workflow, members, needs_snakemake

SCRIPT_SUFFIXES = {".sh", ".bash", ".py", ".r", ".rmd", ".pl", ".jl"}
# A sample sheet or a list of files has its first path within this many bytes.
HEAD_SIZE = 16 << 10
WORD = re.compile(r"\w+")
SUFFIX = re.compile(r"[._-][\w.-]*\w")


class Mentions:
    def __init__(self, step: Step, workflow: Workflow, inputs: set[Path], locations: Locations) -> None:
        source = [text for it in members(step) for text in code(it, inputs)]
        variables = [os.environ.get(it, "") for it in sent_variables(workflow)]
        self.inputs = inputs
        # Unlike a rule's values, which may come from private files, the provider can read these.
        self.sent_texts = source + variables
        self.code = "\n".join([*source, *(text for it in members(step) for text in values(it))])
        # Every step gets the workflow's source code, most of which belongs to other steps.
        data = (it for it in inputs if it.suffix.lower() not in {*SCRIPT_SUFFIXES, ".smk"} and it.name != "Snakefile")
        # The outside paths that are written out in full.
        self.paths_in_code = outside_paths.find([self.code, *variables], locations, is_data=False)
        self.paths = self.paths_in_code | outside_paths.find(heads(data), locations, is_data=True)
        if any(map(outside_paths.HOME.search, source)) or "${HOME}/" in self.code:
            self.paths.add("~")
        self.paths.update(outside_paths.PATTERN_ABOVE.findall(self.code))

    def by_name_only(self, files: set[Path]) -> set[Path]:
        """Returns those of the files whose names appear without their paths, which the step could work out."""
        # These get a warning instead, because the step may create them in its container.
        written = [Path(outside_paths.absolute(it)) for it in self.paths_in_code]
        others = files - {it for path in written for it in (path, *path.parents)}
        return self.composed(others) | self.named(others)

    def composed(self, files: set[Path]) -> set[Path]:
        """Returns the files whose names join part of an input's path to a suffix in the code, as in `sample1.failed`."""
        stems = {name for it in self.inputs for part in it.resolve().parts for name in (part, part.split(".")[0])}
        suffixes = {it for text in self.sent_texts for it in SUFFIX.findall(text)}
        return {it for it in files for end in suffixes if it.name.endswith(end) and it.name[: -len(end)] in stems}

    def named(self, files: set[Path]) -> set[Path]:
        # A folder may have thousands of entries, so only those whose longest word appears are searched for.
        candidates: dict[str, list[Path]] = {}
        for file in files:
            candidates.setdefault(max(WORD.findall(file.name), key=len, default=""), []).append(file)
        return {
            file
            for text in chain(self.sent_texts, heads(self.inputs))
            for word in candidates.keys() & set(WORD.findall(text))
            for file in candidates[word]
            if re.search(rf"(?<![\w.]){re.escape(file.name)}(?!\.?\w)", text)
        }


def code(step: Step, inputs: set[Path]) -> Iterator[str]:
    """Yields the body of a rule, and the scripts that it names."""
    body = step.shellcmd or step.rule.run_func_src or ""
    yield body
    names = set(re.findall(r"[\w.+-]+", body))
    if step.is_script:
        names.add(Path(step.format_wildcards(str(step.rule.script))).name)
    for file in inputs:
        if file.name in names and file.suffix.lower() in SCRIPT_SUFFIXES and file.is_file():
            yield file.read_text(errors="replace")


def values(step: Step) -> Iterator[str]:
    yield from map(str, step.params)
    if needs_snakemake(step):
        yield from (str(remote.plain(it)) for it in remote.values_of(step).values())


def sent_variables(workflow: Workflow) -> set[str]:
    return {*workflow.envvars, *workflow.remote_execution_settings.envvars}


def heads(files: Iterable[Path]) -> Iterator[str]:
    """Yields the start of each text file."""
    for path in filter(Path.is_file, files):
        with path.open("rb") as file:
            head = file.read(HEAD_SIZE)
        if b"\0" not in head:
            yield os.fsdecode(head)
