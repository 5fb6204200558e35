//! What a result says about the end of its task.

use super::*;

fn run(script: &str, brief: Brief) -> (Option<Cause>, BTreeMap<String, String>) {
    let worker = Worker::start(script);
    let (mut borrower, _) = worker.connect(brief);
    borrower.plan(&[1], Share::default());
    let (outcome, files) = borrower.result();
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
    assert!(failure == Some(Cause::Exited(135)), "{found:?}");
    assert!(found["stderr"].contains("SIGBUS"), "{found:?}");
    let (failure, found) = run("sleep 600 &", brief(&[]));
    assert_eq!(failure, Some(Cause::Exited(1)), "{found:?}");
    assert!(found["stderr"].contains("still running"), "{found:?}");
}

#[test]
fn background_work_finishes_beside_an_idle_server() {
    let server = "python3 -c 'import signal, socket; s = socket.create_server((\"127.0.0.1\", 0)); signal.pause()'";
    let script = format!("{server} | cat & (sleep 2; echo done >out/late) &");
    assert_eq!(run(&script, brief(&["out"])), (None, files(&[("files/out/late", "done\n")])));
}

#[test]
fn setup_runs_in_the_shell_that_it_was_written_for() {
    for (line, shell) in [("", "sh\n"), (bash::SETUP_LINE, "bash\n")] {
        let setup = Some(format!("{line}echo $0 >shell"));
        assert_eq!(run("cat shell", Brief { setup, ..brief(&["out"]) }).1["stdout"], shell);
    }
}

#[test]
fn script_that_cannot_start_is_explained() {
    let script = tempfile::NamedTempFile::new().unwrap();
    for (text, cause) in [("#!/bin/sh\r\necho\r\n", "CRLF"), ("#!/opt/python\n", "interpreter, /opt/python")] {
        fs::write(&script, text).unwrap();
        assert!(diagnosis::not_started(script.path(), &io::ErrorKind::NotFound.into()).contains(cause));
    }
}

/// Starts a script that saves its state at SIGTERM, and waits until it is ready for that.
fn training() -> (Worker, Borrower) {
    let saving = "echo best >out/model; echo 7 >$TOMBOLO_CHECKPOINT/epoch; exit";
    let worker = Worker::start(&format!("trap '{saving}' TERM; sh -c 'echo ready; exec sleep 600' & wait"));
    let (mut borrower, _) = worker.connect(brief(&["out"]));
    borrower.plan(&[1], Share::default());
    borrower.wait_for_start(1);
    worker.wait_for_output(1);
    (worker, borrower)
}

#[test]
fn interrupted_task_hands_over_its_work_and_can_run_again() {
    let (worker, mut borrower) = training();
    write(&mut borrower.0, &Order::Plan(Assignment { interrupts: true, ..Assignment::default() })).unwrap();
    let (outcome, found) = borrower.result();
    assert!(outcome.details.is_interrupted);
    assert!(outcome.end.failure == Some(Cause::Lost));
    assert_eq!(found, files(&[("stdout", "ready\n"), ("files/out/model", "best\n")]));
    let mut saved = files_in(&worker.checkpoint(outcome.details.checkpoint.unwrap().0));
    saved.remove(".task-changes");
    assert_eq!(
        saved,
        files(&[("epoch", "7\n"), (".task-outputs/out/model", "best\n"), (".task-streams/stdout", "ready\n")])
    );

    borrower.plan(&[1, 2], Share::default());
    borrower.wait_for_start(1);
    worker.wait_for_output(1);
    worker.shared.change(state::State::leave);
    let again = borrower.result().0;
    assert!(again.details.is_interrupted);
    assert!(again.run != outcome.run);
    write(&mut borrower.0, &Order::Remove(vec![outcome.run, again.run])).unwrap();
    worker.thread.join().unwrap().unwrap();
    assert_eq!(Worker::start_in(worker.folder, worker.script).connect(brief(&[])).1, Progress::default());
}

#[test]
fn file_that_a_signal_has_cut_does_not_become_a_checkpoint() {
    let worker = Worker::start("true");
    let model = worker.shared.path("checkpoint/model");
    fs::write(&model, "half").unwrap();
    let last = |open, killed| {
        let cut = Some(process::Cut { open, killed });
        let ended = process::Ended { failure: Some(Cause::Lost), cut, ..process::Ended::default() };
        checkpoints::last::pack(&worker.shared, &ended, None, Span::default()).checkpoint
    };
    let known = family::OpenFiles { known: [model].into(), ..family::OpenFiles::default() };
    let unknown = family::OpenFiles { has_unknown: true, ..family::OpenFiles::default() };
    for open in [known, unknown] {
        assert!(last(open.clone(), family::OpenFiles::default()).is_some());
        assert!(last(open.clone(), open).is_none());
        assert!(worker.shared.state.lock().saved.warning.clone().unwrap().contains("model"));
    }
}

#[test]
fn task_keeps_its_output_and_files_at_the_disk_limit() {
    let (worker, mut borrower) = training();
    worker.shared.change(|state| state.halt(process::Halt::DiskLimit));
    let (outcome, found) = borrower.result();
    assert_eq!((outcome.end.failure, &*found["files/out/model"]), (Some(Cause::DiskLimit), "best\n"));
    assert!(found["stderr"].contains("--disk"), "{found:?}");
}

