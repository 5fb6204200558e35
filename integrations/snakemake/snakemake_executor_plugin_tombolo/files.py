"""Adds data to a bundle, under names that are the same in every bundle with that data."""

import hashlib
from pathlib import Path

FOLDER = "smk-files"


class Files:
    def __init__(self, bundle: Path) -> None:
        self.bundle = bundle
        (bundle / FOLDER).mkdir(exist_ok=True)

    def add(self, file: Path) -> str:
        """Takes a real path, and returns the file's path in the bundle."""
        name = name_for(b"path " + bytes(file))
        if not (self.bundle / name).is_symlink():
            (self.bundle / name).symlink_to(file)
        return name

    def add_text(self, text: bytes) -> str:
        name = name_for(b"text " + text)
        (self.bundle / name).write_bytes(text)
        return name


def name_for(identity: bytes) -> str:
    return f"{FOLDER}/{hashlib.sha256(identity).hexdigest()[:32]}"
