//! Each task gives the same result as a local run in a fresh copy of the folder.

use std::{os::unix::fs::symlink, path::Path, process::Command};

use rand::{SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};

use super::*;

const NAMES: [&str; 8] = ["a", "b c", ".hidden", "ü*", "d", "d/e", "d/f", "d/f/g"];
/// What programs do to their files. Many of these fail, depending on what is there.
const EDITS: [&str; 13] = [
    "echo $TOMBOLO_TASK >>X",
    "echo $TOMBOLO_TASK >X",
    "sed -i s/0/1/ X",
    "rm -rf X",
    "mv X Y",
    "cp -R X Y",
    "mkdir -p X",
    "rm -rf X; mkdir X",
    "rm -rf X; ln -s Y X",
    "rm -rf X; mkfifo X.pipe",
    "chmod 700 X",
    "chmod 555 X",
    "touch -h -t 200001010000 X",
];
/// Prints the names, modes, links and contents in the folder, and which files are old.
pub(super) const SHOW: &str =
    "find . -mindepth 1 -printf '%p %y %m %l\\n' | sort; grep -r -D skip . . | sort; find . -type f -mtime +99 | sort";

pub(super) fn edits(random: &mut StdRng) -> String {
    let mut edit = |_| {
        let [x, y] = [(); 2].map(|()| format!("'{}'", NAMES.choose(random).unwrap()));
        format!("({}) 2>/dev/null; ", EDITS.choose(random).unwrap().replace('X', &x).replace('Y', &y))
    };
    (0..5).map(&mut edit).collect()
}

/// Returns the folder of a worker, with an input.
pub(super) fn with_input() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let [source, input] = ["source", "input"].map(|name| folder.path().join(name));
    [source.join("d/f"), input.clone()].iter().for_each(|path| fs::create_dir_all(path).unwrap());
    ["a", ".hidden", "ü*", "d/e", "d/f/g"].iter().for_each(|name| fs::write(source.join(name), "0\n").unwrap());
    symlink("d/e", source.join("b c")).unwrap();
    archive::write(NAMES.map(|name| (source.join(name), name)), true, fs::File::create(input.join("1.tar")).unwrap())
        .unwrap();
    folder
}

