//! The rows of a job: one for each block of tasks of which one has ended, and one for the job itself.

use kernel::{
    IntentId, Time,
    planted::{self, Bug},
};
use rear_proto::{
    Record, RecordError, Row, Table,
    record::{self, stored},
    tasks::Attempt,
    wire::codec,
    workload::{Cause, Status},
};
use serde::{Deserialize, Serialize};

use crate::{
    context::{Context, TimerKind},
    intent_state::{IntentState, data::RESULT_RETRIES},
    messages::{Effect, JobOrder},
};

/// The number in the key of the job's own row. It is read after the blocks.
const OWN_ROW: u32 = u32::MAX;

/// The job's own row. Its type changes only with its version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct JobRecord {
    failed_attempts: u32,
    began: Option<Time>,
    end: Option<(Time, stored::Status, Option<Cause>)>,
    /// The slots that have something to remember.
    slots: Vec<SlotRecord>,
    /// Its final status, while it collects its last results.
    stopping: Option<(stored::Status, Option<Cause>)>,
}

impl Record for JobRecord {
    const VERSION: u16 = 2;

    fn migrate(version: u16, bytes: &[u8]) -> Result<Self, String> {
        if version != 1 {
            return Err(format!("unknown version {version}"));
        }
        codec::decode(&[bytes, &codec::encode(&None::<()>)].concat()).map_err(|error| error.to_string())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SlotRecord {
    number: u16,
    /// Its task, if it has one at a time.
    task: Option<u32>,
    /// The task and the attempt of its pod or component.
    instance: Option<(u32, u32)>,
    only_collects: bool,
}

impl IntentState {
    /// Writes the rows that have changed.
    pub(in crate::intent_state) fn save_job(&mut self, context: &mut Context<'_>) {
        let Some(job) = &mut self.job else { return };
        for (number, block) in job.table.take_unsaved().filter(|_| !planted::is(Bug::ForgetTasks)) {
            context.emit(Effect::Keep(Row::put(Table::Tasks, key(self.id, number), block)));
        }
        if !std::mem::take(&mut job.is_unsaved) {
            return;
        }
        let slots = self.replicas.iter().filter_map(|replica| replica.slot.as_ref()).map(|slot| SlotRecord {
            number: slot.number,
            task: slot.tasks().next().filter(|_| job.stores_tasks()),
            instance: slot.instance.map(Into::into),
            only_collects: slot.only_collects,
        });
        let record = JobRecord {
            failed_attempts: job.failed_attempts,
            began: job.began,
            stopping: job.stopping.as_ref().map(|it| (Status::Failed { reason: it.clone() }.into(), it.cause)),
            end: job.end.clone().map(|(at, status)| (at, status.clone().into(), status.cause())),
            slots: slots.filter(|it| it.task.is_some() || it.instance.is_some() || it.only_collects).collect(),
        };
        context.emit(Effect::Keep(Row::put(Table::Tasks, key(self.id, OWN_ROW), &record)));
    }

    /// Deletes the rows and the results of the job.
    pub(in crate::intent_state) fn drop_job(&self, context: &mut Context<'_>) {
        let Some(job) = &self.job else { return };
        for number in job.table.blocks().chain([OWN_ROW]) {
            context.emit(Effect::Keep(Row::drop(Table::Tasks, key(self.id, number))));
        }
        context.timers.cancel(&self.timer(TimerKind::Job));
        context.timers.cancel(&self.timer(TimerKind::Slots));
        context.emit(Effect::Job(JobOrder::Forget { intent: self.id }));
    }

    /// Restores a row of the job.
    ///
    /// # Errors
    /// If the record can't be read.
    pub(crate) fn restore_job(&mut self, number: u32, bytes: &[u8]) -> Result<(), RecordError> {
        let Some(job) = &mut self.job else { return Ok(()) };
        if number != OWN_ROW {
            job.table.restore(number, record::decode(Table::Tasks, bytes)?);
            return Ok(());
        }
        let JobRecord { failed_attempts, began, end, slots, stopping } = record::decode(Table::Tasks, bytes)?;
        (job.failed_attempts, job.began) = (failed_attempts, began);
        job.end = end.map(|(at, status, cause)| (at, Status::from(status).with_cause(cause)));
        if let Some(Status::Failed { reason }) = stopping.map(|(status, cause)| Status::from(status).with_cause(cause))
        {
            job.stopping = Some(reason);
        }
        self.show_job_end();
        slots.into_iter().for_each(|slot| self.restore_slot(&slot));
        Ok(())
    }

    fn restore_slot(&mut self, record: &SlotRecord) {
        let Some(index) = self.slots().nth(usize::from(record.number).saturating_sub(1)) else { return };
        if record.only_collects {
            self.only_collect(index);
        }
        let (Some(job), Some((component, tasks))) = (&mut self.job, self.intent.job()) else { return };
        let replica = &mut self.replicas[index];
        let Some(slot) = &mut replica.slot else { return };
        slot.instance = record.instance.map(Attempt::from);
        slot.instance.into_iter().for_each(|attempt| replica.workload = component.task(tasks, attempt));
        let Some(task) = record.task.filter(|task| !job.table.has_ended(*task)) else { return };
        job.table.give(task, index);
        // The worker reports whether it has begun.
        if job.has_workers() { slot.queue.push_back(task) } else { slot.running = Some(task) }
    }

    /// Prepares the slots after a restart: their workers may have gone on.
    pub(in crate::intent_state) fn resume_job(&mut self, context: &Context<'_>) {
        for replica in &mut self.replicas {
            let had_place = replica.on().is_some() || replica.awaits_data();
            let Some(slot) = &mut replica.slot else { continue };
            (replica.result_retries, slot.has_reported) = (RESULT_RETRIES, had_place);
            (slot.has_searched, slot.is_unreported, slot.since) = (true, had_place, Some(context.now));
        }
        self.await_reports(context);
    }
}

fn key(intent: IntentId, number: u32) -> Vec<u8> {
    [intent.as_bytes(), &number.to_be_bytes()[..]].concat()
}

/// Parses the key of a row.
///
/// # Errors
/// If it names no row of a job.
pub(crate) fn task_row_of(key: &[u8]) -> Result<(IntentId, u32), RecordError> {
    let parts = key.split_first_chunk().and_then(|(id, number)| Some((*id, <[u8; 4]>::try_from(number).ok()?)));
    let why = || format!("a key of {} bytes does not name a row of a job", key.len());
    let (id, number) = parts.ok_or_else(|| RecordError { table: Table::Tasks.name(), why: why() })?;
    Ok((IntentId(id), u32::from_be_bytes(number)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_of_version_1_is_not_stopping() {
        let read = record::decode(Table::Tasks, &[1, 0, 7, 0, 0, 0]).ok();
        assert_eq!(
            read,
            Some(JobRecord { failed_attempts: 7, began: None, end: None, slots: Vec::new(), stopping: None })
        );
    }
}
