//! Runs random programs on random folders, as jobs and shells. Each is refused, or sees what a local run sees apart from the files
//! that stay at home. Its results come home, and destroy nothing.
//!
//! Set `PROPTEST_RNG_SEED` to try other folders.
#![allow(clippy::unwrap_used)]

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    os::unix::fs::symlink,
    path::PathBuf,
    process::Command,
};

use orchestrator::intent::Out;
use rand::{RngExt as _, SeedableRng as _, rngs::StdRng, seq::IndexedRandom as _};

use super::{fidelity::run_slot, *};
use crate::{
    events::Silent,
    jobs::{
        input::Sources,
        unpacking::{Unpacker, Uses},
    },
};

const CASES: u64 = 64;

/// What the manual says about a file that `.tomboloignore` doesn't name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Travels,
    Stays,
    /// It travels if Git tracks it, and otherwise needs a decision.
    Hidden,
    /// It always needs a decision.
    Secret,
    /// With its target, and the target's path in the project.
    Symlink(&'static str, &'static str),
}

const FILES: [(&str, Kind); 19] = [
    ("notes.txt", Kind::Travels),
    ("data/a.csv", Kind::Travels),
    ("data/.zarray", Kind::Travels),
    ("results/scores.csv", Kind::Travels),
    ("results/1/model", Kind::Travels),
    ("results/tasks.tsv", Kind::Travels),
    ("saved/scores.csv", Kind::Travels),
    ("results/.earlier/1/scores.csv", Kind::Stays),
    ("__pycache__/main.pyc", Kind::Stays),
    ("data/.DS_Store", Kind::Stays),
    (".settings", Kind::Hidden),
    (".config/tool", Kind::Hidden),
    ("results/.state", Kind::Hidden),
    (".env", Kind::Secret),
    ("data/up", Kind::Symlink("../notes.txt", "notes.txt")),
    ("chosen", Kind::Symlink(".settings", ".settings")),
    ("results/best", Kind::Symlink("scores.csv", "results/scores.csv")),
    ("results/latest", Kind::Symlink("../../outside/file", "../outside/file")),
    ("results/shared", Kind::Symlink("../../outside", "../outside")),
];
/// The names that programs use, besides those of files that can travel.
const NAMES: [&str; 7] =
    ["new", "data", "results/1", "results/new", "results/.zattrs", "results/shared/file", ".envrc"];
/// `<a>` and `<b>` are names, and `<n>` is the number of the step.
const STEPS: [&str; 8] = [
    "echo step <n> >><a>",
    "echo step <n> ><a>",
    "echo \"$(cat <a>) read by <n>\" >><b>",
    "mv <a> <b>",
    "rm -rf <a>",
    "rm -rf <a>; echo step <n> ><a>",
    "rm -rf <a>; mkdir -p <a>; echo step <n> ><a>/file",
    "rm -rf <a>; ln -s notes.txt <a>",
];
/// Prints the names and the contents of all files.
const LOOK: &str = "find . ! -type d | sort; grep -Rs '' . | sort";

/// The text of each file, and the target of each link.
type Contents = BTreeMap<PathBuf, Result<String, PathBuf>>;

fn contents(folder: &Path) -> Contents {
    let entries = ignore::WalkBuilder::new(folder).standard_filters(false).build().map(Result::unwrap);
    let read = |path: &Path| match path.read_link() {
        Ok(target) => Err(target),
        Err(_) => Ok(String::from_utf8_lossy(&fs::read(path).unwrap()).into_owned()),
    };
    let files = entries.filter(|entry| !entry.file_type().unwrap().is_dir());
    files.map(|file| (file.path().strip_prefix(folder).unwrap().to_owned(), read(file.path()))).collect()
}

