//! Uploads blobs to the lab's node, so that no byte has to cross the link twice.
//!
//! The node keeps what has arrived under the digest of the whole blob. So this command continues after a lost connection, and so does
//! a later one. That takes a second pass over the files, which only pays off on such a link.

use std::{
    io::{self, Seek as _, Write},
    ops::Range,
    sync::atomic::{AtomicBool, Ordering},
};

use anyhow::Context as _;
use daemon_schema::{ApiError, UploadBody, UploadProgress};
use rear_proto::{Code, library::Blob};
use tokio::runtime::Handle;
use worker::archive::Hashing;

use super::{blob_writer, patient::PatientClient};
use crate::{Client, error::is_lab_away, events::Event, read, routes};

/// Whether the user knows that the uploads wait for the lab's node. Several of them run at once.
static IS_WAITING: AtomicBool = AtomicBool::new(false);

/// Blocks until the node has what `write` writes, which is expected to be this blob. Returns another blob if it has changed.
pub(crate) fn upload(
    client: &Client,
    blob: Blob,
    write: impl Fn(&mut dyn Write) -> io::Result<()>,
) -> anyhow::Result<Blob> {
    let mut patient = with_patience(client);
    let mut received = 0;
    loop {
        let before = received;
        let Err(error) = attempt(patient.now(), blob, &write, &mut received) else { return Ok(blob) };
        match error.downcast_ref().and_then(ApiError::code) {
            // A file has changed since it was hashed, or can no longer be read.
            Some(Code::Malformed) => return blob_writer::upload(patient.now(), write),
            Some(Code::Timeout) => continue,
            _ => {}
        }
        if is_lab_away(&error) && !IS_WAITING.swap(true, Ordering::Relaxed) {
            client.reporter.report(Event::LabAway);
        }
        if received > before {
            patient = with_patience(patient.now());
        }
        if !Handle::current().block_on(patient.waits_after(&error))? {
            return Err(error);
        }
    }
}

fn with_patience(client: &Client) -> PatientClient {
    let mut patient = PatientClient::new(client.clone());
    patient.limit_wait("run this command again, which resumes the upload".to_owned());
    patient
}

/// Sends the bytes that the node lacks.
fn attempt(
    client: &Client,
    Blob { digest, size }: Blob,
    write: impl Fn(&mut dyn Write) -> io::Result<()>,
    received: &mut u64,
) -> anyhow::Result<()> {
    let response = Handle::current().block_on(client.post(routes::uploads(), &UploadBody { digest, size }))?;
    let progress: UploadProgress = read(&response)?;
    if IS_WAITING.swap(false, Ordering::Relaxed) {
        client.reporter.report(Event::LabBack);
    }
    *received = progress.received;
    if !progress.complete {
        let route = routes::upload(digest).with_query("size", size).with_query("offset", progress.received);
        let wanted = progress.received..size;
        let write_rest = |to: &mut dyn Write| write(&mut Section { to, wanted, position: 0 });
        match blob_writer::send(client, route, write_rest) {
            // The node has accepted the blob without reading all of it, since another command has just sent the same.
            Err(error) if error.is::<io::Error>() => {}
            sent => drop(sent?),
        }
    }
    Ok(())
}

/// Uploads bytes that can only be written once, such as the output of a container engine. For the lab's node, they go through a
/// temporary file.
pub(crate) fn upload_once(
    client: &Client,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> anyhow::Result<Blob> {
    if !client.is_for_lab {
        return blob_writer::upload(client, write);
    }
    // The usual folder for temporary files is often in memory, and a layer of an image may have many gigabytes.
    let cache = crate::packing::cache_folder().filter(|folder| std::fs::create_dir_all(folder).is_ok());
    let folder = cache.unwrap_or_else(std::env::temp_dir);
    let cannot = || format!("cannot prepare the upload in {}", folder.display());
    let file = tempfile::tempfile_in(&folder).with_context(cannot)?;
    let mut hashing = Hashing::new(io::BufWriter::new(&file));
    let packed = write(&mut hashing).and_then(|()| hashing.finish()).with_context(cannot)?;
    upload(client, Blob { digest: packed.digest, size: packed.size }, |to| {
        let mut file = &file;
        file.rewind()?;
        io::copy(&mut file, to).map(drop)
    })
}

/// Passes on a range of the bytes that are written, and drops the others.
struct Section<'a> {
    to: &'a mut dyn Write,
    wanted: Range<u64>,
    position: u64,
}

impl Write for Section<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let index = |at: u64| usize::try_from(at.saturating_sub(self.position)).unwrap_or(usize::MAX).min(bytes.len());
        let wanted = bytes.get(index(self.wanted.start)..index(self.wanted.end)).unwrap_or_default();
        self.to.write_all(wanted)?;
        self.position += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_section_is_the_same_however_the_bytes_are_written() {
        let bytes = Vec::from_iter(0..20_u8);
        for length in 1..=bytes.len() {
            let mut sent = Vec::new();
            let mut section = Section { to: &mut sent, wanted: 7..15, position: 0 };
            bytes.chunks(length).for_each(|piece| section.write_all(piece).unwrap());
            assert_eq!(sent, bytes[7..15]);
        }
    }
}
