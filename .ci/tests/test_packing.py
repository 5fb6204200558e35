"""Packs small C programs with the parts of deploy/release."""

import os
import re
import struct
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
sys.path.insert(0, str(DEPLOY))

from packing.bundle import Bundle, python_version
from packing.executable import Platform, platform_of

SOURCE = """
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
int main(int count, char **words) {
    if (count == 3 && words[1][0] == 'm') return mkdir(words[2], 0755) || chdir(words[2]) || !fopen("tombolo.1", "w");
    puts("tombolo 1.0.0-rc.1");
}
"""


def run(*command, **options):
    return subprocess.check_output(command, text=True, **options).strip()


class Packing(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="my release ")))
        self.program = self.compile("tombolo")

    def compile(self, name, *options):
        run("cc", "-xc", "-", "-o", self.folder / name, *options, input=SOURCE)
        return self.folder / name

    def test_the_labels_name_the_glibc_that_the_program_needs(self):
        minor = max(17, *map(int, re.findall(r"GLIBC_2\.(\d+)", run("readelf", "--version-info", self.program))))
        platform = platform_of([self.program])
        self.assertEqual(platform.wheel_tags[-1], f"manylinux_2_{minor}_{os.uname().machine}")
        self.assertEqual(platform.debian_depends, f"libc6 (>= 2.{minor})")
        self.assertIn("manylinux2014_aarch64", Platform("linux", "aarch64", (2, 17)).wheel_tags)

    def test_a_mac_program_names_its_oldest_system(self):
        mac = self.folder / "mac"
        mac.write_bytes(struct.pack("<II8xI12x4I", 0xFEEDFACF, 0x100000C, 1, 0x32, 16, 1, 11 << 16))
        self.assertEqual(platform_of([mac]).wheel_tags, ["macosx_11_0_arm64"])
        self.assertRaisesRegex(SystemExit, "different systems", platform_of, [mac, self.program])

    def test_programs_that_would_not_run_are_refused(self):
        needy = self.compile("needy", "-Wl,--no-as-needed", "-lanl")
        self.assertRaisesRegex(SystemExit, "needs libanl", platform_of, [needy])
        os.truncate(self.program, 1000)
        self.assertRaisesRegex(SystemExit, "not a complete program", platform_of, [self.program])

    def test_versions_get_the_spelling_of_python(self):
        self.assertEqual([python_version(it) for it in ["1.2.3", "1.0.0-beta.2"]], ["1.2.3", "1.0.0b2"])
        self.assertRaises(SystemExit, python_version, "1.0.0-nightly")

    def test_the_files_are_reproducible_and_pip_installs_the_wheel(self):
        bundle = Bundle("1.0.0-rc.1", platform_of([self.program]), [self.program], [DEPLOY.parent / "LICENSE"], 0)
        first = [write(self.folder).read_bytes() for write in [bundle.write_archive, bundle.write_wheel]]
        os.utime(self.program, (10**9, 10**9))
        self.program.chmod(0o600)
        archive, wheel = bundle.write_archive(self.folder), bundle.write_wheel(self.folder)
        self.assertEqual([archive.read_bytes(), wheel.read_bytes()], first)
        self.assertTrue(wheel.name.startswith("tombolo_cli-1.0.0rc1-py3-none-"), wheel.name)
        options = ["-qq", "--no-index", "--find-links", self.folder, "--target", self.folder / "site"]
        run(sys.executable, "-m", "pip", "install", *options, "tombolo-cli==1.0.0rc1")
        self.assertEqual(run(self.folder / "site/bin/tombolo"), "tombolo 1.0.0-rc.1")

    def test_a_package_has_the_architecture_of_its_program(self):
        native, data = self.compile("native"), self.program.read_bytes()
        machine, architecture = (183, "arm64") if os.uname().machine == "x86_64" else (62, "amd64")
        for name in ["tombolo", "tombolo-sim"]:
            (self.folder / name).write_bytes(data[:18] + bytes([machine]) + data[19:])
        package = run("env", "COMPRESSION=none", DEPLOY / "debian/build", self.program, self.folder, native)
        self.assertEqual(run("dpkg-deb", "--field", package, "Architecture"), architecture)
        self.assertIn("usr/bin/tombolo-sim", run("dpkg-deb", "--contents", package))
