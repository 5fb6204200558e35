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
        self.stop_old_copies(cx, |_| true);
        (0..self.replicas.len()).for_each(|index| self.stop_and_release(cx, index));
        self.discard_results();
        self.give_up_idle(cx, Stop::Removal);
        cx.mark_changed();
    }

    pub(crate) fn note_resumption(&mut self, cx: &mut Context<'_>) {
        self.events.add(cx.now, None, Change::Resumed);
        self.note_earlier_data(cx);
        self.update_inventory(cx.now);
    }
}

impl Placer {
    /// Requests capacity for each replica of a new intent; `number` counts the submissions.
    pub(crate) fn submit(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, number: u64) {
        set.number = number;
        cx.mark_changed();
        set.events.add(cx.now, None, Change::Submitted);
        for index in 0..set.replicas.len() {
            if !set[index].is_slot() {
                self.request_capacity(cx, set, index);
            }
        }
        if set.intent.job().is_some() {
            self.advance(cx, set);
        }
    }

    /// Resumes after a restart: replicas that had a place claim it, open requests start again, and releases continue.
    ///
    /// Doesn't start an intent whose time to wait for capacity ended while the node was down: its user no longer
    /// expects it.
    pub(crate) fn reclaim(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let is_late = set.is_live() && self.queue.is_out_of_time(set, cx.now);

        let keeps: Vec<_> = (0..set.replicas.len()).map(|index| set.keep(index, Stop::Release)).collect();
        let of_removed = set.keep(usize::MAX, Stop::Removal);
        set.releases.reopen(cx);
        for release in set.releases.iter() {
            let Some(on) = release.on else { continue };

            let request = release.request;
            // The capacity belongs to another intent, which keeps it.
            if set.intent.within.is_none() {
                cx.emit(Effect::Rear(ToRear::Adopt { request, on, origin: release.origin }));
            }
            let workload = set.replicas.get(release.replica).map_or_else(String::new, |r| r.workload.name.clone());
            let keep = keeps.get(release.replica).copied().unwrap_or(of_removed);
            let idle = set.custody.idle().iter().find(|it| matches!(it.notice, Notice::Stopping(at, _) if at == on));
            let (workload, keep) = idle.map_or((workload, keep), |idle| (idle.name.clone(), idle.keep));
            cx.emit(Effect::Vfabric(ToVfabric::Undeploy { request, on, workload, keep }));
        }
        for index in 0..set.replicas.len() {
            let replica = &mut set.replicas[index];
            match replica.state {
                State::Reclaiming { on, .. } => {
                    let request = cx.open(index, replica.attempt);
                    replica.state = State::Reclaiming { request, on };
                    if set.intent.within.is_none() {
                        cx.emit(Effect::Rear(ToRear::Adopt { request, on, origin: replica.origin }));
                    }
                }
                // The job opens slots as it needs them.
                _ if replica.is_slot() && !replica.awaits_data() => {}
                _ if replica.exit.is_none() && set.target == TargetState::Live && !is_late => {
                    set.timeline.note_interruption(cx.now);
                    self.start_attempt(cx, set, index)
                }
                _ => {}
            }
        }
        if is_late && set.lacks_place() {
            self.fail_wait(cx, set);
        }
        // The intent may have had nothing but open requests.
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
        set.stop_old_copies(cx, |_| true);
        (0..set.replicas.len()).for_each(|index| set.stop_and_release(cx, index));
        cx.mark_changed();
    }
}
