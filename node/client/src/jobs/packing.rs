//! Uploads the input of a job: its working folder, the values of its tasks and their standard input.

use std::{
    io::{self, Read as _, Seek as _},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use daemon_schema::{InputBody, InputVersion, JobInput, JobOrigin, LibraryFile, Uploaded};
use kernel::{Digest, Quantity};
use orchestrator::intent::{Intent, Worker};
use tokio::task::spawn_blocking;
use worker::{
    command::Task,
    templates::Template,
    values::{STDIN_FILE, VALUES_FILE, Values},
};

use super::{commit, input::Sources, placeholders, record, sbatch, scattering, scripts, values};
use crate::{
    Client, Reporter,
    events::{Event, Silent},
    packing::{
        file_digests,
        listing::{File, Listing, stamps_of},
        parts::{self, Part},
        trees::{self, Role},
        upload::{upload, upload_written},
    },
    read, routes,
    text::{Cell as _, listed_paths, size},
};

/// The steps in which a job's storage grows with its input.
const STORAGE_STEP: u64 = 16 << 20;
/// The most archives of scattered files. A manifest has 256 named files.
const MAX_ARCHIVES: usize = 250;

/// The input of a job, before its upload.
#[derive(Default)]
pub struct Input {
    pub listing: Option<Listing>,
    /// The files that only single tasks get, which the listing lacks.
    pub scattered: Vec<File>,
    pub values: Values,
    /// The variables that have placeholders.
    pub templates: Vec<Template>,
    pub has_stdin: bool,
    /// What the user may not expect.
    pub notes: Vec<String>,
    /// The copy of standard input, once it has been read.
    pub stdin: Option<std::fs::File>,
    /// The commit of an earlier job that had the same files. Otherwise, Git is asked.
    pub recorded_commit: Option<String>,
}

/// An input in the node's library.
pub struct StoredInput {
    /// `None` if it is empty.
    pub reference: Option<String>,
    /// Its description for the job's record.
    pub version: InputVersion,
}

impl Input {
    /// Reads the values of an intent's job. Sets the number of its tasks, and its storage if it
    /// `needs_storage`. Paths are relative to `base`.
    pub fn read(
        base: &Path,
        sources: &Sources,
        mut listing: Option<Listing>,
        each: &[String],
        intent: &mut Intent,
        needs_storage: bool,
    ) -> anyhow::Result<Self> {
        let is_shell = intent.is_shell();
        let Some(component) = intent.workloads.iter_mut().find(|workload| workload.tasks.is_some()) else {
            return Ok(Self::default());
        };
        let command = component.command();
        let variables = layout::variables(&component.workload);
        placeholders::check_separators(&command)?;
        let tasks = component.tasks.get_or_insert_default();
        let is_sweep = tasks.is_sweep() || !each.is_empty();
        let Some(worker) = &mut tasks.worker else { return Ok(Self::default()) };
        if each.is_empty() && is_sweep {
            values::check_placeholders(&command, &Values::default(), &[])?;
        }
        let files = listing.as_ref().map(|listing| &*listing.files);
        let (values, mut notes) = values::read(base, each, files, &command, &variables)?;
        let mut templates = Vec::new();
        if is_sweep {
            notes.extend(placeholders::check_unreplaced(&command, &variables, worker, &values)?);
            templates = placeholders::templates(&command, &variables, &values);
        }
        worker.templates = templates.iter().map(|template| template.name.clone()).collect();
        if !is_shell {
            let task = Task { number: 1, values: values.of(1) };
            let first = task.preview(&task.complete(&command, &templates));
            // A value that can't be put into the script fails only its own task.
            let scripts = scripts::of(first.as_ref().unwrap_or(&command), files.unwrap_or_default());
            placeholders::check_lists(&command, &templates, &scripts, &values)?;
            let varies = !each.is_empty() || !templates.is_empty() || command.iter().any(|word| word.contains("{#}"));
            let job = sbatch::Job { command: &command, variables: &variables, is_sweep, varies };
            for script in &scripts {
                notes.extend(job.check(script)?);
            }
        }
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
            tasks.make_sweep(u32::try_from(values.count())?);
            component.replicas = component.replicas.min(u16::try_from(tasks.count).unwrap_or(u16::MAX));
        }
        if needs_storage {
            // In whole steps, so that jobs with small folders have the same need, and wait in one queue.
            let bytes = bytes / STORAGE_STEP * STORAGE_STEP;
            let storage = &mut component.workload.resources.storage;
            *storage = Quantity::bytes(storage.to_units().saturating_add(bytes));
        }
        Ok(Self { listing, scattered, values, templates, has_stdin, notes, ..Self::default() })
    }

    /// Returns the input of a job that gets the `values` of an earlier one.
    pub fn repeating(
        mut listing: Option<Listing>,
        values: Values,
        has_stdin: bool,
        sources: &Sources,
        intent: &mut Intent,
    ) -> anyhow::Result<Self> {
        let mut templates = Vec::new();
        if let Some((component, tasks)) = intent.job()
            && (tasks.is_sweep() || values.only.is_some())
        {
            templates = placeholders::templates(&component.command(), &layout::variables(&component.workload), &values);
        }
        let Some(worker) = intent.worker_mut() else { return Ok(Self::default()) };
        worker.templates = templates.iter().map(|template| template.name.clone()).collect();
        worker.input = None;
        worker.stdin = has_stdin;
        worker.columns = values.lists.iter().any(|list| list.is_column);
        if sources.paths.len() > 1 {
            worker.sources = sources.paths.iter().map(|path| path.display().to_string()).collect();
        }
        let scattered =
            listing.as_mut().filter(|_| worker.scatter).map(|listing| scattering::take(listing, &values.all_paths()));
        let scattered = scattered.transpose()?.unwrap_or_default();
        Ok(Self { listing, scattered, values, templates, has_stdin, ..Self::default() })
    }

    /// Replaces the files with those of a later listing. The tasks keep their values.
    pub fn replace_listing(&mut self, mut listing: Option<Listing>) -> anyhow::Result<()> {
        if let Some(listing) = listing.as_mut().filter(|_| !self.scattered.is_empty()) {
            self.scattered = scattering::take(listing, &self.values.all_paths())?;
        }
        self.listing = listing;
        Ok(())
    }

    /// Reads the files for the job's record, and adds the digest of standard input to `origin`. Paths are relative to `base`.
    pub async fn describe(
        &mut self,
        user: &dyn Reporter,
        base: &Path,
        sources: &Sources,
        origin: &mut JobOrigin,
    ) -> anyhow::Result<InputVersion> {
        self.read_stdin(user, origin).await?;
        Ok(self.version(user, base, sources, origin).await?.0)
    }

    async fn read_stdin(&mut self, user: &dyn Reporter, origin: &mut JobOrigin) -> anyhow::Result<()> {
        if self.has_stdin && self.stdin.is_none() {
            user.report(Event::ReadingInput);
            let (file, digest) = spawn_blocking(save_stdin).await??;
            origin.stdin = Some(layout::digest_text(digest, file.metadata()?.len(), &origin.salt));
            self.stdin = Some(file);
        }
        Ok(())
    }

    /// Also returns why the commit is missing, if it is.
    async fn version(
        &self,
        user: &dyn Reporter,
        base: &Path,
        sources: &Sources,
        origin: &JobOrigin,
    ) -> anyhow::Result<(InputVersion, Option<anyhow::Error>)> {
        let listed = self.listing.iter().flat_map(|listing| &listing.files);
        let sent: Vec<_> = listed.chain(&self.scattered).cloned().collect();
        let files = file_digests::of(user, &sent, &origin.salt).await?;
        // The commit says nothing about a job without any of the user's files.
        let has_files = self.listing.is_some() || !origin.mounts.is_empty();
        let project = sources.project(base);
        let mut commit = Ok(self.recorded_commit.clone());
        if has_files && self.recorded_commit.is_none() {
            commit = spawn_blocking(move || {
                let files = sent.iter().filter(|file| !file.is_folder);
                commit::of(&project, &Vec::from_iter(files.map(|file| &*file.path)))
            })
            .await?;
        }
        let (commit, failure) = match commit {
            Ok(commit) => (commit, None),
            Err(error) => (None, Some(error)),
        };
        // The path of a file also decides its place in the working folder, so it must stay as it is.
        let written = |path: PathBuf| if path.is_dir() { record::portable(&path) } else { path.display().to_string() };
        let sources = sources.paths.iter().map(|path| written(base.join(path))).collect();
        Ok((InputVersion { version: 0, commit, sources, files, earlier_results: None }, failure))
    }

    /// Tells the user its [`summary`](Self::summary).
    pub fn announce(&self, client: &Client, job: &str, verb: &str) {
        self.summary(verb).iter().for_each(|line| client.reporter.report(Event::Job { name: job, text: line }));
    }

    /// Returns the notes, after a line about the files that starts with `verb`.
    pub fn summary(&self, verb: &str) -> Vec<String> {
        let describe = |listing: &Listing| {
            [format!("{verb} {}", listing.describe(&self.scattered))].into_iter().chain(listing.notes.clone())
        };
        self.listing.iter().flat_map(describe).chain(self.notes.clone()).collect()
    }

    /// Uploads it as the input of the intent's job, and returns its description.
    pub async fn upload_for(
        self,
        client: &Client,
        intent: &mut Intent,
        base: &Path,
        sources: &Sources,
        origin: &mut JobOrigin,
    ) -> anyhow::Result<InputVersion> {
        let StoredInput { reference, version } = self.upload(client, &intent.name, base, sources, origin).await?;
        if let Some(worker) = intent.worker_mut() {
            worker.input = reference.or(worker.input.take());
            worker.commit.clone_from(&version.commit);
        }
        Ok(version)
    }

    /// Uploads it, and [describes](Self::describe) it meanwhile.
    pub async fn upload(
        mut self,
        client: &Client,
        job: &str,
        base: &Path,
        sources: &Sources,
        origin: &mut JobOrigin,
    ) -> anyhow::Result<StoredInput> {
        self.read_stdin(&*client.reporter, origin).await?;
        let ((version, git_failure), reference) =
            tokio::try_join!(self.version(&Silent, base, sources, origin), self.store(client, base, sources))?;
        if let Some(error) = git_failure {
            client
                .job_note(job, &format!("the job gets no TOMBOLO_COMMIT, and its record no commit: {error:#}").cell());
        }
        let stamps = stamps_of(self.listing.iter().flat_map(|listing| &listing.files).chain(&self.scattered));
        warn_of_changes(client, job, &spawn_blocking(move || stamps.changed()).await?);
        Ok(StoredInput { reference, version })
    }

    async fn store(&self, client: &Client, base: &Path, sources: &Sources) -> anyhow::Result<Option<String>> {
        let Self { listing, scattered, values, stdin, .. } = self;
        let mut files = Vec::new();
        if let Some(file) = stdin {
            let mut file = file.try_clone()?;
            let digest = upload_written(client, move |to| io::copy(&mut file, to).map(drop)).await?;
            files.push(LibraryFile { name: STDIN_FILE.to_owned(), digest });
        }
        if !scattered.is_empty() {
            let archives: Vec<_> = parts::divide(scattered, MAX_ARCHIVES).into_iter().map(Part::Archive).collect();
            for (number, digest) in upload(client, &archives, "packing").await?.into_iter().enumerate() {
                files.push(LibraryFile { name: format!("{number:03}{}", Worker::SCATTERED), digest });
            }
        }
        if *values != Values::default() {
            let Uploaded { digest, .. } = read(&client.upload(routes::blobs(), serde_json::to_vec(values)?).await?)?;
            files.push(LibraryFile { name: VALUES_FILE.to_owned(), digest });
        }
        if let Some(listing) = listing {
            let name = sources.name(base);
            let stored = trees::store(client, &name, listing.files.clone(), Role::Input(&files), "packing").await?;
            return Ok(Some(stored.reference));
        }
        if files.is_empty() {
            return Ok(None);
        }
        let JobInput { reference } = read(&client.post(routes::inputs(), &InputBody { files, folder: None }).await?)?;
        Ok(Some(reference))
    }
}

/// This isn't an error, because a project's folder often has a growing log that the job never reads.
fn warn_of_changes(client: &Client, job: &str, changed: &[PathBuf]) {
    if !changed.is_empty() {
        let warning = format!(
            "{job}: {} changed while the input was being packed, so the job may get a mix of old and new data. If it needs \
             this data, run it again when no program is writing to the input",
            listed_paths(changed)
        );
        client.warn(&warning);
    }
}

/// Keeps an endless pipe from filling the temporary folder, which may be in memory.
const MAX_STDIN: u64 = 1 << 30;

/// Copies all of standard input to a temporary file, and returns that with its digest.
fn save_stdin() -> anyhow::Result<(std::fs::File, Digest)> {
    let failed = "cannot copy standard input to a temporary file";
    let mut file = tempfile::tempfile().context(failed)?;
    let size = io::copy(&mut io::stdin().lock().take(MAX_STDIN + 1), &mut file).context(failed)?;
    ensure!(size <= MAX_STDIN, "standard input exceeds {} GiB: send it as a file with --in", MAX_STDIN >> 30);
    file.rewind()?;
    let digest = Digest::of_content(&file)?;
    file.rewind()?;
    Ok((file, digest))
}
