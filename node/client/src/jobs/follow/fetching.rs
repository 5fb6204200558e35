//! Keeps a job's files current in the user's folder, and avoids downloading what is there already.

use std::{fs, path::Path, time::Duration};

use anyhow::Context as _;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use daemon_schema::{ArchivedFile, ArchivedFiles, ResultArchive, Results, TaskResult};
use system::clock::Stopwatch;
use tokio::task::block_in_place;
use worker::archive::FILES;

use super::{Follower, View};
use crate::{
    jobs::{checkpoints::Remote, pieces::Pieces, results::Writer, unpacking::Uses},
    routes,
    text::Cell as _,
};

/// The pause between two looks at the outputs of running tasks.
const PREVIEW_INTERVAL: Duration = Duration::from_secs(2);
/// So many failed previews in a row are worth a note. A single one only means that the task has saved again meanwhile.
const PREVIEW_FAILURES: u32 = 3;

impl<V: View> Follower<V> {
    /// Reads the next results. Small archives come with them, except for the first ones that the user has.
    pub(super) async fn next_page(&mut self, wait: Duration) -> anyhow::Result<Results> {
        let route = routes::results(self.job.id)
            .with_query("after", self.after)
            .with_query("waitMs", wait.as_millis())
            .with_optional("task", self.plan.selection.single());
        let may_have_some = |writer: &&mut Writer| writer.delivery.rules.history.has_successes() && !self.plan.prints;
        let Some(writer) = self.unpacker.writer.as_mut().filter(may_have_some) else {
            return self.client.read(route).await;
        };
        writer.begin()?;
        let page: Results = self.client.read(route.clone().with_query("known", u32::MAX)).await?;
        let is_known = |result: &&TaskResult| {
            !self.plan.selection.has(result.task) || result.archive.is_none() || writer.has(result)
        };
        let known = page.results.iter().take_while(is_known).count();
        if known == page.results.len() { Ok(page) } else { self.client.read(route.with_query("known", known)).await }
    }

    /// Returns whether it pays to compare a result with the user's files before downloading it.
    pub(super) fn may_have_parts(&self, result: &TaskResult, uses: Uses) -> bool {
        let Some(writer) = self.unpacker.writer.as_ref().filter(|_| uses.files) else { return false };
        let is_large = result.archive.as_ref().is_some_and(|archive| archive.data.is_none());
        let is_remote = self.job.lab.is_some() || !self.client.now().is_on_this_machine();
        let has_files = |place: &Path| {
            place.is_file() || fs::read_dir(Path::new(".").join(place)).is_ok_and(|mut all| all.next().is_some())
        };
        is_large
            && is_remote
            && (result.failure.is_some()
                || writer.destinations.places(Some(result.task)).iter().any(|place| has_files(place)))
    }

    /// Returns the bytes of an archive, of which the node only sends those that the user's files lack.
    pub(super) async fn compare(&self, result: &TaskResult, archive: &ResultArchive) -> anyhow::Result<Pieces> {
        let client = self.client.now();
        let ArchivedFiles { files } = client.read(routes::result_files(self.job.id, archive.digest)).await?;
        let destinations = &self.unpacker.writer.as_ref().context("the files aren't written")?.destinations;
        let has_failed = result.failure.is_some();
        let mut pieces = Pieces::new(client.clone(), routes::result_archive(self.job.id, archive.digest));
        let mut position = 0;
        for ArchivedFile { path, offset, size, chunks } in files {
            let place = |has_failed| match Path::new(&path).strip_prefix(FILES) {
                Ok(name) => destinations.of_file(result.task, has_failed, name, false),
                Err(_) => destinations.of_output(result.task, has_failed, path.as_ref()),
            };
            // Its preview, or the result of its previous run, may be in the other place.
            let places = [has_failed, !has_failed].into_iter().filter_map(place);
            let Some(copy) = places.map(|place| place.path()).find(|copy| copy.exists()) else { continue };
            let digests = BASE64_STANDARD.decode(chunks)?;
            pieces.add_remote(position..offset);
            block_in_place(|| pieces.add_file(offset, size, digests.as_chunks().0, &copy));
            position = offset.saturating_add(size);
        }
        pieces.add_remote(position..archive.size);
        Ok(pieces)
    }

    /// Writes what has changed among the outputs of the running tasks, if the command follows them and it is time.
    pub(super) async fn preview(&mut self) {
        let mut running = Vec::from_iter(self.tasks().running.iter().map(|running| running.task));
        running.retain(|task| self.plan.selection.has(*task) && !self.succeeded.contains(task));
        let Some(writer) = self.unpacker.writer.as_mut().filter(|_| self.plan.fetch.is_some()) else { return };
        let previews = &mut self.previews;
        if previews.watch.elapsed() < PREVIEW_INTERVAL {
            return;
        }
        previews.indexes.retain(|task, _| running.contains(task));
        for task in running {
            let remote = Remote { client: self.client.now(), job: self.job.id, task };
            let Err(error) = remote.preview(writer, previews.indexes.entry(task).or_default()).await else {
                previews.failures = 0;
                continue;
            };
            writer.abandon();
            previews.failures += 1;
            if previews.failures == PREVIEW_FAILURES {
                self.view.note(&self.job, &format!("cannot update the outputs of task {task}: {error:#}").cell());
            }
        }
        previews.watch = Stopwatch::start();
        self.note_moves();
    }

    /// Writes the files that only checkpoints have, if the user has asked for them or has named no outputs.
    pub(super) async fn write_checkpoints(&mut self) -> anyhow::Result<()> {
        let tasks = self.tasks();
        let has_no_outputs = tasks.ended && tasks.out.is_empty() && tasks.out_files.is_empty();
        let is_wanted = self.plan.fetch.is_some_and(|fetch| fetch.all || has_no_outputs);
        let Some(writer) = self.unpacker.writer.as_mut().filter(|_| is_wanted) else { return Ok(()) };
        for checkpoint in self.checkpoints.iter().filter(|checkpoint| checkpoint.unique.files > 0) {
            let remote = Remote { client: self.client.now(), job: self.job.id, task: checkpoint.task };
            let written = remote.write_unique(writer, &self.job.name, checkpoint).await;
            written.with_context(|| format!("cannot fetch the other files of task {}", checkpoint.task))?;
            if has_no_outputs {
                writer.remarks.written.insert(0);
            }
        }
        self.has_checkpoints = true;
        Ok(())
    }
}

/// The outputs of the running tasks, as the command has written them.
pub(super) struct Previews {
    pub(super) indexes: std::collections::BTreeMap<u32, tree::Index>,
    /// The time since the last look.
    watch: Stopwatch,
    failures: u32,
}

impl Previews {
    pub(super) fn new() -> Self {
        Self { indexes: Default::default(), watch: Stopwatch::start(), failures: 0 }
    }
}
