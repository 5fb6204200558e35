//! What a result contains, and what it costs.

use kernel::Digest;

use super::{independence::with_input, resuming::with_files, *};

/// Returns the entries of a result that replace input, with the digests of that.
pub(super) fn replaced_in(archive: &[u8]) -> BTreeMap<PathBuf, Digest> {
    let mut found = BTreeMap::new();
    ::archive::read(archive, |entry| {
        found.extend(entry.details.replaces.map(|digest| (entry.path, digest)));
        Ok::<_, ::archive::Unreadable>(())
    })
    .unwrap();
    found
}

pub(super) fn versions(files: &[(&str, &str)]) -> BTreeMap<PathBuf, Digest> {
    files.iter().map(|(name, text)| (Path::new("files").join(name), Digest::of(text.as_bytes()))).collect()
}

fn run(script: &str, brief: Brief) -> (Worker, Outcome, Vec<u8>) {
    let worker = Worker::start(script);
    let (mut borrower, _) = worker.connect(brief);
    borrower.plan(&[1], Share::default());
    let outcome = borrower.result().0;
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
        let mut piece = Vec::new();
        let call = Call::Fetch { id: outcome.run, from: from as u64, until: Some(from as u64 + 3000) };
        worker.call(KEY, call).read_to_end(&mut piece).unwrap();
        assert!(piece == bytes[from..bytes.len().min(from + 3000)], "3000 bytes from {from}");
    }
}

#[test]
fn result_beyond_the_disk_limit_is_complete() {
    let (_worker, outcome, bytes) = run("seq 300000 | tee out/large", Brief { storage: 1 << 20, ..brief(&["out"]) });
    let found = files_in(&bytes);
    assert_eq!(outcome.end.failure, None);
    assert_eq!(["stdout", "files/out/large"].map(|name| found[name].lines().count()), [300_000; 2]);
}

#[test]
fn result_can_have_more_files_than_an_input() {
    let volume = tempfile::tempdir().unwrap();
    ["work", "results"].iter().for_each(|name| fs::create_dir(volume.path().join(name)).unwrap());
    fs::write(volume.path().join("work/a"), "").unwrap();
    // Links to the folder itself give one file many names, which is much faster than creating as many files.
    let names = Vec::from_iter((0..317).map(|number| number.to_string()));
    names.iter().for_each(|name| std::os::unix::fs::symlink(".", volume.path().join("work").join(name)).unwrap());
    let paths = names.iter().flat_map(|one| names.iter().map(move |other| format!("{one}/{other}/a")));
    let written = folder::Written { files: paths.map(|path| (path.into(), false)).collect(), ..Default::default() };
    assert!(written.files.len() > archive::MAX_FILES);
    let outcome = result::pack(run("echo", brief(&[])).1, &written, volume.path(), 1 << 20, &BTreeMap::new()).unwrap();
    let entries = tree::tar_file::members(&volume.path().join(format!("results/{}", outcome.run))).unwrap();
    assert_eq!((outcome.end.failure, entries.len()), (None, written.files.len()));
}

#[test]
fn huge_sparse_file_is_named_and_does_not_hold_back_the_others() {
    let (_worker, outcome, bytes) = run("truncate -s 100G disk; echo kept >small", brief(&["."]));
    assert_eq!((outcome.end.failure, files_in(&bytes)), (Some(Cause::DiskLimit), files(&[("files/small", "kept\n")])));
    assert!(outcome.details.notes[0].starts_with("left out disk,"), "{outcome:?}");
}

#[test]
fn hidden_files_come_back_and_what_stays_behind_is_named() {
    let script = "mkdir -p .git .venv env/conda-meta __pycache__; touch .git/HEAD .RData .venv/pyvenv.cfg env/a __pycache__/a; \
                  ln -s .venv .link; mkfifo pipe";
    let (_worker, outcome, bytes) = run(script, brief(&["."]));
    assert_eq!(files_in(&bytes), files(&[("files/.git/HEAD", ""), ("files/.RData", ""), ("files/.link", "")]));
    let [caches, special] = &outcome.details.notes[..] else { panic!("{outcome:?}") };
    assert!(caches.contains("(.venv, env)"), "{outcome:?}");
    assert!(special.contains("(pipe)"), "{outcome:?}");
}

