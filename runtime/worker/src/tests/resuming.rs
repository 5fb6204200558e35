//! Resuming is like running the command again in the folder that an interruption has left.

use rand::{SeedableRng as _, rngs::StdRng};

use super::{
    independence::{SHOW, edits, with_input},
    results::{replaced_in, versions},
    *,
};

/// Returns the output of a task that is interrupted after a script, and its checkpoint.
fn interrupt(folder: TempDir, script: &str, brief: Brief) -> (BTreeMap<String, String>, Vec<u8>) {
    let script = format!("shown=$( {script} ); touch $TOMBOLO_CHECKPOINT/a; echo \"$shown\"; exec sleep 600");
    let worker = Worker::start_in(folder, script);
    let (mut borrower, _) = worker.connect(brief);
    borrower.plan(&[1], Share::default());
    worker.wait_for_output(1);
    worker.shared.change(state::State::leave);
    let (outcome, files) = borrower.result();
    (files, worker.checkpoint(outcome.details.checkpoint.unwrap().0))
}

fn resumed_result(
    folder: TempDir,
    script: &str,
    brief: Brief,
    checkpoint: &[u8],
) -> (Outcome, BTreeMap<String, String>) {
    let worker = Worker::start_in(folder, script.to_owned());
    let (mut borrower, _) = worker.connect(brief);
    fs::write(worker.shared.restored(1), checkpoint).unwrap();
    borrower.plan(&[1], Share::default());
    let (outcome, files) = borrower.result();
    let files = if files.is_empty() { files_in(&worker.fetch(outcome.run, 0)) } else { files };
    (outcome, files)
}

/// Returns the new output and the notes of a script that starts from a checkpoint.
fn resume(folder: TempDir, script: &str, brief: Brief, checkpoint: &[u8]) -> (String, String) {
    let (outcome, files) = resumed_result(folder, &format!("echo RESUMED; {script}"), brief, checkpoint);
    (files["stdout"].split_once("RESUMED\n").unwrap().1.to_owned(), outcome.details.notes.concat())
}

pub(super) fn with_files(files: &[(&str, &str)]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let at = |name: &str| folder.path().join(name);
    ["input", "queue"].iter().for_each(|name| fs::create_dir(at(name)).unwrap());
    // As in a new checkout, all files have another time if any of them differs.
    let seconds = files.iter().flat_map(|file| file.1.bytes()).map(u64::from).sum();
    let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds);
    for (name, text) in files {
        fs::write(at(name), text).unwrap();
        fs::File::open(at(name)).unwrap().set_modified(time).unwrap();
    }
    archive::write(files.iter().map(|file| (at(file.0), file.0)), true, fs::File::create(at("input/1.tar")).unwrap())
        .unwrap();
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
fn result_names_what_the_task_deleted_before_its_checkpoint_but_not_what_the_setup_did() {
    let input = || with_files(&[("zip", ""), ("queue/1", "sent"), ("queue/2", "")]);
    let brief = || Brief { count: 1, setup: Some("rm zip".to_owned()), ..brief(&["."]) };
    let (_, checkpoint) = interrupt(input(), "rm queue/1", brief());
    let worker = Worker::start_in(input(), "seq 300000".to_owned());
    let (mut borrower, _) = worker.connect(brief());
    fs::write(worker.shared.restored(1), checkpoint).unwrap();
    borrower.plan(&[1], Share::default());
    let mut deleted = Vec::new();
    ::archive::read(&*worker.fetch(borrower.result().0.run, 0), |entry| {
        deleted.extend(entry.path.starts_with(archive::DELETED).then_some((entry.path, entry.details.replaces)));
        Ok::<_, ::archive::Unreadable>(())
    })
    .unwrap();
    assert_eq!(deleted, [("deleted/queue/1".into(), Some(kernel::Digest::of(b"sent")))]);
}

