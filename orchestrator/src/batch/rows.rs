//! The rows of a job: one for each block of tasks in which a task has ended, and one for the job itself.

use kernel::{IntentId, Time, planted::Bug};
use rear_proto::{
    Record, RecordError, Row, Table, record,
    tasks::Attempt,
    workload::{Reason, Status},
};
use serde::{Deserialize, Serialize};

use super::state::Batch;
use crate::{
    context::{Context, TimerKind},
    messages::{Effect, JobOrder},
    replica::{set::ReplicaSet, state::RESULT_RETRIES},
};

/// The number in the key of the job's own row. It sorts last, so that this row is restored after the blocks.
const OWN_ROW: u32 = u32::MAX;

/// The job's own row. Its type changes only with its version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct JobRecord {
    failed_attempts: u32,
    began: Option<Time>,
    end: Option<(Time, Status)>,
    /// The slots that have something to remember.
    slots: Vec<SlotRecord>,
    /// Why the job stops, while it collects its last results.
    stopping: Option<Reason>,
    interruptions: u32,
    is_stopped_by_user: bool,
    uses_allocations: bool,
    edition: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SlotRecord {
    number: u16,
    /// The slot's task, if the job's slots have only one task at a time.
    task: Option<u32>,
    /// The task and the attempt of the slot's pod or component.
    instance: Option<(u32, u32)>,
    only_collects: bool,
}

impl Batch {
    /// Writes the rows that have changed.
    pub(crate) fn save_job(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        for (number, block) in self.table.take_unsaved() {
            if !Bug::ForgetTasks.is_active() {
                cx.emit(Effect::Keep(Row::put(Table::Tasks, key(cx.intent, number), block)));
            }
        }

        for slot in set.replicas.slots_mut() {
            if std::mem::take(&mut slot.is_unsaved) {
                self.is_unsaved = true;
            }
        }
        if std::mem::take(&mut self.is_unsaved) {
            cx.emit(Effect::Keep(Row::put(Table::Tasks, key(cx.intent, OWN_ROW), &self.job_record(set))));
        }
    }

    fn job_record(&self, set: &ReplicaSet) -> JobRecord {
        let slots = set
            .replicas
            .iter()
            .filter_map(|replica| replica.slot())
            .map(|slot| SlotRecord {
                number: slot.number,
                task: if self.stores_tasks() { slot.tasks().next() } else { None },
                instance: slot.instance.map(Into::into),
                only_collects: slot.only_collects,
            })
            .filter(|record| record.task.is_some() || record.instance.is_some() || record.only_collects);
        JobRecord {
            failed_attempts: self.failed_attempts,
            began: self.began,
            interruptions: self.interruptions,
            is_stopped_by_user: self.is_stopped_by_user,
            uses_allocations: self.uses_allocations,
            edition: self.edition,
            stopping: self.stopping.clone(),
            end: self.end.clone(),
            slots: slots.collect(),
        }
    }

    /// Deletes the rows and the results of the job.
    pub(crate) fn drop_job(&self, cx: &mut Context<'_>) {
        for number in self.table.blocks().chain([OWN_ROW]) {
            cx.emit(Effect::Keep(Row::drop(Table::Tasks, key(cx.intent, number))));
        }
        cx.cancel_timer(TimerKind::Job);
        cx.cancel_timer(TimerKind::Slots);
        cx.emit(Effect::Job(JobOrder::Forget { intent: cx.intent }));
    }

    /// Restores a row of the job.
    ///
    /// # Errors
    /// If the record can't be read.
    pub(crate) fn restore_job(&mut self, set: &mut ReplicaSet, number: u32, bytes: &[u8]) -> Result<(), RecordError> {
        if number != OWN_ROW {
            self.table.restore(number, record::decode(Table::Tasks, bytes)?);
            return Ok(());
        }

        let record: JobRecord = record::decode(Table::Tasks, bytes)?;
        self.uses_allocations = record.uses_allocations;
        self.edition = record.edition;
        let JobRecord { failed_attempts, began, end, slots, stopping, interruptions, is_stopped_by_user, .. } = record;
        self.failed_attempts = failed_attempts;
        self.began = began;
        self.interruptions = interruptions;
        self.is_stopped_by_user = is_stopped_by_user;
        self.end = end;
        self.stopping = stopping;

        self.show_job_end(set);
        for slot in &slots {
            self.restore_slot(set, slot);
        }
        Ok(())
    }

    fn restore_slot(&mut self, set: &mut ReplicaSet, record: &SlotRecord) {
        let Some(index) = set.replicas.slots().nth(usize::from(record.number).saturating_sub(1)) else { return };
        if record.only_collects {
            set[index].only_collect();
        }
        if let Some(attempt) = record.instance {
            set.assign_task(index, attempt.into());
        }
        let replica = &mut set[index];
        let Some(slot) = replica.slot_mut() else { return };
        slot.instance = record.instance.map(Attempt::from);

        let Some(task) = record.task.filter(|task| !self.table.has_ended(*task)) else { return };
        self.table.give(task, index);
        if self.has_workers() {
            // Treat the task as queued until the worker reports whether it has begun.
            slot.queue.push_back(task);
        } else {
            slot.running = Some(task);
        }
    }

    /// Prepares the slots after a restart of this node. Their workers may have run further tasks meanwhile.
    pub(crate) fn resume_job(&mut self, cx: &Context<'_>, set: &mut ReplicaSet) {
        for index in set.replicas.slots() {
            let replica = &mut set[index];
            replica.seek_results(RESULT_RETRIES);
            let had_place = replica.on().is_some() || replica.awaits_data();
            let Some(slot) = replica.slot_mut() else { continue };
            slot.has_reported = had_place;
            slot.has_searched = true;
            slot.can_collect = had_place;
            slot.is_unreported = had_place;
            slot.since = slot.stored_since().or(Some(cx.now));
            slot.is_restored = had_place && slot.stored_since().is_some() && !self.stores_tasks();
            if had_place {
                self.expect_delivery(cx.now, set, index);
            }
        }
        self.deliveries.begin_wait(cx.now);
        self.await_reports(cx);
    }
}

impl Record for JobRecord {
    const VERSION: u16 = 6;
}

pub(crate) fn key(intent: IntentId, number: u32) -> Vec<u8> {
    [intent.as_bytes(), &number.to_be_bytes()[..]].concat()
}

/// Parses the key of a row into the job's id and the row's number.
///
/// # Errors
/// If the key names no row of a job.
pub(crate) fn task_row_of(key: &[u8]) -> Result<(IntentId, u32), RecordError> {
    if let Some((id, number)) = key.split_first_chunk()
        && let Ok(number) = <[u8; 4]>::try_from(number)
    {
        return Ok((IntentId(*id), u32::from_be_bytes(number)));
    }
    let why = format!("the stored key has the wrong length ({} bytes) for a job's record", key.len());
    Err(RecordError { table: Table::Tasks.name(), why })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_row_of_a_job_keeps_its_encoding() {
        let read = record::decode(Table::Tasks, &[6, 0, 7, 0, 0, 0, 0, 0, 0, 0, 0]).ok();
        assert_eq!(
            read,
            Some(JobRecord {
                failed_attempts: 7,
                began: None,
                end: None,
                slots: Vec::new(),
                stopping: None,
                interruptions: 0,
                is_stopped_by_user: false,
                uses_allocations: false,
                edition: 0,
            })
        );
    }
}
