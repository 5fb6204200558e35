"""Packs the programs for one platform as an archive or a wheel. The same input always gives the same bytes."""

import base64
import gzip
import hashlib
import os
import re
import stat
import tarfile
import time
import zipfile
from dataclasses import dataclass
from pathlib import Path

from .executable import Platform

LEVEL = 1 if os.environ.get("COMPRESSION") == "none" else 9
# Zip files have no dates before 1980.
ZIP_EPOCH = 315532800
# On PyPI, `tombolo` is another project. The names of files have `_` in place of `-`.
WHEEL_NAME = "tombolo-cli"
WHEEL_STEM = WHEEL_NAME.replace("-", "_")


@dataclass
class Bundle:
    version: str
    platform: Platform
    programs: list[Path]
    licences: list[Path]
    # The time of all files.
    epoch: int

    @property
    def name(self) -> str:
        return f"tombolo-{self.version}-{self.platform.name}"

    def write_archive(self, folder: Path) -> Path:
        path = folder / f"{self.name}.tar.gz"
        with gzip.GzipFile(path, "wb", LEVEL, mtime=0) as stream, tarfile.open(fileobj=stream, mode="w") as archive:
            for file in self.programs + self.licences:
                entry = tarfile.TarInfo(f"{self.name}/{file.name}")
                entry.size, entry.mtime = file.stat().st_size, self.epoch
                entry.mode = 0o755 if file in self.programs else 0o644
                with file.open("rb") as content:
                    archive.addfile(entry, content)
        return path

    def write_wheel(self, folder: Path) -> Path:
        """The programs are the wheel's scripts, so they run without Python."""
        version, tags = python_version(self.version), self.platform.wheel_tags
        scripts, info = f"{WHEEL_STEM}-{version}.data/scripts", f"{WHEEL_STEM}-{version}.dist-info"
        files = {f"{scripts}/{it.name}": it.read_bytes() for it in self.programs}
        files |= {f"{info}/licenses/{it.name}": it.read_bytes() for it in self.licences}
        files[f"{info}/METADATA"] = lines(
            "Metadata-Version: 2.4",
            f"Name: {WHEEL_NAME}",
            f"Version: {version}",
            "Summary: Joins machines and clusters into a peer-to-peer pool of compute",
            "License: Apache-2.0",
            *(f"License-File: {it.name}" for it in self.licences),
        )
        files[f"{info}/WHEEL"] = lines(
            "Wheel-Version: 1.0",
            "Generator: tombolo",
            "Root-Is-Purelib: false",
            *(f"Tag: py3-none-{it}" for it in tags),
        )
        files[f"{info}/RECORD"] = lines(*(record(*it) for it in files.items()), f"{info}/RECORD,,")

        path = folder / f"{WHEEL_STEM}-{version}-py3-none-{'.'.join(tags)}.whl"
        with zipfile.ZipFile(path, "w") as wheel:
            for name, content in files.items():
                entry = zipfile.ZipInfo(name, time.gmtime(max(self.epoch, ZIP_EPOCH))[:6])
                entry.external_attr = (stat.S_IFREG | (0o755 if name.startswith(scripts) else 0o644)) << 16
                wheel.writestr(entry, content, zipfile.ZIP_DEFLATED, LEVEL)
        return path


def python_version(version: str) -> str:
    match = re.fullmatch(r"([\d.]+)(?:-(alpha|beta|rc|dev)\.?(\d*))?", version)
    if not match:
        raise SystemExit(f"a wheel cannot have the version {version}: use one such as 1.2.0 or 1.2.0-rc.1")
    release, kind, number = match.groups()
    spelling = {"alpha": "a", "beta": "b", "rc": "rc", "dev": ".dev"}
    return f"{release}{spelling[kind]}{number or 0}" if kind else release


def lines(*texts: str) -> bytes:
    return "".join(f"{text}\n" for text in texts).encode()


def record(name: str, content: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
    return f"{name},sha256={digest},{len(content)}"
