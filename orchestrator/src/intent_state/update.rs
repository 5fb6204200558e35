//! Changes a running intent. Unchanged replicas keep running. A changed one serves until its replacement runs; if there is
//! no capacity for both, it stops first. One with persistent volumes changes [in its place](super::in_place).

use std::collections::BTreeMap;

use kernel::{Key, RequestId, Span, Time};
use manager_messages::{ToRear, ToVfabric};
use rear_proto::{
    Code, Refusal, Row, Table,
    local::Placement,
    workload::{self as message, Status},
};

use super::{
    IntentState, PendingRelease, TargetState,
    finished::key,
    in_place::Parting,
    keep::Stop,
    replica::{Assignment, Replica, ReplicaData, Run, State},
    waiting::Search,
};
use crate::{
    context::{Context, TimerKind},
    intent::{Intent, Port, Protocol},
    messages::Effect,
    services::Backend,
    story::Steps,
    view::Endpoint,
};

/// Refusals for lack of capacity after which an old replica makes room for its replacement.
const REFUSALS: u32 = 3;

/// The kind of a change of an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UpdateKind {
    /// The user has submitted another version.
    Submission { deletes_data: bool },
    /// Only the numbers of replicas differ.
    Scaling,
}

/// An old replica that runs until its replacement does.
#[derive(Debug)]
pub(super) struct Replaced {
    pub(super) request: RequestId,
    pub(super) on: Placement,
    /// Its name.
    pub(super) workload: String,
    pub(super) origin: Key,
    /// Index of the replacement; `usize::MAX` if it has none.
    pub(super) by: usize,
    pub(super) is_slot: bool,
    /// Its provider has one of these architectures; empty if unknown.
    architectures: Vec<String>,
    /// Its ports, by service and port of the service.
    targets: BTreeMap<(String, (Protocol, u16)), u16>,
    /// The ports at which it gets connections to the addresses of its workload.
    pub(super) ports: Vec<Port>,
    endpoints: Vec<Endpoint>,
    /// Set if its provider is silent.
    pub(super) left: Option<SilentPlace>,
}

/// The state to which a replica returns if its silent provider responds before another copy runs.
#[derive(Debug)]
pub(super) struct SilentPlace {
    pub(super) place: Assignment,
    pub(super) run: Run,
    pub(super) data: Option<ReplicaData>,
}

impl Replaced {
    /// Makes an entry for a replica whose provider is silent.
    pub(super) fn silent(request: RequestId, place: Assignment, run: Run, replica: &Replica, index: usize) -> Self {
        Self {
            request,
            on: place.on,
            workload: replica.workload.name.clone(),
            origin: replica.origin,
            by: index,
            is_slot: replica.slot.is_some(),
            architectures: Vec::new(),
            targets: BTreeMap::new(),
            ports: Vec::new(),
            endpoints: run.endpoints.clone(),
            left: Some(SilentPlace { place, run, data: replica.data }),
        }
    }
}