#[test]
fn input_that_a_retry_has_changed_wins() {
    for out in [".", "none.txt"] {
        let input = |text| with_files(&[("settings", text), ("log", ""), ("queue/1", "same"), ("queue/2", text)]);
        let script = "echo edit | tee -a settings log; rm -r queue; mkdir __pycache__; echo x >__pycache__/x";
        let (_, checkpoint) = interrupt(input("old"), script, brief(&[out]));
        let (found, notes) = resume(input("new"), "grep -r . | sort", brief(&[out]), &checkpoint);
        assert_eq!(found, "log:edit\nqueue/2:new\nsettings:new\n");
        assert!(notes.contains("(queue/2, settings)"), "{notes}");
    }
}

#[test]
fn large_scratch_files_are_part_of_a_checkpoint() {
    let input = || with_files(&[("zip", "")]);
    let (_, checkpoint) = interrupt(input(), "seq 400000 >data; rm zip", brief(&["x.txt"]));
    let (found, _) = resume(input(), "ls; wc -l <data", brief(&["x.txt"]), &checkpoint);
    assert_eq!(found, "data\n400000\n");
}

#[test]
fn checkpoint_of_a_busy_task_shows_one_moment() {
    let worker = Worker::start("seq 99999 >m; touch a z $TOMBOLO_CHECKPOINT/s; while :; do echo >>a; echo >>z; done");
    let (mut borrower, _) = worker.connect(brief(&["none.txt"]));
    borrower.plan(&[1], Share::default());
    let id = borrower.report(|report| if let Report::Checkpoint { id, .. } = report { Some(id) } else { None });
    let found = files_in(&worker.checkpoint(id));
    worker.shared.change(state::State::leave);
    borrower.result();
    assert!(found[".task-scratch/a"].len().abs_diff(found[".task-scratch/z"].len()) <= 1);
}

#[test]
fn first_step_that_cannot_be_repeated_fails_with_advice() {
    for out in [".", "none.txt"] {
        let (_, checkpoint) = interrupt(with_files(&[]), "mkdir data", brief(&[out]));
        let advises = |script| resume(with_files(&[]), script, brief(&[out]), &checkpoint).1.contains("--from-start");
        assert!(advises("mkdir data"));
        assert!(!advises("mkdir -p data"));
        assert!(!advises("touch $TOMBOLO_CHECKPOINT/b; false"));
    }
}

#[test]
fn outputs_of_a_failed_run_in_the_new_input_do_not_replace_those_of_the_checkpoint() {
    for (out, input) in [(".", "other"), ("r.csv", "other"), ("r.csv", "r.csv")] {
        let (_, checkpoint) = interrupt(with_files(&[(input, "")]), "echo 1 >>r.csv", brief(&[out]));
        let (found, notes) = resume(with_files(&[("r.csv", "1\n2\n")]), "cat r.csv", brief(&[out]), &checkpoint);
        assert!(found == "1\n", "{found} {notes}");
        assert!(notes.contains("(r.csv)"), "{found} {notes}");
    }
}

#[test]
fn resumed_task_replaces_only_the_input_that_it_has_seen() {
    let input = |text| with_files(&[("out", text), ("log", "same")]);
    let brief = || brief(&["./out", "./log"]);
    let resumed = |text, checkpoint: &[u8]| {
        let worker = Worker::start_in(input(text), "touch ../started; exec sleep 600".to_owned());
        let (mut borrower, _) = worker.connect(brief());
        fs::write(worker.shared.restored(1), checkpoint).unwrap();
        borrower.plan(&[1], Share::default());
        while !worker.shared.path("started").exists() {
            thread::yield_now();
        }
        worker.shared.change(state::State::leave);
        let outcome = borrower.result().0;
        (replaced_in(&worker.fetch(outcome.run, 0)), worker.checkpoint(outcome.details.checkpoint.unwrap().0))
    };
    let (_, first) = interrupt(input("old"), "echo 1 | tee -a out log", brief());
    assert_eq!(resumed("old", &first).0, versions(&[("out", "old"), ("log", "same")]));
    let (replaced, second) = resumed("new", &first);
    assert_eq!(replaced, versions(&[("log", "same")]));
    assert_eq!(resumed("new", &second).0, replaced);
}

