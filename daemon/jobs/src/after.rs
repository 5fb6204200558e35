//! Adds the results of earlier jobs to the input of a job that has waited for them.
//!
//! The results of a job are the files of its download, under their own names. They replace those of older jobs, and the job's own. The new
//! input is a tree that refers to the chunks of the previous one, so each step of a chain only reads the results of the step before it.

mod conflicts;
mod packing;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context as _, ensure};
use daemon_library::{Library, NewInput, PublishedFile};
use daemon_schema::{InputVersion, JobRecord};
use kernel::{Digest, IntentId};
use layout::{digest_text, name_text};
use orchestrator::{
    intent::Worker,
    messages::{ExecutorReport, Gathered},
};
use rear_proto::library::Reference;
use tokio::time::sleep;
use tree::{ChunkDigest, Index, Listing, input, tar_file};

use self::{
    conflicts::ReadTooEarly,
    packing::{Files, Packing, Version},
};
use crate::{
    Jobs,
    download::{self, Download, Replaced},
    job::{RETRY_PAUSE, report},
    scattered,
    upload::{refused, upload},
};

/// The named file of an input with the [`Version`] of each result that it has.
const VERSIONS: &str = "earlier-results.json";
/// The most remembered files, in about 100 MB of memory.
const MAX_REMEMBERED: usize = 250_000;

/// What earlier jobs have passed on. Without it, their results are read again.
#[derive(Default)]
pub(crate) struct Passed(BTreeMap<IntentId, Results>);

/// The results of one job.
struct Results {
    /// The length of its journal, and its record, which together determine its download.
    source: (u64, Option<JobRecord>),
    files: Files,
    replaced: Replaced,
    /// The last input that has got them.
    input: Option<Reference>,
}

impl Jobs {
    /// Makes the new input of a job, and reports it to the agent.
    pub(crate) async fn gather(self, intent: IntentId, original: Option<String>, jobs: Vec<IntentId>) {
        let mut passed = self.0.passed.lock().await;
        let result = self.add_results(intent, original.as_deref(), &jobs, &mut passed).await;
        let input = result.as_ref().ok().map(|(input, _)| input.clone());
        let result = result.map(|(input, size)| Gathered { input: Some(input.to_string()), size });
        let result = result.map_err(|error| match error.downcast_ref::<ReadTooEarly>() {
            Some(_) => error.to_string(),
            None => format!("{error:#}; to try again, run `tombolo job retry {intent}`"),
        });
        report(&self.0.parts.agent, intent, ExecutorReport::Gathered { original, result }).await;
        if let Err(error) = self.store_record(intent, None).await {
            tracing::warn!(%intent, %error, "cannot add the results of earlier jobs to the record of a job");
        }
        if let Some(library) = &self.0.parts.library {
            library.note_replaceable(input.iter().filter_map(Reference::manifest).collect()).await;
        }
        if passed.0.values().map(|results| results.files.versions.len() + 1).sum::<usize>() > MAX_REMEMBERED {
            passed.0.clear();
        }
    }

    /// Returns the new input, and the size of the results in it.
    async fn add_results(
        &self,
        intent: IntentId,
        original: Option<&str>,
        jobs: &[IntentId],
        passed: &mut Passed,
    ) -> anyhow::Result<(Reference, u64)> {
        let library = self.0.parts.library.as_ref().context("this node has no library")?;
        let user = self.0.parts.agent.read(move |managers, _| managers.orchestrator.definition(&intent)?.user).await?;
        let read_early = self
            .0
            .parts
            .agent
            .read(move |managers, _| Some(managers.orchestrator.definition(&intent)?.worker()?.read_early.clone()));
        let read_early = read_early.await?.unwrap_or_default();
        let salt = library.input_salt(user).await.map_err(refused)?;
        let mut packing = Packing { library, user, salt, input: NewInput::default() };

        let mut own = None;
        let mut named = BTreeMap::new();
        if let Some(original) = original {
            let original: Reference = original.parse().map_err(refused)?;
            own = library.open_input(&original, &mut packing.input).await.map_err(refused)?;
            named = library.input_files(&original).await.map_err(refused)?;
        }
        if let Some(previous) = jobs.iter().rev().find_map(|job| passed.0.get(job)?.input.as_ref()) {
            // It may have had to give way.
            let _ = library.open_input(previous, &mut packing.input).await;
        }

        let mut folder = Listing::default();
        let mut versions = BTreeMap::new();
        let mut replaced = Arc::new(Replaced::default());
        for job in jobs.iter().rev() {
            let results = self.pack_results(&mut packing, *job, passed.0.remove(job), &replaced).await?;
            folder.extend(results.files.listing.without(|path| replaced.contains(path)));
            let kept = results.files.versions.iter().filter(|(path, _)| !replaced.contains(path));
            versions.extend(kept.map(|(path, version)| (name_text(path), version.clone())));
            Arc::make_mut(&mut replaced).extend(results.replaced.clone());
            passed.0.insert(*job, results);
        }
        let size = folder.bytes();

        let mut own = own.unwrap_or_default();
        let mut files = Vec::new();
        for (name, mut digest) in named {
            if name.ends_with(input::ARCHIVE_ENDING) {
                let archive = scattered::read(library, digest, File::open).await?;
                let copy = move |to: &mut dyn io::Write| io::copy(&mut &archive, to);
                own.extend(packing.read(copy, |_, _| true).await?.0.listing);
                continue;
            }
            if name.ends_with(Worker::SCATTERED) {
                digest = without(&packing, digest, &replaced).await?;
            }
            files.push(PublishedFile { name, digest });
        }
        conflicts::check(&read_early, &own, &folder, &replaced)?;
        folder.extend(own.without(|path| replaced.contains(path)));

        let versions = download::stream(move |output| Ok(serde_json::to_writer(output, &versions)?));
        files.retain(|file| file.name != VERSIONS);
        files.push(PublishedFile { name: VERSIONS.to_owned(), digest: upload(library, user, versions).await?.digest });
        packing.input.folder = folder;
        let input = library.store_input(packing.input, files, salt).await.map_err(refused)?;
        for job in jobs {
            passed.0.entry(*job).and_modify(|results| results.input = Some(input.clone()));
        }
        Ok((input, size))
    }

