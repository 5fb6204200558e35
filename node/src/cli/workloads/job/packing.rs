//! Uploads the input of a job: its working folder as archives, the values of its tasks and their standard input.
//!
//! The names of the files decide where an archive ends. So a changed file changes one archive, and the node and its providers
//! have the others from the run before.

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

use daemon::api::schema::{InputBody, JobInput, LibraryFile, Uploaded};
use futures::{StreamExt as _, stream};
use kernel::{Digest, Quantity};
use orchestrator::{
    intent::{Intent, Worker},
    parse::JobFiles,
};
use tokio::task::spawn_blocking;
use worker::{
    archive,
    values::{ARCHIVE_ENDING, STDIN_FILE, VALUES_FILE, Values},
};

use super::{
    digest_cache::{self, Entry, Recall},
    input::{File, Listing, Sources},
    preview, scattering, stdin, values,
};
use crate::cli::{
    cells::{count, listed_paths, size},
    client::{Client, Unresponsive, api_path::ApiPath, blob_writer, response::read},
    terminal,
};

/// The mean size of an archive, unless that would make too many.
const ARCHIVE_BYTES: u64 = 16 << 20;
/// The most archives: a manifest has 256 files.
const MAX_ARCHIVES: usize = 250;
/// The archives that are packed at once. The node hashes each one on a single core.
const UPLOADS: usize = 3;
/// The bytes that a file takes in an archive besides its content, at least.
const ENTRY_BYTES: u64 = 512;

/// The input of a job, before its upload.
#[derive(Default)]
pub(super) struct Input {
    pub(super) listing: Option<Listing>,
    /// The files that only single tasks get, which the listing lacks.
    pub(super) scattered: Vec<File>,
    pub(super) values: Values,
    pub(super) has_stdin: bool,
    /// What the user may not expect.
    pub(super) notes: Vec<String>,
}

/// Uploads the files that a document names, relative to `base`, and completes its intent.
pub(in crate::cli::workloads) async fn upload_for_document(
    client: &Client,
    intent: &mut Intent,
    base: &Path,
    files: &JobFiles,
) -> anyhow::Result<()> {
    let paths = files.sources.iter().map(|source| daemon::data_dir::home::expand(Path::new(source))).collect();
    let sources = Sources { paths, follow_links: files.follows_links };
    let input = Input::read(base, &sources, &files.each, intent, files.needs_storage)?;
    input.upload_for(client, intent).await
}

impl Input {
    /// Lists the files and reads the values of an intent's job. Sets the number of its tasks, and its storage if it
    /// `needs_storage`. Paths are relative to `base`.
    pub(super) fn read(
        base: &Path,
        sources: &Sources,
        each: &[String],
        intent: &mut Intent,
        needs_storage: bool,
    ) -> anyhow::Result<Self> {
        let Some(component) = intent.workloads.iter_mut().find(|workload| workload.tasks.is_some()) else {
            return Ok(Self::default());
        };
        let command = component.command();
        let tasks = component.tasks.get_or_insert_default();
        let Some(worker) = &mut tasks.worker else { return Ok(Self::default()) };
        let mut listing = sources.list(base, &worker.out)?;
        let (values, mut notes) = values::read(base, each, listing.as_ref().map(|listing| &*listing.files), &command)?;
        let names: Vec<_> = values.lists.iter().filter_map(|list| list.name.as_deref()).collect();
        worker
            .out
            .iter()
            .try_for_each(|out| out.check_placeholders(&names))
            .map_err(|why| anyhow::anyhow!("--out {why}"))?;
        if sources.paths.len() > 1 {
            worker.sources = sources.paths.iter().map(|path| path.display().to_string()).collect();
        }
        worker.columns = values.lists.iter().any(|list| list.is_column);
        let has_stdin = worker.stdin;
        let scattered =
            listing.as_mut().filter(|_| worker.scatter).map(|listing| scattering::take(listing, &values.all_paths()));
        let scattered = scattered.transpose()?.unwrap_or_default();
        let mut bytes = listing.as_ref().map_or(0, Listing::bytes);
        if !scattered.is_empty() {
            bytes += scattering::storage(&scattered, &values);
            notes.extend(values.lists.iter().filter_map(|list| scattering::mismatch(&scattered, list)));
            anyhow::ensure!(
                needs_storage || bytes < component.workload.resources.storage.to_units(),
                "the input files alone need {} of disk space wherever a task runs: raise --disk, or omit it",
                size(bytes)
            );
        }
        if !values.lists.is_empty() {
            tasks.count = u32::try_from(values.count())?;
            component.replicas = component.replicas.min(u16::try_from(tasks.count).unwrap_or(u16::MAX));
        }
        if tasks.count > 1 || !values.lists.is_empty() {
            notes.extend(preview::unreplaced(component, &values));
        }
        if needs_storage {
            // In whole steps, so that jobs with small folders have the same need, and wait in one queue.
            let bytes = bytes / ARCHIVE_BYTES * ARCHIVE_BYTES;
            let storage = &mut component.workload.resources.storage;
            *storage = Quantity::bytes(storage.to_units().saturating_add(bytes));
        }
        Ok(Self { listing, scattered, values, has_stdin, notes })
    }

