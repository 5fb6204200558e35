//! Adds the results of earlier jobs to the input of a job that has waited for them.
//!
//! The results of each job become one more archive, which has the files of its download, under their own names. All older
//! archives lose the entries that these results replace, so no two archives disagree about a path.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{self, BufReader},
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context as _, anyhow, ensure};
use archive::Kind;
use daemon_library::{Library, PublishedFile};
use daemon_schema::InputVersion;
use futures::{TryStreamExt as _, stream::BoxStream};
use kernel::{Digest, IntentId};
use layout::{digest_text, name_text, symlink_text};
use orchestrator::{
    intent::Worker,
    messages::{ExecutorReport, Gathered},
};
use rear_proto::{
    Refusal,
    library::{Blob, Reference},
    user::UserName,
};
use tokio::{sync::oneshot, task::spawn_blocking, time::sleep};
use tokio_util::bytes::Bytes;
use tree::tar_file;
use worker::values::ARCHIVE_ENDING;

use crate::{
    Jobs,
    download::{self, Download, Replaced},
    job::{RETRY_PAUSE, report},
    scattered,
};

/// Starts the name of each archive with the results of an earlier job.
const RESULTS_PREFIX: &str = "after-";

impl Jobs {
    /// Makes the new input of a job, and reports it to the agent.
    pub(crate) async fn gather(self, intent: IntentId, original: Option<String>, jobs: Vec<IntentId>) {
        let _turn = self.0.gathering.acquire().await;
        let result = self.add_results(intent, original.as_deref(), &jobs).await.map_err(|error| format!("{error:#}"));
        report(&self.0.parts.agent, intent, ExecutorReport::Gathered { original, result }).await;
        if let Err(error) = self.store_record(intent, None).await {
            tracing::warn!(%intent, %error, "cannot add the results of earlier jobs to the record of a job");
        }
    }

    async fn add_results(
        &self,
        intent: IntentId,
        original: Option<&str>,
        jobs: &[IntentId],
    ) -> anyhow::Result<Gathered> {
        let library = self.0.parts.library.as_ref().context("this node has no library")?;
        let user = self.0.parts.agent.read(move |managers, _| managers.orchestrator.definition(&intent)?.user).await?;
        let mut files = BTreeMap::new();
        let mut replaced = Replaced::default();
        let mut size = 0;
        for (number, job) in jobs.iter().enumerate().rev() {
            let (results, paths) = self.store_results(library, user, *job).await?;
            files.insert(
                format!("{RESULTS_PREFIX}{number:02}{ARCHIVE_ENDING}"),
                without(library, user, results.digest, &replaced).await?,
            );
            replaced.extend(paths);
            size += results.size;
        }
        if let Some(original) = original {
            let original: Reference = original.parse().map_err(refused)?;
            let own = library.input_files(&original).await.map_err(refused)?;
            for (name, mut digest) in own {
                if is_archive(&name) {
                    digest = without(library, user, digest, &replaced).await?;
                }
                files.entry(name).or_insert(digest);
            }
        }
        let files = files.into_iter().map(|(name, digest)| PublishedFile { name, digest }).collect();
        let input = library.publish_input(files).await.map_err(refused)?;
        Ok(Gathered { input: Some(input.to_string()), size })
    }

    /// Stores the results of a job that has succeeded as an archive in the library.
    async fn store_results(
        &self,
        library: &Library,
        user: Option<UserName>,
        job: IntentId,
    ) -> anyhow::Result<(Blob, Replaced)> {
        // The check also waits until all results are stored.
        let missing = loop {
            match self.check(job, None).await? {
                Some(missing) => break missing,
                None => sleep(RETRY_PAUSE).await,
            }
        };
        ensure!(missing.is_empty(), "some of them are missing or damaged");

        let download = self.describe(job).await?.context("a job has been deleted")?;
        let download = Download { top: PathBuf::new(), is_for_user: false, ..download };
        // With a fixed time, all later jobs get the same archive, which is then stored and sent only once.
        let time = self.0.parts.agent.read(move |managers, _| managers.orchestrator.arrived(&job)).await?;
        let length = self.job(job).stored_beyond(0, Duration::ZERO).await;
        let folder = self.folder(job);
        let (sender, replaced) = oneshot::channel();
        let pieces = download::stream(move |output| {
            let written = download.write(&folder, length, time.unwrap_or_default(), output);
            let _ = sender.send(written.map_err(|error| io::Error::other(format!("{error:#}")))?);
            Ok(())
        });
        Ok((upload(library, user, pieces).await?, replaced.await?))
    }
}

/// Corrects the client's description of an input, so that it lists the files that the tasks get from the `gathered` one.
pub(crate) async fn describe_gathered(
    library: &Library,
    gathered: &Reference,
    version: &mut InputVersion,
    salt: &str,
) -> anyhow::Result<()> {
    let mut results = BTreeMap::new();
    let mut own = BTreeSet::new();
    for (name, digest) in library.input_files(gathered).await.map_err(refused)? {
        if !is_archive(&name) {
            continue;
        }
        let path = scattered::intact(library, digest).await?;
        if name.starts_with(RESULTS_PREFIX) {
            let salt = salt.to_owned();
            results.extend(spawn_blocking(move || file_digests(&path, &salt)).await??);
        } else {
            let entries = spawn_blocking(move || tar_file::members(&path)).await??;
            own.extend(entries.iter().map(|member| name_text(&member.entry.path)));
        }
    }
    version.files.retain(|name, _| own.contains(name));
    version.earlier_results = Some(results);
    Ok(())
}

fn file_digests(archive: &Path, salt: &str) -> anyhow::Result<BTreeMap<String, String>> {
    let mut digests = BTreeMap::<String, String>::new();
    archive::read(&mut BufReader::new(File::open(archive)?), |entry| {
        let text = match &entry.kind {
            Kind::File => digest_text(Digest::of_content(entry.content)?, entry.size, salt),
            Kind::Symlink(target) => symlink_text(target),
            Kind::HardLink(first) => digests.get(&name_text(first)).cloned().context("a hard link has no file")?,
            Kind::Folder | Kind::Special | Kind::Outside => return anyhow::Ok(()),
        };
        digests.insert(name_text(&entry.path), text);
        Ok(())
    })?;
    Ok(digests)
}

fn is_archive(name: &str) -> bool {
    name.ends_with(ARCHIVE_ENDING) || name.ends_with(Worker::SCATTERED)
}

/// Returns an archive without its replaced entries, which is the same archive if it has none.
async fn without(
    library: &Library,
    user: Option<UserName>,
    digest: Digest,
    replaced: &Replaced,
) -> anyhow::Result<Digest> {
    let mut entries = scattered::read(library, digest, tar_file::members).await?;
    let count = entries.len();
    entries.retain(|member| !replaced.contains(&member.entry.path));
    if entries.len() == count {
        return Ok(digest);
    }
    let path = scattered::intact(library, digest).await?;
    let pieces = download::stream(move |output| tar_file::write_members(&path, entries, output));
    Ok(upload(library, user, pieces).await?.digest)
}

/// Stores an archive in the library, where it counts towards the user's share.
async fn upload(
    library: &Library,
    user: Option<UserName>,
    pieces: BoxStream<'static, io::Result<Vec<u8>>>,
) -> anyhow::Result<Blob> {
    library.upload_for(user, pieces.map_ok(Bytes::from), None).await.map_err(refused)
}

fn refused(refusal: Refusal) -> anyhow::Error {
    anyhow!(refusal.text())
}
