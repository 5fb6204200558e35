//! What is left of a shell's files after a crash.

use super::{
    results::{replaced_in, versions},
    resuming::with_files,
    *,
};

const INPUT: [(&str, &str); 4] = [("edited", "old"), ("deleted", "old"), ("same", "old"), ("later", "old")];

/// Starts a shell that runs a script, from a checkpoint if there is one.
fn open(script: &str, checkpoint: Option<&[u8]>) -> (Worker, Borrower) {
    let worker = Worker::start_as(with_files(&INPUT), format!("touch $TOMBOLO_CHECKPOINT/session; {script}"), true);
    let (mut borrower, _) = worker.connect(brief(&["."]));
    checkpoint.into_iter().for_each(|bytes| fs::write(worker.shared.restored(1), bytes).unwrap());
    borrower.plan(&[1], Share::default());
    (worker, borrower)
}

/// Returns what a shell says when it starts from a checkpoint.
fn greeting(checkpoint: &[u8]) -> String {
    let folder = tempfile::tempdir().unwrap();
    tar::Archive::new(checkpoint).unpack(&folder).unwrap();
    autosave::mark_start(folder.path()).unwrap().unwrap()
}

/// Returns the first checkpoint that has a file.
fn checkpoint_with(name: &str, worker: &Worker, borrower: &mut Borrower) -> Vec<u8> {
    loop {
        let id = borrower.report(|report| if let Report::Checkpoint { id, .. } = report { Some(id) } else { None });
        let bytes = worker.checkpoint(id);
        write(&mut borrower.0, &Order::Remove(vec![id])).unwrap();
        if files_in(&bytes).contains_key(&format!(".task-outputs/{name}")) {
            return bytes;
        }
    }
}

/// Checks that a shell that starts from a checkpoint has the changes of [`WORK`], and brings them home.
fn assert_resumes(checkpoint: &[u8]) {
    let (worker, mut borrower) = open("ls deleted 2>/dev/null; printf new >later", Some(checkpoint));
    let result = worker.fetch(borrower.result().0.run, 0);
    let mut found = files_in(&result);
    found.retain(|name, _| !name.starts_with("files/data/") && name != "stderr");
    let expected = [("files/edited", "new"), ("files/later", "new"), ("files/.git/HEAD", "new"), ("stdout", "done\n")];
    assert_eq!(found, files(&expected));
    assert_eq!(replaced_in(&result), versions(&[("edited", "old"), ("later", "old")]));
}

const WORK: &str = "echo done; rm deleted; mkdir .git; printf new >edited; printf new >HEAD; mv HEAD .git";

#[test]
fn edits_reach_the_borrower_beside_large_downloads_and_bring_the_shell_back() {
    let download = "mkdir data; truncate -s 2G data/huge; for n in $(seq 40); do truncate -s 1M data/$n; done";
    let (worker, mut borrower) = open(&format!("{download}; {WORK}; exec sleep 600"), None);
    let checkpoint = checkpoint_with(".git/HEAD", &worker, &mut borrower);
    worker.shared.change(|state| state.halt(process::Halt::Cancel));
    assert!(checkpoint.len() < 33 << 20);
    let greeting = greeting(&checkpoint);
    assert!(greeting.contains("later changes are gone") && greeting.contains("(data/"), "{greeting}");
    assert_resumes(&checkpoint);
}

#[test]
fn next_worker_hands_over_the_folder_of_a_killed_one() {
    // The first worker gets no chance to clean up its volume.
    let (killed, _borrower) = open(&format!("{WORK}; touch ../ready; exec sleep 600"), None);
    killed.wait_for_output(1);
    while !killed.shared.path("ready").exists() {
        thread::yield_now();
    }
    let folder = with_files(&INPUT);
    fs::rename(&killed.shared.settings.folder, folder.path().join("job")).unwrap();

    let worker = Worker::start_as(folder, String::new(), true);
    let (mut borrower, progress) = worker.connect(brief(&["."]));
    assert_eq!(progress.finished, [Attempt::first(1)]);
    let (outcome, found) = borrower.result();
    killed.shared.change(|state| state.halt(process::Halt::Cancel));
    assert!(outcome.details.is_interrupted);
    assert_eq!(found, files(&[("files/edited", "new"), ("files/.git/HEAD", "new"), ("stdout", "done\n")]));
    let checkpoint = worker.checkpoint(outcome.details.checkpoint.unwrap().0);
    assert!(greeting(&checkpoint).contains("with its files"));
    assert_resumes(&checkpoint);
}

#[test]
fn files_come_back_whatever_their_permissions() {
    let (_worker, mut borrower) = open("mkdir -p a/b; printf 1 | tee c >a/b/d; chmod 0 c a/b/d a/b; chmod 600 a", None);
    let (outcome, found) = borrower.result();
    assert_eq!((outcome.end.failure, found), (None, files(&[("files/c", "1"), ("files/a/b/d", "1")])));
}

#[test]
fn result_that_cannot_be_packed_is_incomplete_and_a_failure() {
    // This takes the name of the folder that packing needs.
    let script = "seq 300000 >large; mkdir ../results/$(sed 's/.*\"run\":\\([0-9]*\\).*/\\1/;q' ../unfinished).parts";
    let (_worker, mut borrower) = open(script, None);
    let outcome = borrower.result().0;
    assert_eq!((outcome.end.failure, outcome.details.is_incomplete), (Some(Cause::Crashed), true));
}
