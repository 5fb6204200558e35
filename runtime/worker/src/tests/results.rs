//! What a result contains, and what it costs.

use super::*;

fn run(script: &str, brief: Brief) -> (Worker, Outcome, Vec<u8>) {
    let worker = Worker::start(script);
    let (mut customer, _) = worker.connect(brief);
    customer.plan(&[1], Share::default());
    let outcome = customer.result().0;
    let bytes = worker.fetch(outcome.run, 0);
    assert_eq!(kernel::Digest::of(&bytes), outcome.archive.unwrap().digest);
    (worker, outcome, bytes)
}

#[test]
fn large_files_are_not_copied_and_can_be_fetched_from_any_offset_after_a_restart() {
    let (worker, outcome, bytes) = run("echo done; seq 300000 >out/a; : >out/b; echo c >out/c", brief(&["out"]));
    let found = files_in(&bytes);
    assert_eq!((found["files/out/a"].lines().count(), &*found["files/out/c"]), (300_000, "c\n"));
    assert!(fs::metadata(worker.shared.path(&format!("results/{}", outcome.run))).unwrap().len() < 10_000);
    worker.shared.change(state::State::leave);
    worker.thread.join().unwrap().unwrap();
    let worker = Worker::start_in(worker.folder, worker.script);
    for from in [0, 511, 512, 514, 517, 2048, 100_000, bytes.len() - 1536, bytes.len() - 1, bytes.len()] {
        assert!(worker.fetch(outcome.run, from as u64) == bytes[from..], "from {from}");
    }
}

#[test]
fn result_beyond_the_disk_limit_keeps_small_files_and_both_ends_of_the_output() {
    let script = "seq 300000 | tee out/large; echo kept >out/small";
    let (_worker, outcome, bytes) = run(script, Brief { storage: 1 << 20, ..brief(&["out"]) });
    let found = files_in(&bytes);
    assert_eq!((outcome.end.failure, &*found["files/out/small"]), (Some(Cause::DiskLimit), "kept\n"));
    assert!(bytes.len() < 1 << 20);
    assert!(found["stderr"].contains("left out out/large"));
    assert!(found["stdout"].starts_with("1\n"));
    assert!(found["stdout"].ends_with("300000\n"));
}

#[test]
fn files_that_stay_behind_are_named() {
    let (_worker, outcome, bytes) = run("mkdir a; touch a/.zarray a/0; mkfifo pipe", brief(&["."]));
    assert_eq!(files_in(&bytes), files(&[("files/a/0", "")]));
    let [hidden, special] = &outcome.details.notes[..] else { panic!("{outcome:?}") };
    assert!(hidden.contains("(a/.zarray)"), "{outcome:?}");
    assert!(special.contains("(pipe)"), "{outcome:?}");
}

#[test]
fn named_paths_are_literal_and_include_the_files_of_the_setup() {
    let setup = Some("mkdir v0.2; touch v0.2/a".to_owned());
    let (_worker, _, bytes) = run("touch 'x/[1]' x/1 v0.1/b", Brief { setup, ..brief(&["./x/[1]", "v0.1/", "v0.2/"]) });
    assert_eq!(files_in(&bytes), files(&[("files/x/[1]", ""), ("files/v0.1/b", ""), ("files/v0.2/a", "")]));
}