#[test]
fn pattern_matches_hidden_names_as_in_a_shell() {
    let script = "mkdir a.zarr .logs; touch a.zarr/.zarray a.csv .b.csv .logs/c.csv";
    for (pattern, expected) in [
        ("*.csv", "files/a.csv"),
        ("*.zarr", "files/a.zarr/.zarray"),
        (".*.csv", "files/.b.csv"),
        (".logs/*", "files/.logs/c.csv"),
        ("{.logs,none}", "files/.logs/c.csv"),
    ] {
        assert_eq!(files_in(&run(script, brief(&[pattern])).2), files(&[(expected, "")]), "{pattern}");
    }
}

#[test]
fn changes_in_a_folder_of_the_input_come_back_even_if_it_looks_like_a_cache() {
    let worker = Worker::start_in(with_input(), "touch d/pyvenv.cfg; echo 1 >d/e".to_owned());
    let (mut borrower, _) = worker.connect(brief(&["."]));
    borrower.plan(&[1], Share::default());
    assert_eq!(borrower.result().1, files(&[("files/d/e", "1\n"), ("files/d/pyvenv.cfg", "")]));
}

#[test]
fn each_task_finds_earlier_results_and_returns_only_its_changes() {
    let script = "cat d/e 'b c'; case {#} in 1) echo 1 >>d/e; rm d/f/g; ln -sf a 'b c';; 2) cat d/f/g;; esac";
    let worker = Worker::start_in(with_input(), script.to_owned());
    let (mut borrower, _) = worker.connect(brief(&["d", "./b c"]));
    borrower.plan(&[1, 2], Share::default());
    assert_eq!(borrower.result().1, files(&[("stdout", "0\n0\n"), ("files/d/e", "0\n1\n"), ("files/b c", "")]));
    assert_eq!(borrower.result().1, files(&[("stdout", "0\n0\n0\n")]));
}

#[test]
fn result_names_the_version_of_the_input_that_each_entry_replaces() {
    let script = "echo 1 | tee -a a made new; rm .hidden; mkdir .hidden; ln -sf a 'b c'";
    let worker = Worker::start_in(with_input(), script.to_owned());
    let (mut borrower, _) = worker.connect(Brief { setup: Some("echo 1 | tee -a a made".to_owned()), ..brief(&["."]) });
    borrower.plan(&[1, 2], Share::default());
    for _ in 0..2 {
        let found = replaced_in(&worker.fetch(borrower.result().0.run, 0));
        assert_eq!(found, versions(&[("a", "0\n"), (".hidden", "0\n"), ("b c", "d/e")]));
    }
}

#[test]
fn salvaged_result_names_the_versions_of_shared_and_scattered_input() {
    let [shared, own] = [[("a", "shared"), ("same", "")], [("b", "own"), ("untouched", "")]].map(|it| with_files(&it));
    let work = shared.path().join("work");
    let out = [".".to_owned()];
    let mut running = folder::Folder::create(work.clone(), &shared.path().join("input"), &out, &[]).unwrap().unwrap();
    running.prepare(Some(&own.path().join("input/1.tar"))).unwrap();
    ["a", "b", "new"].iter().for_each(|name| fs::write(work.join(name), "changed").unwrap());
    let reopened = folder::Folder::reopen(work, &out, running.fingerprints(true), running.origins());
    for written in [running.collect(true, true), reopened.collect(true, true)] {
        assert_eq!(Vec::from_iter(written.files.keys()), ["a", "b", "new"].map(Path::new));
        assert_eq!(Vec::from_iter(written.replaced.into_values()), [Digest::of(b"shared"), Digest::of(b"own")]);
    }
}

#[test]
fn named_paths_are_literal_and_include_the_files_of_the_setup() {
    let setup = Some("mkdir v0.2; touch v0.2/a".to_owned());
    let (_worker, _, bytes) = run("touch 'x/[1]' x/1 v0.1/b", Brief { setup, ..brief(&["./x/[1]", "v0.1/", "v0.2/"]) });
    assert_eq!(files_in(&bytes), files(&[("files/x/[1]", ""), ("files/v0.1/b", ""), ("files/v0.2/a", "")]));
}

#[test]
fn named_database_comes_back_with_its_journal() {
    for out in ["a.db", "*.db"] {
        let script = r"printf 'SQLite format 3\0%496s' >a.db; echo 1 | tee a.db-wal b.db b.db-wal";
        let found = files_in(&run(script, brief(&[out])).2);
        assert!(found.contains_key("files/a.db-wal") && !found.contains_key("files/b.db-wal"), "{found:?}");
    }
}
