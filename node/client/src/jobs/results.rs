//! Delivers the results of a job's tasks, and keeps those of different attempts and jobs apart.

#[cfg(test)]
mod fidelity;
#[cfg(test)]
mod safety;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use daemon_schema::{JobRecord, TaskResult};
use kernel::{Digest, IntentId};
use layout::{Destinations, FAILED, HEADER, RECORD, TABLE, Table, record_text};
use orchestrator::intent::Intent;
use worker::sqlite;

use super::{claim, remarks::Remarks};
use crate::{
    delivery::{
        Delivery, cannot_write,
        history::{Batch, History},
        lock::Lock,
        staging::Staging,
        versions::{is_own_journal, is_provisional, move_to_earlier, remove_empty_folders},
    },
    names::short_node_id,
};

/// Writes the results of one job.
pub(super) struct Writer {
    pub(super) destinations: Destinations,
    job: String,
    id: IntentId,
    count: u32,
    /// Whether it has claimed the job's folders.
    has_claimed: bool,
    /// Whether the job has ended, so that no other attempt follows a failed one.
    pub(super) has_ended: bool,
    pub(super) delivery: Delivery,
    pub(super) table: Table,
    pub(super) remarks: Remarks,
    /// The positions of the outputs that the staged result has.
    pub(super) outputs: BTreeSet<usize>,
    pub(super) record: Option<JobRecord>,
}

impl Writer {
    pub(super) fn new(destinations: Destinations, job: String, id: IntentId, count: u32, history: History) -> Self {
        let (table, remarks, outputs) = Default::default();
        let mut delivery = Delivery::new(job.clone(), id, history);
        delivery.rules.is_source = destinations.is_shell;
        Self {
            destinations,
            job,
            id,
            count,
            has_claimed: false,
            has_ended: false,
            delivery,
            table,
            remarks,
            outputs,
            record: None,
        }
    }

    /// Makes sure that the folders for the next result hold no results of another job.
    pub(super) fn begin(&mut self) -> anyhow::Result<()> {
        if self.has_claimed {
            return self.claim();
        }
        let _lock = Lock::acquire();
        self.delivery.rules.history.observe_new(self.destinations.places(None));
        self.claim()
    }

    fn claim(&mut self) -> anyhow::Result<()> {
        let listed = self.destinations.main().filter(|_| !self.has_claimed).and_then(|main| claim::last_listed(&main));
        for (folder, is_numbered) in self.destinations.roots() {
            let shown = folder.display();
            if self.has_claimed {
                let is_mixed = is_numbered && claim::is_taken(&folder, self.id);
                anyhow::ensure!(
                    !is_mixed,
                    "another job is now writing to {shown}: run `tombolo job fetch` in \
                    another folder to get this job's results"
                );
            } else {
                let claimed = claim::claim(&folder, self.id, if is_numbered { self.count } else { 0 }, listed);
                self.remarks.aside.extend(claimed.with_context(|| format!("cannot prepare {shown} for the results"))?);
            }
        }
        self.has_claimed = true;
        Ok(())
    }

    /// Takes an input file that a task has deleted, or a folder if it was `sent` without a digest.
    pub(super) fn stage_deleted(&mut self, result: &TaskResult, path: &Path, sent: Option<Digest>) {
        let is_last = result.failure.is_none() || self.has_ended && (self.destinations.is_shell || !result.interrupted);
        if let Some(place) = self.destinations.of_deleted(path, sent.is_none()).filter(|_| is_last) {
            self.delivery.stage_deleted(&place, sent);
        }
    }

    /// Forgets a result that could not be read to its end.
    pub(super) fn abandon(&mut self) {
        self.delivery.abandon();
        self.outputs.clear();
    }

    /// Moves the staged files to their destinations, and removes the folders of the task's earlier attempts.
    pub(super) fn finish(&mut self, result: &TaskResult) -> anyhow::Result<()> {
        let _lock = Lock::acquire();
        self.claim()?;
        let failed = Path::new(FAILED).join(result.task.to_string());
        let has_failed = |root: &Path| root.join(&failed).is_dir() && !root.join(FAILED).is_symlink();
        for root in self.destinations.roots().keys().filter(|root| has_failed(root)) {
            self.discard(root, &failed).with_context(|| format!("cannot remove {}", root.join(&failed).display()))?;
        }
        let mut outdated = self.superseded_by(result);
        self.merge(result.task, result.failure.is_some())?;
        let placed = std::mem::take(&mut self.delivery.placed);
        for path in &placed {
            outdated.remove(path);
        }
        self.remove_provisional(outdated);

        let outputs = std::mem::take(&mut self.outputs);
        let batch = if result.failure.is_none() && self.remarks.left_out.is_empty() {
            Batch::Success { task: result.task, run: result.run, outputs: outputs.clone() }
        } else {
            Batch::Failure { task: result.task }
        };
        self.delivery.rules.history.note_written(batch, placed);
        self.count(result, outputs);
        Ok(())
    }

    /// Returns the files of the task's earlier states that it has deleted, unless this result has them.
    fn superseded_by(&self, result: &TaskResult) -> BTreeSet<PathBuf> {
        let is_lost = result.failure.is_some() && result.archive.is_none();
        if is_lost || result.incomplete || !self.remarks.left_out.is_empty() {
            return BTreeSet::new();
        }
        let history = &self.delivery.rules.history;
        let mut paths = history.previewed(result.task);
        // A run that has started over never had the files of earlier runs.
        paths.extend(history.failed(result.task).filter(|_| result.resumed));
        paths
    }

