//! Starts and stops all replicas of an intent together.

use manager_messages::{ToRear, ToVfabric};

use crate::{
    context::{Context, TimerKind},
    messages::Effect,
    replica::{
        data::keep::Stop,
        idle::Notice,
        placer::Placer,
        reasons::Why,
        set::{ReplicaSet, TargetState},
        state::State,
    },
    view::{Change, Phase},
};

impl ReplicaSet {
    /// Stops the replicas of a deleted intent, which shows the phase `was` until everything is released.
    pub(crate) fn stop_all(&mut self, cx: &mut Context<'_>, was: Phase, deletes_data: bool) {
        // Deleting the intent again can only add the deletion of its data.
        if self.is_deleting() {
            if deletes_data {
                self.give_up_idle(cx, Stop::DeleteData);
            }
            return;
        }

        self.deletes_data = deletes_data;
        cx.cancel_timer(TimerKind::EndOfWait);
        self.target = TargetState::Deleting { was };
        self.events.add(cx.now, None, Change::Deleted);
        self.reasons.explain("it is being deleted".to_owned());

        self.stop_everything(cx);
        self.discard_results();
        self.give_up_idle(cx, Stop::Removal);
        cx.mark_changed();
    }

    /// Stops all old copies and all replicas, and releases their places.
    fn stop_everything(&mut self, cx: &mut Context<'_>) {
        self.stop_old_copies(cx, |_| true);
        for index in 0..self.replicas.len() {
            self.await_last_lines(index);
            self.stop_and_release(cx, index);
        }
    }

    /// Continues the releases that were pending when this node stopped.
    fn resume_releases(&mut self, cx: &mut Context<'_>) {
        self.releases.reopen(cx);
        for release in self.releases.iter() {
            let Some(on) = release.on else { continue };
            let request = release.request;
            // Capacity that belongs to another intent stays with that intent, so there is nothing to adopt.
            if self.intent.within.is_none() {
                cx.emit(Effect::Rear(ToRear::Adopt { request, on, origin: release.origin }));
            }

            // Idle data records the name and the instruction of the stop that was under way.
            let idle = self
                .custody
                .idle()
                .iter()
                .find(|idle| matches!(idle.notice, Notice::Stopping(place, _) if place == on));
            let (workload, keep) = match (idle, self.replicas.get(release.replica)) {
                (Some(idle), _) => (idle.name.clone(), idle.keep),
                (None, Some(replica)) => (replica.workload.name.clone(), self.keep(release.replica, Stop::Release)),
                (None, None) => (String::new(), self.keep(usize::MAX, Stop::Removal)),
            };
            cx.emit(Effect::Vfabric(ToVfabric::Undeploy { request, on, workload, keep }));
        }
    }

    /// Notes that this node has restarted, and completes what the row says about data.
    pub(crate) fn note_resumption(&mut self, cx: &mut Context<'_>) {
        self.events.add(cx.now, None, Change::Resumed);
        self.note_earlier_data(cx);
        self.update_inventory(cx.now);
    }
}

impl Placer {
    /// Requests capacity for each replica of a new intent. `number` is the intent's position among the submissions.
    pub(crate) fn submit(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, number: u64) {
        set.number = number;
        cx.mark_changed();
        set.events.add(cx.now, None, Change::Submitted);

        for index in 0..set.replicas.len() {
            if !set[index].is_slot() {
                self.request_capacity(cx, set, index);
            }
        }
        // A job may have nothing but slots, and then no response from REAR would advance it.
        if set.intent.job().is_some() {
            self.advance(cx, set);
        }
    }

    /// Resumes after a restart: replicas that had a place reclaim it, open requests start again, and releases continue.
    ///
    /// Doesn't start an intent whose time to wait for capacity ended while the node was down: its user no longer
    /// expects it.
    pub(crate) fn reclaim(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let is_late = set.is_live() && self.queue.is_out_of_time(set, cx.now);
        set.resume_releases(cx);

        for index in 0..set.replicas.len() {
            let replica = &mut set.replicas[index];
            if let State::Reclaiming { on, .. } = replica.state {
                let request = cx.open(index, replica.attempt);
                replica.state = State::Reclaiming { request, on };
                if set.intent.within.is_none() {
                    cx.emit(Effect::Rear(ToRear::Adopt { request, on, origin: replica.origin }));
                }
                continue;
            }

            // The job opens slots as it needs them, so a slot only searches here if it has results to collect.
            let is_closed_slot = replica.is_slot() && !replica.awaits_data();
            if !is_closed_slot && replica.exit.is_none() && set.is_live() && !is_late {
                set.timeline.note_interruption(cx.now);
                self.start_attempt(cx, set, index);
            }
        }

        if is_late && set.lacks_place() {
            self.fail_wait(cx, set);
        }
        // A deleted intent that had nothing but open requests is now over, because the restart has ended them.
        cx.is_dirty |= set.is_over();
        cx.changed = true;
    }

    /// Fails the intent: stops its workloads, releases everything, and keeps the reason for the user.
    pub(crate) fn fail(&self, cx: &mut Context<'_>, set: &mut ReplicaSet, why: impl Into<Why>) {
        if !set.is_live() {
            return;
        }
        cx.cancel_timer(TimerKind::EndOfWait);
        set.target = TargetState::Failed;
        set.reasons.explain(why);
        let problem = self.problem(set, false).or_else(|| set.reasons.text().map(str::to_owned)).unwrap_or_default();
        set.events.add(cx.now, None, Change::Failed(problem));

        set.stop_everything(cx);
        cx.mark_changed();
    }
}
