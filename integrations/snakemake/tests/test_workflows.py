"""Real workflows, through Snakemake's command line."""

import os
import re
import shutil
import signal
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest
from lab.commands import PATIENCE, ROOT, attempt, eventually, run

SNAKEMAKE = ["snakemake", "--executor=tombolo", "--jobs=3", "--container-image=lab/snakemake:1"]
TOOLS = "container: 'docker://lab/tools:1'"


def rule(*lines):
    Path("Snakefile").write_text("\n    ".join(["rule one:", *lines]) + "\n")


def failure(*arguments):
    result = attempt(*SNAKEMAKE, *arguments)
    print(result.stderr)
    assert result.returncode == 1
    return result.stdout + result.stderr


def success(*arguments):
    result = attempt(*SNAKEMAKE, *arguments)
    assert result.returncode == 0, result.stderr
    return result.stderr


@contextmanager
def started(*arguments):
    with subprocess.Popen([*SNAKEMAKE, *arguments], start_new_session=True) as process:
        try:
            yield process
        finally:
            process.send_signal(signal.SIGINT)


def wait_at_gate(lender, process):
    eventually(lambda: process.poll() or (len(lender.guests()) == 1 and lender.in_guest("ls /tmp/gate")))
    assert process.poll() is None


def contents(folder):
    paths = [it for it in folder.rglob("*") if ".snakemake" not in it.parts]
    return {str(it.relative_to(folder)): (it.stat().st_mode, it.is_file() and it.read_bytes()) for it in paths}


def test_twenty_steps_give_the_files_of_a_local_run_although_a_lender_pauses(node, lenders, folder, capfd, request):
    ben, carla = lenders
    local, config = folder.with_name("local"), ["--config", "note=it's $HOME"]
    for target in (local, folder):
        shutil.copytree(Path(__file__).with_name("twenty"), target, dirs_exist_ok=True)
    run("snakemake", "--cores=2", "--force-use-threads", *config, cwd=local)
    with started(*config) as process:
        for lender in lenders:
            wait_at_gate(lender, process)
        request.addfinalizer(lambda: ben("lend", "--resume"))
        ben("lend", "--pause")
        # Carla runs her own step, and then the one that Ben has interrupted.
        for _ in range(2):
            wait_at_gate(carla, process)
            carla.in_guest("exec 3>/tmp/gate; rm /tmp/gate")
        ben("lend", "--resume")
        assert process.wait(4 * PATIENCE) == 0
    said = capfd.readouterr().err
    assert "21 of 21 steps" in said and "warning:" not in said
    assert contents(folder) == contents(local)
    assert "Nothing to be done" in attempt(*SNAKEMAKE, *config).stderr


def test_a_failed_step_leaves_its_log_but_no_output(node):
    rule("output: 'out'", "log: 'my log'", TOOLS, "shell: 'echo $((6*7))nd >{log:q}; touch out; (exit 3) | cat'")
    Path("out").write_text("stale")
    said = failure("--force", "--show-failed-logs")
    assert "exited with code 3" in said and "42nd" in said
    assert Path("my log").read_text() == "42nd\n"
    assert not Path("out").exists()


def test_an_earlier_output_does_not_pass_for_a_new_one(node):
    rule("output: 'out'", TOOLS, "shell: 'true'")
    Path("out").write_text("stale")
    assert "hasn't written 'out'" in failure("--force", "--tombolo-send", "out")


def test_ctrl_c_removes_running_and_waiting_jobs(node, lenders):
    own_job = "resources: mem_mb=lambda wildcards: 300 + ord(wildcards.name)"
    rule("output: '{name}'", "threads: 2", own_job, TOOLS, "shell: 'mkfifo /tmp/gate; cat /tmp/gate'")
    with started("a", "b", "c") as process:
        for lender in lenders:
            wait_at_gate(lender, process)
        eventually(lambda: node("job", "list").count("smk-one") >= 3)
        os.killpg(process.pid, signal.SIGINT)
        assert process.wait(PATIENCE) != 0
    eventually(lambda: not any(it.guests() for it in lenders))


def test_a_step_gets_the_values_of_this_machine(node, data):
    names = "sorted(glob_wildcards('data/{x}').x)"
    params = f"params: {names}, lambda wildcards, resources: resources.tmpdir, type('Own', (), dict(n=7))()"
    body = "shell('echo {params[0]} {resources.parts} {NAMES} {params[2].n} >out; test -d {params[1]}')"
    rule("output: 'out'", params, f"resources: parts=len({names})", f"run: {body}\nNAMES = {names}")
    success()
    assert Path("out").read_text() == "a b 2 a b 7\n"