impl IntentState {
    /// Replaces the intent by a changed one.
    ///
    /// # Errors
    /// If the intent is ending, runs on a contract made by hand, or would lose the data of a workload.
    pub(crate) fn update(
        &mut self,
        context: &mut Context<'_>,
        intent: Intent,
        kind: UpdateKind,
    ) -> Result<(), Refusal> {
        if self.target != TargetState::Live {
            return Err(Refusal::new(Code::Closed, format!("intent '{}' has ended or is ending", self.intent.name)));
        }
        if self.contract.is_some() {
            let text = "an intent on a manually created contract can't be changed: delete it, and submit it again";
            return Err(Refusal::new(Code::Malformed, text));
        }
        if self.intent.within.is_some() || self.buys_capacity() || intent.within.is_some() {
            return Err(Refusal::new(
                Code::Malformed,
                "capacity and the intents that use it can't be changed: submit new ones",
            ));
        }
        let mut new = Self::new(self.id, intent, self.arrived, None);
        self.keep_names(&mut new, kind);
        let successors = self.successors(&new);
        let partings = self.part_from_data(context, &new, &successors, kind)?;
        // A job goes on only if nothing of it has changed. Otherwise all its tasks run again.
        let tries_again = |replica: &Replica| kind != UpdateKind::Scaling && replica.failure().is_some();
        let has_failed = self.slots().any(|index| tries_again(&self.replicas[index]));
        let same_job = self.intent.job() == new.intent.job() && self.intent.place == new.intent.place && !has_failed;
        // A workload that had no names to follow doesn't learn the first ones.
        let follows = |intent: &Intent, workload: &str| intent.has_names() || !intent.networks_of(workload).is_empty();
        // The providers of its containers may lack an ability that they need now.
        let had = self.intent.port_words();
        let needs_more = new.intent.port_words().iter().any(|word| !had.contains(word));
        self.cancel_wait_timer(context);
        self.cancel_replica_timers(context);
        for index in (0..self.replicas.len()).filter(|index| self.replicas[*index].exit.is_some()) {
            context.emit(Effect::Keep(Row::drop(Table::Ended, key(&self.id, index))));
        }
        // Scaling gives only a single workload its first name, its own, which is not worth a restart.
        let needs_names = kind != UpdateKind::Scaling;
        let successor = |before: usize| successors.get(&before).copied().unwrap_or(usize::MAX);
        for replaced in &mut self.replaced {
            // A provider that was silent may come back to a workload that has changed.
            (replaced.by, replaced.left) = (successor(replaced.by), None);
        }
        self.stop_removed(context);
        if kind == UpdateKind::Scaling {
            self.drain(context, |index| !successors.contains_key(&index));
        }
        let (mut kept, mut in_place) = (Vec::new(), Vec::new());
        for (&before, &index) in &successors {
            let (old, replacement) = (&self.replicas[before], &mut new.replicas[index]);
            if old.slot.is_some() || replacement.slot.is_some() {
                kept.extend(same_job.then_some((before, index)));
                continue;
            }
            let is_container = matches!(old.workload.image, message::Image::Oci(_) | message::Image::Pod(_));
            let learns_names = !follows(&self.intent, &old.component) && follows(&new.intent, &old.component);
            let learns_names =
                (learns_names && needs_names || needs_more && is_container) && !old.workload.image.keeps_data();
            let has_ended = old.is_service() && old.exit.is_some();
            let has_images = !self.has_newer_image(&new.intent, old);
            let has_protocols = old.workload.ports.iter().all(|port| {
                self.intent.protocol(&old.component, &port.name) == new.intent.protocol(&old.component, &port.name)
            });
            let same_place = !self.intent.place.moves(&new.intent.place, !old.workload.resources.gpu.is_zero());
            let is_same =
                old.workload == replacement.workload && has_protocols && has_images && same_place && !learns_names;
            // A submission gives a failed replica another try, and the others may need an ended service again.
            if partings.contains_key(&before) {
                replacement.last_ports.clone_from(&old.last_ports);
                self.replace_by(context.now, before, index);
            } else if is_same && !tries_again(old) && !has_ended {
                kept.push((before, index));
            } else if self.may_have_volumes(before) {
                kept.push((before, index));
                in_place.push((index, replacement.workload.clone()));
            } else {
                replacement.last_ports.clone_from(&old.last_ports);
                self.replace_by(context.now, before, index);
            }
        }
        // Everything else is not needed any more.
        for index in (0..self.replicas.len()).filter(|index| !kept.iter().any(|(before, _)| before == index)) {
            let stop = if self.replicas[index].slot.is_some() { Stop::Release } else { Stop::Removal };
            self.stop_for_good(context, index, stop);
        }
        if !same_job {
            self.replace_job(context, new.job.take());
        }
        self.releases.iter_mut().for_each(|release| release.replica = successor(release.replica));
        new.replicas.iter_mut().for_each(|replica| replica.is_trial = self.has_run && replica.slot.is_none());
        new.replicas.iter_mut().for_each(|replica| replica.renews_images = kind != UpdateKind::Scaling);
        let mut was_held = Vec::new();
        let mut old: Vec<Option<Replica>> = std::mem::take(&mut self.replicas).into_iter().map(Some).collect();
        for (before, index) in kept {
            let Some(replica) = old.get_mut(before).and_then(Option::take) else { continue };
            if let Some(request) = replica.request() {
                context.requests.move_to(request, index);
            }
            match &replica.state {
                State::Waiting { until: Time::MAX } if replica.needed_data().is_none() => was_held.push(index),
                State::Waiting { until } => context.timers.set(self.timer(TimerKind::Replica(index)), *until),
                State::Deployed { run: Run { since: Some(since), restart_reason: Some(_), .. }, .. } => {
                    context.timers.set(self.timer(TimerKind::Stable(index)), *since + context.config.steady_after);
                }
                _ => {}
            }
            let Replica { component, is_pod, awaits_others, has_siblings, renews_images, .. } = &new.replicas[index];
            let renews_images = replica.renews_images || *renews_images && in_place.iter().any(|(it, _)| *it == index);
            let awaits_others = if self.was_placed { replica.awaits_others } else { *awaits_others };
            new.replicas[index] = Replica {
                component: component.clone(),
                is_pod: *is_pod,
                has_siblings: *has_siblings,
                awaits_others,
                renews_images,
                ..replica
            };
        }
        self.replicas = new.replicas;
        self.resume_trials(context);
        in_place.into_iter().for_each(|(index, workload)| self.change_in_place(context, index, workload));
        // Its need may have changed.
        was_held.into_iter().for_each(|index| self.replicas[index].state = State::Empty);
        self.in_line = None;
        self.renumber_slots();
        // A new schedule, or one with other times, applies from now on.
        let is_same = |name: &str| {
            let times = |intent: &Intent| {
                let schedule = intent.schedules.iter().find(|schedule| schedule.name == *name)?;
                Some((schedule.times.clone(), schedule.time_zone.clone()))
            };
            times(&self.intent) == times(&new.intent)
        };
        let since = |name: String| {
            let known = self.scheduled.get(&name).copied().filter(|_| is_same(&name));
            (name, known.unwrap_or(context.now))
        };
        self.scheduled = new.scheduled.into_keys().map(since).collect();
        let comparable = |intent: &Intent, name: &str| intent.component(name).map(|it| it.workload.comparable());
        self.implied_restarts.retain(|name| comparable(&self.intent, name) == comparable(&new.intent, name));
        let before = std::mem::replace(&mut self.intent, new.intent);
        self.apply_rules(context);
        self.steps = Steps::default();
        self.events.add(context.now, None, crate::view::Change::Changed);
        if !self.has_run {
            // The changed intent has as much time to find capacity as a new one.
            (self.arrived, self.search) = (context.now, Search::default());
        }
        self.unsaved_exits = (0..self.replicas.len()).filter(|index| self.replicas[*index].exit.is_some()).collect();
        self.reason = None;
        self.restart_reason = self.replicas.iter().find_map(Replica::restart_reason);
        (self.is_dirty, self.changed) = (true, true);
        self.move_ports(context);
        for index in 0..self.replicas.len() {
            let replica = &self.replicas[index];
            if matches!(replica.state, State::Empty) && replica.exit.is_none() && replica.slot.is_none() {
                let is_moved = before.place.moves(&self.intent.place, !replica.workload.resources.gpu.is_zero());
                let parting = partings.iter().find(|(old, _)| successor(**old) == index).map(|(_, parting)| *parting);
                if !is_moved && parting.is_none_or(|parting| parting == Parting::Returns) {
                    self.claim_data(context, index);
                }
                self.request_capacity(context, index);
            }
        }
        self.give_up_unawaited();
        self.end_services(context);
        self.advance(context);
        self.note_running(context);
        Ok(())
    }

