//! Reads the archive that a task's job has returned.

use std::{
    collections::VecDeque,
    io::{self, Read},
    path::Path,
    sync::atomic::AtomicBool,
};

use anyhow::ensure;
use kernel::Digest;
use worker::archive::{FILES, STREAMS};

use crate::{
    delivery::Delivery,
    script::{COLLECTED, EXIT_CODES, RESULTS},
};

/// The bytes that a task's log keeps from the end of each stream. Engines show a few lines.
const TAIL: usize = 8 << 10;
/// More than the exit codes of the executors in the largest request.
const MAX_CODES: u64 = 1 << 20;

/// What the script in the container has left, besides outputs.
#[derive(Debug, Default)]
pub(crate) struct Report {
    /// Those of the executors that have ended.
    pub(crate) exit_codes: Vec<i32>,
    /// Whether the archive has all outputs that the task has written.
    pub(crate) is_collected: bool,
    /// The ends of standard output and standard error.
    pub(crate) streams: [String; 2],
}

/// Reads an archive with this digest, and passes its outputs to `delivery`.
pub(crate) fn read(
    bytes: &mut dyn Read,
    digest: Digest,
    is_stopping: &AtomicBool,
    delivery: &mut Delivery<'_>,
) -> anyhow::Result<Report> {
    let results = Path::new(FILES).join(RESULTS);
    let mut report = Report::default();
    let found = layout::read_entries(bytes, is_stopping, |entry| {
        if let Some(stream) = STREAMS.iter().position(|name| entry.path == Path::new(name)) {
            report.streams[stream] = tail(entry.content)?;
            return Ok(());
        }
        let Ok(inside) = entry.path.strip_prefix(&results) else { return Ok(()) };
        let mut names = inside.iter();
        let first = names.next().and_then(|name| name.to_str()).unwrap_or_default();
        if first == COLLECTED {
            report.is_collected = true;
        } else if first == EXIT_CODES {
            let text = io::read_to_string(entry.content.take(MAX_CODES))?;
            report.exit_codes = text.lines().map_while(|line| line.parse().ok()).collect();
        } else if let Ok(index) = first.parse() {
            let path = Path::new("/").join(names.as_path());
            delivery.stage(index, path, entry)?;
        }
        Ok(())
    })?;
    ensure!(found == digest, "the job's stored result is damaged");
    Ok(report)
}

fn tail(stream: &mut dyn Read) -> io::Result<String> {
    let mut kept = VecDeque::<u8>::new();
    while io::copy(&mut (&mut *stream).take(TAIL as u64), &mut kept)? > 0 {
        kept.drain(..kept.len().saturating_sub(TAIL));
    }
    Ok(String::from_utf8_lossy(kept.make_contiguous()).into_owned())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::{fs, os::unix::fs::symlink};

    use archive::Kind;
    use serde_json::json;
    use tree::Entry;

    use super::*;
    use crate::{folders::Folders, task::Task};

    /// A folder `work` with a link to its neighbour `outside`, and a task with a folder and a pattern as outputs.
    struct Site {
        top: tempfile::TempDir,
        folders: Folders,
        task: Task,
    }

    impl Site {
        fn new() -> Self {
            let top = tempfile::tempdir().unwrap();
            let work = top.path().join("work");
            fs::create_dir_all(work.join("genome")).unwrap();
            fs::create_dir(top.path().join("outside")).unwrap();
            symlink("../outside", work.join("exit")).unwrap();
            let outputs =
                json!([{"url": work, "path": "/all"}, {"url": work, "path": "/w/*.txt", "path_prefix": "/w"}]);
            let task = serde_json::from_value(json!({"outputs": outputs})).unwrap();
            let folders = Folders::new(std::slice::from_ref(&work), &[work.join("genome")]).unwrap();
            Self { top, folders, task }
        }

        fn deliver(&self, entries: &[(&str, Kind)], is_damaged: bool) -> anyhow::Result<()> {
            let mut bytes = Vec::new();
            for (name, kind) in entries {
                let entry = Entry::new(Path::new(FILES).join(RESULTS).join(name), kind.clone());
                entry.write_tar(&mut io::empty(), &mut bytes).unwrap();
            }
            archive::write_end(&mut bytes).unwrap();
            let digest = Digest::of(&bytes[usize::from(is_damaged)..]);
            let mut delivery = Delivery::new(&self.task, &self.folders)?;
            read(&mut bytes.as_slice(), digest, &AtomicBool::new(false), &mut delivery)?;
            delivery.publish().map(drop)
        }

        fn names(&self, folder: &str) -> String {
            let entries = fs::read_dir(self.top.path().join(folder)).unwrap();
            let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
            names.sort();
            names.join(" ")
        }
    }

    #[test]
    fn only_declared_outputs_are_written() {
        let site = Site::new();
        let files =
            ["0/all/a", "0/other", "1/w/b.txt", "1/w/.envrc", "1/w/c", "2/all/d"].map(|name| (name, Kind::File));
        site.deliver(&files, false).unwrap();
        assert_eq!(site.names("work"), "a b.txt exit genome");
    }

    #[test]
    fn no_result_writes_outside_of_the_writable_folders() {
        for entry in [
            ("0/all/exit/a", Kind::File),
            ("0/all/exit/a", Kind::Folder),
            ("0/all/genome/a", Kind::File),
            ("0/all/link", Kind::Symlink("../outside".into())),
        ] {
            let site = Site::new();
            assert!(site.deliver(std::slice::from_ref(&entry), false).is_err(), "{entry:?}");
            assert_eq!(site.names("work"), "exit genome");
            assert_eq!(site.names("work/genome") + &site.names("outside"), "");
        }
    }

    #[test]
    fn damaged_result_leaves_no_file() {
        let site = Site::new();
        assert!(site.deliver(&[("0/all/new", Kind::Folder), ("0/all/new/a", Kind::File)], true).is_err());
        assert_eq!(site.names("work"), "exit genome");
    }

    #[test]
    fn log_keeps_the_end_of_a_stream() {
        let text = "a".repeat(3 * TAIL) + "end";
        assert_eq!(tail(&mut text.as_bytes()).unwrap(), text[text.len() - TAIL..]);
    }
}
