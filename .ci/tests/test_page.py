"""Checks that .ci/page notices stale commands, and that some stage runs every guide."""

import re
import subprocess
import tempfile
import unittest
from pathlib import Path

CI = Path(__file__).resolve().parent.parent


def page(*arguments, cwd=None):
    return subprocess.run([CI / "page", *arguments], capture_output=True, text=True, cwd=cwd, check=False)


def follow(text):
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "page.md").write_text(text, encoding="utf-8")
        return page("page.md", "one=bash -c", cwd=folder)


class Page(unittest.TestCase):
    def test_every_block_in_the_guides_is_run_or_marked(self):
        scripts = (CI / "package").read_text() + (CI / "kubernetes/page").read_text()
        tests = (CI.parent / "integrations/snakemake/tests/test_workflows.py").read_text()
        tests += (CI / "installs").read_text()
        recipes = re.search(r"guides=\(([a-z ]+)\)", (CI / "recipes").read_text())[1].split()
        guides = sorted(CI.parent.glob("docs/guides/*.md"))
        self.assertTrue(guides)
        for guide in guides:
            with self.subTest(guide.name):
                listed = page("--list", guide)
                self.assertEqual(listed.returncode, 0, listed.stderr)
                if f'"docs/guides/{guide.name}"' in tests or guide.stem in recipes:
                    continue
                has_setup = (CI / "guides/setups" / guide.stem).exists()
                if not has_setup and f"\n.ci/page docs/guides/{guide.name}" not in scripts:
                    self.assertFalse(listed.stdout, "add the guide to .ci/guides/setups, or mark the block 'not run'")

    def test_stale_or_malformed_blocks_fail(self):
        for text, error in [
            ("```sh\nfalse\ntrue\n```", "page.md:1: `false` exited with 1"),
            ("1. A step:\n   ```sh\n   false\n   ```", "page.md:2: `false`"),
            ("```console\n$ echo new\nold\n```", "The page shows:\nold"),
            ("```console\n$ echo tombolo: no\ntombolo: no\n```", "exited with 0"),
            ("<!-- not run: why -->\n```sh\nexit 2\n```\n```sh\nexit 3\n```", "exited with 3"),
            ("<!-- not run: -->\n```sh\nfalse\n```", "exited with 1"),
            ("<!-- output varies: why -->\n```console\n$ false\n```", "exited with 1"),
            ("<!-- skip: why -->\n", "unknown marker"),
            ("```bash\ntrue\n```", "one of the languages"),
            ("```\ntrue\n```", "one of the languages"),
            ("```console\ntrue\n```", "must start with a prompt"),
        ]:
            with self.subTest(text):
                result = follow(text)
                self.assertEqual(result.returncode, 1)
                self.assertIn(error, result.stderr)

    def test_correct_blocks_pass(self):
        for text in [
            "```sh\ntest a = \\\n  a   # a comment\n```",
            "```console\none$ echo token-7\ntoken-…\n$ test token-… = token-7\n```",
            "```console\n$ echo tombolo: no; false\ntombolo: no\n```",
            "<!-- replace ID: echo 7 -->\n```console\n$ echo ID IDS\n7 IDS\n```",
            "<!-- run: grep text saved -->\n<!-- file: saved -->\n```sh\ntext\n```",
            "<!-- retry: wc -->\n```console\n$ echo >>tries; wc -l <tries\n2\n```",
        ]:
            with self.subTest(text):
                result = follow(text)
                self.assertEqual(result.returncode, 0, result.stderr)
