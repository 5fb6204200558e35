//! Writes hand-made results into temporary folders.
#![allow(clippy::unwrap_used)]

use std::{
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink},
    path::PathBuf,
    process::Command,
};

use daemon_schema::{Failure, FailureCause, ResultArchive};
use kernel::Digest;
use tar::{EntryType, Header};

use super::*;
use crate::jobs::unpacking::{Unpacker, Uses};

/// The part of a command that writes the results of a job.
pub(super) struct Fetch(Unpacker);

impl Fetch {
    /// Returns one for a job that began before all existing files were written.
    pub(super) fn new(folder: &Path, outs: &str, job: u8, count: u32) -> Self {
        let mut destinations = Destinations::new(outs.split(' ').map(|out| out.parse().unwrap()).collect(), count > 1);
        destinations.base = folder.to_owned();
        let writer = Writer::new(destinations, "job".to_owned(), IntentId([job; 16]), count, History::of_empty(folder));
        Self(Unpacker { writer: Some(writer), ..Unpacker::default() })
    }

    pub(super) fn writer(&mut self) -> &mut Writer {
        self.0.writer.as_mut().unwrap()
    }

    pub(super) fn deliver(&mut self, result: &TaskResult, archive: &[u8]) -> anyhow::Result<()> {
        self.writer().begin()?;
        self.0.unpack(result, Uses { streams: [false; 2], files: true }, false, archive, |_, _| Ok(()))?;
        self.writer().finish(result)?;
        self.writer().write_table()
    }

    /// Returns one for a job that began after all existing files were written.
    fn later(folder: &Path, outs: &str) -> Self {
        let mut fetch = Self::new(folder, outs, 1, 1);
        fetch.writer().delivery.rules.history = History::default();
        fetch
    }

    /// Delivers a result of task 1.
    fn write(mut self, has_failed: bool, entries: &[&str]) -> Writer {
        let failure =
            has_failed.then(|| Failure { cause: FailureCause::Exited, exit_code: Some(2), reason: String::new() });
        self.deliver(&TaskResult { task: 1, attempt: 1, failure, ..TaskResult::default() }, &archive(entries)).unwrap();
        self.0.writer.unwrap()
    }
}

