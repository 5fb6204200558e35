//! Passes on the messages about a replica that concern several parts of its intent.
//!
//! Mostly, the batch handles a message about a job's slot, and the placer handles a message about any other replica.

use kernel::{RequestId, Span};
use manager_messages::{DataPlace, DataTerms};
use rear_proto::{
    Refusal,
    lending::NoticeCause,
    message::EndReason,
    workload::{Cause, LogLine, Reason, Status},
};

use super::IntentState;
use crate::{
    batch::instances::slot_cleared,
    context::Context,
    intent::JOB_WAIT,
    replica::state::{Assignment, State},
};

impl IntentState {
    /// Finishes a replica that has ended, now that the last lines of its log have arrived.
    pub(crate) fn last_lines(&mut self, cx: &mut Context<'_>, index: usize, lines: Vec<LogLine>) {
        let Some(status) = self.set[index].final_status().cloned() else { return };
        if let Some(batch) = &mut self.batch
            && self.set[index].is_slot()
        {
            batch.slot_finished(cx, &mut self.set, &mut self.placer, index, &status, lines);
        } else if let Status::Failed { reason } = &status
            && self.set.stays_in_place(index)
        {
            self.set.failed_in_place(cx, index, reason);
        } else {
            self.placer.finish(cx, &mut self.set, index, status, lines);
        }
    }

    /// Handles a status that a replica's provider has reported.
    pub(crate) fn status(&mut self, cx: &mut Context<'_>, index: usize, status: Status) {
        let is_news = matches!(self.set[index].state(), State::Deployed { run, .. } if run.status != status);
        if !is_news {
            return;
        }
        self.set.events.note_status(cx.now, &mut self.set.replicas[index], &status);

        let batch = if self.set[index].is_slot() { self.batch.as_mut() } else { None };
        if let Some(reason) = self.set.reason_to_leave(index, &status) {
            // The provider is only busy. A run of a schedule doesn't wait for it, since the next run follows.
            let is_busy = reason.cause == Some(Cause::NoRoom) && self.set.intent().run.is_none();
            if is_busy && self.placer.queue.may_await_busy(&self.set) {
                self.placer.queue.await_busy(cx, &self.set, JOB_WAIT);
            }
            match batch {
                Some(batch) => batch.slot_unstarted(cx, &mut self.set, &mut self.placer, index, &reason),
                None => self.placer.move_on(cx, &mut self.set, index, reason.to_string()),
            }
            return;
        }

        self.set.apply_status(cx, index, status);
        if let Some(batch) = batch {
            batch.task_backs_off(cx, &mut self.set, &mut self.placer, index);
        }
        self.set.reasons.update_restart(&self.set.replicas);
        self.set.note_running(cx);
    }

    /// Handles a new contract for a replica. `data` says where its provider keeps the data, and on which terms.
    pub(crate) fn ready(
        &mut self,
        cx: &mut Context<'_>,
        index: usize,
        request: RequestId,
        place: Assignment,
        data: (Option<DataPlace>, Option<DataTerms>),
    ) {
        let (_, terms) = data;
        if self.set[index].starts_afresh(terms) {
            self.set.forget_data(cx, index);
            if let Some(batch) = &mut self.batch {
                batch.free_slot(cx, &mut self.set, index);
            }
        }
        self.placer.acquired(cx, &mut self.set, index, request, place, data);
    }

    /// Handles the refusal of a replica's request.
    pub(crate) fn failed(&mut self, cx: &mut Context<'_>, index: usize, refusal: &Refusal) {
        if let Some(batch) = &mut self.batch {
            batch.lose_slot(cx, &mut self.set, index, None);
        }
        self.placer.request_failed(cx, &mut self.set, index, refusal);
    }

    /// Handles the end of a replica's contract.
    pub(crate) fn ended(&mut self, cx: &mut Context<'_>, index: usize, reason: EndReason, text: String) {
        self.set[index].note_loan_price();
        if let Some(batch) = &mut self.batch {
            batch.lose_slot(cx, &mut self.set, index, Some(reason));
        }
        self.placer.contract_ended(cx, &mut self.set, index, reason, text);
    }

    /// Handles a provider's notice that it will take a replica's place back after the time `left`.
    pub(crate) fn noticed(&mut self, cx: &mut Context<'_>, index: usize, left: Span, cause: NoticeCause) {
        self.set[index].note_loan_price();
        match &mut self.batch {
            Some(batch) if self.set[index].is_slot() => {
                self.set[index].note_slot_notice(cause);
                batch.slot_noticed(cx, &mut self.set, index);
            }
            _ => self.placer.noticed(cx, &mut self.set, index, left, cause),
        }
    }

    pub(crate) fn evicted(&mut self, cx: &mut Context<'_>, index: usize, refusal: &Refusal) {
        self.set.events.note_eviction(cx, &mut self.set.replicas[index], refusal);
        if let Some(batch) = &mut self.batch
            && self.set[index].is_slot()
        {
            batch.slot_noticed(cx, &mut self.set, index);
        }
    }

    pub(crate) fn exposed(&mut self, cx: &mut Context<'_>, index: usize, name: String, url: String) {
        if self.set[index].port_opened(cx, &name, url) {
            self.endpoints.settle_address(cx, &mut self.set, index, &name);
            self.set.note_running(cx);
        }
    }

    /// Handles the stop of a workload, or the end of its contract. A workload that was stopped for a restart is
    /// deployed again.
    pub(crate) fn stopped(&mut self, cx: &mut Context<'_>, request: RequestId, is_confirmed: bool) {
        // Lines arrive before the confirmation of a stop, or never.
        self.set.log_histories.add_last_lines(request, &[]);

        let restarting = self.set.replicas.iter().position(|replica| {
            matches!(replica.state(), State::Restarting { .. }) && replica.request() == Some(request)
        });
        let Some(index) = restarting else {
            return self.set.release_stopped(cx, request, is_confirmed);
        };

        if self.set.restart(cx, index, is_confirmed) {
            slot_cleared(cx, &mut self.set, index, is_confirmed);
            self.placer.advance(cx, &mut self.set);
        }
    }

    /// Handles the release of an allocation, and returns whether a workload has stopped there.
    pub(crate) fn released(&mut self, cx: &mut Context<'_>, request: RequestId) -> bool {
        self.placer.visits.released(cx, &mut self.set, request);
        let Some(has_stopped) = self.set.released(cx, request) else { return false };
        // After the last release of a deleted intent, `close` must delete its rows.
        if self.is_over() {
            cx.is_dirty = true;
        }
        has_stopped
    }

    /// Moves the replicas that their providers have not started in time.
    pub(crate) fn check_starts(&mut self, cx: &mut Context<'_>) {
        for index in 0..self.set.replicas.len() {
            let Some(time) = self.set.count_start_check(cx, index) else { continue };
            let why = format!("the provider has not started the workload within {time}");
            match &mut self.batch {
                Some(batch) if self.set[index].is_slot() => {
                    let reason = Reason::new(Cause::NotStarted, why);
                    batch.slot_overdue(cx, &mut self.set, &mut self.placer, index, &reason);
                }
                _ => self.placer.start_overdue(cx, &mut self.set, index, why),
            }
        }
    }
}