#[test]
fn task_starts_over_if_its_checkpoint_has_data_of_a_running_server() {
    for out in [".", "none.txt"] {
        let brief = || Brief { setup: Some("exec >>log 2>&1 3>>rows; sleep 60 &".to_owned()), ..brief(&[out]) };
        for (file, expected, note) in [("rows", "", "started over"), ("log", "a\n", "servers that --setup started")] {
            let (_, checkpoint) = interrupt(with_files(&[]), &format!("echo 1 >>{file}"), brief());
            let (found, notes) = resume(with_files(&[]), "ls $TOMBOLO_CHECKPOINT", brief(), &checkpoint);
            assert!(found == expected, "{out} {file}: {found} {notes}");
            assert!(notes.contains(note), "{out} {file}: {found} {notes}");
        }
    }
}

#[test]
fn open_sqlite_database_is_saved_but_an_unfinished_copy_of_one_is_not() {
    for (redirections, is_saved) in [("3<>db 4<>db-journal", true), ("3>db", false)] {
        let script = format!(
            "cd $TOMBOLO_CHECKPOINT; exec {redirections}; printf 'SQLite format 3\\0' >&3; echo ready; while :; do echo >&3; done"
        );
        let worker = Worker::start(&script);
        let (mut borrower, _) = worker.connect(brief(&["none.txt"]));
        borrower.plan(&[1], Share::default());
        worker.wait_for_output(1);
        worker.shared.change(state::State::leave);
        assert_eq!(borrower.result().0.details.checkpoint.is_some(), is_saved);
    }
}

#[test]
fn resumed_task_continues_its_output_from_the_checkpoint() {
    let brief = || Brief { setup: Some("echo setup".to_owned()), ..brief(&[]) };
    let worker = Worker::start("seq 200000; echo early >&2; touch $TOMBOLO_CHECKPOINT/a; exec sleep 600");
    let (mut borrower, _) = worker.connect(brief());
    borrower.plan(&[1], Share::default());
    let id = borrower.report(|report| if let Report::Checkpoint { id, .. } = report { Some(id) } else { None });
    let periodic = worker.checkpoint(id);
    worker.shared.change(state::State::leave);
    let outcome = borrower.result().0;
    let before = files_in(&worker.fetch(outcome.run, 0));
    for checkpoint in [periodic, worker.checkpoint(outcome.details.checkpoint.unwrap().0)] {
        let (outcome, found) =
            resumed_result(with_files(&[]), "ls -A $TOMBOLO_CHECKPOINT; echo late >&2", brief(), &checkpoint);
        assert!(found["stdout"] == format!("{}a\n", before["stdout"]));
        assert!(outcome.details.has_whole_output);
        assert_eq!(found["stderr"], format!("setup\nearly\n{RESUMING}late\n"));
    }
}

#[test]
fn checkpoint_of_an_earlier_version_resumes_without_its_output() {
    let checkpoint = fs::read(with_files(&[("n", "7")]).path().join("input/1.tar")).unwrap();
    let (outcome, found) = resumed_result(with_files(&[]), "cat $TOMBOLO_CHECKPOINT/n", brief(&[]), &checkpoint);
    assert!(found["stdout"] == "7");
    assert!(!outcome.details.has_whole_output);
}

#[test]
fn note_leaves_the_stream_in_a_packed_checkpoint_alone() {
    let folder = with_files(&[("stderr", "old\n")]);
    let at = |name| folder.path().join(name);
    fs::hard_link(at("stderr"), at("part")).unwrap();
    crate::process::note(folder.path(), "new").unwrap();
    assert_eq!(["part", "stderr"].map(|name| fs::read_to_string(at(name)).unwrap()), ["old\n", "old\ntombolo: new\n"]);
}