    /// Returns the notes, after a line about the files that starts with `verb`.
    pub(super) fn summary(&self, verb: &str) -> Vec<String> {
        let describe = |listing: &Listing| {
            [format!("{verb} {}", contents(listing, &self.scattered))].into_iter().chain(listing.notes.clone())
        };
        self.listing.iter().flat_map(describe).chain(self.notes.clone()).collect()
    }

    /// Uploads it as the input of the intent's job.
    pub(super) async fn upload_for(self, client: &Client, intent: &mut Intent) -> anyhow::Result<()> {
        if let (Some(reference), Some(worker)) = (self.upload(client, &intent.name).await?, intent.worker_mut()) {
            worker.input = Some(reference);
        }
        Ok(())
    }

    /// Uploads it, and returns its reference; `None` if it is empty.
    pub(super) async fn upload(self, client: &Client, job: &str) -> anyhow::Result<Option<String>> {
        self.summary("sending").iter().for_each(|line| preview::note(job, line));
        let Self { listing, scattered, values, has_stdin, .. } = self;
        let mut files = Vec::new();
        if has_stdin {
            let mut file = spawn_blocking(stdin::save).await??;
            let digest = upload_written(client, move |to| io::copy(&mut file, to).map(drop)).await?;
            files.push(LibraryFile { name: STDIN_FILE.to_owned(), digest });
        }
        if let Some(listing) = listing {
            let cache = digest_cache::open();
            let bar = terminal::transfer("packing", listing.bytes() + bytes_of(&scattered));
            let own = if scattered.is_empty() { Vec::new() } else { parts(&scattered, MAX_ARCHIVES / 2) };
            let common = parts(&listing.files, MAX_ARCHIVES - own.len());
            let mut uploads = Vec::new();
            for (parts, ending) in [(common, ARCHIVE_ENDING), (own, Worker::SCATTERED)] {
                for (number, part) in parts.into_iter().enumerate() {
                    let cache = cache.clone();
                    let bar = &bar;
                    uploads.push(async move {
                        let digest = upload_archive(client, part, cache).await?;
                        bar.inc(bytes_of(part));
                        anyhow::Ok(LibraryFile { name: format!("{number:03}{ending}"), digest })
                    });
                }
            }
            let mut uploads = stream::iter(uploads).buffer_unordered(UPLOADS);
            while let Some(file) = uploads.next().await {
                files.push(file.map_err(explain_removal)?);
            }
            bar.finish_and_clear();
            let stamps = listing.stamps;
            warn_of_changes(job, &spawn_blocking(move || stamps.changed()).await?);
        }
        if !values.lists.is_empty() {
            let Uploaded { digest, .. } =
                read(&client.upload("/v1/library/blobs", serde_json::to_vec(&values)?).await?)?;
            files.push(LibraryFile { name: VALUES_FILE.to_owned(), digest });
        }
        if files.is_empty() {
            return Ok(None);
        }
        let JobInput { reference } = read(&client.post("/v1/inputs", &InputBody { files }).await?)?;
        Ok(Some(reference))
    }
}

fn contents(listing: &Listing, scattered: &[File]) -> String {
    let files = listing.files.iter().chain(scattered).filter(|file| !file.is_folder).count();
    let part = if scattered.is_empty() { String::new() } else { format!(" ({} scattered)", scattered.len()) };
    let names = listed_paths(&listing.left_out);
    let left_out = if names.is_empty() { names } else { format!("; left out: {names}") };
    format!("{}{part}, {}{left_out}", count(files, "file"), size(listing.bytes() + bytes_of(scattered)))
}

/// This isn't an error, because a project's folder often has a growing log that the job never reads.
fn warn_of_changes(job: &str, changed: &[PathBuf]) {
    if !changed.is_empty() {
        let warning = format!(
            "warning: {} changed while the input was being packed, so the job may get a mix of old and new data. If it needs \
             this data, run it again when no program is writing to the input",
            listed_paths(changed)
        );
        preview::note(job, &warning);
    }
}