#[test]
fn task_runs_again_if_waiting_results_have_taken_its_storage() {
    let worker = Worker::start("[ {#} = 2 ] || exec seq 400000; if mkdir ../ran; then echo ready; exec sleep 600; fi");
    let (mut borrower, _) = worker.connect(brief(&["out"]));
    borrower.plan(&[1, 2], Share::default());
    let first = borrower.result().0;
    worker.wait_for_output(2);
    worker.shared.change(|state| state.halt(process::Halt::DiskLimit));
    write(&mut borrower.0, &Order::Remove(vec![first.run])).unwrap();
    let end = borrower.result().0.end;
    assert_eq!((end.attempt, end.failure), (Attempt::first(2), None));
}

#[test]
fn children_of_a_program_that_handles_sigterm_get_it_only_after_that_has_exited() {
    let child = "trap 'echo child >>out/order; exit' TERM; echo ready; read step <pipe; echo step >>out/order; \
                 echo >done; read never <>hold";
    let parent = "trap 'echo >pipe; read step <done; echo parent >>out/order; exit' TERM; sh child & wait";
    // Under another name, a shell stands for any program.
    let worker = Worker::start(&format!(
        "mkfifo pipe done hold; cp \"$(command -v bash)\" trainer; cat >child <<'END'\n{child}\nEND\n./trainer -c \"{parent}\""
    ));
    let (mut borrower, _) = worker.connect(brief(&["out"]));
    borrower.plan(&[1], Share::default());
    worker.wait_for_output(1);
    worker.shared.change(state::State::leave);
    assert_eq!(borrower.result().1["files/out/order"], "step\nparent\nchild\n");
}

#[test]
fn program_can_print_through_a_pipe_while_it_saves() {
    let saving = "seq 100000 && echo saved >out/model; exit";
    let worker =
        Worker::start(&format!("(trap '{saving}' TERM; sh -c 'echo ready; exec sleep 600' & wait) | cat | cat"));
    let (mut borrower, _) = worker.connect(brief(&["out"]));
    borrower.plan(&[1], Share::default());
    worker.wait_for_output(1);
    worker.shared.change(state::State::leave);
    let found = files_in(&worker.fetch(borrower.result().0.run, 0));
    assert!(found.contains_key("files/out/model"));
    assert!(found["stdout"].ends_with("100000\n"));
}

#[test]
fn error_while_saving_does_not_replace_the_checkpoint() {
    let script = "cd $TOMBOLO_CHECKPOINT; echo 1 >model; until [ -e ../go ]; do sleep 0.1; done; : >model; exit 1";
    let worker = Worker::start(script);
    let (mut borrower, _) = worker.connect(brief(&[]));
    borrower.plan(&[1], Share::default());
    borrower.report(|report| matches!(report, Report::Checkpoint { .. }).then_some(()));
    fs::write(worker.shared.path("go"), "").unwrap();
    assert_eq!(borrower.result().0.details.checkpoint, None);
}

#[test]
fn task_that_was_killed_with_its_worker_is_salvaged_once() {
    let killed = Worker::start("echo half >new; echo more >>edited; echo begun; sleep 600");
    let (mut borrower, _) = killed.connect(Brief { setup: Some("touch edited same".to_owned()), ..brief(&["."]) });
    borrower.plan(&[3], Share::default());
    killed.wait_for_output(3);
    // Moving the volume away leaves it as a kill would.
    let folder = tempfile::tempdir().unwrap();
    let settings = Settings { folder: folder.path().join("job"), ..killed.shared.settings.clone() };
    fs::rename(&killed.shared.settings.folder, &settings.folder).unwrap();
    borrower.plan(&[], Share::default());
    borrower.report(|report| (report == Report::Progress(Progress::default())).then_some(()));

    salvage::run(&settings, Some(1 << 30)).unwrap();
    assert!(salvage::run(&settings, None).is_err());
    let restarted = Worker::start_in(folder, String::new());
    let (outcome, mut found) = restarted.connect(brief(&["."])).0.result();
    assert_eq!((outcome.end.attempt.task, outcome.end.failure), (3, Some(Cause::OutOfMemory)));
    assert!(found.remove("stderr").unwrap().contains("ran out of memory"));
    assert_eq!(found, files(&[("stdout", "begun\n"), ("files/new", "half\n"), ("files/edited", "more\n")]));
}

#[test]
fn task_that_outlasts_its_grace_period_gets_a_note() {
    let worker = Worker::start("trap '' TERM; echo ready; sleep 600");
    let (mut borrower, _) = worker.connect(brief(&[]));
    borrower.plan(&[1], Share::default());
    worker.wait_for_output(1);
    worker.shared.change(|state| state.grace = kernel::Span::millis(1));
    worker.shared.change(state::State::leave);
    let (outcome, found) = borrower.result();
    assert!(outcome.details.notes.concat().contains("--notice"));
    assert!(found["stderr"].contains("--notice"));
}
