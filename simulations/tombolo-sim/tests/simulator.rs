//! The output and exit codes of `tombolo sim`, for people and for programs.

use std::{
    fs,
    io::{Read as _, Write as _},
    path::Path,
    process::{Command, Output, Stdio},
};

use serde_json::Value;

/// A small scenario in which each intent must run, end or be refused within `stated`.
fn scenario(stated: &str) -> String {
    format!(
        r#"# A small town.
        length = "30s"
        quiet = "1m"
        settings = {{ contract = {{ lease = "6s", activate-within = "4s" }}, vfabric = {{ grace = "1s" }} }}
        domains = [{{ name = "town", nodes = 5, offering = 0.5 }}]
        load = [{{ per-second = 0.5, cpu = "100m", memory = "16Mi", term = "30s", lives = "20s" }}]
        hold = {{ stated-within = "{stated}" }}"#
    )
}

fn sim(dir: &Path, args: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tombolo-sim"));
    command.current_dir(dir).args(args.split_whitespace()).output().unwrap()
}

/// Runs a simulation, and returns its exit code and JSON output.
fn json(dir: &Path, args: &str) -> (Option<i32>, Value) {
    let output = sim(dir, &format!("{args} --json"));
    let value = serde_json::from_slice(&output.stdout);
    (output.status.code(), value.unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr))))
}

#[test]
fn tombolo_starts_the_simulator_with_its_own_arguments() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("sim"), scenario("20s")).unwrap();
    let mut command = Command::new(crate::tombolo());
    // Cargo sets this variable for tests, too. With it, `tombolo sim` builds the simulator, as after `cargo run`.
    command.current_dir(dir.path()).env_remove("CARGO_MANIFEST_DIR");
    command.args(["--json", "--data-dir", "sim", "sim", "-", "--seed", "3"]);
    let output = command.stdin(fs::File::open(dir.path().join("sim")).unwrap()).output().unwrap();
    let run: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), run["seed"].as_u64()), (Some(0), Some(3)), "{run:#}");
}

#[test]
fn a_run_without_violations_succeeds_with_all_documented_fields() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("town.toml"), scenario("20s")).unwrap();
    let (code, run) = json(dir.path(), "town.toml --seed 3 --trace trace.txt --report out");
    assert_eq!(code, Some(0));
    for field in
        ["scenario", "seed", "nodes", "virtualS", "wallS", "events", "traceHash", "violations", "intents", "command"]
    {
        assert!(!run[field].is_null(), "{field}");
    }
    assert_eq!(
        (run["scenario"].as_str(), run["seed"].as_u64(), run["nodes"].as_u64()),
        (Some("town"), Some(3), Some(6))
    );
    let intents = &run["intents"];
    let parts = ["running", "refused", "failed"].map(|part| intents[part].as_u64().unwrap());
    assert_eq!(intents["total"].as_u64(), Some(parts.iter().sum()));
    for file in ["trace.txt", "out/index.html", "out/report.json"] {
        assert!(fs::metadata(dir.path().join(file)).unwrap().len() > 100, "{file}");
    }
    // Writing a trace does not change the run, and a search repeats it.
    assert_eq!(json(dir.path(), "town.toml --seed 3").1["traceHash"], run["traceHash"]);
    let (code, search) = json(dir.path(), "town.toml --seed 3 --seeds 3");
    assert_eq!((code, search["passed"].as_u64(), search.get("failed")), (Some(0), Some(3), None));
}

#[test]
fn a_failed_run_is_reduced_and_the_printed_command_repeats_it() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("town.toml"), scenario("1ms")).unwrap();
    let (code, search) = json(dir.path(), "town.toml --seeds 4");
    assert_eq!((code, search["seeds"].as_u64()), (Some(1), Some(4)));
    let failed = &search["failed"];
    let smaller = &search["smaller"];
    assert!(smaller["intents"]["total"].as_u64() < failed["intents"]["total"].as_u64());
    let command = search["command"].as_str().unwrap();
    let (code, repeated) = json(dir.path(), command.strip_prefix("tombolo sim ").unwrap());
    assert_eq!(code, Some(1));
    assert_eq!((&repeated["violations"], &repeated["traceHash"]), (&smaller["violations"], &smaller["traceHash"]));
    // The output for people has the same command.
    let output = sim(dir.path(), "town.toml --seeds 4");
    assert!(String::from_utf8_lossy(&output.stdout).contains(command));
    assert!(String::from_utf8_lossy(&output.stderr).contains("town failed for seed"));
}

