//! Hands the replicas over to a changed intent.
//!
//! A replica's *successor* is the replica of the new version that takes its place. The maps named `successors` lead
//! from the index of an old replica to the index of its successor.

use std::collections::BTreeMap;

use kernel::{Span, Time};
use manager_messages::ToVfabric;
use rear_proto::{Row, Table};

use crate::{
    context::{Context, TimerKind},
    messages::Effect,
    replica::{
        custody::DataKind,
        data::keep::Stop,
        list::exit_key,
        placer::Placer,
        set::ReplicaSet,
        state::{Replica, Run, State},
        stop_order::stop_order,
    },
    story::Steps,
    view::Change,
};

/// What an update does with a replica that has a successor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    Unchanged,
    /// The replica gets its new version under the same contract.
    ChangedInPlace,
    /// The replica is changed in its place, but only once a sibling can serve while it restarts.
    Postponed,
    /// The successor looks for a place of its own.
    Replaced,
}

/// What a new replica takes over from an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DataClaim {
    /// The volumes, or the account.
    Data,
    /// The volumes or the account if there are any, and otherwise the files of the stopped containers.
    DataOrFiles,
}

impl Replica {
    /// Returns whether an update has just added the replica, so that it has yet to look for a place.
    fn is_new(&self) -> bool {
        matches!(self.state, State::Empty) && self.exit.is_none() && !self.is_slot()
    }

    /// Moves the replica's request to its new index, and sets the timers again that `prepare_update` has cancelled.
    fn renumber(&mut self, cx: &mut Context<'_>, index: usize) {
        if let Some(request) = self.request() {
            cx.requests.move_to(request, index);
        }

        match &self.state {
            // A replica that waits in the line leaves it, because its need may have changed.
            State::Waiting { until: Time::MAX } if self.needed_data().is_none() => self.state = State::Empty,
            State::Waiting { until } => cx.set_timer(TimerKind::Replica(index), *until),
            State::Deployed { run: Run { since: Some(since), restart_reason: Some(_), .. }, .. } => {
                cx.set_timer(TimerKind::Stable(index), *since + cx.config.steady_after);
            }
            _ => {}
        }
    }
}

impl ReplicaSet {
    /// Applies the intent's policies, stop order and burstable containers to the replicas, without restarting them.
    pub(crate) fn apply_rules(&mut self, cx: &mut Context<'_>) {
        for index in 0..self.replicas.len() {
            let policy = self.intent.policy(&self[index].component);

            // The owner has made the workload ephemeral, so the replica stops waiting for its files and starts
            // elsewhere.
            if self[index].waits_for_files() && self[index].awaits_data() && !policy.data.keeps_files() {
                self.stop_for_good(cx, index, Stop::Removal);
                self.events.note_fresh_start(cx, &self.replicas[index], "it wrote at its previous provider");
                self.wait(cx, index, Span::ZERO);
            }

            let replica = &mut self.replicas[index];
            let order = stop_order(self.id, &self.intent, &replica.component);
            let has_new_order = replica.course.stop_order != order;
            let has_new_rules = replica.policy.data != policy.data;
            replica.course.stop_order = order;
            replica.policy = policy;
            let has_new_limits = replica.update_burstable(&self.intent);
            let has_new_ties = replica.update_cannot_move(&self.intent);

            // Deploying the same workload again only updates its options at the provider.
            if (has_new_rules || has_new_order || has_new_limits || has_new_ties)
                && let State::Deployed { request, place, .. } = &replica.state
            {
                let workload = Box::new(replica.workload.clone());
                let options = replica.options(&self.intent, &self.log_histories);
                cx.emit(Effect::Vfabric(ToVfabric::Deploy { request: *request, on: place.on, workload, options }));
                cx.changed = true;
            }
        }
    }

    /// Removes or renumbers whatever refers to the replicas by their indexes before an update.
    pub(crate) fn prepare_update(&mut self, cx: &mut Context<'_>, successors: &BTreeMap<usize, usize>) {
        cx.cancel_timer(TimerKind::EndOfWait);
        for (index, replica) in self.replicas.iter().enumerate() {
            cx.cancel_timer(TimerKind::Replica(index));
            cx.cancel_timer(TimerKind::Stable(index));
            if replica.exit.is_some() {
                cx.emit(Effect::Keep(Row::drop(Table::Ended, exit_key(&self.id, index))));
            }
        }
        self.old_copies.renumber(cx, successors);
        self.stop_removed(cx);
    }

