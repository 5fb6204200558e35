"""The images of the tests. They share one layer, and are configured like the official ones."""

import gzip
import hashlib
import json
import subprocess
from pathlib import Path

from .commands import run

PATH = "PATH=/bin:/usr/bin:/usr/sbin:/usr/lib/postgresql/15/bin"
DATABASE = "/var/lib/postgresql/data"
IMAGES: dict[str, dict[str, object]] = {
    "tools": {"Cmd": ["idle"]},
    "greeter": {"Entrypoint": ["sh", "-c", 'echo "$0 $1"; exec idle', "hello"], "Cmd": ["image"]},
    "echo": {"Entrypoint": ["echo", "hello"]},
    "dev": {"Cmd": ["idle"], "User": "dev", "WorkingDir": "/home/dev"},
    "java": {"Env": [PATH, "app.profile=batch"]},
    "malformed": {"Env": [PATH, "CONTAINERS_*"]},
    "nginx": {"Cmd": ["nginx"], "StopSignal": "SIGQUIT"},
    "redis": {"Cmd": ["redis-server", "--protected-mode", "no"], "Volumes": {"/data": {}}, "WorkingDir": "/data"},
    "postgres": {
        "Entrypoint": ["start-postgres"],
        "Env": [PATH, f"PGDATA={DATABASE}", "PGUSER=postgres"],
        "Volumes": {DATABASE: {}},
        "StopSignal": "SIGINT",
        "Healthcheck": {"Test": ["CMD", "pg_isready", "-h", "127.0.0.1"], "Interval": 2 * 10**9, "Retries": 100},
    },
}


def store(folder: Path, content: bytes, kind: str) -> dict[str, object]:
    digest = hashlib.sha256(content).hexdigest()
    (folder / digest).write_bytes(content)
    return {"mediaType": f"application/vnd.docker.{kind}", "digest": f"sha256:{digest}", "size": len(content)}


def push(registry: str, folder: Path) -> None:
    """Builds the images in a folder, in the format of skopeo's transport `dir`, and pushes them as NAME:1."""
    folder.mkdir()
    archive = subprocess.check_output([Path(__file__).with_name("root")])
    layer = store(folder, gzip.compress(archive, compresslevel=1), "image.rootfs.diff.tar.gzip")
    files = {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(archive).hexdigest()}"]}
    platform = {"os": "linux", "architecture": run("dpkg", "--print-architecture")}
    for name, settings in IMAGES.items():
        config = json.dumps(platform | {"config": {"Env": [PATH], **settings}, "rootfs": files})
        manifest = {
            "schemaVersion": 2,
            "mediaType": "application/vnd.docker.distribution.manifest.v2+json",
            "config": store(folder, config.encode(), "container.image.v1+json"),
            "layers": [layer],
        }
        (folder / "manifest.json").write_text(json.dumps(manifest))
        run("skopeo", "copy", f"dir:{folder}", f"docker://{registry}/{name}:1")
