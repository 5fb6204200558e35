"""Describes the crates in the programs, for vulnerability scanners and for readers of licences."""

import json
import re
import subprocess
import tomllib
from pathlib import Path
from urllib.parse import quote

PACKAGES = ["-p", "tombolo", "-p", "tombolo-sim"]
LICENCE_FILE = re.compile(r"(licen[cs]e|copying|copyright|notice)(?!.*\.(rs|py|[ch])$)", re.IGNORECASE)
INTRODUCTION = """\
Tombolo contains Rust's standard library (MIT OR Apache-2.0, copyright The Rust Project Developers) and the crates
below. Their source code is in Cargo's public registry, under these names and versions. Their notices follow the list.
"""


class Crates:
    """Needs the workspace as the current folder."""

    def __init__(self, target: str) -> None:
        metadata = json.loads(cargo("metadata", "--format-version=1", f"--filter-platform={target}"))
        known = {purl(it["name"], it["version"]): it for it in metadata["packages"]}
        # Unlike the metadata, the tree leaves out what only tests need.
        tree = cargo("tree", *PACKAGES, f"--target={target}", "--edges=normal,build", "--prefix=depth")
        self.edges: dict[str, set[str]] = {}
        path: list[str] = []
        for depth, name, version in re.findall(r"(?m)^(\d+)(\S+) v(\S+)", tree):
            path[int(depth) :] = [purl(name, version)]
            self.edges.setdefault(path[-1], set())
            if len(path) > 1:
                self.edges[path[-2]].add(path[-1])
        self.crates = {key: known[key] for key in sorted(self.edges)}

    def cyclonedx(self) -> str:
        locked = tomllib.loads(Path("Cargo.lock").read_text())["package"]
        sums = {purl(it["name"], it["version"]): it["checksum"] for it in locked if "checksum" in it}
        components = [
            {
                "type": "application" if crate["name"] in PACKAGES else "library",
                "bom-ref": key,
                "name": crate["name"],
                "version": crate["version"],
                "description": crate["description"] or "",
                # Without the qualifier, scanners would mistake our crates for published ones of the same name.
                "purl": key if crate["source"] else f"{key}?download_url=file://.",
                "licenses": [{"expression": " OR ".join(re.split(" */ *", crate["license"]))}],
                "hashes": [{"alg": "SHA-256", "content": sums[key]}] if key in sums else [],
                "externalReferences": [{"type": "vcs", "url": crate["repository"]}] if crate["repository"] else [],
            }
            for key, crate in self.crates.items()
        ]
        document = {
            "bomFormat": "CycloneDX",
            "specVersion": "1.3",
            "version": 1,
            "metadata": {"component": next(it for it in components if it["name"] == "tombolo")},
            "components": [it for it in components if it["name"] != "tombolo"],
            "dependencies": [{"ref": key, "dependsOn": sorted(self.edges[key])} for key in self.crates],
        }
        return json.dumps(document, indent=2) + "\n"

    def notices(self) -> str:
        """Lists the crates of others, followed by each distinct licence file, including those of bundled C code."""
        parts = [INTRODUCTION]
        owners = {Path("daemon/api/ui/vendor/LICENSES").read_text("utf-8"): {"Preact and htm, in the dashboard"}}
        for crate in self.crates.values():
            if not crate["source"]:
                continue
            name, authors = f"{crate['name']} {crate['version']}", ", ".join(crate["authors"])
            parts.append(f"{name} ({crate['license']})" + (f", by {authors}" if authors else ""))
            for file in sorted(Path(crate["manifest_path"]).parent.rglob("*")):
                if LICENCE_FILE.match(file.name) and file.is_file():
                    owners.setdefault(file.read_text("utf-8", "replace").strip(), set()).add(name)
        for text, names in owners.items():
            parts += ["", "=" * 80, *sorted(names), "", text]
        return "\n".join(parts) + "\n"


def cargo(*arguments: str) -> str:
    return subprocess.check_output(["cargo", "--locked", "--quiet", "--color=never", *arguments], encoding="utf-8")


def purl(name: str, version: str) -> str:
    return f"pkg:cargo/{name}@{quote(version)}"
