//! Reads the archive of a result: prints its output, and has its files written.

use std::{
    cell::Cell,
    io::{self, Read, Write as _},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use daemon::api::schema::TaskResult;
use kernel::Digest;
use tar::EntryType;
use worker::archive::{FILES, Hashing, MAX_FILES, STREAMS};

use super::{
    attributes::Attributes,
    output::Printer,
    results::{Content, Writer},
};

/// The most bytes between the contents of two entries. The reader of archives keeps long names in memory.
const MAX_HEADERS: u64 = 64 << 10;
/// The most bytes of all names in an archive, which stay in memory until its end. Each counts as at least `MIN_NAME`.
const MAX_NAMES: usize = 4 * MIN_NAME * MAX_FILES;
const MIN_NAME: usize = 256;

/// The parts of a result to use.
#[derive(Clone, Copy)]
pub(super) struct Uses {
    /// Its standard output, and its standard error.
    pub(super) streams: [bool; 2],
    pub(super) files: bool,
}

/// The receivers of results.
#[derive(Default)]
pub(super) struct Unpacker {
    pub(super) printer: Printer,
    pub(super) writer: Option<Writer>,
    /// Ends the reading.
    pub(super) is_interrupted: Arc<AtomicBool>,
    /// The number and the bytes of the files that stay on the node, because there is no writer.
    pub(super) unfetched: (usize, u64),
}

struct Limited<'a> {
    bytes: &'a mut dyn Read,
    hashing: Hashing<io::Sink>,
    left: &'a Cell<u64>,
    is_interrupted: &'a AtomicBool,
}

impl Read for Limited<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.is_interrupted.load(Ordering::Relaxed) {
            return Err(io::Error::other("interrupted"));
        }
        let count = self.bytes.read(buffer)?;
        let left = self.left.get().checked_sub(count as u64);
        self.left.set(left.ok_or_else(|| io::Error::other("the archive has a name that is too long"))?);
        self.hashing.write_all(&buffer[..count]).map(|()| count)
    }
}

type Entry<'a, 'b> = tar::Entry<'a, Limited<'b>>;

/// Passes each entry of an archive to `take`, and returns the archive's digest.
fn read_entries(
    bytes: &mut dyn Read,
    is_interrupted: &AtomicBool,
    mut take: impl FnMut(&Path, &mut Entry<'_, '_>) -> anyhow::Result<()>,
) -> anyhow::Result<Digest> {
    let (left, mut names) = (Cell::new(MAX_HEADERS), 0);
    let mut archive =
        tar::Archive::new(Limited { bytes, hashing: Hashing::new(io::sink()), left: &left, is_interrupted });
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        names += path.as_os_str().len().max(MIN_NAME);
        anyhow::ensure!(names <= MAX_NAMES, "the archive has too many files");
        left.set(entry.size().saturating_add(MAX_HEADERS));
        take(&path, &mut entry)?;
    }
    let mut rest = archive.into_inner();
    left.set(u64::MAX);
    io::copy(&mut rest, &mut io::sink())?;
    Ok(rest.hashing.finish()?.digest)
}

/// Passes a file of the working folder to the writer, or notes that it is left out.
fn stage(
    writer: &mut Writer,
    task: u32,
    has_failed: bool,
    path: &Path,
    entry: &mut Entry<'_, '_>,
) -> anyhow::Result<()> {
    let (kind, attributes) = (entry.header().entry_type(), Attributes::of(entry.header()));
    writer.remarks.written.extend(writer.destinations.matching(path, kind.is_dir()).filter(|_| !has_failed));
    let to = writer.destinations.of_file(task, has_failed, path, kind.is_dir());
    let content = match (kind, &to) {
        (EntryType::Regular, _) => Some(Content::File(entry)),
        (EntryType::Directory, _) => Some(Content::Folder),
        (EntryType::Symlink, Some(to)) => {
            entry.link_name()?.filter(|it| to.may_link_to(it)).map(|it| Content::Link(it.into_owned()))
        }
        _ => None,
    };
    let Some((to, content)) = to.zip(content) else {
        writer.remarks.leave_out(path);
        return Ok(());
    };
    writer.stage(to, content, attributes)
}

/// Passes a checkpoint to the writer, as if the task had written it to the output `folder`.
pub(super) fn stage_checkpoint(
    writer: &mut Writer,
    task: u32,
    folder: &Path,
    mut bytes: impl Read,
) -> anyhow::Result<()> {
    read_entries(&mut bytes, &AtomicBool::new(false), |path, entry| {
        stage(writer, task, false, &folder.join(path), entry)
    })
    .map(drop)
}

impl Unpacker {
    /// Reads an archive; calls `before_output` before it prints.
    pub(super) fn unpack(
        &mut self,
        result: &TaskResult,
        uses: Uses,
        mut bytes: impl Read,
        mut before_output: impl FnMut(),
    ) -> anyhow::Result<()> {
        let (task, has_failed) = (result.task, result.failure.is_some());
        let digest = read_entries(&mut bytes, &self.is_interrupted, |path, entry| {
            let (writer, kind) = (self.writer.as_mut().filter(|_| uses.files), entry.header().entry_type());
            if let Some(stream) = STREAMS.iter().position(|name| path == Path::new(name) && kind.is_file()) {
                let bytes: &mut dyn Read = if uses.streams[stream] {
                    before_output();
                    self.printer.begin(result.run);
                    &mut self.printer.along(stream, entry)
                } else {
                    entry
                };
                if let Some(writer) = writer
                    && let Some(to) = writer.destinations.of_output(task, has_failed, path)
                {
                    writer.stage(to, Content::File(bytes), Attributes::default())?;
                }
                io::copy(bytes, &mut io::sink())?;
            } else if let (Some(writer), Ok(path)) = (writer, path.strip_prefix(FILES)) {
                stage(writer, task, has_failed, path, entry)?;
            } else if uses.files && !kind.is_dir() {
                self.unfetched = (self.unfetched.0 + 1, self.unfetched.1.saturating_add(entry.size()));
            }
            Ok(())
        })?;
        anyhow::ensure!(result.archive.as_ref().is_none_or(|it| it.digest == digest), "its stored result is damaged");
        Ok(())
    }
}