    /// Moves staged files that are no result to their destinations.
    pub(super) fn finish_files(&mut self, task: u32, batch: Batch, is_provisional: bool) -> anyhow::Result<()> {
        let _lock = Lock::acquire();
        self.claim()?;
        self.merge(task, is_provisional)?;
        self.delivery.rules.history.note_written(batch, std::mem::take(&mut self.delivery.placed));
        Ok(())
    }

    /// Returns whether the user has all files of a result or of the success that followed it, as an earlier command has written them.
    pub(super) fn has(&self, result: &TaskResult) -> bool {
        let success = self.delivery.rules.history.intact(result.task);
        success.is_some_and(|(run, _)| run == result.run || result.failure.is_some())
    }

    /// Counts a result that the user [has](Self::has).
    pub(super) fn skip(&mut self, result: &TaskResult) {
        let outputs = self.delivery.rules.history.intact(result.task).map(|(_, outputs)| outputs.clone());
        self.count(result, outputs.unwrap_or_default());
    }

    /// Removes files that a task no longer has, unless the user has changed them.
    pub(super) fn remove_provisional(&self, paths: BTreeSet<PathBuf>) {
        let places = self.destinations.places(None);
        let has_journal = |path: &Path| sqlite::journals(path).iter().any(|journal| is_own_journal(journal, self.id));
        for path in paths.iter().filter(|path| !path.is_dir() && is_provisional(path, self.id) && !has_journal(path)) {
            let _ = fs::remove_file(path);
            let top = places.iter().find(|place| path.starts_with(place)).unwrap_or(path);
            remove_empty_folders(path.parent().unwrap_or(path), top);
        }
    }

    fn merge(&mut self, task: u32, is_provisional: bool) -> anyhow::Result<()> {
        if self.destinations.is_sweep {
            self.delivery.suffix = format!(".{}-{task}", self.job);
        }
        self.delivery.finish(is_provisional)
    }

    fn count(&mut self, result: &TaskResult, outputs: BTreeSet<usize>) {
        if result.failure.is_none() {
            self.remarks.has_success = true;
            self.remarks.written.extend(outputs);
        }
        self.table.add(result, &result.node.as_ref().map(short_node_id).unwrap_or_default());
    }

    /// Removes the folder of a failed attempt, or moves it aside if the user has worked in it.
    fn discard(&mut self, root: &Path, name: &Path) -> io::Result<()> {
        if is_provisional(&root.join(name), self.id) {
            let mut removed = Staging::default();
            return fs::rename(root.join(name), removed.path_near(root)?);
        }
        move_to_earlier(root, &[name.to_owned()]).map(|aside| self.remarks.aside.extend(aside))
    }

    /// Writes the table and the record of a sweep.
    pub(super) fn write_table(&mut self) -> anyhow::Result<()> {
        self.abandon();
        let _lock = self.destinations.is_sweep.then(Lock::acquire);
        let Some(folder) =
            self.destinations.main().filter(|folder| !self.table.is_empty() && !claim::is_taken(folder, self.id))
        else {
            return Ok(());
        };
        for root in self.destinations.roots().keys() {
            // It stays while it has a task.
            let _ = fs::remove_dir(root.join(FAILED));
        }
        let old = fs::read_to_string(folder.join(TABLE)).ok().filter(|text| text.starts_with(HEADER));
        let table = self.table.text(old.as_deref().unwrap_or_default(), self.record.as_ref());
        let record = self.record.as_ref().map(record_text).transpose()?;
        let texts = Vec::from_iter([&*table].into_iter().chain(record.as_deref()));
        for (name, text) in [TABLE, RECORD].into_iter().zip(&texts) {
            let path = folder.join(name);
            let mut staging = Staging::default();
            let mut writing = || {
                let is_spare = |old: Vec<u8>| old == text.as_bytes() || claim::is_unedited(&folder, &old);
                if path.exists() && !fs::read(&path).is_ok_and(is_spare) {
                    self.remarks.aside.extend(move_to_earlier(&folder, &[name.into()])?);
                }
                fs::create_dir_all(&folder)?;
                let new = staging.path_near(&folder)?;
                fs::write(&new, text)?;
                fs::rename(new, &path)
            };
            writing().with_context(|| cannot_write(&path))?;
        }
        claim::note_texts(&folder, &texts).with_context(|| cannot_write(&folder))
    }

    /// Returns sentences on how the user's folders differ from the results. Some only apply if it has written `all` results.
    pub(super) fn notes(&self, all: bool) -> Vec<String> {
        let mut notes = self.delivery.report.notes();
        notes.extend(self.remarks.on_files());
        if all && !self.destinations.is_shell {
            notes.extend(self.remarks.on_outputs(&self.destinations, &self.delivery.rules.history));
        }
        notes
    }
}

/// Notes the files that a job's results may replace. Those that the user writes from now on stay.
pub(crate) fn note_submission(id: IntentId, intent: &Intent) {
    let Some((_, tasks)) = intent.job() else { return };
    let mut history = History::of_job(id);
    history.note_submission(id, intent.earlier_jobs());
    if let Some(worker) = tasks.worker.as_ref().filter(|worker| !worker.out.is_empty()) {
        history.observe(Destinations::new(worker.out.clone(), tasks.is_sweep()).places(None));
    }
}