def test_a_set_has_the_same_order_as_on_this_machine(node):
    body = "assert list(NAMES['all']) == params[0]; shell('touch out')"
    rule("output: 'out'", "params: list(NAMES['all'])", f"run: {body}")
    Path("Snakefile").write_text("NAMES = dict(all=set('abcdefghijklmnop'))\n" + Path("Snakefile").read_text())
    success()


def test_only_this_machine_retries_a_step(node):
    memory = "resources: mem_mb=lambda wildcards, attempt: 300 * attempt"
    rule("output: 'out'", "retries: 1", memory, "run: print('has', resources.mem_mb, flush=True); raise ValueError()")
    assert re.findall(r"(?m)^has (\d+)", failure()) == ["300", "600"]


def test_the_members_of_a_group_can_share_pipes_and_services(node):
    shutil.copy(Path(__file__).with_name("group.smk"), "Snakefile")
    success("--jobs=4")
    assert Path("out").read_text() == "PIPED\nserved\n"


def test_an_empty_output_fails_if_the_rule_ensures_otherwise(node):
    rule("output: ensure('out', non_empty=True)", TOOLS, "shell: 'touch out'")
    assert "empty" in failure()
    assert not Path("out").exists()


def test_the_stray_files_of_a_shadowed_step_stay_behind(node, data):
    rule("output: 'out'", "shadow: 'minimal'", TOOLS, "shell: 'mkdir data; touch out stray'")
    success()
    assert not Path("stray").exists()


def test_the_cache_between_workflows_is_refused(tmp_path, monkeypatch):
    monkeypatch.setenv("SNAKEMAKE_OUTPUT_CACHE", str(tmp_path))
    rule("output: 'out'", "cache: True", "shell: 'touch out'")
    assert "omit --cache" in failure("--cache")


@pytest.fixture
def data():
    Path("data").mkdir()
    for name in "ab":
        Path("data", name).write_text(name)


@pytest.mark.parametrize(
    "lines, path",
    [
        (["input: 'data/a'", "shell: 'cat data/* >out'"], "data/b"),
        (["shell: 'if [ -f data/b ]; then echo yes; fi >out'"], "data"),
        (["run: Path('out').write_text(str(list(Path('data').glob('*'))))"], "data"),
    ],
)
def test_a_step_that_uses_an_unsent_file_fails(node, data, lines, path):
    rule("output: 'out'", *lines)
    assert f"weren't sent ('{path}')" in failure()
    assert not Path("out").exists()


def test_unsent_files_do_not_disturb_other_steps(node, data):
    Path("empty").mkdir()
    command = "touch empty/x; rm empty/x; cat data/a* >out; echo data/* >>out; ls -l data >/dev/null"
    rule("input: 'data/a'", "output: 'out'", f"shell: '{command}'")
    assert "warning" not in success()
    assert Path("out").read_text() == "adata/a data/b\n"


def test_a_variable_that_the_snakefile_sets_causes_a_warning(node):
    rule("output: touch('out')", TOOLS, "shell: 'true'\nos.environ['MODE'] = 'strict'")
    assert "aren't sent ('MODE')" in success()


def test_a_broken_link_in_a_result_is_left_out(node):
    rule("output: directory('out')", TOOLS, "shell: 'mkdir out; touch out/a; ln -s gone out/b'")
    assert "left out the broken link ./out/b" in success()
    assert sorted(os.listdir("out")) == [".snakemake_timestamp", "a"]


def kept(name):
    return [it.read_text() for it in Path(".snakemake/tombolo").glob(f"*.kept/{name}")]


@pytest.mark.parametrize("body", ["shell: {!r}", "run: shell({!r})"])
def test_undeclared_files_come_back_as_in_a_local_run(node, data, folder, body):
    command = "cp -p data/a data/a.bai; mkdir -p plots/empty; echo 1 >plots/.x; echo 2 >'-a\n*'; touch data/a out"
    rule("input: 'data/a'", "output: 'out'", body.format(command))
    run("git", "init")
    local = shutil.copytree(folder, folder.with_name("local"))
    run("snakemake", "--cores=1", cwd=local)
    said = success()
    assert contents(folder) == contents(local)
    assert "warning" not in said


