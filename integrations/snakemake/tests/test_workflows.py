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
    rule("output: '{name}'", "threads: 2", TOOLS, "shell: 'mkfifo /tmp/gate; cat /tmp/gate'")
    with started("a", "b", "c") as process:
        for lender in lenders:
            wait_at_gate(lender, process)
        eventually(lambda: node("job", "list").count("smk-one") >= 3)
        os.killpg(process.pid, signal.SIGINT)
        assert process.wait(PATIENCE) != 0
    eventually(lambda: not any(it.guests() for it in lenders))


def test_a_step_that_would_differ_at_the_provider_fails(node):
    rule("output: 'out'", "params: glob_wildcards('data/{x}').x", "run: shell('echo {params[0]} >out')")
    Path("data").mkdir()
    Path("data/a").touch()
    assert "other values for params" in failure()
    run(*SNAKEMAKE, "--tombolo-send", "data")
    assert Path("out").read_text() == "a\n"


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
    rule("input: 'data/a'", "output: 'out'", "shell: 'touch empty/x; rm empty/x; cat data/a* >out; echo data/* >>out'")
    assert success().count("warning") == 1
    assert Path("out").read_text() == "adata/a data/b\n"


def test_other_differences_from_a_local_run_cause_warnings(node, data, monkeypatch):
    monkeypatch.setenv("SEED", "1")
    command = "find data -type f >out; echo ${{SEED:-0}} >>out"
    rule("input: 'data/a'", "output: 'out'", f"shell: '{command}'\nos.environ['MODE'] = 'strict'")
    said = success()
    assert "('MODE', 'SEED')" in said and "sent in full ('" in said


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


@pytest.mark.parametrize("body", ["shell: {!r}", "run: shell({!r})"])
def test_files_outside_the_working_folder_are_kept(node, body):
    command = "mkdir /data; echo 1 >/data/a; touch -t 200001010000 /data/a /data; echo 2 >../b; echo 3 >/tmp/c"
    rule("output: 'out'", body.format(f"{command}; mktemp; mkdir -p ~/.cache; touch out ~/.cache/x /etc/own"))
    said = success()
    paths = ("/data/a", str(Path.cwd().with_name("b")), "/tmp/c")
    assert repr(tuple(sorted(paths))) in said and "('/etc/own')" in said
    assert [kept(f"outside{it}") for it in paths] == [["1\n"], ["2\n"], ["3\n"]]


def test_common_names_beside_the_working_folder_are_kept(node):
    names = ["tmp", "files", "work", "before", "changes", "survey", "started", "results.tar"]
    command = f"for it in {' '.join(names)}; do mkdir ../$it; echo 1 >../$it/a; done"
    rule("output: touch('out')", TOOLS, f"shell: '{command}'")
    success()
    assert kept(f"outside{Path.cwd().parent}/*/a") == ["1\n"] * len(names)


def test_a_kept_database_has_its_empty_folders(node):
    rule("output: 'out'", TOOLS, "shell: 'mkdir -p /db/locks; touch out /db/table'")
    assert "('/db/table')" in success()
    assert list(Path().glob(".snakemake/tombolo/*.kept/outside/db/locks"))


# Busybox's shell prefers its own tools to those in PATH.
@pytest.mark.parametrize("choose_find", ["true", 'rm /bin/find; ln -sf bash /bin/sh; sh() { bash "$@"; }'])
def test_a_file_that_is_overwritten_with_an_old_date_is_kept(node, choose_find):
    command = "echo 1 >out; touch -t 200001010000 out; /usr/bin/cp -p out /root/a; ln -s /root /tmp/link"
    rule("output: 'out'", TOOLS, f"shell: '{command}'")
    assert "('/tmp/link')" in success(f"--precommand={choose_find}; touch -t 200001010000 /root/a /root /")
    assert kept("outside/root/a") == ["1\n"]


def test_an_outside_path_in_the_config_causes_a_warning(node):
    rule("output: touch('out')", "run: print(config['data'])")
    assert f"('{ROOT}')" in success("--config", f"data={ROOT}")


@pytest.mark.parametrize("sheet", ["sample,folder\r\na,{}\r\n", '{{"a":"{}/READ*"}}', "file://{}"])
def test_an_outside_path_in_a_sample_sheet_causes_a_warning(node, sheet):
    Path("samples").write_text(sheet.format(ROOT))
    rule("input: 'samples'", "output: 'out'", "shell: 'cat {input} >out'")
    assert f"('{ROOT}')" in success()


def test_text_that_only_looks_like_an_outside_path_causes_no_warning(node):
    Path("page").write_text('<root><a href="/home">../css/a.css ../../b /home/nobody/a.bam ~/~/A</a></root>')
    rule("input: 'page'", "output: 'out'", "shell: 'sed s:/home/old/data:x: page >out'")
    assert "warning" not in success()


def test_an_outside_path_in_a_sent_variable_causes_a_warning(node, monkeypatch):
    monkeypatch.setenv("GENOMES", f"/missing:{ROOT}")
    rule("output: 'out'", "shell: 'env >out'")
    assert f"('{ROOT}')" in success("--envvars", "GENOMES")


def test_an_outside_path_with_a_computed_part_causes_a_warning(node):
    rule("output: 'out'", f"shell: 'printf {ROOT}/runs/2026/%s a >out'")
    said = success()
    assert f"('{ROOT}')" in said and "see only the files of their image" in said


def test_every_user_can_write_temporary_files(node):
    rule("output: 'out'", TOOLS, "shell: 'stat -c %a $TMPDIR >out'")
    assert "warning" not in success()
    assert Path("out").read_text() == "1777\n"


