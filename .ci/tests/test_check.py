"""Checks which commands .ci/check chooses, and that its table fits the project."""

import shlex
import shutil
import subprocess
import tempfile
import unittest
from fnmatch import fnmatchcase
from pathlib import Path

CI = Path(__file__).resolve().parent.parent


class Choice(unittest.TestCase):
    def setUp(self):
        self.root = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.root)
        self.write("driver/Cargo.toml", '[package]\nname = "the-driver"\n')
        self.write("driver/old.rs")
        self.write("guides/old.md")
        self.write(".ci/slow-checks", "driver/disk* 'real:a and b'\ndriver/* all # why\nguides/* guides:{name}\n")
        shutil.copy(CI / "check", self.root / ".ci")
        for command in (["init"], ["add", "."], ["commit", "--message=start"]):
            git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
            subprocess.run([*git, *command], cwd=self.root, check=True, capture_output=True)

    def write(self, path, text=""):
        (self.root / path).parent.mkdir(exist_ok=True)
        (self.root / path).write_text(text)

    def last_command(self, *options):
        output = subprocess.check_output([self.root / ".ci/check", "HEAD", "--list", *options], text=True)
        return shlex.split(output.splitlines()[-1])

    def test_the_first_matching_line_decides(self):
        self.write("driver/disk use.rs")
        self.write("guides/jobs.md")
        self.assertEqual(self.last_command("--keep"), [".ci/full", "--keep", "guides:jobs", "real:a and b"])

    def test_a_deleted_file_counts_but_is_not_run(self):
        (self.root / "driver/old.rs").unlink()
        (self.root / "guides/old.md").unlink()
        self.assertEqual(self.last_command(), [".ci/full", "all"])
        self.assertEqual(
            self.last_command("--quick"), [".ci/cargo", "test", "--package=kernel", "--package=the-driver"]
        )

    def test_a_new_dependency_concerns_every_crate(self):
        self.write("Cargo.lock")
        self.assertEqual(self.last_command(), [".ci/cargo", "test", "--workspace"])

    def test_other_files_need_no_slow_check(self):
        self.write("README.md")
        self.assertEqual(self.last_command(), [".ci/cargo", "test", "--package=kernel"])


class Table(unittest.TestCase):
    def test_every_line_decides_for_some_file_and_names_checks_that_exist(self):
        lines = [shlex.split(line, comments=True) for line in (CI / "slow-checks").read_text().splitlines()]
        command = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
        listed = subprocess.check_output(command, cwd=CI.parent, text=True).splitlines()
        files = {file for file in listed if (CI.parent / file).exists()}
        for pattern, *checks in filter(None, lines):
            matching = {file for file in files if fnmatchcase(file, pattern)}
            self.assertTrue(matching, f"no file is left for {pattern}")
            files -= matching
            for check in {check.format(name=Path(file).stem) for check in checks for file in matching}:
                stage, _, selector = check.partition(":")
                script = (CI / "stages" / stage).read_text()
                self.assertTrue(not selector or "\n# Selectors: " in script, check)
                if stage == "guides" and selector:
                    self.assertTrue((CI / "guides/setups" / selector).exists(), check)
