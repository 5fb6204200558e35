//! Uploads the input of a job: its working folder as archives, and the values of its tasks.
//!
//! The names of the files decide where an archive ends. So a changed file changes one archive, and the node and its providers
//! have the others from the run before.

use std::{
    io::{self, Write},
    path::Path,
};

use daemon::api::schema::{InputBody, JobInput, LibraryFile, Uploaded};
use kernel::{Digest, Quantity};
use orchestrator::{
    intent::{Intent, Out},
    parse::JobFiles,
};
use tokio::{sync::mpsc, task::spawn_blocking};
use worker::{
    archive::pack,
    values::{ARCHIVE_ENDING, VALUES_FILE, Values},
};

use super::{
    destinations::result_folders,
    input::{File, Listing},
    values,
};
use crate::cli::{
    api_path::ApiPath,
    cells::{count, size},
    client::Client,
    response::read,
    terminal,
};

/// The mean size of an archive, unless that would make too many.
const ARCHIVE_BYTES: u64 = 16 << 20;
/// The most archives: a manifest has 256 files.
const MAX_ARCHIVES: usize = 250;
/// The bytes that a file takes in an archive besides its content, at least.
const ENTRY_BYTES: u64 = 512;
/// The most names in the line about the files that stay.
const LISTED: usize = 6;

/// The input of a job, before its upload.
pub(super) struct Input {
    listing: Option<Listing>,
    values: Values,
}

/// Uploads the files that a document names, relative to `base`, and completes its intent.
pub(in crate::cli) async fn upload_for_document(
    client: &Client,
    intent: &mut Intent,
    base: &Path,
    files: &JobFiles,
) -> anyhow::Result<()> {
    let out = intent.worker_mut().map(|worker| worker.out.clone()).unwrap_or_default();
    let folder = files.folder.as_ref().map(|folder| daemon::data_dir::home::expand(Path::new(folder)));
    Input::read(base, folder.as_deref(), &files.each, &out)?.upload(client, intent, files.needs_storage).await
}

impl Input {
    /// Lists the folder and reads the values. Paths are relative to `base`.
    pub(super) fn read(base: &Path, folder: Option<&Path>, each: &[String], out: &[Out]) -> anyhow::Result<Self> {
        let listing = folder
            .map(|folder| base.join(folder))
            .map(|root| Listing::read(&root, &result_folders(&root, out)))
            .transpose()?;
        let values = values::read(base, each, listing.as_ref().map(|listing| &*listing.files))?;
        Ok(Self { listing, values })
    }

    /// Uploads it, and sets the input of the intent's job, the number of its tasks, and its storage if it `needs_storage`.
    pub(super) async fn upload(self, client: &Client, intent: &mut Intent, needs_storage: bool) -> anyhow::Result<()> {
        let Self { listing, values } = self;
        let mut files = Vec::new();
        if let Some(listing) = &listing {
            terminal::eprint_line(&terminal::escape_controls(&format!("{}: {}", intent.name, announcement(listing))));
            let bar = terminal::transfer("packing", listing.bytes());
            for (number, part) in parts(&listing.files).into_iter().enumerate() {
                let digest = upload_archive(client, &listing.root, part).await?;
                files.push(LibraryFile { name: format!("{number:03}{ARCHIVE_ENDING}"), digest });
                bar.inc(part.iter().map(|file| file.size).sum());
            }
            bar.finish_and_clear();
        }
        if !values.lists.is_empty() {
            let Uploaded { digest, .. } =
                read(&client.upload("/v1/library/blobs", serde_json::to_vec(&values)?).await?)?;
            files.push(LibraryFile { name: VALUES_FILE.to_owned(), digest });
        }
        if files.is_empty() {
            return Ok(());
        }
        let JobInput { reference } = read(&client.post("/v1/inputs", &InputBody { files }).await?)?;
        for component in &mut intent.workloads {
            let Some(tasks) = &mut component.tasks else { continue };
            tasks.worker.iter_mut().for_each(|worker| worker.input = Some(reference.clone()));
            if !values.lists.is_empty() {
                tasks.count = u32::try_from(values.count())?;
                component.replicas = component.replicas.min(u16::try_from(tasks.count).unwrap_or(u16::MAX));
            }
            // In whole steps, so that jobs with small folders have the same need, and wait in one queue.
            let bytes =
                listing.as_ref().filter(|_| needs_storage).map_or(0, Listing::bytes) / ARCHIVE_BYTES * ARCHIVE_BYTES;
            let storage = &mut component.workload.resources.storage;
            *storage = Quantity::bytes(storage.to_units().saturating_add(bytes));
        }
        Ok(())
    }
}