def test_every_user_can_write_temporary_files(node):
    rule("output: 'out'", TOOLS, "shell: 'stat -c %a $TMPDIR >out'")
    assert "warning" not in success()
    assert Path("out").read_text() == "1777\n"


def test_undeclared_files_of_a_failed_step_come_back(node):
    rule("output: 'out'", TOOLS, "shell: 'echo why >crash.log; touch out; false'")
    failure()
    assert Path("crash.log").read_text() == "why\n" and not Path("out").exists()


def test_a_repeated_step_gets_its_undeclared_files_unless_the_user_has_changed_them(node, data):
    command = "/usr/bin/cp data/a copy; echo 1 >>runs; rm -r old || (mkdir old; touch old/x); touch out"
    rule("input: 'data/a'", "output: 'out'", TOOLS, f"shell: '{command}'")
    success()
    assert "warning" not in success("--force")
    assert Path("runs").read_text() == "1\n1\n" and not Path("old").exists()
    Path("runs").write_text("mine")
    assert "would overwrite" in success("--force")
    assert Path("runs").read_text() == "mine" and kept("runs") == ["1\n"]


def test_a_repeated_step_sees_that_its_index_is_stale(node, data):
    command = "if [ ! -e index -o data/a -nt index ]; then cat data/a >index; fi; cat index >out"
    rule("input: 'data/a'", "output: 'out'", TOOLS, f"shell: '{command}'")
    success()
    Path("data/a").write_text("new")
    success()
    assert Path("out").read_text() == "new"


def test_a_step_gets_the_small_undeclared_files_of_earlier_steps(node):
    command = "mkdir -p plots; touch plots/{output}; echo {output} >>log; find plots -type f | sort >{output}"
    rule("output: '{x}'", TOOLS, f"shell: '{command}'")
    success("a")
    assert "warning" not in success("b")
    assert Path("b").read_text() == "plots/a\nplots/b\n"
    assert Path("log").read_text() == "a\nb\n"


def test_a_large_undeclared_file_is_not_sent_to_other_steps(node):
    rule("output: touch('{x}')", TOOLS, "shell: 'test -e index || head -c 17000000 /dev/zero >index'")
    success("a")
    assert "would overwrite others ('index')" in success("b")


@pytest.mark.parametrize("command, warning", [("chmod +x data/a", "input ('data/a')"), ("ln -s . loop", "('loop')")])
def test_a_change_that_cannot_come_back_causes_a_warning(node, data, command, warning):
    rule("input: 'data/a'", "output: 'out'", TOOLS, f"shell: '{command}; touch out'")
    assert warning in success()


def test_undeclared_code_is_kept_aside(node):
    names = [".profile", "yaml.py", "profiles/default/config.yaml", "clone/.git/config"]
    command = f"mkdir -p profiles/default clone/.git; touch out {' '.join(names)}"
    rule("output: 'out'", TOOLS, f"shell: '{command}'")
    said = success()
    assert all(it in said and kept(it) and not Path(it).exists() for it in names)


@pytest.mark.parametrize("command, copies", [("printf z >data/a", ["z"]), ("rm data/a", []), ("rm -r data", [])])
def test_a_step_cannot_change_its_input(node, data, command, copies):
    rule("input: 'data/a'", "output: 'out'", TOOLS, f"shell: '{command}; touch out'")
    assert "changed or deleted its input ('data/a')" in success()
    assert Path("data/a").read_text() == "a" and kept("data/a") == copies


def test_a_step_that_uses_an_unsent_hidden_file_fails(node):
    Path(".settings").touch()
    rule("output: 'out'", TOOLS, "shell: 'cat .settings || true; touch out'")
    assert "weren't sent ('.settings')" in failure()


def test_paths_of_this_machine_are_translated(node, data):
    rule("output: 'first'", "params: workflow.source_path('data/b')", "run: shell('cat {params} >first')")
    success()
    assert Path("first").read_text() == "b"
    rule("input: workflow.source_path('data/a')", "output: 'out'", "shell: 'cat {input} >out'")
    success()
    rule("input: 'out'", "output: 'copy'", "params: os.path.abspath('out')", "shell: 'cat {params} >copy || true'")
    success()
    assert Path("copy").read_text() == "a"


def test_a_folder_of_logs_keeps_its_other_files(node, data):
    rule("output: 'out'", "log: 'data'", "shell: 'mkdir -p data; touch out data/c'")
    success()
    assert sorted(os.listdir("data")) == ["a", "b", "c"]