fn locally(input: &Path, script: &str, task: u32) -> String {
    let copy = tempfile::tempdir().unwrap();
    archive::unpack(fs::File::open(input).unwrap(), copy.path()).unwrap();
    let output =
        Command::new("sh").args(["-c", script]).env("TOMBOLO_TASK", task.to_string()).current_dir(&copy).output();
    disk::empty(copy.path()).unwrap();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

/// Runs three tasks, and returns their files.
fn sweep(worker: &Worker, setup: &str, storage: u64) -> [BTreeMap<String, String>; 3] {
    let (mut borrower, _) = worker.connect(Brief { setup: Some(setup.to_owned()), storage, ..brief(&["none.txt"]) });
    borrower.plan(&[1, 2, 3], Share::default());
    [(); 3].map(|()| borrower.result().1)
}

#[test]
fn tasks_give_the_same_output_as_in_a_fresh_copy() {
    for seed in 0..40 {
        let random = &mut StdRng::seed_from_u64(seed);
        let setup = edits(random) + "true";
        let script = format!("{SHOW}; {}{SHOW}", edits(random));
        let worker = Worker::start_in(with_input(), script.clone());
        for (found, task) in sweep(&worker, &setup, 1 << 30).iter().zip(1..) {
            let whole = format!("(unset TOMBOLO_TASK; {setup}); {script}");
            let expected = locally(&worker.folder.path().join("input/1.tar"), &whole, task);
            assert_eq!(found.get("stdout"), Some(&expected), "seed {seed}, task {task}: {whole}: {found:?}");
        }
    }
}

#[test]
fn each_task_returns_the_files_that_it_changes_in_a_fresh_copy() {
    // Each file of the input has just a zero.
    let written = "find . -type f -exec grep -lvx 0 {} +";
    for (seed, out) in (0..30).zip([".", "**"].into_iter().cycle()) {
        let random = &mut StdRng::seed_from_u64(seed);
        let [one, two, three] = [(); 3].map(|()| edits(random));
        let script = format!("case $TOMBOLO_TASK in 1) {one};; 2) {two};; 3) {three};; esac");
        let worker = Worker::start_in(with_input(), script.clone());
        let (mut borrower, _) = worker.connect(brief(&[out]));
        borrower.plan(&[1, 2, 3], Share::default());
        for task in 1..=3 {
            let found = borrower.result().1.into_iter().filter(|(_, content)| content.lines().any(|line| line != "0"));
            let found =
                BTreeSet::from_iter(found.filter_map(|(name, _)| Some(name.strip_prefix("files/")?.to_owned())));
            let expected = locally(&worker.folder.path().join("input/1.tar"), &format!("{script}; {written}"), task);
            let expected = expected.lines().map(|name| name[2..].to_owned());
            let expected = BTreeSet::from_iter(expected.filter(|name| out == "." || !name.contains(".hidden")));
            assert_eq!(found, expected, "seed {seed}, task {task}: {script}");
        }
    }
}

#[test]
fn each_task_finds_the_hard_links_of_the_input_and_returns_its_own() {
    let folder = tempfile::tempdir().unwrap();
    let [a, b, input] = ["a", "b", "input"].map(|name| folder.path().join(name));
    fs::write(&a, "0\n").unwrap();
    fs::hard_link(&a, &b).unwrap();
    fs::create_dir(&input).unwrap();
    archive::write([(a, "a"), (b, "b")], true, fs::File::create(input.join("1.tar")).unwrap()).unwrap();
    let worker = Worker::start_in(folder, "echo {#} >>a; cat b".to_owned());
    let (mut borrower, _) = worker.connect(brief(&["."]));
    borrower.plan(&[1, 2], Share::default());
    for task in 1..=2 {
        let (outcome, files) = borrower.result();
        assert_eq!(files["stdout"], format!("0\n{task}\n"));
        let members = tree::tar_file::members(&worker.shared.path(&format!("results/{}", outcome.run))).unwrap();
        assert_eq!(members.last().unwrap().entry.kind, tree::Kind::HardLink("files/a".into()));
    }
}

#[test]
fn restored_files_do_not_come_back_with_the_next_task() {
    for out in [".", "*", "d/"] {
        let worker = Worker::start_in(with_input(), "[ {#} = 2 ] || echo {#} >>d/e; chmod 700 d/f".to_owned());
        let (mut borrower, _) = worker.connect(brief(&[out]));
        borrower.plan(&[1, 2, 3], Share::default());
        let found = [(); 3].map(|()| borrower.result().1);
        assert_eq!(found, [files(&[("files/d/e", "0\n1\n")]), files(&[]), files(&[("files/d/e", "0\n3\n")])], "{out}");
    }
}

#[test]
fn journal_that_alone_has_changed_comes_back_with_its_database() {
    let setup = Some(r"printf 'SQLite format 3\0%496s' >a.db".to_owned());
    for out in [".", "*.db"] {
        let worker = Worker::start_in(with_input(), "echo 1 >a.db-wal".to_owned());
        let (mut borrower, _) = worker.connect(Brief { setup: setup.clone(), ..brief(&[out]) });
        borrower.plan(&[1, 2], Share::default());
        for _ in 0..2 {
            assert_eq!(Vec::from_iter(borrower.result().1.into_keys()), ["files/a.db", "files/a.db-wal"], "{out}");
        }
    }
}

#[test]
fn setup_runs_again_only_if_a_task_changes_a_file_that_is_too_large_to_save() {
    for (storage, setups) in [(1 << 30, "1"), (1 << 20, "3")] {
        let worker = Worker::start_in(with_input(), "wc -l <../setups; cat a; wc -c <model; echo >>model".to_owned());
        let [.., last] = sweep(&worker, "echo >>../setups; echo 1 >>a; head -c 500000 /dev/zero >model", storage);
        assert_eq!(last["stdout"], format!("{setups}\n0\n1\n500000\n"));
    }
}

#[test]
fn server_of_the_setup_keeps_its_open_files_and_restarts_if_its_others_change() {
    for (change, expected) in [("echo >>log", "1\n2\n"), ("touch data/new", "3\n0\n")] {
        let script = format!("wc -l <../setups; wc -l <log; ls data; {change}; [ {{#}} != 3 ] || kill $(cat pid)");
        let setup = "echo >>../setups; mkdir data; exec 3>>log; sleep 600 & echo $! >pid";
        assert_eq!(sweep(&Worker::start(&script), setup, 1 << 30)[2]["stdout"], expected);
    }
}

#[test]
fn dead_server_and_changed_hard_link_make_the_setup_run_again() {
    let killing = "kill $(cat pid) && echo alive; while grep -qs '^State:.[^Z]' /proc/$(cat pid)/status; do :; done; wc -l <../setups";
    for (setup, script, expected) in [
        ("echo >>../setups; sleep 600 & echo $! >pid", killing, "alive\n3\n"),
        ("ln a twin", "echo {#} >>a; cat twin", "0\n3\n"),
    ] {
        assert_eq!(sweep(&Worker::start_in(with_input(), script.to_owned()), setup, 1 << 30)[2]["stdout"], expected);
    }
}