fn announcement(listing: &Listing) -> String {
    let files = listing.files.iter().filter(|file| !file.is_folder).count();
    let mut names: Vec<_> = listing.left_out.iter().take(LISTED).map(|name| name.display().to_string()).collect();
    names
        .extend(listing.left_out.len().checked_sub(LISTED).filter(|more| *more > 0).map(|more| format!("{more} more")));
    let left_out = if names.is_empty() { String::new() } else { format!("; left out: {}", names.join(", ")) };
    format!("sending {}, {}{left_out}", count(files, "file"), size(listing.bytes()))
}

/// Divides the files among archives. An empty folder has one, too.
fn parts(files: &[File]) -> Vec<&[File]> {
    let mut mean = ARCHIVE_BYTES;
    loop {
        // The chance that an archive ends with a file grows with its size; a large one has an archive of its own.
        let ends = |file: &File| {
            let Digest([a, b, c, d, e, f, ..]) = Digest::of(file.name.as_os_str().as_encoded_bytes());
            u64::from_le_bytes([a, b, c, d, e, f, 0, 0]) % mean < file.size + ENTRY_BYTES
        };
        let parts: Vec<_> = files.chunk_by(|one, next| !ends(one) && next.size < mean).collect();
        if parts.len() <= MAX_ARCHIVES {
            return if parts.is_empty() { vec![files] } else { parts };
        }
        mean *= 2;
    }
}

/// Uploads an archive of these files, unless the node has it.
async fn upload_archive(client: &Client, root: &Path, files: &[File]) -> anyhow::Result<Digest> {
    let paths: Vec<_> = files.iter().map(|file| (root.join(&file.name), file.name.clone())).collect();
    let again = paths.clone();
    let digest = spawn_blocking(move || pack(paths, io::sink())).await??.digest;
    if client.has(ApiPath::from("/v1/library/blobs").push_name("digest", &digest.to_string())?).await? {
        return Ok(digest);
    }
    let (sender, mut pieces) = mpsc::channel(4);
    let packing = spawn_blocking(move || pack(again, Pieces(sender)));
    let pieces = futures::stream::poll_fn(move |context| pieces.poll_recv(context));
    let uploaded = client.upload_pieces("/v1/library/blobs", pieces).await;
    // A file may have changed since the first pass.
    let Uploaded { digest, .. } = read(&uploaded?)?;
    packing.await??;
    Ok(digest)
}

/// Passes bytes from a thread that may block to a request.
struct Pieces(mpsc::Sender<Vec<u8>>);

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.blocking_send(bytes.to_vec()).map(|()| bytes.len()).map_err(|_| io::Error::other("the upload has ended"))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn new_file_changes_at_most_two_archives_and_their_number_is_limited() {
        let file = |number: u32, size| File { name: format!("data/{number:05}").into(), size, is_folder: false };
        let names = |files: &[File]| -> BTreeSet<Vec<_>> {
            parts(files).into_iter().map(|part| part.iter().map(|file| file.name.clone()).collect()).collect()
        };
        let mut files: Vec<_> = (0..10_000).map(|number| file(2 * number, 100_000)).collect();
        let before = names(&files);
        files.insert(5001, file(10_001, 3_000_000));
        assert!(before.len() > 30 && names(&files).difference(&before).count() <= 2);
        assert!(parts(&(0..3000).map(|number| file(number, 1 << 30)).collect::<Vec<_>>()).len() <= MAX_ARCHIVES);
    }
}
