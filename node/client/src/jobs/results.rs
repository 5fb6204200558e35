//! Delivers the results of a job's tasks, and keeps those of different attempts and jobs apart.

#[cfg(test)]
mod fidelity;
#[cfg(test)]
mod safety;
#[cfg(test)]
mod tests;

use std::{fs, io, path::Path};

use anyhow::Context as _;
use daemon_schema::{JobRecord, TaskResult};
use kernel::{Digest, IntentId, Time};
use layout::{Destinations, FAILED, HEADER, RECORD, TABLE, Table, record_text};

use super::{claim, remarks::Remarks, repetition::read_file};
use crate::{
    delivery::{
        Delivery, cannot_write,
        staging::Staging,
        versions::{is_provisional, move_to_earlier},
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
    pub(super) record: Option<JobRecord>,
}

impl Writer {
    pub(super) fn new(destinations: Destinations, job: String, id: IntentId, count: u32, began: Time) -> Self {
        let (table, remarks) = Default::default();
        let mut delivery = Delivery::new(job.clone(), id, began);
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
            record: None,
        }
    }

    /// Makes sure that the folders for the next result hold no results of another job.
    pub(super) fn begin(&mut self) -> anyhow::Result<()> {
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
    }

    /// Moves the staged files to their destinations, and removes the folders of the task's earlier attempts.
    pub(super) fn finish(&mut self, result: &TaskResult) -> anyhow::Result<()> {
        // A shell that has moved still has the files from its first start.
        let is_repeated = result.attempt > 1 || self.table.was_repeated(result);
        if !self.destinations.is_sweep && is_repeated && !self.destinations.is_shell {
            // Like a local run, it takes the names of the files from before its own start.
            self.delivery.rules.began = self.delivery.rules.began.max(result.started_at);
        }
        if self.destinations.is_sweep {
            self.delivery.suffix = format!(".{}-{}", self.job, result.task);
        }
        let failed = Path::new(FAILED).join(result.task.to_string());
        let has_failed = |root: &Path| root.join(&failed).is_dir() && !root.join(FAILED).is_symlink();
        for root in self.destinations.roots().keys().filter(|root| has_failed(root)) {
            self.discard(root, &failed).with_context(|| format!("cannot remove {}", root.join(&failed).display()))?;
        }
        self.delivery.finish(result.failure.is_some())?;
        self.remarks.has_success |= result.failure.is_none();
        self.table.add(result, &result.node.as_ref().map(short_node_id).unwrap_or_default());
        Ok(())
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
        let mut files = vec![(TABLE, table, old.is_some())];
        if let Some(record) = &self.record {
            let is_own = read_file(&folder.join(RECORD)).is_ok_and(|old| old.status.id == self.id);
            files.push((RECORD, record_text(record)?, is_own));
        }
        for (name, text, is_own) in files {
            let path = folder.join(name);
            let mut staging = Staging::default();
            let mut writing = || {
                if !is_own && path.exists() {
                    self.remarks.aside.extend(move_to_earlier(&folder, &[name.into()])?);
                }
                fs::create_dir_all(&folder)?;
                let new = staging.path_near(&folder)?;
                fs::write(&new, &text)?;
                fs::rename(new, &path)
            };
            writing().with_context(|| cannot_write(&path))?;
        }
        Ok(())
    }

    /// Returns sentences on how the user's folders differ from the results. Some only apply if it has written `all` results.
    pub(super) fn notes(&self, all: bool) -> Vec<String> {
        let mut notes = self.delivery.report.notes();
        notes.extend(self.remarks.on_files());
        if all && !self.destinations.is_shell {
            notes.extend(self.remarks.on_outputs(&self.destinations, self.delivery.rules.began));
        }
        notes
    }
}
