//! Resuming is like running the command again in the folder that an interruption has left.

use rand::{SeedableRng as _, rngs::StdRng};

use super::{
    independence::{SHOW, edits, with_input},
    *,
};

/// Returns the output of a task that is interrupted after a script, and its checkpoint.
fn interrupt(folder: TempDir, script: &str, brief: Brief) -> (BTreeMap<String, String>, Vec<u8>) {
    let script = format!("shown=$( {script} ); touch $TOMBOLO_CHECKPOINT/a; echo \"$shown\"; exec sleep 600");
    let worker = Worker::start_in(folder, script);
    let (mut customer, _) = worker.connect(brief);
    customer.plan(&[1], Share::default());
    worker.wait_for_output(1);
    worker.shared.change(state::State::leave);
    let (outcome, files) = customer.result();
    (files, worker.fetch(outcome.details.checkpoint.unwrap().0, 0))
}

/// Returns the output and the notes of a script that starts from a checkpoint.
fn resume(folder: TempDir, script: &str, brief: Brief, checkpoint: &[u8]) -> (String, String) {
    let worker = Worker::start_in(folder, script.to_owned());
    let (mut customer, _) = worker.connect(brief);
    fs::write(worker.shared.restored(1), checkpoint).unwrap();
    customer.plan(&[1], Share::default());
    let (outcome, mut files) = customer.result();
    (files.remove("stdout").unwrap_or_default(), outcome.details.notes.concat())
}

fn with_files(files: &[(&str, &str)]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    ["input", "queue"].iter().for_each(|name| fs::create_dir(at(name)).unwrap());
    for (name, text) in files {
        fs::write(at(name), text).unwrap();
        fs::File::open(at(name)).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    }
    archive::pack(files.iter().map(|it| (at(it.0), it.0)), fs::File::create(at("input/1.tar")).unwrap()).unwrap();
    folder
}

#[test]
fn resumed_task_finds_its_folder_as_it_left_it() {
    for (seed, out) in (0..30).zip(["none.txt", ".", "d/"].into_iter().cycle()) {
        // Checkpoints hold no pipes.
        let script = edits(&mut StdRng::seed_from_u64(seed)).replace("mkfifo", "touch") + SHOW;
        let first = with_input();
        let second = with_input();
        fs::copy(first.path().join("input/1.tar"), second.path().join("input/1.tar")).unwrap();
        let (before, checkpoint) = interrupt(first, &script, brief(&[out]));
        assert_eq!(resume(second, SHOW, brief(&[out]), &checkpoint).0, before["stdout"], "{out}: {script}");
    }
}

#[test]
fn input_that_a_retry_has_changed_wins() {
    for out in [".", "none.txt"] {
        let input = |text| with_files(&[("settings", text), ("log", ""), ("queue/1", "same"), ("queue/2", text)]);
        let script = "echo edit | tee -a settings log; rm -r queue; mkdir __pycache__; echo x >__pycache__/x";
        let (_, checkpoint) = interrupt(input("old"), script, brief(&[out]));
        let (found, notes) = resume(input("newer"), "grep -r . | sort", brief(&[out]), &checkpoint);
        assert_eq!(found, "log:edit\nqueue/2:newer\nsettings:newer\n");
        assert!(notes.contains("(queue/2, settings)"), "{notes}");
    }
}

#[test]
fn large_scratch_files_stay_behind_with_a_warning() {
    for (change, expected, note) in [
        ("true", "zip\na\n", "fresh copy"),
        ("rm zip", "zip\n", "started over"),
        ("echo >zip", "zip\n", "started over"),
    ] {
        let input = || with_files(&[("zip", "")]);
        let (before, checkpoint) = interrupt(input(), &format!("truncate -s 300M data; {change}"), brief(&["x.txt"]));
        assert!(before["stderr"].contains("--setup") && checkpoint.len() < 1 << 20);
        let (found, notes) = resume(input(), "ls; ls $TOMBOLO_CHECKPOINT", brief(&["x.txt"]), &checkpoint);
        assert!(found == expected && notes.contains(note), "{found} {notes}");
    }
}

#[test]
fn checkpoint_of_a_busy_task_shows_one_moment() {
    let worker = Worker::start("seq 99999 >m; touch a z $TOMBOLO_CHECKPOINT/s; while :; do echo >>a; echo >>z; done");
    let (mut customer, _) = worker.connect(brief(&["none.txt"]));
    customer.plan(&[1], Share::default());
    let id = customer.report(|report| if let Report::Checkpoint { id, .. } = report { Some(id) } else { None });
    let found = files_in(&worker.fetch(id, 0));
    worker.shared.change(state::State::leave);
    customer.result();
    assert!(found[".task-scratch/a"].len().abs_diff(found[".task-scratch/z"].len()) <= 1);
}

#[test]
fn preparation_that_cannot_be_repeated_gets_fresh_files() {
    let input = || with_files(&[("zip", "")]);
    let (_, checkpoint) = interrupt(input(), "mkdir data; echo early >x.txt", brief(&["x.txt"]));
    let script = "mkdir data && cat x.txt && ls $TOMBOLO_CHECKPOINT";
    let (found, notes) = resume(input(), script, brief(&["x.txt"]), &checkpoint);
    assert!(found == "early\na\n" && notes.contains("fresh copy"), "{found} {notes}");

    // The warning outlasts further interruptions.
    let worker = Worker::start_in(input(), "mkdir data && echo ready && exec sleep 600".to_owned());
    let (mut customer, _) = worker.connect(brief(&["x.txt"]));
    fs::write(worker.shared.restored(1), checkpoint).unwrap();
    customer.plan(&[1], Share::default());
    worker.wait_for_output(1);
    worker.shared.change(state::State::leave);
    let checkpoint = worker.fetch(customer.result().0.details.checkpoint.unwrap().0, 0);
    assert!(resume(input(), "true", brief(&["x.txt"]), &checkpoint).1.contains("fresh copy"));
}

#[test]
fn failure_after_resuming_never_brings_back_files_that_may_be_processed() {
    let input = || with_files(&[("queue/1", ""), ("queue/2", "")]);
    let (_, checkpoint) = interrupt(input(), "rm queue/1", brief(&["x.txt"]));
    let (found, notes) = resume(input(), "ls queue; false", brief(&["x.txt"]), &checkpoint);
    assert!(found == "2\n" && notes.contains("--from-start"), "{found} {notes}");
}