@pytest.mark.parametrize("body", ["shell: 'echo {params}'", "run: print(params)"])
def test_a_pattern_outside_the_working_folder_causes_a_warning(node, body):
    rule("output: touch('out')", f"params: '{ROOT}/READ*'", body)
    assert f"('{ROOT}')" in success()


def test_a_search_by_any_program_causes_a_warning(node, data):
    rule(
        "input: 'data/a'",
        "output: 'out'",
        "run: Path('out').write_text(str([it.is_symlink() for it in os.scandir('data')]))",
    )
    assert re.search("warning: .* sent in full .*'data'", success())


def test_variables_paths_and_values_that_stay_behind_are_named(node, data, monkeypatch):
    monkeypatch.setenv("AAA_SEED", "1")
    rule("output: 'out'", f"run: shell('[ -e {ROOT} ] || touch out'); list(numbers)\nnumbers = (it for it in [1])")
    said = success()
    assert "AAA_SEED" in said and f"('{ROOT}')" in said and "('numbers')" in said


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
    assert "would overwrite" in failure("--force")
    assert Path("runs").read_text() == "mine" and kept("runs") == ["1\n"]


def test_a_repeated_step_sees_that_its_index_is_stale(node, data):
    command = "if [ ! -e index -o data/a -nt index ]; then cat data/a >index; fi; cat index >out"
    rule("input: 'data/a'", "output: 'out'", TOOLS, f"shell: '{command}'")
    success()
    Path("data/a").write_text("new")
    success()
    assert Path("out").read_text() == "new"


@pytest.mark.parametrize("line", ["{output}", "a"])
def test_steps_can_share_an_undeclared_folder_but_not_a_file(node, line):
    rule("output: '{x}'", TOOLS, f"shell: 'mkdir -p plots; touch {{output}} plots/{{output}}; echo {line} >>plots/log'")
    success("a")
    assert "('plots/log')" in failure("b")
    assert sorted(os.listdir("plots")) == ["a", "b", "log"]
    assert Path("plots/log").read_text() == "a\n" and kept("plots/log") and not Path("b").exists()


@pytest.mark.parametrize(
    "command, advice",
    [
        ("chmod +x data/a", "chmod yourself"),
        ("chmod a-w data/a", "chmod yourself"),
        ("ln -s . loop", "('loop')"),
        ("cat data/b", "`output:` of any rule"),
    ],
)
def test_a_step_that_would_differ_fails_with_advice(node, data, command, advice):
    rule("input: 'data/a'", "output: 'out'", TOOLS, f"shell: '{command}; touch out'")
    assert advice in failure()


def test_undeclared_code_is_kept_aside(node):
    names = [".profile", "yaml.py", "profiles/default/config.yaml", "clone/.git/config"]
    command = f"mkdir -p profiles/default clone/.git; touch out {' '.join(names)}"
    rule("output: 'out'", TOOLS, f"shell: '{command}'")
    said = success()
    assert all(it in said and kept(it) and not Path(it).exists() for it in names)


@pytest.mark.parametrize("command, copies", [("printf z >data/a", ["z"]), ("rm data/a", []), ("rm -r data", [])])
def test_a_step_that_changes_its_input_fails(node, data, command, copies):
    rule("input: 'data/a'", "output: 'out'", TOOLS, f"shell: '{command}; touch out'")
    assert "changed or deleted its input ('data/a')" in failure()
    assert Path("data/a").read_text() == "a" and kept("data/a") == copies and not Path("out").exists()


@pytest.mark.parametrize("command", ["cat .settings || true", "rm .settings"])
def test_a_step_that_uses_an_unsent_hidden_file_fails(node, command):
    Path(".settings").touch()
    rule("output: 'out'", TOOLS, f"shell: '{command}; touch out'")
    assert "weren't sent ('.settings')" in failure()


@pytest.mark.parametrize("body", ["shell: 'python3 scripts/a.py'", "script: 'scripts/a.py'", "run:\n        CODE"])
def test_variables_and_searches_in_scripts_cause_warnings(node, data, monkeypatch, body):
    monkeypatch.setenv("SEED", "1")
    code = "import os; os.environ.get('SEED'); os.system('find data -type f >out')"
    Path("scripts").mkdir()
    Path("scripts/a.py").write_text(code)
    rule("input: 'data/a'", "output: 'out'", body.replace("CODE", code))
    said = success()
    assert "('SEED')" in said and "sent in full ('" in said


def test_paths_of_this_machine_are_translated(node, data):
    rule("input: workflow.source_path('data/a')", "output: 'out'", "shell: 'cat {input} >out'")
    success()
    rule("input: 'out'", "output: 'copy'", "params: os.path.abspath('out')", "shell: 'cat {params} >copy || true'")
    success()
    assert Path("copy").read_text() == "a"


def test_parameters_and_resources_are_compared_one_by_one(node, data):
    count = "len(glob_wildcards('data/{x}').x)"
    params = f"params: type('Own', (), dict(count={count}))(), lambda wildcards, resources: resources.tmpdir"
    rule("output: 'out'", params, f"resources: parts={count}", "shell: 'echo {params} {resources.parts} >out'")
    assert "other values for params[0], resources.parts" in failure()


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
    assert "needs Snakemake in its image" in failure()


@pytest.mark.parametrize("resource, reason", [("gpu=9", "GPU"), ("mem='9TB'", "memory"), ("disk_mb=10**8", "storage")])
def test_a_step_that_fits_nowhere_fails_with_the_reason(node, resource, reason):
    rule("output: 'out'", f"resources: {resource}", TOOLS, "shell: 'touch out'")
    said = failure("--tombolo-wait=5s", "--quiet")
    assert reason in said and "code 125" in said and "adjust the rule's" in said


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
    node("delete", re.findall(r"`tombolo delete (\S+)`", capfd.readouterr().err)[0])