/// Packs files (`NAME=TEXT`), links (`NAME>TARGET`), hard links (`NAME>>FIRST`) and folders. `ENTRY<TEXT` replaces an input file with that text,
/// and `-NAME` is deleted.
fn archive(entries: &[&str]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for entry in entries {
        let (entry, sent) = entry.split_once('<').map_or((*entry, None), |(entry, sent)| (entry, Some(sent)));
        if let Some(sent) = sent {
            let digest = Digest::of(sent.as_bytes()).to_string();
            builder.append_pax_extensions([("TOMBOLO.replaces", digest.as_bytes())]).unwrap();
        }
        let (name, text) = entry.split_once(['=', '>']).unwrap_or((entry, ""));
        let mut header = Header::new_gnu();
        let name = name.strip_prefix('-').map_or_else(|| format!("files/{name}"), |name| format!("deleted/{name}"));
        header.set_mode(0o4777);
        header.set_size(if entry.contains('=') { text.len() as u64 } else { 0 });
        if let Some(first) = text.strip_prefix('>') {
            header.set_entry_type(EntryType::Link);
            builder.append_link(&mut header, name, format!("files/{first}")).unwrap();
        } else if entry.contains('>') {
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
    let beside = || Fetch::new(folder, "out", 1, 2).write(false, &["out/new=a"]).delivery.report.beside;
    beside();
    assert!(beside().is_empty());
    for (edited, new) in [("out/1/new", "out/1/new.job-1"), ("out/1/new.job-1", "out/1/new.job-1.2")] {
        fs::write(folder.join(edited), "edited").unwrap();
        assert_eq!(beside(), [folder.join(new)]);
        assert_eq!(read(folder, edited), "edited");
    }
}

#[test]
fn hard_links_arrive_and_all_their_names_are_replaced_by_a_later_job() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    fs::create_dir(folder.join("other")).unwrap();
    fs::write(folder.join("own"), "private").unwrap();
    Fetch::later(folder, "out other").write(false, &["out/a=1", "other/b>>out/a", "out/c>>own"]);
    let old = fs::metadata(folder.join("other/b")).unwrap();
    assert_eq!(old.nlink(), 2);
    assert!(!folder.join("out/c").exists());

    let mut fetch = Fetch::new(folder, "out other", 2, 1);
    fetch.writer().delivery.rules.history = History::default();
    let writer = fetch.write(false, &["out/a=2", "other/b>>out/a"]);
    assert!(writer.delivery.report.beside.is_empty());
    assert_eq!(["out/a", "other/b"].map(|name| read(folder, name)), ["2"; 2]);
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
    Fetch::new(folder, "out plots", 1, 1).write(false, &["out/a=older", "out/latest>a"]);
    let mut second = Fetch::new(folder, "out plots", 2, 1);
    second.writer().delivery.rules.history = History::default();
    let notes = second.write(false, &["out/b=new", "out/latest>b", "plots"]).notes(true);
    assert_eq!((&*read(folder, "out/latest"), &*notes[1]), ("new", "no task has written plots"));
    assert!(notes[2].contains("out/a"), "{notes:?}");
}

#[test]
fn result_of_another_job_is_no_edit_whatever_the_times() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path().join("project");
    fs::create_dir(&folder).unwrap();
    let submit = |job: u8| {
        let mut fetch = Fetch::new(&folder, ".", job, 1);
        fetch.writer().delivery.rules.history = History::at(directory.path().join(format!("cache/{job}")));
        fetch.writer().delivery.rules.history.observe([folder.clone()]);
        fetch
    };
    let [first, second, third] = [1, 2, 3].map(submit);
    first.write(false, &["state=1"]);
    second.write(false, &["state=22"]);
    assert_eq!(["state", ".earlier/1/state"].map(|name| read(&folder, name)), ["22", "1"]);

    fs::write(folder.join("state"), "mine").unwrap();
    fs::File::open(folder.join("state")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    third.write(false, &["state=333"]);
    assert_eq!(["state", "state.job"].map(|name| read(&folder, name)), ["mine", "333"]);
}

#[test]
fn edited_table_is_moved_aside_and_an_unedited_one_is_not() {
    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path();
    let write = |has_failed| Fetch::new(folder, "out", 1, 2).write(has_failed, &["out/a=1"]).remarks.aside;
    write(true);
    assert!(write(false).is_empty());
    let edited = read(folder, "out/tasks.tsv") + "# use this one\n";
    fs::write(folder.join("out/tasks.tsv"), &edited).unwrap();
    write(false);
    assert_eq!(read(folder, "out/.earlier/1/tasks.tsv"), edited);
}

#[test]
fn task_that_was_staged_before_another_job_took_the_folder_is_not_written() {
    let directory = tempfile::tempdir().unwrap();
    let result = TaskResult { task: 2, ..TaskResult::default() };
    let mut loser = Fetch::new(directory.path(), "out", 1, 2);
    loser.writer().begin().unwrap();
    let uses = Uses { streams: [false; 2], files: true };
    loser.0.unpack(&result, uses, false, &*archive(&["out/r=loser"]), |_, _| Ok(())).unwrap();
    Fetch::new(directory.path(), "out", 2, 2).write(false, &["out/r=winner"]);
    loser.writer().finish(&result).unwrap_err();
    assert!(!directory.path().join("out/2").exists());
}

#[test]
fn log_of_an_unfinished_run_grows_in_place() {
    let directory = tempfile::tempdir().unwrap();
    Fetch::new(directory.path(), "out", 1, 1).write(true, &["out/log=1"]);
    let open = fs::File::open(directory.path().join("out/log")).unwrap();
    Fetch::new(directory.path(), "out", 1, 1).write(false, &["out/log=12"]);
    assert_eq!(io::read_to_string(open).unwrap(), "12");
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

/// Creates a folder with files and links, which are written as for [`archive`].
fn folder_with(entries: &[&str]) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    for entry in entries {
        let (name, text) = entry.split_once(['=', '>']).unwrap();
        let path = directory.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        if entry.contains('>') { symlink(text, path) } else { fs::write(path, text) }.unwrap();
    }
    directory
}

/// Describes all files and links in the same way, with `!` for the end of a name that is set aside.
fn contents(folder: &Path) -> Vec<String> {
    let untrusted = format!(".untrusted-{:.6}", Digest::of(&[1; 16]).to_string());
    let walk = ignore::WalkBuilder::new(folder).standard_filters(false).sort_by_file_name(Ord::cmp).build();
    let describe = |path: PathBuf| {
        let name = path.strip_prefix(folder).unwrap().to_str().unwrap().replace(&untrusted, "!");
        let symlink = path.read_link().ok().map(|target| format!("{name}>{}", target.display()));
        symlink.or_else(|| Some(format!("{name}={}", fs::read_to_string(&path).ok()?)))
    };
    walk.filter_map(|entry| describe(entry.unwrap().into_path())).collect()
}

#[test]
fn file_is_only_overwritten_if_it_was_sent_or_nothing_is_lost() {
    let cases: [(&str, &[&str], &[&str]); 11] = [
        ("a=sent", &["a=new<sent"], &["a=new"]),
        ("a=mine", &["a=new"], &[".earlier/1/a=mine", "a=new"]),
        ("a=mine", &["a=new<sent"], &[".earlier/1/a=mine", "a=new"]),
        ("a=same", &["a=same"], &["a=same"]),
        ("a=1\n", &["a=1\n2\n"], &["a=1\n2\n"]),
        ("a=0.8", &["a=0.85"], &[".earlier/1/a=0.8", "a=0.85"]),
        ("a=sent", &["a<sent", "a/b=new"], &["a/b=new"]),
        ("a=mine", &["a/b=new"], &[".earlier/1/a=mine", "a/b=new"]),
        ("a/b=mine", &["a=new"], &[".earlier/1/a/b=mine", "a=new"]),
        ("a>sent", &["a=new<sent"], &["a=new"]),
        ("a>mine", &["a=new"], &["a>mine", "a.job=new"]),
    ];
    for (old, result, expected) in cases {
        let directory = folder_with(&[old]);
        for _ in 0..2 {
            Fetch::later(directory.path(), ".").write(false, result);
            assert_eq!(contents(directory.path()), expected, "{old} {result:?}");
        }
    }
}

#[test]
fn edits_stay_and_a_second_fetch_adds_no_copies() {
    let long = "é".repeat(127);
    let directory = folder_with(&["file=mine", "folder/a=mine", &format!("{long}=mine")]);
    for _ in 0..2 {
        Fetch::new(directory.path(), ".", 1, 1).write(false, &["file/a=new", "folder=new", &format!("{long}=new")]);
        let names = ["file=mine", "file.job/a=new", "folder/a=mine", "folder.job=new"].map(str::to_owned);
        let long_names = [format!("{}.job=new", &long[..250]), format!("{long}=mine")];
        assert_eq!(contents(directory.path()), [&names[..], &long_names].concat());
    }
}

#[test]
fn failed_run_that_continues_a_file_does_not_lose_it_to_the_retry() {
    let directory = folder_with(&["log=mine\n"]);
    Fetch::later(directory.path(), ".").write(true, &["log=mine\nhalf\n"]);
    Fetch::later(directory.path(), ".").write(false, &["log=done"]);
    assert_eq!(contents(directory.path()), [".earlier/1/log=mine\n", "log=done"]);
}

#[test]
fn only_a_link_that_the_user_has_named_is_followed() {
    let directory = folder_with(&["far/a=mine", "project/data>../far", "project/.earlier>../far", "project/b=mine"]);
    let project = directory.path().join("project");
    Fetch::later(&project, ".").write(false, &["b=new", "data/a=new"]);
    assert_eq!(contents(&directory.path().join("far")), ["a=mine"]);
    assert_eq!(["b", "b.job", "data.job/a"].map(|name| read(&project, name)), ["mine", "new", "new"]);
    Fetch::later(&project, "data").write(false, &["data", "data/a=new"]);
    assert_eq!(contents(&directory.path().join("far")), [".earlier/1/a=mine", "a=new"]);
}

#[test]
fn hidden_files_and_links_come_home_unless_they_could_do_harm() {
    for (out, entry, expected) in [
        (".", ".gitignore=a", ".gitignore=a"),
        (".", ".github/workflows/ci.yml=a", ".github/workflows/ci.yml=a"),
        (".", ".envrc=a", ".envrc!=a"),
        (".", ".tomboloignore=a", ".tomboloignore!=a"),
        (".", "a/.GIT/hooks/pre-commit=a", "a/.GIT!/hooks!/pre-commit=a"),
        (".", ".earlier/1/a=a", ".earlier!/1/a=a"),
        ("./.env", ".env=a", ".env=a"),
        ("out:.", "out/.config/a=a", ".config!/a=a"),
        ("out:copy", "out/.zarray=a", "copy/.zarray=a"),
        (".", "a>b", "a>b"),
        (".", "a>../b", "a!=../b\n"),
        (".", "a>.git/config", "a!=.git/config\n"),
        ("out", "out/a/top>..", "out/a/top>.."),
        ("out", "out/a>../data/b", "out/a>../data/b"),
        ("out", "out/a>top/../b", "out/a!=top/../b\n"),
        ("out", "out/a>/etc", "out/a!=/etc\n"),
        ("out:.", "out/a/b>../.config", "a/b!=../.config\n"),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let notes = Fetch::new(directory.path(), out, 1, 1).write(false, &[entry]).notes(false);
        assert_eq!(contents(directory.path()), [expected]);
        assert_eq!(notes.len(), usize::from(expected.contains('!')), "{notes:?}");
    }
}

#[test]
fn users_folder_stays_private() {
    let directory = folder_with(&["out/old="]);
    let out = directory.path().join("out");
    fs::set_permissions(&out, fs::Permissions::from_mode(0o700)).unwrap();
    Fetch::new(directory.path(), ".", 1, 1).write(false, &["out", "out/run="]);
    assert_eq!([".", "run"].map(|name| out.join(name).metadata().unwrap().mode() & 0o7777), [0o700, 0o777]);
}

#[test]
fn name_that_cannot_be_written_does_not_hold_back_the_others() {
    let directory = tempfile::tempdir().unwrap();
    let result = archive(&["a=1", &format!("{}=2", "n".repeat(300)), "z=3"]);
    let error = Fetch::new(directory.path(), ".", 1, 1).deliver(&TaskResult::default(), &result).unwrap_err();
    assert!(error.to_string().contains("nnn"), "{error}");
    assert_eq!(contents(directory.path()), ["a=1", "z=3"]);
}

#[test]
fn deleted_file_moves_aside_if_it_is_still_the_sent_version() {
    let directory = folder_with(&[".env=e", "edited=new", "link>real", "old/a=1", "old/b>a", "real/a=1"]);
    let result = ["-.env<e", "-edited<sent", "-link/a<1", "-old", "-old/a<1", "-old/b<a", "new=2"];
    for notes in [1, 0] {
        let writer = Fetch::new(directory.path(), ".", 1, 1).write(false, &result);
        assert_eq!(writer.notes(false).len(), notes);
        assert_eq!(
            contents(directory.path()),
            [".earlier/1/old/a=1", ".earlier/1/old/b>a", ".env=e", "edited=new", "link>real", "new=2", "real/a=1"]
        );
        assert!(!directory.path().join("old").exists());
    }
}

#[test]
fn deletion_needs_the_last_attempt_of_a_single_task_with_results_in_place() {
    for (outs, count, has_failed, has_ended, is_deleted) in [
        ("out", 1, false, false, true),
        ("out/a", 1, true, true, true),
        ("out", 1, true, false, false),
        ("out", 2, false, true, false),
        ("out:out", 1, false, true, false),
        ("other", 1, false, true, false),
    ] {
        let directory = folder_with(&["out/a=1"]);
        let mut fetch = Fetch::new(directory.path(), outs, 1, count);
        fetch.writer().has_ended = has_ended;
        fetch.write(has_failed, &["-out/a<1"]);
        assert_eq!(!directory.path().join("out/a").exists(), is_deleted, "{outs} {count} {has_failed} {has_ended}");
    }
}

#[test]
fn database_only_ever_lies_beside_its_own_journals() {
    let [old, new] = ["old", "new"].map(|text| format!("SQLite format 3\0{text:496}"));
    let found = |folder: &Path| contents(folder).join(" ").replace(&old, "old").replace(&new, "new");
    let (home, database) = (format!("a.db={old}"), format!("a.db={new}<{old}"));
    for outs in [".", "a.db", "*.db"] {
        let directory = folder_with(&[&home, "a.db-wal=1"]);
        Fetch::later(directory.path(), outs).write(false, &[&database, "-a.db-wal<1"]);
        assert_eq!(found(directory.path()), ".earlier/1/a.db=old .earlier/1/a.db-wal=1 a.db=new");

        let directory = folder_with(&[&home]);
        Fetch::later(directory.path(), outs).write(true, &[&database, "a.db-journal=2"]);
        assert_eq!(found(directory.path()), "a.db=new a.db-journal=2");
        Fetch::later(directory.path(), outs).write(false, &[&database]);
        assert_eq!(found(directory.path()), "a.db=new");

        // The user has written to it meanwhile.
        let directory = folder_with(&[&home, "a.db-wal=1"]);
        for _ in 0..2 {
            Fetch::new(directory.path(), outs, 1, 1).write(false, &[&database, "a.db-wal=2"]);
            assert_eq!(found(directory.path()), "a.db=old a.db-wal=1 a.db.job=new a.db.job-wal=2");
        }
    }
}

#[test]
fn repository_that_was_only_read_is_not_set_aside() {
    let directory = folder_with(&[".git/index=1"]);
    let writer = Fetch::later(directory.path(), ".").write(false, &[".git/index=2<1", "a=3"]);
    assert_eq!(contents(directory.path()), [".git/index=1", "a=3"]);
    assert_eq!(writer.notes(false), [""; 0]);
}

#[test]
fn printed_command_gets_the_commits_without_running_anything_of_the_provider() {
    for was_sent in [true, false] {
        let directory = tempfile::tempdir().unwrap();
        let run = |script: &str| {
            let git =
                "git() { command git -c user.name=a -c user.email=a@example.org -c commit.gpgsign=false \"$@\"; }";
            let mut shell = Command::new("sh");
            let output = shell.args(["-ec", &format!("{git}\n{script}")]).current_dir(&directory).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            output.stdout
        };
        let result = run(&format!(
            "git init -qb main files; cd files; echo 1 >a; git add a; git commit -qm one
            if {was_sent}; then cp -a . '../my project'; else mkdir '../my project'; fi
            echo 2 >b; git add b; git commit -qm two; git config core.fsmonitor 'touch {}/ran'
            find .git -type f | while read -r name; do cmp -s $name \"../my project/$name\" || echo files/$name; done >../changed
            cd ..; tar -c -T changed",
            directory.path().display()
        ));
        let mut fetch = Fetch::new(&directory.path().join("my project"), ".", 1, 1);
        fetch.deliver(&TaskResult::default(), &result).unwrap();
        let notes = fetch.writer().notes(false);
        run(notes[1].split('`').nth(1).unwrap());
        run(notes[2].split('`').nth(1).unwrap());
        let log = run(
            "cd 'my project'; git -C .git.untrusted-* status >&2 || true; rm -r .git.untrusted-*; git log --format=%s",
        );
        assert_eq!(log, b"two\none\n");
        assert!(!directory.path().join("ran").exists());
    }
}
