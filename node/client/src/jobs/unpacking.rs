//! Reads the archive of a result: passes its output on, and has its files written.

use std::{
    io::{self, Read},
    path::Path,
    sync::{Arc, atomic::AtomicBool},
};

use archive::{Details, Entry, Kind};
use daemon_schema::TaskResult;
use layout::read_entries;
use worker::archive::{DELETED, FILES, STREAMS};

use super::{output::Printer, results::Writer};

/// The daemon must hash a result that it shortens, which only pays if that saves at least one of so many bytes.
const MIN_SAVING: u64 = 16;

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

/// Passes a file of the working folder to the writer, or notes that it is left out.
fn stage(writer: &mut Writer, task: u32, has_failed: bool, path: &Path, entry: Entry<'_>) -> anyhow::Result<()> {
    let is_folder = entry.kind == Kind::Folder;
    writer.outputs.extend(writer.destinations.matching(path, is_folder));
    let is_plain = match &entry.kind {
        Kind::File | Kind::Folder | Kind::Symlink(_) => true,
        Kind::HardLink(first) => writer.delivery.has_staged(first),
        Kind::Special | Kind::Outside => false,
    };
    let Some(to) = writer.destinations.of_file(task, has_failed, path, is_folder).filter(|_| is_plain) else {
        writer.remarks.leave_out(path);
        return Ok(());
    };
    writer.delivery.stage(&to, entry)
}

/// Returns the stream that an entry has, and the offset at which it begins.
fn stream_of(entry: &Entry<'_>, is_rest: bool) -> Option<(usize, u64)> {
    let name = entry.path.to_str().filter(|_| entry.kind == Kind::File)?;
    let (name, offset) = name.split_once('+').filter(|_| is_rest).unwrap_or((name, "0"));
    Some((STREAMS.iter().position(|stream| *stream == name)?, offset.parse().ok()?))
}

impl Unpacker {
    /// Returns how many bytes at the start of a result's streams were printed live, unless a file needs them too.
    pub(super) fn known(&self, result: &TaskResult, uses: Uses) -> [u64; 2] {
        let writer = self.writer.as_ref().filter(|_| uses.files);
        let has_failed = result.failure.is_some();
        let file =
            writer.and_then(|writer| writer.destinations.of_output(result.task, has_failed, STREAMS[0].as_ref()));
        let size = result.archive.as_ref().map_or(0, |archive| archive.size);
        let pays = self.printer.printed.iter().sum::<u64>() >= size / MIN_SAVING;
        if pays && file.is_none() && self.printer.run == Some(result.run) { self.printer.printed } else { [0; 2] }
    }

    /// Reads an archive; `write` takes the new bytes of each stream. If it `is_rest`, it lacks the [known](Self::known) bytes, and the
    /// daemon verifies it.
    pub(super) fn unpack(
        &mut self,
        result: &TaskResult,
        uses: Uses,
        is_rest: bool,
        mut bytes: impl Read,
        mut write: impl FnMut(usize, &[u8]) -> io::Result<()>,
    ) -> anyhow::Result<()> {
        let task = result.task;
        let has_failed = result.failure.is_some();
        let digest = read_entries(&mut bytes, &self.is_interrupted, |entry| {
            let writer = self.writer.as_mut().filter(|_| uses.files);
            let path = &entry.path.clone();
            if let Some((stream, offset)) = stream_of(&entry, is_rest) {
                let bytes: &mut dyn Read = if uses.streams[stream] {
                    self.printer.begin(result.run);
                    &mut self.printer.along(stream, offset, entry.content, &mut write)
                } else {
                    entry.content
                };
                if let Some(writer) = writer
                    && let Some(to) = writer.destinations.of_output(task, has_failed, path)
                {
                    let output = Entry {
                        path: path.clone(),
                        kind: Kind::File,
                        mode: None,
                        modified: None,
                        details: Details::default(),
                        size: entry.size,
                        extents: Vec::new(),
                        content: &mut *bytes,
                    };
                    writer.delivery.stage(&to, output)?;
                }
                io::copy(bytes, &mut io::sink())?;
            } else if let Ok(path) = path.strip_prefix(DELETED) {
                writer.into_iter().for_each(|writer| writer.stage_deleted(result, path, entry.details.replaces));
            } else if let (Some(writer), Ok(path)) = (writer, path.strip_prefix(FILES)) {
                stage(writer, task, has_failed, path, entry)?;
            } else if uses.files && entry.kind != Kind::Folder {
                self.unfetched = (self.unfetched.0 + 1, self.unfetched.1.saturating_add(entry.size));
            }
            Ok(())
        })?;
        anyhow::ensure!(
            is_rest || result.archive.as_ref().is_none_or(|archive| archive.digest == digest),
            "its stored result is damaged"
        );
        Ok(())
    }
}