def test_incomplete_outputs_are_kept_on_request(node):
    rule("output: 'out', 'missing'", "shell: 'echo half >out; false'")
    failure("--keep-incomplete")
    assert Path("out").read_text() == "half\n"


def test_a_snakefile_outside_the_working_folder_is_refused_at_once():
    rule("output: 'out'", "run: pass")
    assert "omit --directory" in failure("--directory=elsewhere")


def test_python_code_needs_snakemake_in_the_image(node):
    rule("output: 'out'", TOOLS, "run: pass")
    assert "needs Snakemake: pass `--sdm conda`" in failure()


@pytest.mark.parametrize("resource, reason", [("gpu=9", "GPU"), ("mem='9TB'", "memory"), ("disk_mb=10**8", "storage")])
def test_a_step_that_fits_nowhere_fails_with_the_reason(node, resource, reason):
    rule("output: 'out'", f"resources: {resource}", TOOLS, "shell: 'touch out'")
    said = failure("--tombolo-wait=5s", "--quiet")
    assert reason in said and "code 125" in said and "check the rule's" in said


def test_the_kind_of_a_gpu_becomes_a_filter(node):
    rule("output: 'out'", "resources: gpu=1, gpu_manufacturer='matrox'", TOOLS, "shell: 'touch out'")
    assert "nvidia, amd or intel" in failure("--tombolo-wait=5s")


@pytest.mark.parametrize(
    "line, remedy",
    [
        ("input: '/bin/sh'", "link it into that folder"),
        ("output: '../out'", "link it into that folder"),
        ("output: update('out')", "localrule"),
        ("container: 'tools.sif'", "docker://"),
        ("output: 'out'", "tombolo node start"),
    ],
)
def test_what_cannot_work_is_refused_before_any_step_runs(line, remedy):
    rule(line, "shell: 'true'")
    said = failure()
    assert remedy in said and "Execute" not in said


def test_the_guide_is_right(node, lenders):
    lenders[0].engine("tag", "lab/tools:1", "debian:12")
    run(ROOT / ".ci/page", ROOT / "docs/guides/snakemake.md", "laptop=bash -c")


def test_python_code_can_collect_the_results_of_a_checkpoint(node):
    shutil.copy(Path(__file__).with_name("checkpoint.smk"), "Snakefile")
    run(*SNAKEMAKE, "--default-resources", env=os.environ | {"WORD": "it's {} $x"})
    assert Path("joined").read_text() == "a\nb\nit's {} $x 1000\n"
    assert Path("benchmark.tsv").exists()


def test_snakemake_ends_if_the_node_stops(node, lenders, capfd):
    rule("output: 'out'", TOOLS, "shell: 'mkfifo /tmp/gate; cat /tmp/gate'")
    with started("--tombolo-where=domain=carla", "--tombolo-wait=30s") as process:
        wait_at_gate(lenders[1], process)
        node("node", "stop")
        try:
            assert process.wait(PATIENCE) == 1
        finally:
            node("node", "start")
    node(*re.findall(r"`tombolo (delete .*?)`", capfd.readouterr().err)[0].split())


def test_folders_follow_the_rules_for_what_is_sent(node):
    Path("config").mkdir()
    for name in ("config/.env", "config/patients.csv", "config/samples.csv", "config/named.sh"):
        Path(name).write_text(f"{name}\n")
    Path(".tomboloignore").write_text("patients.csv\n*.sh\n")
    rule("input: 'config/named.sh'", "output: 'out'", TOOLS, "shell: 'find config -type f -exec cat {{}} + >out'")
    assert "\n!/.env\n" in failure()
    Path("config/.tomboloignore").write_text("/.env\n")
    success()
    assert sorted(Path("out").read_text().split()) == ["config/named.sh", "config/samples.csv"]


@pytest.mark.parametrize("targets", ["a", "ab"])
def test_the_user_is_not_told_that_she_can_close_her_laptop(fake_tombolo, targets):
    advice = "your lab's node, vm, has the job and its files, so you can close your laptop"
    fake_tombolo(f'printf 50%%; echo "${{3#--name=}}: {advice}"; echo done; exit 1')
    rule("output: '{x}'", "shell: 'true'")
    said = failure(*targets)
    assert "laptop" not in said
    assert "50%\ndone\n" in said