    /// Takes the intent and the replicas of `new`, except where an old replica continues in place of its successor.
    ///
    /// `fates` says what becomes of each old replica, by its old index.
    pub(crate) fn adopt(
        &mut self,
        cx: &mut Context<'_>,
        mut new: Self,
        successors: &BTreeMap<usize, usize>,
        fates: &BTreeMap<usize, Fate>,
        renews_images: bool,
    ) {
        self.releases.renumber(successors);
        for replica in new.replicas.iter_mut() {
            replica.is_trial = self.timeline.has_run() && !replica.is_slot();
            replica.renews_images = renews_images;
        }
        for (&before, &index) in successors {
            if fates.get(&before) == Some(&Fate::Postponed) {
                self.postpone(cx, before, new[index].workload.clone());
            } else {
                self[before].course.postponed = None;
            }
        }

        let mut changed_in_place = Vec::new();
        let mut losing_files = Vec::new();
        for (before, mut replica) in self.replicas.take().into_iter().enumerate() {
            let Some(&index) = successors.get(&before) else { continue };
            let Some(fate) = fates.get(&before) else { continue };
            let next = &mut new.replicas[index];
            match fate {
                Fate::Unchanged | Fate::Postponed => {}
                Fate::ChangedInPlace => {
                    changed_in_place.push((index, next.workload.clone()));
                    replica.renews_images |= renews_images;
                }
                Fate::Replaced => {
                    let moves = self.intent.place.moves(&new.intent.place, !next.workload.resources.gpu.is_zero());
                    if moves && self.timeline.has_run() && replica.policy.data.keeps_files() {
                        losing_files.push(index);
                    }
                    next.last_ports = replica.last_ports;
                    continue;
                }
            }

            // The old replica continues, and only takes from its successor what follows from the new intent.
            replica.renumber(cx, index);
            let awaits_others = if self.was_placed { replica.awaits_others } else { next.awaits_others };
            *next = Replica { is_pod: next.is_pod, has_siblings: next.has_siblings, awaits_others, ..replica };
        }

        self.replicas = new.replicas;
        self.replicas.resume_trials(cx);
        for (index, workload) in changed_in_place {
            self.change_in_place(cx, index, workload);
        }

        self.intent = new.intent;
        self.stopped = new.stopped;
        self.restart_relieved(cx);
        self.apply_rules(cx);

        self.steps = Steps::default();
        self.events.add(cx.now, None, Change::Changed);
        for index in losing_files {
            self.events.note_fresh_start(cx, &self.replicas[index], "it wrote outside volumes");
        }
        self.replicas.mark_exits_unsaved();
        self.reasons.clear();
        self.reasons.update_restart(&self.replicas);
        cx.mark_changed();
    }
}

impl Placer {
    /// Requests capacity for the replicas that an update has added or replaced. `claims` says which idle data each of
    /// them may take over.
    pub(crate) fn start_new(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        claims: &BTreeMap<usize, DataClaim>,
    ) {
        self.queue.forget_need();
        self.wait_anew(set, cx.now);

        // Make all claims before any search, since new replicas have to yield to those that return to their data.
        for (&index, &claim) in claims {
            if set[index].is_new() {
                set.custody.claim(cx, DataKind::Volumes, index, &mut set.replicas, &mut set.releases);
                set[index].course.is_returning = set.releases.awaits_stop(index, &set[index]);
                if claim == DataClaim::DataOrFiles {
                    set.custody.claim(cx, DataKind::Files, index, &mut set.replicas, &mut set.releases);
                }
            }
        }
        for index in 0..set.replicas.len() {
            if set[index].is_new() {
                self.request_capacity(cx, set, index);
            }
        }

        set.give_up_unawaited();
        self.end_services(cx, set);
        self.advance(cx, set);
        set.note_running(cx);
    }
}
