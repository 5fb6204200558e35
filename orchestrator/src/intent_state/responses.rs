//! Passes on the messages about a replica that concern several parts of its intent.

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
    replica::state::{Assignment, Replica, State},
};

impl IntentState {
    /// Finishes a replica that has ended, now that the last lines of its log have arrived.
    pub(crate) fn last_lines(&mut self, cx: &mut Context<'_>, index: usize, lines: Vec<LogLine>) {
        let Some(status) = self.set[index].final_status().cloned() else { return };
        match (&mut self.batch, status) {
            (Some(batch), status) if self.set[index].is_slot() => {
                batch.slot_finished(cx, &mut self.set, &mut self.placer, index, &status, lines)
            }
            (_, Status::Failed { reason }) if self.set.stays_in_place(index) => {
                self.set.failed_in_place(cx, index, &reason)
            }
            (_, status) => self.placer.finish(cx, &mut self.set, index, status, lines),
        }
    }

    pub(crate) fn status(&mut self, cx: &mut Context<'_>, index: usize, status: Status) {
        if !matches!(self.set[index].state(), State::Deployed { run, .. } if run.status != status) {
            return;
        }
        self.set.events.note_status(cx.now, &mut self.set.replicas[index], &status);
        let batch = self.batch.as_mut().filter(|_| self.set[index].is_slot());
        match (self.set.reason_to_leave(index, &status), batch) {
            (Some(reason), Some(batch)) => batch.slot_unstarted(cx, &mut self.set, &mut self.placer, index, &reason),
            (Some(reason), None) => self.placer.move_on(cx, &mut self.set, index, reason.to_string()),
            (None, batch) => {
                self.set.apply_status(cx, index, status);
                if let Some(batch) = batch {
                    batch.task_backs_off(cx, &mut self.set, &mut self.placer, index);
                }
                self.set.reasons.update_restart(&self.set.replicas);
                self.set.note_running(cx);
            }
        }
    }

    pub(crate) fn ready(
        &mut self,
        cx: &mut Context<'_>,
        index: usize,
        request: RequestId,
        place: Assignment,
        data: (Option<DataPlace>, Option<DataTerms>),
    ) {
        if self.set[index].starts_afresh(data.1) {
            self.set.forget_data(cx, index);
            if let Some(batch) = &mut self.batch {
                batch.free_slot(cx, &mut self.set, index);
            }
        }
        self.placer.acquired(cx, &mut self.set, index, request, place, data);
    }

    pub(crate) fn failed(&mut self, cx: &mut Context<'_>, index: usize, refusal: &Refusal) {
        if let Some(batch) = &mut self.batch {
            batch.lose_slot(cx, &mut self.set, index, None);
        }
        self.placer.request_failed(cx, &mut self.set, index, refusal);
    }

    pub(crate) fn ended(&mut self, cx: &mut Context<'_>, index: usize, reason: EndReason, text: String) {
        self.set[index].note_loan_price();
        if let Some(batch) = &mut self.batch {
            batch.lose_slot(cx, &mut self.set, index, Some(reason));
        }
        self.placer.contract_ended(cx, &mut self.set, index, reason, text);
    }

    pub(crate) fn noticed(&mut self, cx: &mut Context<'_>, index: usize, left: Span, cause: NoticeCause) {
        self.set[index].note_loan_price();
        match self.batch.as_mut().filter(|_| self.set[index].is_slot()) {
            Some(batch) => batch.slot_noticed(cx, &mut self.set, index),
            None => self.placer.noticed(cx, &mut self.set, index, left, cause),
        }
    }

    pub(crate) fn evicted(&mut self, cx: &mut Context<'_>, index: usize, refusal: &Refusal) {
        self.set.events.note_eviction(cx, &mut self.set.replicas[index], refusal);
        if let Some(batch) = self.batch.as_mut().filter(|_| self.set[index].is_slot()) {
            batch.slot_noticed(cx, &mut self.set, index);
        }
    }

    pub(crate) fn exposed(&mut self, cx: &mut Context<'_>, index: usize, name: String, url: String) {
        if self.set[index].port_opened(cx, &name, url) {
            self.endpoints.settle_address(cx, &mut self.set, index, &name);
            self.set.note_running(cx);
        }
    }

    /// Handles the stop of a workload, or the end of its contract. One that was stopped for a restart is deployed again.
    pub(crate) fn stopped(&mut self, cx: &mut Context<'_>, request: RequestId, is_confirmed: bool) {
        let restarts = |it: &Replica| matches!(it.state(), State::Restarting { .. }) && it.request() == Some(request);
        let Some(index) = self.set.replicas.iter().position(restarts) else {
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
        cx.is_dirty |= self.is_over();
        has_stopped
    }

    /// Moves the replicas whose time to start is over.
    pub(crate) fn check_starts(&mut self, cx: &mut Context<'_>) {
        for index in 0..self.set.replicas.len() {
            let Some(time) = self.set.count_start_check(cx, index) else { continue };
            let why = format!("the provider has not started the workload within {time}");
            match self.batch.as_mut().filter(|_| self.set[index].is_slot()) {
                Some(batch) => {
                    batch.slot_overdue(cx, &mut self.set, &mut self.placer, index, &Reason::new(Cause::NotStarted, why))
                }
                None => self.placer.start_overdue(cx, &mut self.set, index, why),
            }
        }
    }
}
