//! What a task's checkpoints have, and what they cost.

use super::{resuming::with_files, *};
use crate::{
    delta::{Stage, Summary},
    messages::Packed,
};

/// The text of each file.
type Files = BTreeMap<String, String>;

fn resuming(out: &[&str]) -> Brief {
    Brief { resumes: true, ..brief(out) }
}

/// Runs a script to its end, and returns its last checkpoint.
fn last(script: &str, brief: Brief) -> (Outcome, Option<(Summary, Files)>) {
    let worker = Worker::start_in(with_files(&[("data", "")]), script.to_owned());
    let (mut borrower, _) = worker.connect(brief);
    borrower.plan(&[1], Share::default());
    let outcome = borrower.result().0;
    let checkpoint = outcome.details.checkpoint.map(|(id, _)| worker.summarised_checkpoint(id));
    (outcome, checkpoint.map(|(summary, archive)| (summary, files_in(&archive))))
}

/// Stores and confirms the next checkpoint.
fn next(worker: &Worker, borrower: &mut Borrower) -> (Packed, Summary, Files) {
    let offer = |report| if let Report::Checkpoint { id, archive, .. } = report { Some((id, archive)) } else { None };
    let (id, packed) = borrower.report(offer);
    let (summary, archive) = worker.summarised_checkpoint(id);
    write(&mut borrower.0, &Order::Remove(vec![id])).unwrap();
    (packed, summary, files_in(&archive))
}

#[test]
fn each_save_only_has_what_has_changed() {
    let step = "until [ -e ../go ]; do sleep 0.1; done; rm ../go";
    let worker = Worker::start(&format!(
        "seq 300000 >part; mv part out/first; {step}; cp out/first part; echo more >>part; mv part out/second; {step}"
    ));
    let (mut borrower, _) = worker.connect(resuming(&["out"]));
    borrower.plan(&[1], Share::default());
    let mut until = |name: &str| loop {
        let (packed, _, files) = next(&worker, &mut borrower);
        if files.contains_key(name) {
            fs::write(worker.shared.path("go"), "").unwrap();
            return (packed.size, files);
        }
    };
    until(".task-outputs/out/first");
    let (size, files) = until(".task-outputs/out/second");
    assert!(size < 100_000, "{size}");
    assert!(files[".task-outputs/out/second"] == format!("{}more\n", files[".task-outputs/out/first"]));

    let outcome = borrower.result().0;
    assert!(outcome.details.checkpoint.unwrap().1.size < 10_000);
    assert_eq!(outcome.details.overlaps.len(), 2);
}

#[test]
fn checkpoint_after_a_rejected_one_depends_on_no_other() {
    let worker = Worker::start("echo 1 >a; until [ -e ../go ]; do sleep 0.1; done; echo 2 >b; exec sleep 600");
    let (mut borrower, _) = worker.connect(resuming(&["."]));
    borrower.plan(&[1], Share::default());
    next(&worker, &mut borrower);
    fs::write(worker.shared.path("go"), "").unwrap();
    let id = borrower.report(|report| if let Report::Checkpoint { id, .. } = report { Some(id) } else { None });
    write(&mut borrower.0, &Order::Reject(id)).unwrap();
    worker.stored.lock().truncate(1);
    let (_, _, files) = next(&worker, &mut borrower);
    worker.shared.change(|state| state.halt(process::Halt::Cancel));
    assert_eq!(files[".task-outputs/a"], "1\n");
    assert_eq!(files[".task-outputs/b"], "2\n");
}

#[test]
fn success_keeps_and_names_the_files_that_are_no_outputs() {
    let (_, checkpoint) = last("echo 1 >out/score; echo 2 >model; echo 3 >$TOMBOLO_CHECKPOINT/state", brief(&["out"]));
    let (summary, files) = checkpoint.unwrap();
    assert_eq!(summary.stage, Stage::Succeeded);
    assert_eq!(summary.unique.names, ["$TOMBOLO_CHECKPOINT/state", "model"]);
    assert_eq!(files[".task-scratch/model"], "2\n");
    assert!(last("echo 1 >out/score", brief(&["out"])).1.is_none());
}

#[test]
fn files_beyond_the_limit_are_named() {
    let brief = Brief { count: 100_000, ..brief(&["out"]) };
    let (outcome, checkpoint) = last("seq 100000 >large; echo 1 >small", brief);
    assert_eq!(checkpoint.unwrap().0.unique.names, ["small"]);
    assert!(outcome.details.notes.concat().contains("(large)"), "{outcome:?}");
}

#[test]
fn task_that_exits_with_an_error_only_resumes_by_itself_if_it_has_asked_for_that() {
    for (script, brief, resumes) in [
        ("echo 1 >out/step; exit 85", resuming(&["out"]), true),
        ("echo 1 | tee out/step >$TOMBOLO_CHECKPOINT/step; exit 85", brief(&["out"]), true),
        ("echo 1 >out/step; exit 85", brief(&["out"]), false),
    ] {
        let (summary, files) = last(script, brief).1.unwrap();
        assert_eq!((summary.stage, summary.resumes), (Stage::Failed, resumes), "{script}");
        assert_eq!(files[".task-outputs/out/step"], "1\n");
    }
}

#[test]
fn preview_has_the_outputs_even_while_they_are_open() {
    let worker = Worker::start("echo 1 >scratch; exec 3>out/log; echo 1 >&3; echo ready; exec sleep 600");
    let (mut borrower, _) = worker.connect(brief(&["out"]));
    borrower.plan(&[1], Share::default());
    worker.wait_for_output(1);
    worker.call(KEY, Call::Preview { task: 1 });
    let (_, summary, mut found) = next(&worker, &mut borrower);
    worker.shared.change(|state| state.halt(process::Halt::Cancel));
    found.remove(delta::MANIFEST);
    assert_eq!(summary.stage, Stage::Preview);
    assert_eq!(found, files(&[(".task-outputs/out/log", "1\n")]));
}
