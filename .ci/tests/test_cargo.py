"""Runs .ci/cargo with the real cargo, in clones of a small project."""

import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

CI = Path(__file__).resolve().parent.parent
FILES = {
    "Cargo.toml": '[package]\nname = "small"\nedition = "2024"\n',
    ".gitignore": "__pycache__\nignored.rs\n",
    "src/main.rs": 'mod word;\n\nfn main() {\n    println!("{}", word::WORD);\n}\n',
    "src/word.rs": 'pub const WORD: &str = "first";\n',
}


class SharedBuild(unittest.TestCase):
    def setUp(self):
        self.root = Path(tempfile.mkdtemp(prefix="two clones "))
        self.addCleanup(shutil.rmtree, self.root)
        self.first = self.clone("first")
        self.second = self.clone("second")
        self.assertEqual(self.cargo(self.first, "run").stdout, "first\n")
        shutil.copy(self.first / "Cargo.lock", self.second)

    def clone(self, name):
        folder = self.root / name
        for part in (".ci", "src"):
            (folder / part).mkdir(parents=True)
        for script in ("cargo", "mirror.py"):
            shutil.copy(CI / script, folder / ".ci")
        for path, text in FILES.items():
            (folder / path).write_text(text)
        for command in (["init", "--quiet"], ["add", "."]):
            subprocess.run(["git", *command], cwd=folder, check=True)
        return folder

    def cargo(self, clone, *arguments):
        environment = {name: value for name, value in os.environ.items() if name != "CI_RUN"}
        environment |= {"XDG_CACHE_HOME": str(self.root / "cache"), "CARGO_TERM_COLOR": "never"}
        command = [clone / ".ci/cargo", *arguments]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)

    def test_another_clone_compiles_nothing(self):
        result = self.cargo(self.second, "run")
        self.assertEqual(result.stdout, "first\n")
        self.assertNotIn("Compiling", result.stderr)

    def test_a_change_counts_although_its_file_is_older_than_the_build(self):
        file = self.second / "src/word.rs"
        file.write_text('pub const WORD: &str = "other";\n')
        os.utime(file, (0, 0))
        self.assertEqual(self.cargo(self.second, "run").stdout, "other\n")
        self.assertEqual(self.cargo(self.first, "run").stdout, "first\n")

    def test_a_deleted_file_is_missed(self):
        (self.second / "src/word.rs").unlink()
        self.assertIn("file not found for module `word`", self.cargo(self.second, "build").stderr)

    def test_a_new_file_only_counts_in_its_clone_and_unless_it_is_ignored(self):
        def build(clone, module):
            (clone / "src/main.rs").write_text(f"mod {module};\n\nfn main() {{}}\n")
            return self.cargo(clone, "build").returncode

        for module in ("new", "ignored"):
            (self.first / f"src/{module}.rs").write_text("")
        self.assertEqual(build(self.first, "new"), 0)
        self.assertNotEqual(build(self.second, "new"), 0)
        self.assertNotEqual(build(self.first, "ignored"), 0)

    def test_a_file_can_become_a_folder_and_a_file_again(self):
        (self.first / "notes").write_text("")
        (self.second / "notes").mkdir()
        (self.second / "notes/one").write_text("")
        for clone in (self.first, self.second, self.first):
            self.assertEqual(self.cargo(clone, "mirror").returncode, 0)

    def test_a_linked_folder_is_found_and_can_become_a_real_one(self):
        for clone, folder in ((self.first, "elsewhere"), (self.second, "src/word")):
            (clone / "src/word.rs").unlink()
            (clone / folder).mkdir()
            (clone / folder / "mod.rs").write_text(f'pub const WORD: &str = "{folder}";\n')
        (self.first / "src/word").symlink_to("../elsewhere")
        self.assertEqual(self.cargo(self.first, "run").stdout, "elsewhere\n")
        self.assertEqual(self.cargo(self.second, "run").stdout, "src/word\n")
        self.assertEqual(self.cargo(self.first, "run").stdout, "elsewhere\n")

    def test_a_warning_fails_lint_every_time_but_not_the_tests(self):
        (self.first / "src/word.rs").write_text('pub const WORD: &\'static str = "first";\n')
        self.assertEqual(self.cargo(self.first, "test").returncode, 0)
        for _ in range(2):
            result = self.cargo(self.first, "lint")
            self.assertEqual(result.returncode, 1)
            self.assertIn("clippy::redundant_static_lifetimes", result.stderr)
        self.assertEqual(self.cargo(self.second, "lint").returncode, 0)

    def test_written_files_come_back_but_never_replace_an_edit(self):
        (self.first / "page").write_text("old")
        (self.first / "src/main.rs").write_text(
            "fn main() { for path in std::env::args().skip(1) { std::fs::write(&path, &path).unwrap(); } }"
        )
        self.assertEqual(self.cargo(self.first, "run", "--", "new-page", "ignored.rs").returncode, 0)
        self.assertFalse((self.first / "ignored.rs").exists())
        self.assertEqual((self.first / "new-page").read_text(), "new-page")

        # With the absolute path, the program stands in for somebody who edits the checkout meanwhile.
        edited = self.first / "page"
        result = self.cargo(self.first, "run", "--", "page", edited)
        self.assertEqual((result.returncode, edited.read_text()), (1, str(edited)))