    /// Sets the data of those replicas aside that a change parts from their contracts, and returns them by index.
    fn part_from_data(
        &mut self,
        context: &mut Context<'_>,
        new: &Self,
        successors: &BTreeMap<usize, usize>,
        kind: UpdateKind,
    ) -> Result<BTreeMap<usize, Parting>, Refusal> {
        let (mut partings, deletes_data) = (BTreeMap::new(), kind == UpdateKind::Submission { deletes_data: true });
        for index in 0..self.replicas.len() {
            let next = successors.get(&index).map(|next| &new.replicas[*next]);
            partings.extend(self.parting(index, new, next, deletes_data)?.map(|parting| (index, parting)));
        }
        self.part_from_idle(new, deletes_data)?;
        self.keep_addresses(&new.intent);
        for (&index, parting) in &partings {
            match parting {
                Parting::Returns => self.stop_for_good(context, index, Stop::Release),
                Parting::Deletes => self.stop_for_good(context, index, Stop::DeleteData),
                // It serves for a while, as one without data does.
                Parting::Leaves => {
                    if successors.contains_key(&index) {
                        self.note_fresh_start(context.now, index, "it had in its image's volume");
                    }
                    self.set_aside(context.now, index, self.keep(index, Stop::Removal));
                }
            }
        }
        Ok(partings)
    }

    /// Returns whether the tags of a replica mean other images in a changed intent. One that was not on this machine says nothing.
    pub(super) fn has_newer_image(&self, new: &Intent, replica: &Replica) -> bool {
        self.intent.images(&replica.component).zip(new.images(&replica.component)).is_some_and(|(old, new)| old != new)
    }

