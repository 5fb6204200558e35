//! The manager: merges the responses of the lab's node into the copy, and stores it.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{IntentId, Key, Time, Wake, planted::Bug};
use rear_proto::{RecordError, Row, Signer, Table, record::encrypted};
use serde::{Deserialize, Serialize};

use crate::{
    mark::{Mark, Origin},
    messages::{Command, Effect, Input, Job, Stage, Update},
};

type Context<'a> = kernel::Context<'a, Effect>;

/// The start of the rows' keys.
const PREFIX: &str = "executor/lab-jobs/";

/// The copy at a member, and the source of marks at a lab's node.
#[derive(Debug)]
pub struct Manager {
    signer: Signer,
    /// The start of this node's own run.
    own: Mark,
    jobs: BTreeMap<IntentId, Copied>,
    /// Not stored, since the rows only follow the stages of the jobs: each run begins with the whole list.
    mark: Option<Mark>,
    failure: Option<String>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Copied {
    job: Job,
    /// The latest origin that has listed it; `None` for an imported job.
    origin: Option<Origin>,
}

impl Manager {
    /// Creates an empty copy. `restore` identifies this node's own latest restore from a backup.
    pub fn new(signer: Signer, restore: Option<Key>) -> Self {
        let own = Mark { origin: Origin { node: signer.id(), restore }, run: 0, change: 0 };
        Self { signer, own, jobs: BTreeMap::new(), mark: None, failure: None }
    }

    /// Returns whether a row of the table `starts` belongs to the copy.
    pub fn is_own_row(key: &[u8]) -> bool {
        key.starts_with(PREFIX.as_bytes())
    }

    /// Returns the row for a job from the file in which earlier releases kept the copy.
    pub fn imported_row(signer: &Signer, job: Job) -> Option<Row> {
        encrypted::row(signer, PREFIX, job.id, &Copied { job, origin: None })
    }

    /// Restores a row.
    ///
    /// # Errors
    /// If it can't be read.
    pub fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        let (id, copied) = encrypted::read(&self.signer, PREFIX, key, value)?;
        self.jobs.insert(id, copied);
        Ok(())
    }

    /// Starts the manager; `starts` is the number of this run.
    pub const fn start(&mut self, starts: u32) {
        self.own.run = starts;
    }

    /// At a lab's node: returns the mark of one of the orchestrator's changes.
    pub const fn own_mark(&self, change: u64) -> Mark {
        Mark { change, ..self.own }
    }

    /// Returns the mark for the next request to the lab's node.
    pub const fn mark(&self) -> Option<Mark> {
        self.mark
    }

    pub fn jobs(&self) -> impl Iterator<Item = &Job> {
        self.jobs.values().map(|copied| &copied.job)
    }

    pub fn job(&self, id: &IntentId) -> Option<&Job> {
        self.jobs.get(id).map(|copied| &copied.job)
    }

    /// Returns why the copy may be out of date.
    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    fn update(&mut self, cx: &mut Context<'_>, Update { after, mark, is_whole, jobs, gone }: Update) {
        self.note_failure(cx, None);
        let is_news = match self.mark {
            Some(known) if known.is_of_same_run(&mark) => mark.change >= known.change || Bug::TakeLateList.is_active(),
            // Runs have no order that survives a restore, so a response only replaces the copy that has asked for it.
            known => is_whole && after == known,
        };
        if !is_news {
            return;
        }
        self.mark = Some(mark);

        if is_whole {
            let listed: BTreeSet<_> = jobs.iter().map(|job| job.id).collect();
            let missing: Vec<_> = self.jobs.keys().filter(|id| !listed.contains(id)).copied().collect();
            for id in missing {
                self.miss(cx, id, mark.origin);
            }
        }
        for id in gone {
            self.remove(cx, id);
        }
        for job in jobs {
            self.put(cx, Copied { job, origin: Some(mark.origin) });
        }
    }

    /// Handles a job that the whole list of `origin` lacks.
    fn miss(&mut self, cx: &mut Context<'_>, id: IntentId, origin: Origin) {
        let Some(known) = self.jobs.get(&id) else { return };
        let was_restored = known.origin.is_some_and(|old| old.node == origin.node && old.restore != origin.restore);
        match known.job.stage {
            Stage::Lost => {}
            Stage::Live | Stage::Unfetched if was_restored && !Bug::DropLostJob.is_active() => {
                let job = Job { stage: Stage::Lost, ..known.job.clone() };
                self.put(cx, Copied { job, origin: Some(origin) });
            }
            Stage::Live | Stage::Unfetched | Stage::Fetched | Stage::Deleted => self.remove(cx, id),
        }
    }

    fn put(&mut self, cx: &mut Context<'_>, copied: Copied) {
        let id = copied.job.id;
        let known = self.jobs.get(&id);
        if known == Some(&copied) {
            return;
        }
        // The entry of a running job changes all the time.
        let is_stored = known.is_some_and(|known| known.job.stage == copied.job.stage && known.origin == copied.origin);
        if !is_stored && let Some(row) = encrypted::row(&self.signer, PREFIX, id, &copied) {
            cx.emit(Effect::Keep(row));
        }
        self.jobs.insert(id, copied);
        cx.emit(Effect::Changed(id));
    }

    fn remove(&mut self, cx: &mut Context<'_>, id: IntentId) {
        let removed = self.jobs.remove(&id);
        if removed.is_some() {
            cx.emit(Effect::Keep(Row::drop(Table::Starts, format!("{PREFIX}{id}"))));
            cx.emit(Effect::Changed(id));
        }
    }

    fn note_failure(&mut self, cx: &mut Context<'_>, failure: Option<String>) {
        if self.failure != failure {
            self.failure = failure;
            cx.emit_all(self.jobs().filter(|job| job.stage == Stage::Live).map(|job| Effect::Changed(job.id)));
        }
    }
}

impl kernel::Manager for Manager {
    type Input = Input;
    type Effect = Effect;

    fn handle(&mut self, now: Time, Input { ticket, command }: Input, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        match command {
            Command::Update(update) => self.update(cx, update),
            Command::Fail(reason) => self.note_failure(cx, Some(reason)),
            Command::Forget(id) => {
                if self.job(&id).is_some_and(|job| job.stage == Stage::Lost) {
                    self.remove(cx, id);
                }
            }
        }
        cx.emit(Effect::Respond(ticket));
    }

    fn next_wake(&self) -> Option<Wake> {
        None
    }

    fn wake(&mut self, _now: Time, _out: &mut Vec<Effect>) {}
}
