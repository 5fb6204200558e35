"""Runs the real runner in a temporary project with small stages."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

CI = Path(__file__).resolve().parent.parent
RUN = """. "$(dirname "$0")/lib/runner"
stages first
background_stages beside
stages last
run_stages "$@"
"""


def table(output):
    return dict(
        re.findall(r"^(\S+)(?: \([a-z ]+\))* +(passed|FAILED|excluded|UNFINISHED) +[\d-]+$", output, re.MULTILINE)
    )


class Runner(unittest.TestCase):
    def setUp(self):
        self.root = Path(tempfile.mkdtemp(prefix="a project "))
        self.addCleanup(shutil.rmtree, self.root)
        shutil.copytree(CI / "lib", self.root / ".ci/lib")
        for name in ("cargo", "mirror.py"):
            shutil.copy(CI / name, self.root / ".ci")
        subprocess.run(["git", "init", "--quiet", self.root], check=True)
        (self.root / ".gitignore").write_text("cache\n")
        (self.root / ".ci/stages").mkdir()
        (self.root / ".ci/run").write_text(RUN)
        os.mkfifo(self.root / "fifo")
        for name in ("first", "beside", "last"):
            self.stage(name, f"echo output of {name}")

    def stage(self, name, script, header=""):
        file = self.root / ".ci/stages" / name
        file.write_text(f"#!/usr/bin/env bash\n# A stage\n{header}. .ci/lib/stage\n{script}\n")
        file.chmod(0o755)

    def start(self, *arguments):
        env = {"PATH": os.environ["PATH"], "XDG_CACHE_HOME": str(self.root / "cache")}
        command = ["bash", self.root / ".ci/run", *arguments]
        return subprocess.Popen(command, env=env, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def finish(self, process):
        self.output = process.communicate()[0]
        return process.returncode, table(self.output)

    def ci(self, *arguments):
        return self.finish(self.start(*arguments))

    def test_all_stages_run_and_show_their_output(self):
        self.assertEqual(self.ci(), (0, {"first": "passed", "beside": "passed", "last": "passed"}))
        self.assertEqual(re.findall(r"output of (\w+)", self.output), ["first", "last", "beside"])

    def test_a_failing_command_fails_the_run_and_later_stages_still_run(self):
        self.stage("first", "limited 1 false\ntrue")
        self.assertEqual(self.ci(), (1, {"first": "FAILED", "beside": "passed", "last": "passed"}))

    def test_a_failure_in_the_background_fails_the_run(self):
        self.stage("beside", "false | cat")
        self.assertEqual(self.ci(), (1, {"first": "passed", "beside": "FAILED", "last": "passed"}))

    def test_a_stage_without_a_result_fails_the_run(self):
        self.stage("beside", "kill -KILL $PPID")
        self.assertEqual(self.ci("beside"), (1, {"beside": "UNFINISHED"}))

    def test_background_stages_run_beside_the_later_ones(self):
        self.stage("beside", "echo hello >fifo")
        self.stage("last", "grep hello fifo")
        self.assertEqual(self.ci()[0], 0)

    def test_a_missing_tool_fails_unless_its_stage_is_excluded(self):
        self.stage("last", "PATH=/nowhere need dockerd=docker.io")
        self.assertEqual(self.ci("last"), (1, {"last": "FAILED"}))
        self.assertRegex(self.output, "needs dockerd.*docker.io.*--without last")
        self.assertEqual(self.ci("--without", "last"), (0, {"first": "passed", "beside": "passed", "last": "excluded"}))
        self.assertIn("2 of 3 stages", self.output)

    def test_mistaken_arguments_run_nothing(self):
        for arguments in (["frist"], [""], ["--without"], ["--without=frist"], ["-x"], ["last", "--without=last"]):
            self.assertEqual(self.ci(*arguments), (2, {}), arguments)

    def test_selectors_reach_their_stage_unless_it_runs_completely(self):
        self.stage("first", """printf 'got <%s>\\n' "$@" """, header="# Selectors: any\n")
        self.assertEqual(self.ci("first:a and b", "first:c"), (0, {"first": "passed"}))
        self.assertEqual(re.findall(r"got <(.*)>", self.output), ["a and b", "c"])
        self.assertIn("first (in part)", self.output)
        self.ci("first:c", "first")
        self.assertEqual(re.findall(r"got <(.*)>", self.output), [""])
        for refused in ("first:", "last:c"):
            self.assertEqual(self.ci(refused), (2, {}), refused)

    def test_an_interrupted_run_cleans_up_and_fails(self):
        self.stage("first", "tidy() { touch tidied; }\non_exit tidy\nsh -c 'echo >fifo; exec tail -f /dev/null'")
        process = self.start("first", "last")
        (self.root / "fifo").read_text()
        process.terminate()
        self.assertEqual(self.finish(process), (130, {"first": "UNFINISHED", "last": "UNFINISHED"}))
        self.assertTrue((self.root / "tidied").exists())

    def test_closing_the_output_stops_the_background_stages(self):
        self.stage("beside", "tidy() { touch tidied; }\non_exit tidy\nsh -c 'echo >fifo; exec tail -f /dev/null'")
        self.stage("first", "cat gate")
        os.mkfifo(self.root / "gate")
        (self.root / ".ci/run").write_text(RUN.replace("stages first\n", "").replace("last", "first last"))
        process = self.start()
        (self.root / "fifo").read_text()
        with (self.root / "gate").open("w"):
            process.stdout.close()
        self.assertEqual(process.wait(), 130)
        self.assertTrue((self.root / "tidied").exists())


class Project(unittest.TestCase):
    def test_the_full_set_has_every_stage(self):
        listed = re.findall(r"^  (\S+)", subprocess.check_output([CI / "full", "--help"], text=True), re.MULTILINE)
        self.assertCountEqual(listed, os.listdir(CI / "stages"))