fn explain_removal(error: anyhow::Error) -> anyhow::Error {
    if error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::NotFound) {
        anyhow::anyhow!(
            "{error}; it was removed while the input was being packed: try again when no program is writing to the input"
        )
    } else {
        error
    }
}

fn bytes_of(files: &[File]) -> u64 {
    files.iter().map(|file| file.size).sum()
}

/// Divides the files among up to `most` archives. An empty folder has one, too.
fn parts(files: &[File], most: usize) -> Vec<&[File]> {
    let mut mean = ARCHIVE_BYTES;
    loop {
        // The chance that an archive ends with a file grows with its size; a large one has an archive of its own.
        let ends = |file: &File| {
            let Digest([a, b, c, d, e, f, ..]) = Digest::of(file.name.as_os_str().as_encoded_bytes());
            u64::from_le_bytes([a, b, c, d, e, f, 0, 0]) % mean < file.size + ENTRY_BYTES
        };
        let parts: Vec<_> = files.chunk_by(|one, next| !ends(one) && next.size < mean).collect();
        if parts.len() <= most {
            return if parts.is_empty() { vec![files] } else { parts };
        }
        mean *= 2;
    }
}

/// Uploads an archive of these files, unless the node has it.
async fn upload_archive(client: &Client, files: &[File], cache: Option<PathBuf>) -> anyhow::Result<Digest> {
    let listed = files.to_vec();
    let entry = spawn_blocking(move || Entry::of(&cache?, &listed)).await?;
    let digest = match entry.as_ref().map_or(Recall::Unsure, Entry::recall) {
        Recall::Unchanged(digest) => send_if_missing(client, files, digest).await?,
        Recall::Unsure => send_if_missing(client, files, digest_of(files).await?).await?,
        Recall::New => match send(client, files).await {
            // The node may have it already, and no room for a second copy.
            Err(error) if !error.is::<Unresponsive>() => {
                let digest = digest_of(files).await?;
                has(client, digest).await.unwrap_or_default().then_some(digest).ok_or(error)?
            }
            sent => sent?,
        },
    };
    entry.inspect(|entry| entry.store(digest));
    Ok(digest)
}

/// Returns the digest of what the node has, which differs if a file has changed since.
async fn send_if_missing(client: &Client, files: &[File], digest: Digest) -> anyhow::Result<Digest> {
    if has(client, digest).await? { Ok(digest) } else { send(client, files).await }
}

async fn has(client: &Client, digest: Digest) -> anyhow::Result<bool> {
    client.has(ApiPath::from("/v1/library/blobs").push_name("digest", &digest.to_string())?).await
}

async fn digest_of(files: &[File]) -> anyhow::Result<Digest> {
    let paths = paths(files);
    let mut hashing = archive::Hashing::new(io::sink());
    Ok(spawn_blocking(move || archive::write(paths, &mut hashing).and_then(|()| hashing.finish())).await??.digest)
}

async fn send(client: &Client, files: &[File]) -> anyhow::Result<Digest> {
    let paths = paths(files);
    upload_written(client, move |to| archive::write(paths, to)).await
}

fn paths(files: &[File]) -> Vec<(PathBuf, PathBuf)> {
    files.iter().map(|file| (file.path.clone(), file.name.clone())).collect()
}

/// Uploads the bytes that a blocking function writes.
async fn upload_written(
    client: &Client,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> anyhow::Result<Digest> {
    let client = client.clone();
    Ok(spawn_blocking(move || blob_writer::upload(&client, write)).await??.digest)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn new_file_changes_at_most_two_archives_and_their_number_is_limited() {
        let file = |number: u32, size| File {
            path: "".into(),
            name: format!("data/{number:05}").into(),
            size,
            is_folder: false,
        };
        let names = |files: &[File]| -> BTreeSet<Vec<_>> {
            parts(files, MAX_ARCHIVES)
                .into_iter()
                .map(|part| part.iter().map(|file| file.name.clone()).collect())
                .collect()
        };
        let mut files: Vec<_> = (0..10_000).map(|number| file(2 * number, 100_000)).collect();
        let before = names(&files);
        files.insert(5001, file(10_001, 3_000_000));
        assert!(before.len() > 30);
        assert!(names(&files).difference(&before).count() <= 2);
        assert!(
            parts(&(0..3000).map(|number| file(number, 1 << 30)).collect::<Vec<_>>(), MAX_ARCHIVES).len()
                <= MAX_ARCHIVES
        );
    }
}
