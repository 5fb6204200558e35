//! Assembles an intent's row from the intent's parts, and restores the parts from the row.

use kernel::IntentId;
use rear_proto::{RecordError, Row, Table, record};

use super::IntentState;
use crate::{
    context::Context,
    messages::Effect,
    record::{
        IntentRow,
        fields::{IntentRecord, Progress},
    },
    rollout::submissions::Submissions,
};

impl IntentState {
    /// Restores an intent from its row.
    ///
    /// # Errors
    /// If the record can't be read, or contradicts itself.
    pub(crate) fn restore(id: IntentId, bytes: &[u8]) -> Result<Self, RecordError> {
        let IntentRow(IntentRecord { intent, progress }) = record::decode(Table::Intents, bytes)?;
        if intent.requests() != progress.replicas.len() {
            let why = format!("intent {id} has {} replicas, not {}", intent.requests(), progress.replicas.len());
            return Err(RecordError { table: Table::Intents.name(), why });
        }

        let mut state = Self::new(id, intent, progress.arrived, progress.contract);
        state.endpoints.restore_addresses(&progress.addresses);
        state.volume_move.clone_from(&progress.volume_move);
        state.move_failure.clone_from(&progress.move_failure);
        state.job_ends.clone_from(&progress.job_ends);
        state.schedules.restore(&progress);
        state.placer.restore_accounts(&progress.accounts);
        state.placer.queue.restore_closure(progress.closed_for);
        state.placer.queue.restore_busy_wait(progress.busy_wait);
        state.submissions = Submissions::restored(state.intent(), &progress);
        if let Some(batch) = &mut state.batch {
            batch.spending.clone_from(&progress.spending);
            batch.fetched = progress.fetched;
        }
        state.set.restore_progress(progress);
        Ok(state)
    }

    /// Returns the row to write to disk.
    pub(crate) fn record(&self) -> IntentRow {
        let progress = Progress {
            addresses: self.endpoints.stored_addresses(),
            scheduled: self.schedules.stored(),
            accounts: self.placer.stored_accounts(&self.set),
            closed_for: self.placer.queue.stored_closure(),
            busy_wait: self.placer.queue.stored_busy_wait(),
            implied_restarts: self.submissions.stored(),
            volume_move: self.volume_move.clone(),
            move_failure: self.move_failure.clone(),
            spending: self.batch.as_ref().map(|batch| batch.spending.clone()).unwrap_or_default(),
            fetched: self.batch.as_ref().and_then(|batch| batch.fetched),
            job_ends: self.job_ends.clone(),
            ..self.set.progress()
        };
        IntentRow(IntentRecord { intent: self.set.intent().clone(), progress })
    }

    /// Deletes all rows of a forgotten intent.
    pub(crate) fn drop_rows(&self, cx: &mut Context<'_>) {
        self.set.replicas.drop_exits(cx);
        if let Some(batch) = &self.batch {
            batch.drop_job(cx);
        }
        cx.emit(Effect::Keep(Row::drop(Table::Intents, self.set.id().as_bytes())));
    }
}
