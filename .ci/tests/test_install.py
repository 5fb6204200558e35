"""Runs deploy/install.sh on releases whose programs are small scripts."""

import functools
import hashlib
import http.server
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
sys.path.insert(0, str(DEPLOY))

from packing.bundle import Bundle
from packing.executable import Platform


class Files(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


def script(path, body):
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)
    return path


class Install(unittest.TestCase):
    def setUp(self):
        self.home = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="anna's $home ")))
        self.bin, self.dist = self.home / ".local/bin", self.home / "dist"
        self.environment = {"HOME": str(self.home), "PATH": f"{self.home}/fakes:/usr/bin:/bin", "SHELL": "/bin/bash"}
        self.dist.mkdir()
        shutil.copy(DEPLOY / "install.sh", self.dist)
        self.pretend("Linux", "x86_64")
        self.publish("1.0.0")

    def pretend(self, system, processor):
        script(self.home / "fakes/uname", f'[ "$1" = -s ] && echo {system} || echo {processor}')

    def publish(self, version, code=0):
        with (self.dist / "SHA256SUMS").open("w") as sums:
            for name in ["linux-aarch64", "linux-x86_64", "macos-aarch64"]:
                body = f"echo tombolo {version} {name}; exit {code}"
                programs = [script(self.home / "build" / it, body) for it in ["tombolo", "tombolo-sim"]]
                archive = Bundle(version, Platform(*name.split("-"), (2, 17)), programs, [], 0).write_archive(self.dist)
                print(f"{hashlib.sha256(archive.read_bytes()).hexdigest()}  {archive.name}", file=sums)

    def serve(self):
        server = http.server.HTTPServer(("127.0.0.1", 0), functools.partial(Files, directory=self.dist))
        threading.Thread(target=self.enterContext(server).serve_forever).start()
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}/"

    def sh(self, *arguments, text=""):
        options = {"cwd": self.home, "env": self.environment, "input": text}
        return subprocess.run(["sh", *arguments], capture_output=True, text=True, check=False, **options)

    def install(self, *arguments):
        result = self.sh("dist/install.sh", *arguments)
        self.assertEqual((result.returncode, result.stderr), (0, ""))
        return result.stdout

    def refuses(self, message, *arguments):
        before = {it: it.stat().st_ino for it in self.bin.glob("*")}
        result = self.sh("dist/install.sh", *arguments)
        self.assertEqual(result.returncode, 1)
        self.assertIn(message, result.stderr)
        self.assertEqual({it: it.stat().st_ino for it in self.bin.glob("*")}, before)

    def test_each_system_gets_its_programs(self):
        self.assertIn("linux-x86_64", self.install())
        self.assertEqual(sorted(os.listdir(self.bin)), ["tombolo", "tombolo-sim"])
        self.pretend("Linux", "aarch64")
        self.assertIn("linux-aarch64", self.install())
        self.pretend("Darwin", "x86_64")
        script(self.home / "fakes/sysctl", "echo 1")
        self.assertIn("macos-aarch64", self.install())

    def test_unsupported_systems_get_a_remedy(self):
        for system, remedy in [("MINGW64_NT", "WSL 2"), ("FreeBSD", "use Linux"), ("Linux", "from source")]:
            self.pretend(system, "armv7l")
            self.refuses(remedy)
        script(self.home / "fakes/ldd", "echo musl libc >&2; exit 1")
        self.refuses("need glibc")

    def test_the_advice_on_the_path_works_and_only_appears_if_needed(self):
        [line] = [it for it in self.install("--to=~/my tools/").splitlines() if "export" in it]
        self.assertIn("1.0.0", self.sh("-c", f"{line}; tombolo").stdout)
        self.environment["PATH"] = f"{self.home}/my tools:{self.environment['PATH']}"
        self.assertNotIn("PATH", self.install("--to", "my tools"))
        self.assertIn("my tools/tombolo instead", self.install())

    def test_an_upgrade_leaves_the_open_program_intact(self):
        self.assertNotIn("restart", self.install())
        self.publish("2.0.0-rc.1")
        with (self.bin / "tombolo").open() as running:
            self.assertIn("restart", self.install())
            self.assertIn("1.0.0", running.read())
        self.assertIn("2.0.0", (self.bin / "tombolo").read_text())

    def test_a_newer_version_is_named_before_it_is_replaced(self):
        for older, newer in [("1.9.0", "1.10.0"), ("2.0.0-rc.9", "2.0.0-rc.10"), ("3.0.0-rc.1", "3.0.0")]:
            self.publish(newer)
            self.install()
            self.install()
            self.publish(older)
            result = self.sh("dist/install.sh")
            self.assertEqual(result.returncode, 0)
            self.assertIn(f"newer tombolo {newer} ", result.stderr)
            self.assertNotIn("restart", result.stdout)
            self.assertIn(older, (self.bin / "tombolo").read_text())

    def test_a_broken_program_is_replaced(self):
        self.install()
        script(self.bin / "tombolo", "echo damaged; exit 1")
        self.assertIn("Installed", self.install())

    def test_a_confined_curl_only_has_to_write_to_a_pipe(self):
        confined = 'case "$*" in *--output*) exit 23 ;; esac; [ -p /dev/stdout ] && exec /usr/bin/curl "$@"'
        script(self.home / "fakes/curl", confined)
        self.assertIn("Installed", self.install("--from", self.serve()))

    def test_a_bad_release_changes_nothing(self):
        self.install()
        self.publish("2.0.0", code=1)
        self.refuses("doesn't run here")
        os.truncate(self.dist / "tombolo-2.0.0-linux-x86_64.tar.gz", 100)
        self.refuses("wrong checksum")
        (self.dist / "SHA256SUMS").write_text("<html>Please log in</html>")
        self.refuses("not a list of checksums")

    def test_wrong_arguments_are_explained(self):
        self.refuses("needs a value", "--to")
        self.refuses("no option", "--prefix")
        self.refuses("cannot write", "--to", "dist/SHA256SUMS/bin")
        (self.home / "tombolo").mkdir()
        self.refuses("is a folder", "--to", ".")

    def test_a_piped_script_downloads_the_release_unless_it_is_truncated(self):
        url, text = self.serve(), (DEPLOY / "install.sh").read_text().strip()
        self.assertIn("with --from", self.sh(text=text).stderr)
        text = text.replace("published=\n", f"published={url}\n")
        for missing in [*range(1, 20), *range(20, len(text), 200)]:
            self.sh(text=text[:-missing])
        self.assertFalse(self.bin.exists())
        self.assertIn("Installed", self.sh(text=text).stdout)
        self.refuses("cannot fetch", "--from", url + "elsewhere")
