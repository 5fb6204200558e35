//! Replicas that stop and start again in their places: at their user's command, with other accounts, or for the next
//! task.

use kernel::Span;
use manager_messages::ToVfabric;
use rear_proto::{Code, Refusal, workload::Restart};

use crate::{
    context::Context,
    intent::label,
    messages::Effect,
    replica::{
        data::keep::Stop,
        placer::Placer,
        set::{ReplicaSet, TargetState},
        state::{Replica, State},
        updates::in_place::stop_later,
    },
};

impl ReplicaSet {
    /// Stops the workload of a replica, so that it can be deployed again under the same contract.
    pub(crate) fn redeploy(&mut self, cx: &mut Context<'_>, index: usize) {
        self.stop_in_place(cx, index, Stop::Restart);
    }

    /// Stops the workload of a replica without releasing its place. [`restart`](Self::restart) continues from there.
    pub(in crate::replica) fn stop_in_place(&mut self, cx: &mut Context<'_>, index: usize, stop: Stop) {
        self.await_last_lines(index);
        let keep = self.keep(index, stop);
        let replica = &mut self.replicas[index];
        let (State::Deployed { request, place, .. } | State::Placed { request, place, .. }) = &replica.state else {
            return;
        };
        let request = *request;
        let place = place.clone();
        let workload = replica.workload.name.clone();
        cx.emit(Effect::Vfabric(ToVfabric::Undeploy { request, on: place.on, workload, keep }));
        replica.state = State::Restarting { request, place };
        cx.changed = true;
    }

    /// Handles the stop of a replica that restarts, and returns whether it can be deployed again.
    pub(crate) fn restart(&mut self, cx: &mut Context<'_>, index: usize, is_confirmed: bool) -> bool {
        let State::Restarting { request, ref place } = self.replicas[index].state else { return false };
        let place = place.clone();

        // Without a confirmation, the replica's earlier version may still be running.
        if self.replicas[index].is_changing && !is_confirmed {
            stop_later(cx, index);
            return false;
        }

        // A slot restarts for each task. That doesn't count as a fresh start, so that the row and the story of a job
        // don't grow with its tasks.
        let fresh = !self.replicas[index].is_slot();
        self.replicas[index].state = State::Placed { request, place, fresh };
        cx.is_dirty |= fresh;
        cx.changed = true;

        true
    }
}

/// Returns whether a command to restart `name`, or the whole intent, applies to a replica.
fn is_to_restart(replica: &Replica, name: Option<&str>) -> bool {
    if replica.is_service() {
        return false;
    }

    let is_running = replica.run().is_some_and(|run| !run.status.is_final());
    let may_resume = replica.policy.data.resumes && replica.exit.is_some();
    match name {
        Some(name) => (is_running || may_resume) && replica.is_named(name),
        None => is_running,
    }
}

impl Placer {
    /// Runs the named services again if they have exited. Without names, it runs those that have failed, or all of them
    /// if all have succeeded.
    ///
    /// # Errors
    /// If the intent has ended, and is still being stopped.
    pub(crate) fn start_exited(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        names: &[String],
    ) -> Result<(), Refusal> {
        let repeats_all = !set.has_stopped_parts() && set.replicas.iter().all(Replica::has_succeeded);
        let is_meant = |replica: &Replica| {
            let Some(component) = set.intent.component(replica.component()) else { return false };
            let is_named = |name: &String| component.service_names().contains(&label(name).as_str());
            let is_wanted =
                if names.is_empty() { repeats_all || !replica.has_succeeded() } else { names.iter().any(is_named) };
            let may_resume = component.workload.data.resumes || component.workload.restart == Restart::OnInterruption;
            replica.exit.is_some() && !replica.is_slot() && may_resume && is_wanted
        };
        if set.is_deleting() || !set.replicas.iter().any(is_meant) {
            return Ok(());
        }
        let has_failed = !set.is_live();
        if has_failed && set.is_releasing() {
            let text = format!("workload '{}' is still being stopped: try again in a few seconds", set.intent.name);
            return Err(Refusal::new(Code::Unavailable, text).retry_after(Span::secs(1)));
        }

        // The failure of an intent has also ended the search of the replicas that were yet to start.
        let is_due = |index: &usize| is_meant(&set[*index]) || has_failed && set[*index].exit.is_none();
        let due: Vec<_> = (0..set.replicas.len()).filter(is_due).collect();
        set.target = TargetState::Live;
        set.reasons.clear();
        for index in due {
            set.keep_ended_log(index);
            self.run_again(cx, set, index);
        }
        Ok(())
    }

    /// Restarts the running replicas, or only those of the named workload or replica. Their persistent volumes stay.
    ///
    /// A service of a compose file also runs again after it has ended, if it is named.
    ///
    /// # Errors
    /// If no such replica runs, or if one of them may run only once.
    pub(crate) fn restart_replicas(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        name: Option<&str>,
    ) -> Result<(), Refusal> {
        let meant: Vec<_> = (0..set.replicas.len()).filter(|index| is_to_restart(&set[*index], name)).collect();
        if meant.is_empty() || !set.is_live() || set.buys_capacity() {
            let which = match name {
                Some(name) => format!(" '{}'", name.escape_debug()),
                None => String::new(),
            };
            let has_exited =
                set.replicas.iter().any(|replica| replica.exit.is_some() && replica.policy.data.keeps_files());
            let remedy =
                if set.has_stopped_parts() || has_exited { ": if it is stopped, use `tombolo start`" } else { "" };
            return Err(Refusal::new(
                Code::NotFound,
                format!("workload '{}' has no running replica{which}{remedy}", set.intent.name),
            ));
        }
        if let Some(once) = meant.iter().map(|index| &set[*index]).find(|replica| !replica.policy.may_repeat()) {
            let text = format!("workload '{}' has 'restart: never': submit it again instead", once.workload.name);
            return Err(Refusal::new(Code::Closed, text));
        }

        for index in meant {
            set[index].renews_images = true;
            set[index].failures.count = 0;
            cx.is_dirty = true;
            set.end_postponement(cx, index);
            if set[index].exit.is_some() {
                set.keep_ended_log(index);
                self.run_again(cx, set, index);
            } else {
                set.redeploy(cx, index);
            }
        }
        Ok(())
    }
}