fn sh(folder: &Path, script: &str) -> String {
    let mut sh = Command::new("sh");
    // Git's hooks set variables that would lead to another repository.
    sh.env_remove("GIT_DIR").env_remove("GIT_INDEX_FILE");
    let output = sh.args(["-c", script]).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

/// Fills `project`. Returns the names that must travel; `None` if the job must be refused.
fn fill(project: &Path, follow_links: bool, random: &mut StdRng) -> Option<BTreeSet<&'static str>> {
    write(&project.join("main.sh"), "the user's program\n");
    write(&project.join("../outside/file"), "the user's file outside\n");
    let ignores_results = random.random_ratio(1, 4);
    let mut rules = if ignores_results { "/results\n" } else { "" }.to_owned();
    let mut tracked = String::new();
    let mut sent = BTreeSet::from(["main.sh"]);
    let mut is_refused = false;
    for (name, kind) in FILES {
        if random.random_ratio(1, 3) {
            continue;
        }
        let path = project.join(name);
        write(&path, &format!("the user's <{name}>{}", ["\n", ""].choose(random).unwrap()));
        if let Kind::Symlink(target, _) = kind {
            fs::remove_file(&path).and_then(|()| symlink(target, &path)).unwrap();
        }
        let is_tracked = random.random_bool(0.6);
        if is_tracked {
            tracked = format!("{tracked} {name}");
        }
        let lines: &[_] = match kind {
            Kind::Travels | Kind::Stays => &[None, None, None, None, Some(false), Some(true)],
            Kind::Symlink(_, target) if target.starts_with("..") => &[None, Some(false), Some(false), Some(false)],
            Kind::Hidden | Kind::Symlink(..) => &[None, None, Some(false), Some(true)],
            Kind::Secret => &[None, Some(false), Some(false), Some(true), Some(true)],
        };
        let line = *lines.choose(random).unwrap();
        if let Some(is_included) = line {
            // The decision on a hidden folder covers its files.
            let name = name.trim_end_matches("/tool");
            rules = format!("{rules}{}/{name}\n", if is_included { "!" } else { "" });
        }
        if !line.unwrap_or(kind != Kind::Stays && !(ignores_results && name.starts_with("results/"))) {
            continue;
        }
        is_refused |= match kind {
            Kind::Travels | Kind::Stays => false,
            Kind::Hidden => line.is_none() && !is_tracked,
            Kind::Secret => line.is_none(),
            Kind::Symlink(_, target) => !follow_links && path.exists() && !sent.contains(target),
        };
        sent.insert(name);
    }
    write(&project.join(".tomboloignore"), &rules);
    sh(project, &format!("git init -q --template= && git add -f main.sh{tracked}"));
    (!is_refused).then_some(sent)
}

/// Copies the files that travel, for the local run.
fn copy(project: &Path, sent: &BTreeSet<&str>, follow_links: bool, to: &Path) {
    for name in sent {
        let (from, to) = (project.join(name), to.join(name));
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        match from.read_link() {
            Ok(target) if !follow_links || !from.exists() => symlink(target, to).unwrap(),
            _ if from.is_dir() => write(&to.join("file"), &fs::read_to_string(from.join("file")).unwrap()),
            _ => drop(fs::copy(from, to).unwrap()),
        }
    }
}

fn script(random: &mut StdRng) -> String {
    let files = FILES.iter().filter(|(_, kind)| *kind != Kind::Stays).map(|(name, _)| *name);
    let names: Vec<_> = files.chain(NAMES).collect();
    let mut script = format!("export LC_ALL=C; exec 2>/dev/null; mkdir -p .config data results/1 saved; {LOOK}\n");
    for number in 0..random.random_range(4..16) {
        let [step, a, b] = [&STEPS[..], &names, &names].map(|choices| *choices.choose(random).unwrap());
        script += &step.replace("<a>", a).replace("<b>", b).replace("<n>", &number.to_string());
        script += "\n";
    }
    script + LOOK
}

fn stdout_of(result: &[u8]) -> String {
    let mut archive = tar::Archive::new(result);
    let mut entries = archive.entries().unwrap().map(Result::unwrap);
    io::read_to_string(entries.find(|entry| *entry.path_bytes() == *b"stdout").unwrap()).unwrap()
}