#[test]
fn a_scenario_is_read_in_the_encoding_of_its_file_and_up_to_a_limit() {
    let dir = tempfile::tempdir().unwrap();
    let saved_on_windows = format!("\u{feff}{}", scenario("20s").replace('\n', "\r\n"));
    let utf_16 = |order: fn(u16) -> [u8; 2]| -> Vec<u8> { saved_on_windows.encode_utf16().flat_map(order).collect() };
    for bytes in [saved_on_windows.as_bytes(), &utf_16(u16::to_le_bytes), &utf_16(u16::to_be_bytes)] {
        fs::write(dir.path().join("town.toml"), bytes).unwrap();
        assert_eq!(json(dir.path(), "town.toml").0, Some(0));
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_tombolo-sim"));
    let mut child = command.arg("-").stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    // The simulator closes its standard input at the limit.
    let _ = child.stdin.take().unwrap().write_all(&vec![b'#'; 3 << 20]);
    let output = child.wait_with_output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("standard input"), "{stderr}");
    assert!(stderr.contains("exceeds the limit"), "{stderr}");
    assert_eq!(output.status.code(), Some(2));
}

#[test]
fn closed_output_ends_the_simulator_quietly() {
    for args in [&["--list"][..], &["quiet-city", "--text"]] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tombolo-sim"));
        let mut child = command.args(args).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        drop(child.stdout.take());
        let mut stderr = String::new();
        child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
        assert_eq!((child.wait().unwrap().code(), stderr.as_str()), (Some(0), ""), "{args:?}");
    }
}

#[test]
fn usage_errors_explain_the_mistake() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("bad.toml"), "# Bad.\nlength = \"5m\"\n[[domians]]\nname = \"a\"\n").unwrap();
    for (args, expected) in [
        ("quite-city", "did you mean 'quiet-city'?"),
        ("bad.toml", "line 3"),
        ("none.toml", "cannot read none.toml"),
        ("quiet-city --acts 3-1", "not a list of numbers"),
        ("quiet-city --seeds 0", "0 is not in"),
        ("quiet-city --seeds 2 --trace t", "cannot be used with"),
    ] {
        let output = sim(dir.path(), args);
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{args}: {stderr}");
        assert!(stderr.contains(expected), "{args}: {stderr}");
    }
}

#[test]
fn the_shipped_scenarios_are_listed_with_their_stories_and_their_texts_can_be_had() {
    let dir = tempfile::tempdir().unwrap();
    let (code, list) = json(dir.path(), "");
    let list = list.as_array().unwrap();
    assert!(code == Some(0));
    assert!(list.len() >= 14);
    assert!(list.iter().all(|scenario| scenario["story"].as_str().is_some_and(|story| story.ends_with('.'))));
    let text = sim(dir.path(), "quiet-city --text");
    fs::write(dir.path().join("mine.toml"), text.stdout).unwrap();
    let (code, run) = json(dir.path(), "mine.toml --for 20s");
    assert_eq!((code, run["scenario"].as_str()), (Some(0), Some("mine")));
}

#[test]
fn a_job_trace_is_read_from_the_folder_of_its_scenario() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name, text: &str| fs::write(dir.path().join("site").join(name), text).unwrap();
    fs::create_dir(dir.path().join("site")).unwrap();
    write("town.toml", "length = '1m'\ndomains = [{ name = 'town', nodes = 1 }]\nreplay = { file = 'jobs.csv' }");
    let assert_refused = |flags: &str, error: &str| {
        let output = sim(dir.path(), &format!("site/town.toml {flags}"));
        assert!(output.status.code() == Some(2), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(error), "{output:?}");
    };
    assert_refused("", "cannot replay site/jobs.csv");
    write("jobs.csv", "submitted,group,gpus,seconds\n0,city,1,5");
    assert_refused("", "line 2 of the job trace");
    write("jobs.csv", "submitted,group,gpus,seconds\n0,town,1,5");
    assert_refused("--seeds 2", "--seeds doesn't work");
    assert_refused("--on processes", "leave out --on");
    let (code, replay) = json(dir.path(), "site/town.toml");
    assert_eq!((code, replay["shared"]["jobs"][0]["succeeded"].as_bool()), (Some(0), Some(true)), "{replay:#}");
}