    /// Returns the results of a job that has ended, after storing the chunks that the input lacks of those that aren't `replaced`.
    async fn pack_results(
        &self,
        packing: &mut Packing<'_>,
        job: IntentId,
        known: Option<Results>,
        replaced: &Arc<Replaced>,
    ) -> anyhow::Result<Results> {
        // The check also waits until all results are stored.
        let missing = loop {
            match self.check(job, None).await? {
                Some(missing) => break missing,
                None => sleep(RETRY_PAUSE).await,
            }
        };
        ensure!(missing.is_empty(), "some of them are missing or damaged");

        let download = self.describe(job).await?.context("a job has been deleted")?;
        let download = Arc::new(Download { top: PathBuf::new(), is_for_user: false, ..download });
        // With a fixed time, all later jobs get the same files.
        let time = self.0.parts.agent.read(move |managers, _| managers.orchestrator.arrived(&job)).await?;
        let length = self.job(job).stored_beyond(0, Duration::ZERO).await;
        let source = (length, download.record.clone());

        let mut known = known.filter(|known| known.source == source);
        // The second round is for a file whose first name is replaced, but not its others.
        for _ in 0..2 {
            let lacking = known.as_ref().map(|known| lacking(&packing.input, &known.files.listing, replaced));
            if lacking.as_ref().is_some_and(BTreeSet::is_empty) {
                break;
            }
            let download = Arc::clone(&download);
            let folder = self.folder(job);
            let write = move |output: &mut dyn io::Write| {
                let written = download.write(&folder, length, time.unwrap_or_default(), output);
                written.map_err(|error| io::Error::other(format!("{error:#}")))
            };
            let replaced = Arc::clone(replaced);
            let is_wanted = move |path: &Path, chunk: &ChunkDigest| {
                !replaced.contains(path) || lacking.as_ref().is_some_and(|lacking| lacking.contains(chunk))
            };
            let (files, replaced) = packing.read(write, is_wanted).await?;
            known = Some(Results { source: source.clone(), files, replaced, input: None });
        }
        known.context("they are missing")
    }
}

fn lacking(input: &NewInput, results: &Listing, replaced: &Replaced) -> BTreeSet<ChunkDigest> {
    let kept = results.without(|path| replaced.contains(path));
    kept.chunks().filter(|chunk| !input.has_chunk(chunk)).copied().collect()
}

/// Corrects the client's description of an input, so that it lists the files that the tasks get from the `gathered` one.
pub(crate) async fn describe_gathered(
    library: &Library,
    gathered: &Reference,
    version: &mut InputVersion,
    salt: &str,
) -> anyhow::Result<()> {
    let files = library.input_files(gathered).await.map_err(refused)?;
    let versions = *files.get(VERSIONS).context("the input doesn't list them")?;
    let parse = |path: PathBuf| Ok(serde_json::from_slice::<BTreeMap<String, Version>>(&fs::read(path)?)?);
    let results = scattered::read(library, versions, parse).await?;

    let mut names = BTreeSet::new();
    for (name, digest) in files {
        if name == input::INDEX {
            let index = scattered::read(library, digest, |path| Index::decode(fs::read(path)?)).await?;
            names.extend(index.entries().map(|entry| name_text(&entry.path)));
        } else if name.ends_with(Worker::SCATTERED) {
            let members = scattered::read(library, digest, |path| tar_file::members(&path)).await?;
            names.extend(members.iter().map(|member| name_text(&member.entry.path)));
        }
    }
    version.files.retain(|name, _| names.contains(name) && !results.contains_key(name));
    let text = |version| match version {
        Version::File { digest, size } => digest_text(digest, size, salt),
        Version::Symlink(text) => text,
    };
    version.earlier_results = Some(results.into_iter().map(|(name, version)| (name, text(version))).collect());
    Ok(())
}

/// Returns an archive of scattered files without its replaced entries, which is the same archive if it has none.
async fn without(packing: &Packing<'_>, digest: Digest, replaced: &Replaced) -> anyhow::Result<Digest> {
    let mut entries = scattered::read(packing.library, digest, |path| tar_file::members(&path)).await?;
    let count = entries.len();
    entries.retain(|member| !replaced.contains(&member.entry.path));
    if entries.len() == count {
        return Ok(digest);
    }
    let path = scattered::intact(packing.library, digest).await?;
    let pieces = download::stream(move |output| tar_file::write_members(&path, entries, output));
    Ok(upload(packing.library, packing.user, pieces).await?.digest)
}
