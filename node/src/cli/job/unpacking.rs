//! Reads the archive of a result: prints its output, and has its files written.

use std::{
    cell::Cell,
    collections::BTreeSet,
    io::{self, Read},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use daemon::api::schema::TaskResult;
use worker::archive::{FILES, STREAMS};

use super::{
    output::Printer,
    results::{Content, Writer},
};

/// The most bytes between the contents of two entries. The reader of archives keeps long names in memory.
const MAX_HEADERS: u64 = 64 << 10;
/// The most skipped files that a note names.
const NAMED: usize = 5;

/// The parts of a result to use.
#[derive(Clone, Copy)]
pub(super) struct Uses {
    /// Its standard output, and its standard error.
    pub(super) streams: [bool; 2],
    pub(super) files: bool,
}

/// The receivers of results.
pub(super) struct Unpacker {
    pub(super) printer: Printer,
    pub(super) writer: Option<Writer>,
    /// Ends the reading.
    pub(super) is_interrupted: Arc<AtomicBool>,
    /// The number of files that were written.
    pub(super) written: usize,
    /// The number and the bytes of those that were not.
    pub(super) skipped: (usize, u64),
    /// The first of their names.
    pub(super) skipped_names: BTreeSet<String>,
}

struct Limited<'a, R> {
    bytes: R,
    left: &'a Cell<u64>,
    is_interrupted: Arc<AtomicBool>,
}

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.is_interrupted.load(Ordering::Relaxed) {
            return Err(io::Error::other("interrupted"));
        }
        let count = self.bytes.read(buffer)?;
        let left = self.left.get().checked_sub(count as u64);
        self.left.set(left.ok_or_else(|| io::Error::other("the archive has a name that is too long"))?);
        Ok(count)
    }
}

impl Unpacker {
    /// Reads an archive; calls `before_output` before it prints.
    pub(super) fn unpack(
        &mut self,
        result: &TaskResult,
        uses: Uses,
        bytes: impl Read,
        mut before_output: impl FnMut(),
    ) -> anyhow::Result<()> {
        let (task, has_failed, left) = (result.task, result.failure.is_some(), Cell::new(MAX_HEADERS));
        let mut writer = self.writer.as_mut().filter(|_| uses.files);
        let mut archive =
            tar::Archive::new(Limited { bytes, left: &left, is_interrupted: Arc::clone(&self.is_interrupted) });
        for entry in archive.entries()? {
            let mut entry = entry?;
            let (path, size) = (entry.path()?.into_owned(), entry.size());
            left.set(size.saturating_add(MAX_HEADERS));
            let stream = STREAMS.iter().position(|name| path == Path::new(name));
            let to = writer.as_ref().and_then(|writer| match (stream, path.strip_prefix(FILES)) {
                (Some(_), _) => writer.destinations.of_output(task, has_failed, &path),
                (None, name) => writer.destinations.of_file(task, has_failed, name.ok()?),
            });
            let is_file = stream.is_none() && uses.files && !entry.header().entry_type().is_dir();
            let content = Content::of(&mut entry)?;
            let content =
                content.filter(|it| !matches!(it, Content::Link(_)) || to.as_ref().is_some_and(|to| to.may_link));
            if to.is_some() && content.is_some() {
                self.written += usize::from(is_file);
            } else if is_file {
                self.skipped = (self.skipped.0 + 1, self.skipped.1.saturating_add(size));
                if self.skipped_names.len() < NAMED {
                    self.skipped_names.insert(path.strip_prefix(FILES).unwrap_or(&path).display().to_string());
                }
            }
            let mut write = |content: Content<'_>| {
                writer.as_mut().zip(to.as_ref()).map_or(Ok(()), |(writer, to)| writer.write(result, to, content))
            };
            match (stream.filter(|stream| uses.streams[*stream]), content) {
                (Some(stream), Some(Content::File { bytes, is_executable })) => {
                    before_output();
                    self.printer.begin(result.run);
                    let mut bytes = self.printer.along(stream, bytes);
                    write(Content::File { bytes: &mut bytes, is_executable })?;
                    io::copy(&mut bytes, &mut io::sink())?;
                }
                (_, content) => content.map_or(Ok(()), write)?,
            }
        }
        Ok(())
    }
}
