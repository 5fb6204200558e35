//! What a result says about the end of its task.

use super::*;

fn run(script: &str, brief: Brief) -> (Option<Cause>, BTreeMap<String, String>) {
    let worker = Worker::start(script);
    let (mut customer, _) = worker.connect(brief);
    customer.plan(&[1], Share::default());
    let (outcome, files) = customer.result();
    (outcome.end.failure, files)
}

#[test]
fn program_can_save_its_work_at_the_time_limit_even_if_its_shell_exits_first() {
    let program = "trap 'while kill -0 $PPID; do :; done; echo saved >out/state; exit' TERM; sleep 600 & wait";
    let script = format!("sh 2>/dev/null <<'END'\n{program}\nEND\necho never");
    let (failure, found) = run(&script, Brief { time: Some(Span::secs(3)), ..brief(&["out"]) });
    assert_eq!((failure, found), (Some(Cause::TimeLimit), files(&[("files/out/state", "saved\n")])));
}

#[test]
fn signals_and_killed_background_processes_are_named() {
    let (failure, found) = run("kill -BUS $$", brief(&["out"]));
    assert!(failure == Some(Cause::Exited(135)) && found["stderr"].contains("SIGBUS"), "{found:?}");
    let (failure, found) = run("sleep 600 &", brief(&[]));
    assert!(failure.is_none() && found["stderr"].contains("still running"), "{found:?}");
}

#[test]
fn script_that_cannot_start_is_explained() {
    let script = tempfile::NamedTempFile::new().unwrap();
    for (text, cause) in [("#!/bin/sh\r\necho\r\n", "CRLF"), ("#!/opt/python\n", "interpreter, /opt/python")] {
        fs::write(&script, text).unwrap();
        assert!(diagnosis::not_started(script.path(), &io::ErrorKind::NotFound.into()).contains(cause));
    }
}
