//! Hands the replicas over to a changed intent.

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
};

/// What an update does with a replica that has a successor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    Unchanged,
    /// It gets its new version under the same contract.
    ChangedInPlace,
    /// The same, but only once a sibling can serve in its place.
    Postponed,
    Replaced,
}

/// What a new replica takes over from an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Claim {
    /// Its volumes, or its account.
    Data,
    /// Those, or else the files of its stopped containers.
    DataOrFiles,
}

impl ReplicaSet {
    /// Gives the replicas the rules of their workloads, without a restart.
    pub(crate) fn apply_rules(&mut self, cx: &mut Context<'_>) {
        for index in 0..self.replicas.len() {
            let policy = self.intent.policy(&self[index].component);
            if self[index].waits_for_files() && self[index].awaits_data() && !policy.data.keeps_files() {
                self.stop_for_good(cx, index, Stop::Removal);
                self.events.note_fresh_start(cx, &self.replicas[index], "it wrote at its previous provider");
                self.wait(cx, index, Span::ZERO);
            }
            let replica = &mut self.replicas[index];
            let order = stop_order(self.id, &self.intent, &replica.component);
            let has_new_order = std::mem::replace(&mut replica.course.stop_order, order) != order;
            let has_new_rules = std::mem::replace(&mut replica.policy, policy).data != policy.data;
            let has_new_limits = replica.update_burstable(&self.intent);
            if (has_new_rules || has_new_order || has_new_limits)
                && let State::Deployed { request, place, .. } = &replica.state
            {
                let workload = Box::new(replica.workload.clone());
                let options = replica.options(&self.intent);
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

    /// Takes the intent and the replicas of `new`, except for the replicas that continue.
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
        let mut in_place = Vec::new();
        let mut moved = Vec::new();
        for (before, mut replica) in self.replicas.take().into_iter().enumerate() {
            let Some((&index, fate)) = successors.get(&before).zip(fates.get(&before)) else { continue };
            let next = &mut new.replicas[index];
            match fate {
                Fate::Unchanged | Fate::Postponed => {}
                Fate::ChangedInPlace => {
                    in_place.push((index, next.workload.clone()));
                    replica.renews_images |= renews_images;
                }
                Fate::Replaced => {
                    let moves = self.intent.place.moves(&new.intent.place, !next.workload.resources.gpu.is_zero());
                    moved.extend(
                        (moves && self.timeline.has_run() && replica.policy.data.keeps_files()).then_some(index),
                    );
                    next.last_ports = replica.last_ports;
                    continue;
                }
            }
            if let Some(request) = replica.request() {
                cx.requests.move_to(request, index);
            }
            match &replica.state {
                // It leaves the queue, because its need may have changed.
                State::Waiting { until: Time::MAX } if replica.needed_data().is_none() => replica.state = State::Empty,
                State::Waiting { until } => cx.set_timer(TimerKind::Replica(index), *until),
                State::Deployed { run: Run { since: Some(since), restart_reason: Some(_), .. }, .. } => {
                    cx.set_timer(TimerKind::Stable(index), *since + cx.config.steady_after);
                }
                _ => {}
            }
            let awaits_others = if self.was_placed { replica.awaits_others } else { next.awaits_others };
            *next = Replica { is_pod: next.is_pod, has_siblings: next.has_siblings, awaits_others, ..replica };
        }
        self.replicas = new.replicas;
        self.replicas.resume_trials(cx);
        in_place.into_iter().for_each(|(index, workload)| self.change_in_place(cx, index, workload));
        self.intent = new.intent;
        self.stopped = new.stopped;
        self.restart_relieved(cx);
        self.apply_rules(cx);
        self.steps = Steps::default();
        self.events.add(cx.now, None, crate::view::Change::Changed);
        moved
            .into_iter()
            .for_each(|index| self.events.note_fresh_start(cx, &self.replicas[index], "it wrote outside volumes"));
        self.replicas.mark_exits_unsaved();
        self.reasons.clear();
        self.reasons.update_restart(&self.replicas);
        cx.mark_changed();
    }
}

impl Placer {
    /// Requests capacity for the replicas that an update has added or replaced.
    pub(crate) fn start_new(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, claims: &BTreeMap<usize, Claim>) {
        self.queue.forget_need();
        self.wait_anew(set, cx.now);
        let is_new = |it: &Replica| matches!(it.state, State::Empty) && it.exit.is_none() && !it.is_slot();
        for (&index, &claim) in claims {
            if is_new(&set[index]) {
                set.custody.claim(cx, DataKind::Volumes, index, &mut set.replicas, &mut set.releases);
                set[index].course.is_returning = set.releases.awaits_stop(index, &set[index]);
                if claim == Claim::DataOrFiles {
                    set.custody.claim(cx, DataKind::Files, index, &mut set.replicas, &mut set.releases);
                }
            }
        }
        for index in 0..set.replicas.len() {
            if is_new(&set[index]) {
                self.request_capacity(cx, set, index);
            }
        }
        set.give_up_unawaited();
        self.end_services(cx, set);
        self.advance(cx, set);
        set.note_running(cx);
    }
}
