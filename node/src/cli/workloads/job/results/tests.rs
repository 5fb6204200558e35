//! Writes hand-made results into temporary folders.
#![allow(clippy::unwrap_used)]

use daemon::api::schema::{Failure, FailureCause, ResultArchive};
use tar::{EntryType, Header};

use super::*;
use crate::cli::workloads::job::unpacking::{Unpacker, Uses};

/// A start after all files were written.
const LATER: Time = Time(u64::MAX);

/// The part of a command that writes the results of a job.
pub(super) struct Fetch(Unpacker);

impl Fetch {
    pub(super) fn new(folder: &Path, outs: &str, job: u8, count: u32) -> Self {
        let mut destinations = Destinations::new(outs.split(' ').map(|out| out.parse().unwrap()).collect(), count > 1);
        destinations.base = folder.to_owned();
        let writer = Writer::new(destinations, "job".to_owned(), IntentId([job; 16]), count, Time(0));
        Self(Unpacker { writer: Some(writer), ..Unpacker::default() })
    }

    pub(super) fn writer(&mut self) -> &mut Writer {
        self.0.writer.as_mut().unwrap()
    }

    pub(super) fn deliver(&mut self, result: &TaskResult, archive: &[u8]) -> anyhow::Result<()> {
        self.writer().begin()?;
        self.0.unpack(result, Uses { streams: [false; 2], files: true }, archive, || ())?;
        self.writer().finish(result)?;
        self.writer().write_table()
    }

    /// Delivers a result of task 1.
    fn write(mut self, has_failed: bool, entries: &[&str]) -> Writer {
        let failure =
            has_failed.then(|| Failure { cause: FailureCause::Exited, exit_code: Some(2), reason: String::new() });
        self.deliver(&TaskResult { task: 1, attempt: 1, failure, ..TaskResult::default() }, &archive(entries)).unwrap();
        self.0.writer.unwrap()
    }
}

/// Packs files (`NAME=TEXT`), links (`NAME>TARGET`) and folders.
fn archive(entries: &[&str]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for entry in entries {
        let (name, text) = entry.split_once(['=', '>']).unwrap_or((entry, ""));
        let mut header = Header::new_gnu();
        let name = format!("files/{name}");
        header.set_mode(0o4777);
        header.set_size(if entry.contains('=') { text.len() as u64 } else { 0 });
        if entry.contains('>') {
            header.set_entry_type(EntryType::Symlink);
            builder.append_link(&mut header, name, text).unwrap();
        } else {
            header.set_entry_type(if entry.contains('=') { EntryType::Regular } else { EntryType::Directory });
            builder.append_data(&mut header, name, text.as_bytes()).unwrap();
        }
    }
    builder.into_inner().unwrap()
}

fn read(folder: &Path, name: &str) -> String {
    fs::read_to_string(folder.join(name)).unwrap()
}

#[test]
fn results_of_an_earlier_job_are_moved_aside_and_other_folders_stay() {
    for is_marked in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let write = |job, has_failed| Fetch::new(directory.path(), "out", job, 2).write(has_failed, &["out/new=a"]);
        let folder = directory.path().join("out");
        ["1/own", "2024"].iter().for_each(|name| fs::create_dir_all(folder.join(name)).unwrap());
        let mut first = write(1, false);
        assert!(!folder.join("1/own").exists());
        assert!(folder.join("1/new").exists());
        if !is_marked {
            fs::remove_file(folder.join(".tombolo-job")).unwrap();
        }
        assert_eq!(write(2, true).remarks.aside, [folder.join(".earlier/2")]);
        assert!(!folder.join("1").exists());
        assert!(first.begin().is_err());
        assert!(write(2, false).remarks.aside.is_empty());
        assert!(!folder.join("failed").exists());
        for name in ["1/new", "2024", ".earlier/1/1/own", ".earlier/2/1/new", ".earlier/2/tasks.tsv"] {
            assert!(folder.join(name).exists(), "{name}");
        }
    }
}

#[test]
fn file_that_has_changed_since_the_start_stays() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    let beside = || Fetch::new(folder, "out", 1, 2).write(false, &["out/new=a"]).remarks.beside;
    beside();
    assert!(beside().is_empty());
    for (edited, new) in [("out/1/new", "out/1/new.job-1"), ("out/1/new.job-1", "out/1/new.job-1.2")] {
        fs::write(folder.join(edited), "edited").unwrap();
        assert_eq!(beside(), [folder.join(new)]);
        assert_eq!(read(folder, edited), "edited");
    }
}

