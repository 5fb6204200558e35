"""Runs rustdoc and rustc against the test build of a release. `cargo doc` would first check all dependencies again."""

import json
import os
import subprocess
from itertools import pairwise
from pathlib import Path
from typing import Any

from . import GenerationError

Json = dict[str, Any]

# The format of rustdoc's JSON is unstable. Rust 1.95 writes this version.
FORMAT_VERSION = 57


class Build:
    """The compiled libraries of a checkout."""

    def __init__(self, checkout: Path, selection: list[str], scratch: Path) -> None:
        """Builds the packages and features that cargo's options in `selection` name."""
        records = scratch / "arguments"
        records.mkdir(parents=True)
        stand_in = {"RUSTDOC": str(Path(__file__).with_name("record_arguments")), "RECORDS": str(records)}
        command = ["cargo", "test", "--doc", "--locked", "--quiet", *selection]
        if subprocess.run(command, cwd=checkout, env=os.environ | stand_in, check=False).returncode:
            raise GenerationError(f"cargo can't build {checkout}")
        self.checkout = checkout
        self.scratch = scratch
        # The arguments that cargo gives to rustdoc for each selected crate.
        self.arguments = {record.name: record.read_text().splitlines() for record in records.iterdir()}

    def document(self, crate: str) -> Json:
        """Returns rustdoc's description of a crate."""
        file = self.scratch / f"{crate}.json"
        if not file.exists():
            self._run_rustdoc(crate)
        description: Json = json.loads(file.read_text())
        if (version := description.get("format_version")) != FORMAT_VERSION:
            raise GenerationError(
                f"rustdoc writes version {version} of its JSON, but this tool reads version {FORMAT_VERSION}: "
                "use Rust 1.95, or adapt the tool by the changelog of the crate rustdoc-types"
            )
        return description

    def _run_rustdoc(self, crate: str) -> None:
        arguments = self.arguments[crate]
        command = ["rustdoc", f"--crate-name={crate}", "--crate-type=lib", "--cap-lints=allow"]
        command += [it for it in arguments if it.startswith("--edition=") or it.endswith(".rs")]
        for flag, value in pairwise(arguments):
            if flag in ("--extern", "--cfg", "-L") and not value.startswith(f"{crate}="):
                command += [flag, value]
        command += ["-Zunstable-options", "--output-format=json", f"--out-dir={self.scratch}"]
        # Some crates read their version with `env!`. Its value changes no type.
        environment = os.environ | {"RUSTC_BOOTSTRAP": "1", "CARGO_PKG_VERSION": "0.0.0"}
        if subprocess.run(command, cwd=self.checkout, env=environment, check=False).returncode:
            raise GenerationError(f"rustdoc can't describe {crate}")

    def errors(self, code: str) -> dict[int, str]:
        """Compiles code that may use any library of the build, and returns the errors by their line numbers."""
        source = self.scratch / "trial.rs"
        source.write_text(code)
        pairs = {pair for arguments in self.arguments.values() for pair in pairwise(arguments)}
        command = ["rustc", str(source), "--edition=2024", "--crate-type=lib", "--emit=metadata", "--cap-lints=allow"]
        command += ["--error-format=json", f"--out-dir={self.scratch}"]
        command += [word for pair in sorted(pairs) if pair[0] in ("--extern", "-L") for word in pair]
        result = subprocess.run(command, cwd=self.checkout, capture_output=True, text=True, check=False)
        messages = [json.loads(line) for line in result.stderr.splitlines() if line.startswith("{")]
        errors = {
            _line(span): message["rendered"]
            for message in messages
            for span in message["spans"]
            if message["level"] == "error" and span["is_primary"]
        }
        if result.returncode and not errors:
            raise GenerationError(f"rustc failed: {result.stderr}")
        return errors


def _line(span: Json) -> int:
    return _line(span["expansion"]["span"]) if span["expansion"] else int(span["line_start"])