    /// Takes the kinds and the rules for data from an intent that is otherwise the same.
    pub(crate) fn learn_rules(&mut self, context: &mut Context<'_>, same: &Intent) {
        for (stored, same) in self.intent.workloads.iter_mut().zip(&same.workloads) {
            self.is_dirty |= std::mem::replace(&mut stored.workload.kind, same.workload.kind) != same.workload.kind;
            self.is_dirty |= std::mem::replace(&mut stored.workload.data, same.workload.data) != same.workload.data;
        }
        self.apply_rules(context);
    }

    /// Gives the replicas the rules of their workloads, without a restart.
    fn apply_rules(&mut self, context: &mut Context<'_>) {
        for replica in &mut self.replicas {
            let policy = self.intent.policy(&replica.component);
            if std::mem::replace(&mut replica.policy, policy).data != policy.data
                && let State::Deployed { request, place, .. } = &replica.state
            {
                let (workload, options) = (Box::new(replica.workload.clone()), replica.options(&self.intent));
                context.emit(Effect::Vfabric(ToVfabric::Deploy { request: *request, on: place.on, workload, options }));
                self.changed = true;
            }
        }
    }

    /// Notes the ids of images that were not on this machine before, so that their next change is noticed.
    pub(crate) fn learn_images(&mut self, same: &Intent) {
        for workload in self.intent.workloads.iter_mut().map(|component| &mut component.workload) {
            if let (None, Some(images)) = (workload.images, same.images(&workload.name))
                && same.component(&workload.name).is_some_and(|it| it.workload.image == workload.image)
            {
                workload.images = Some(images);
                self.is_dirty = true;
            }
        }
    }

    /// Returns the replicas of a changed intent that take the places of the present ones, by index.
    fn successors(&self, new: &Self) -> BTreeMap<usize, usize> {
        let mut numbers = BTreeMap::<&str, usize>::new();
        let mut successors = BTreeMap::new();
        for (index, replacement) in new.replicas.iter().enumerate() {
            // By number, since a single replica has another name than the first of several.
            let number = numbers.entry(&replacement.component).or_default();
            let same = |(_, replica): &(usize, &Replica)| replica.component == replacement.component;
            if let Some((before, _)) = self.replicas.iter().enumerate().filter(same).nth(*number) {
                successors.insert(before, index);
            }
            *number += 1;
        }
        successors
    }

    fn cancel_replica_timers(&self, context: &mut Context<'_>) {
        for index in 0..self.replicas.len() {
            context.timers.cancel(&self.timer(TimerKind::Replica(index)));
            context.timers.cancel(&self.timer(TimerKind::Stable(index)));
        }
    }

    /// Lets a running replica serve until the one with the index `by` runs. If it is a replacement that doesn't run yet,
    /// the replica before it goes on instead.
    pub(super) fn replace_by(&mut self, now: Time, index: usize, by: usize) {
        if self.replicas[index].container_files().is_some() {
            self.set_aside(now, index, self.keep(index, Stop::Removal));
        }
        let replica = &mut self.replicas[index];
        if let State::Deployed { request, place, run } = &replica.state
            && run.status == Status::Running
        {
            let services = self.intent.services();
            let ports = services.iter().flat_map(|it| {
                it.ports.iter().map(|port| ((it.name.clone(), (port.protocol, port.port)), port.target))
            });
            self.replaced.push(Replaced {
                request: *request,
                on: place.on,
                workload: replica.workload.name.clone(),
                origin: replica.origin,
                by,
                is_slot: false,
                architectures: self.intent.architectures(&replica.component).to_vec(),
                targets: ports.collect(),
                ports: self
                    .intent
                    .component(&replica.component)
                    .map(|it| it.workload.ports.clone())
                    .unwrap_or_default(),
                endpoints: run.endpoints.clone(),
                left: None,
            });
            replica.state = State::Empty;
        }
    }

    /// Returns the old replicas that serve a port of a service, for one of these workloads.
    pub(crate) fn replaced(
        &self,
        workloads: &[String],
        service: &str,
        port: (Protocol, u16),
    ) -> impl Iterator<Item = Backend> {
        let of = (service.to_owned(), port);
        self.replaced.iter().filter_map(move |it| {
            let is_meant = workloads.contains(&self.replicas.get(it.by)?.component);
            let target = is_meant.then(|| it.targets.get(&of)).flatten()?;
            Some(Backend { on: it.on, workload: it.workload.clone(), port: *target })
        })
    }