#[test]
fn users_own_table_and_notes_on_a_failure_are_moved_aside() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    fs::write(folder.join(TABLE), "mine").unwrap();
    Fetch::new(folder, "out:.", 1, 2).write(true, &["out/log=a"]);
    fs::write(folder.join("failed/1/notes"), "mine").unwrap();
    Fetch::new(folder, "out:.", 1, 2).write(false, &["out/log=b"]);
    assert_eq!([".earlier/1/tasks.tsv", ".earlier/2/failed/1/notes"].map(|name| read(folder, name)), ["mine"; 2]);
}

#[test]
fn success_replaces_the_unedited_files_of_a_stopped_run() {
    for out in ["out", "."] {
        let directory = tempfile::tempdir().unwrap();
        let folder = directory.path();
        Fetch::new(folder, out, 1, 1).write(true, &["out/model=half", "out/log=half"]);
        fs::write(folder.join("out/log"), "mine").unwrap();
        Fetch::new(folder, out, 1, 1).write(false, &["out/model=done", "out/log=done"]);
        assert_eq!(["out/model", "out/log", "out/log.job"].map(|name| read(folder, name)), ["done", "mine", "done"]);
    }
}

#[test]
fn later_job_replaces_links_and_reports_what_it_has_not_written() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    Fetch::new(folder, "out plots", 1, 1).write(false, &["out/a=old", "out/latest>a"]);
    let mut second = Fetch::new(folder, "out plots", 2, 1);
    second.writer().began = LATER;
    let notes = second.write(false, &["out/b=new", "out/latest>b", "plots"]).notes(true);
    assert_eq!((&*read(folder, "out/latest"), &*notes[0]), ("new", "no task has written plots"));
    assert!(notes[1].contains("out/a"), "{notes:?}");
}

#[test]
fn unsafe_entries_are_named_and_the_users_folder_stays_private() {
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path().join("out");
    fs::create_dir(&out).unwrap();
    Attributes { mode: Some(0o700), modified: None }.apply(&out).unwrap();
    let entries = ["out", "out/.git", "out/.git/config=", "out/here>.", "out/here/up>..", "out/far>/etc", "out/run="];
    let notes = Fetch::new(directory.path(), "out", 1, 1).write(false, &entries).notes(true);
    assert!(notes[0].ends_with("out/here/up, out/.git, out/far"), "{notes:?}");
    assert_eq!(fs::read_dir(&out).unwrap().count(), 2);
    assert_eq!([".", "run"].map(|name| out.join(name).metadata().unwrap().mode() & 0o7777), [0o700, 0o777]);
}

#[test]
fn damaged_result_writes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let whole = archive(&["out/a=1", "out/b=2"]);
    let described = ResultArchive { digest: Digest::of(&whole), size: whole.len() as u64, data: None };
    let result = TaskResult { task: 1, archive: Some(described), ..TaskResult::default() };
    for damaged in [&whole[..1024], &archive(&["out/a=1", "out/b=3"])] {
        Fetch::new(directory.path(), "out", 1, 1).deliver(&result, damaged).unwrap_err();
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}

#[test]
fn two_files_of_a_result_with_one_place_are_both_kept() {
    for has_failed in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        Fetch::new(directory.path(), "out", 1, 1).write(has_failed, &["out/a=lower", "out/a=upper"]);
        assert_eq!(["out/a", "out/a.job"].map(|name| read(directory.path(), name)), ["lower", "upper"]);
    }
}

#[test]
fn file_makes_way_for_a_folder_with_the_same_place() {
    let directory = tempfile::tempdir().unwrap();
    Fetch::new(directory.path(), "out", 1, 1).write(false, &["out/build=rules", "out/build", "out/build/a=built"]);
    assert_eq!(["out/build.job", "out/build/a"].map(|name| read(directory.path(), name)), ["rules", "built"]);
}

#[test]
fn tasks_share_a_temporary_folder_until_a_duplicate_is_left_in_it() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path().join("out");
    fs::create_dir(&folder).unwrap();
    let mut fetch = Fetch::new(directory.path(), "out:out", 1, 3);
    let mut temporary_after = |task, entry| {
        let result = TaskResult { task, attempt: 1, ..TaskResult::default() };
        fetch.0.unpack(&result, Uses { streams: [false; 2], files: true }, &*archive(&[entry]), || ()).unwrap();
        fetch.writer().finish(&result).unwrap();
        fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path()).find(|path| path.is_dir())
    };
    let first = temporary_after(1, "out/a=1");
    assert!(first.is_some());
    assert_eq!(temporary_after(2, "out/b=2"), first);
    assert_eq!(temporary_after(3, "out/b=2"), None);
}