/// Checks one job or shell, and returns whether it has run.
fn check(seed: u64) -> bool {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| directory.path().canonicalize().unwrap().join(name);
    let (project, local) = (at("user/project"), at("local/project"));
    let random = &mut StdRng::seed_from_u64(seed);
    let follow_links = random.random_ratio(1, 4);
    let sent = fill(&project, follow_links, random);
    let script = script(random);
    let shell = format!(".:{}", project.display());
    let outs = [("results", 1), ("results:saved", 1), ("results", 2), (".", 1), (&shell, 1), (&shell, 1)];
    let (text, count) = *outs.choose(random).unwrap();
    let out: Out = text.parse().unwrap();
    let rules = fs::read_to_string(project.join(".tomboloignore")).unwrap();
    let case = format!("seed {seed}, --out {text}, {count} tasks, follows links: {follow_links}\n{rules}{script}");

    let listed =
        Sources { paths: vec![project.clone()], follow_links, ..Sources::default() }.list(&project, &[], &Silent);
    assert_eq!(listed.is_ok(), sent.is_some(), "{listed:?}\n{case}");
    let (Ok(Some(listing)), Some(sent)) = (listed, sent) else { return false };
    fs::create_dir(at("input")).unwrap();
    let files = listing.files.iter().map(|file| (&file.path, &file.name));
    worker::archive::write(files, true, File::create(at("input/0.tar")).unwrap()).unwrap();

    copy(&project, &sent, follow_links, &local);
    let start = contents(&local);
    let seen = sh(&local, &script);
    let mut written = contents(&local);
    let is_wanted = |name: &Path| out.path == "." || name.starts_with(&out.path);
    let is_gone = |name: &&PathBuf| is_wanted(name) && local.join(name).symlink_metadata().is_err();
    let deleted = Vec::from_iter(start.keys().filter(is_gone));
    written.retain(|name, now| start.get(name) != Some(now) && is_wanted(name));
    let results = run_slot(at("slot"), &at("input"), &script, &out.path, count, &Vec::from_iter(1..=count));

    // The user keeps working meanwhile.
    for (name, kind) in FILES {
        if !matches!(kind, Kind::Symlink(..)) && random.random_ratio(1, 6) {
            write(&project.join(name), &format!("the user's edit of <{name}>\n"));
        }
    }
    let before = contents(&project);
    let outside = contents(&at("user/outside"));

    let mut destinations = Destinations::new(vec![out.clone()], count > 1);
    destinations.base.clone_from(&project);
    destinations.is_shell = text == shell;
    // The history must not be all that protects a file, since the user may fetch on another machine.
    let history = if random.random() { History::default() } else { History::of_empty(&project) };
    let writer = Writer::new(destinations, "job".to_owned(), IntentId([1; 16]), count, history);
    let mut unpacker = Unpacker { writer: Some(writer), ..Unpacker::default() };
    for (task, archive) in results {
        assert_eq!(stdout_of(&archive), seen, "the task saw other files than a local run: {case}");
        let result = TaskResult { task, ..TaskResult::default() };
        unpacker.writer.as_mut().unwrap().begin().unwrap();
        unpacker.unpack(&result, Uses { streams: [false; 2], files: true }, false, &*archive, |_, _| Ok(())).unwrap();
        unpacker.writer.as_mut().unwrap().finish(&result).expect(&case);
    }
    unpacker.writer.unwrap().write_table().unwrap();

    let after = contents(&project);
    let names = Vec::from_iter(after.keys().filter(|name| !name.starts_with(".git")));
    assert_eq!(contents(&at("user/outside")), outside, "a result was written through a link: {case}");
    let is_in_place = count == 1 && text != "results:saved";
    for (name, old) in &before {
        let is_replaced =
            is_in_place && start.get(name) == Some(old) && written.keys().any(|new| new.starts_with(name));
        let is_kept = after.values().any(|now| match (now, old) {
            (Ok(now), Ok(old)) => now.starts_with(old),
            _ => now == old,
        });
        assert!(is_kept || is_replaced, "the user's {name:?} is gone from {names:?}: {case}");
    }
    for name in deleted {
        let is_copy = follow_links && name.ancestors().any(|above| before.get(above).is_some_and(Result::is_err));
        if is_in_place && before.get(name) == start.get(name) && !is_copy && !name.starts_with(".env") {
            assert_eq!(after.get(name), None, "{name:?} has stayed, although a local run deletes it: {case}");
        }
    }
    for (name, old) in before.iter().filter(|(name, _)| !is_wanted(name) && is_in_place) {
        assert_eq!(after.get(name), Some(old), "{name:?} is no output, but has changed: {case}");
    }
    for (name, new) in written.iter().filter(|(_, new)| new.is_ok()) {
        assert!(after.values().any(|now| now == new), "{name:?} hasn't come home to {names:?}: {case}");
        let is_unedited = start.get(name).is_some_and(|sent| sent.is_ok() && before.get(name) == Some(sent));
        if is_in_place && is_unedited && !name.starts_with(".env") {
            assert_eq!(after.get(name), Some(new), "{name:?} isn't where a local run leaves it: {case}");
        }
    }
    true
}

#[test]
fn job_or_shell_sees_what_a_local_run_sees_and_destroys_nothing() {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(0, |seed| seed.parse::<u64>().unwrap());
    let outcomes: BTreeSet<_> = (0..CASES).map(|case| check(seed.wrapping_mul(CASES) + case)).collect();
    assert_eq!(outcomes.len(), 2, "some jobs must run, and some must be refused");
}