    /// Returns the addresses of the old replica that serves until the one with this index does.
    pub(super) fn old_endpoints(&self, index: usize) -> Option<&[Endpoint]> {
        self.replaced.iter().find(|replaced| replaced.by == index).map(|replaced| &*replaced.endpoints)
    }

    /// Handles the end of an old replica's place: its replacement is needed at once.
    pub(super) fn replaced_ended(&mut self, context: &mut Context<'_>, request: RequestId) {
        let Some(at) = self.replaced.iter().position(|replaced| replaced.request == request) else { return };
        let Replaced { on, origin, by, .. } = self.replaced.remove(at);
        context.emit(Effect::Rear(ToRear::Release { request }));
        self.releases.push(PendingRelease::new(request, by, origin, Some(on), false));
        if self.replicas.get(by).is_some_and(|replica| matches!(replica.state, State::Waiting { .. })) {
            self.wait(context, by, Span::ZERO);
        }
        (self.is_dirty, self.changed) = (true, true);
    }

    /// Returns whether a replica replaces that of an older request, which may be stopping already.
    pub(crate) fn has_replaced(&self, index: usize, older: RequestId) -> bool {
        self.replaced.iter().any(|replaced| replaced.request == older && replaced.by == index)
            || self.releases.iter().any(|release| release.request == older && release.replica == index)
    }

    /// Returns whether an old replica runs until the one with this index does.
    pub(super) fn replaces(&self, index: usize) -> bool {
        self.replaced.iter().any(|replaced| replaced.by == index && replaced.left.is_none())
    }

    /// Stops the old replicas that `is_over` selects.
    pub(super) fn stop_replaced(&mut self, context: &mut Context<'_>, is_over: impl Fn(&Replaced) -> bool) {
        let (over, left) = std::mem::take(&mut self.replaced).into_iter().partition(is_over);
        self.replaced = left;
        let over: Vec<Replaced> = over;
        for Replaced { request, on, workload, origin, by, left, .. } in over {
            // A silent provider learns of the end of its contract as soon as it responds.
            let stopping = left.is_none();
            context.emit(if stopping {
                Effect::Vfabric(ToVfabric::Undeploy { request, on, workload, keep: self.keep(by, Stop::Removal) })
            } else if self.replicas.get(by).is_some_and(|it| matches!(it.on(), Some(Placement::Remote(_)))) {
                // Another node has responded, so the silence was not that of this node's network.
                Effect::Rear(ToRear::GiveUp { request })
            } else {
                Effect::Rear(ToRear::Release { request })
            });
            self.releases.push(PendingRelease::new(request, by, origin, Some(on), stopping));
            (self.is_dirty, self.changed) = (true, true);
        }
    }

    /// Makes room for a replacement that has found no capacity several times.
    pub(super) fn make_room(&mut self, context: &mut Context<'_>, index: usize) {
        if self.replicas[index].losses.max(self.search.refusals()) >= REFUSALS {
            let needed = self.intent.architectures(&self.replicas[index].component).to_vec();
            let may_suit =
                |old: &[String]| needed.is_empty() || old.is_empty() || old.iter().any(|it| needed.contains(it));
            self.stop_replaced(context, |it| it.by == index && it.left.is_none() && may_suit(&it.architectures));
        }
    }

    /// Returns whether the failure of a replica doesn't concern the others, which ran before the intent changed.
    pub(super) fn is_trial(&self, index: usize) -> bool {
        let replica = &self.replicas[index];
        let may_repeat = self.target == TargetState::Live && replica.policy.retries_update(false);
        may_repeat && (replica.is_trial || self.replaces(index))
    }

    /// Handles the failure of a replacement: the old replica goes on, and the replacement is tried again later.
    pub(super) fn replacement_failed(&mut self, context: &mut Context<'_>, index: usize, reason: &str) {
        let name = &self.replicas[index].workload.name;
        let why = if self.replaces(index) {
            format!("the new version of workload '{name}' failed, and the old one still runs: {reason}")
        } else {
            format!("workload '{name}' failed, and will be tried again: {reason}")
        };
        self.stop_and_release(context, index);
        self.reason = Some(why.into());
        self.wait(context, index, context.config.longest_retry);
        (self.is_dirty, self.changed) = (true, true);
    }
}
