//! What a batch may do with the replicas that are its slots.
//!
//! A slot is *closed* while it has no place and looks for none. A *collector* is a slot that has returned to its
//! provider only to fetch the results that are still there, and runs no tasks.

use kernel::{Quantity, Resources, Span, Time};
use manager_messages::{COLLECTOR_CPU, COLLECTOR_MEMORY, Deployment};
use rear_proto::{Code, Refusal, tasks::Attempt, workload::Status};

use crate::{
    batch::slot::Slot,
    context::Context,
    replica::{
        data::keep::Stop,
        exit::ReplicaExit,
        list::Replicas,
        placer::Placer,
        set::{ReplicaSet, TargetState},
        state::{Replica, ReplicaData, State},
    },
};

impl Replica {
    /// Returns whether the replica is a slot that has no place, and looks for none.
    pub(crate) const fn is_closed_slot(&self) -> bool {
        self.is_slot() && matches!(self.state, State::Empty)
    }

    /// Turns a slot into a collector. It then asks for just enough capacity to hand over its results, because others
    /// may have bought the rest. Does nothing for other replicas.
    pub(crate) fn only_collect(&mut self) {
        let Some(slot) = &mut self.slot else { return };
        let need = self.workload.resources;
        let cpu = COLLECTOR_CPU.min(need.cpu);
        let memory = COLLECTOR_MEMORY.min(need.memory);
        self.workload.resources = Resources { cpu, memory, gpu: Quantity::ZERO, ..need };
        slot.collect_only();
    }

    pub(crate) fn is_collector(&self) -> bool {
        self.slot.as_ref().is_some_and(Slot::only_collects)
    }

    pub(crate) const fn slot_mut(&mut self) -> Option<&mut Slot> {
        self.slot.as_mut()
    }

    /// Gives a slot without capacity the workload of a new slot.
    pub(crate) fn reopen(&mut self, workload: Deployment) {
        self.workload = workload;
        self.silence = None;
        // Only a job that has ended remembers where its results are left.
        if self.exit.is_none() {
            self.data = None;
        }
    }

    /// Makes a slot count as ended with its job's status or, if `status` is `None`, as live again.
    pub(crate) fn follow_job(&mut self, status: Option<Status>) {
        let node = self.place().map(|place| place.node);
        self.exit = status.map(|status| ReplicaExit { status, node, lines: Vec::new() });
    }

    /// Lets a slot ask its previous provider this often before it gives up the results there.
    pub(crate) const fn seek_results(&mut self, retries: u8) {
        self.result_retries = retries;
    }

    /// Returns the data of a slot that has lost its contract, but not the contact with its provider.
    pub(in crate::replica) fn uncollected_results(&self) -> Option<&ReplicaData> {
        self.left_results().filter(|_| self.slot.as_ref().is_some_and(Slot::can_collect))
    }

    /// Returns the data of a slot that has no contract, whether or not its provider responds.
    pub(in crate::replica) fn left_results(&self) -> Option<&ReplicaData> {
        self.needed_data().filter(|_| self.is_slot() && self.on().is_none())
    }

    pub(crate) const fn forget_results(&mut self) {
        self.data = None;
    }

    pub(crate) const fn reset_backoff(&mut self) {
        self.losses = 0;
    }
}

impl Replicas {
    /// Returns the indexes of the slots, which are adjacent in the list.
    pub(crate) fn slots(&self) -> impl Iterator<Item = usize> + use<> {
        let first = self.iter().position(|replica| replica.is_slot()).unwrap_or(0);
        first..first + self.iter().skip(first).take_while(|replica| replica.is_slot()).count()
    }

    /// Returns the number of slots that have a place.
    pub(crate) fn placed_slots(&self) -> usize {
        self.slots().filter(|index| self[*index].on().is_some()).count()
    }

    /// Returns the indexes of the open slots that `is_meant` selects.
    pub(crate) fn slots_with(&self, is_meant: impl Fn(&Slot) -> bool) -> Vec<usize> {
        self.slots()
            .filter(|index| !self[*index].is_closed_slot())
            .filter(|index| self[*index].slot.as_ref().is_some_and(&is_meant))
            .collect()
    }

    pub(crate) fn slots_mut(&mut self) -> impl Iterator<Item = &mut Slot> {
        self.iter_mut().filter_map(Replica::slot_mut)
    }

    /// Returns whether the provider with a slot's results is busy sending the results of another slot. A provider only
    /// admits a few collectors at a time.
    pub(in crate::replica) fn is_behind_collector(&self, index: usize) -> bool {
        let Some(results) = self[index].uncollected_results() else { return false };
        let collectors = self.iter().enumerate().filter(|(other, replica)| *other != index && replica.is_collector());
        collectors.map(|(_, collector)| collector).any(|collector| {
            // Slots that have shared a place can't even ask for it at the same time.
            let asks_first =
                collector.may_get_capacity() && collector.data.is_some_and(|data| data.place == results.place);
            asks_first || collector.place().is_some_and(|place| place.node == results.node)
        })
    }
}

impl ReplicaSet {
    pub(crate) fn slot(&mut self, index: usize) -> Option<&mut Slot> {
        self.replicas.get_mut(index)?.slot.as_mut()
    }

    /// Returns whether a slot has work that can't be done again: a shell, or a task that must not run twice.
    pub(crate) fn has_unique_work(&self, index: usize) -> bool {
        let replica = &self.replicas[index];
        replica.slot().is_some_and(Slot::has_work) && (!replica.policy.may_repeat() || self.intent.is_shell())
    }

    /// Returns whether a slot keeps asking for its results after it has used up its retries.
    pub(in crate::replica) fn insists_on_results(&mut self, index: usize, now: Time, refusal: &Refusal) -> bool {
        if self.has_unique_work(index) {
            return self.replicas[index].data.is_some_and(|data| data.is_promised(now));
        }
        matches!(refusal.code(), Code::Unavailable | Code::Evicted)
            && self.slot(index).is_some_and(|slot| slot.awaits_checkpoint(now))
    }

    /// Has providers delete the results that slots have left behind, once the job has no use for them.
    pub(crate) fn discard_results(&mut self) {
        let keep = self.keep(usize::MAX, Stop::DeleteData);
        let Some((job, _)) = self.intent.job() else { return };
        self.custody.lower(keep, |idle| idle.is_of_containers() && idle.component == job.workload.name);
    }

    /// Stops a slot and releases its place. Nothing of the slot stays at the provider.
    pub(crate) fn close_slot(&mut self, cx: &mut Context<'_>, index: usize) {
        cx.is_dirty |= self.replicas[index].on().is_some() || self.replicas[index].data.is_some();
        self.set_aside(cx, index, self.keep(index, Stop::DeleteData));
        self.replicas[index].forget_results();
        self.release_slot(cx, index);
    }

    /// Stops a slot, and releases its capacity. Its provider keeps any results.
    pub(crate) fn release_slot(&mut self, cx: &mut Context<'_>, index: usize) {
        self.stop_and_release(cx, index);
        self.stop_old_copies(cx, |copy| copy.by == index);
    }

    /// Gives a collector that has no results left to collect the size of an ordinary slot again.
    pub(in crate::replica) fn end_collecting(&mut self, index: usize) {
        let Some((job, _)) = self.intent.job() else { return };
        let replica = &mut self.replicas[index];
        if replica.is_collector() && replica.needed_data().is_none() {
            replica.workload = job.slot(self.id, replica.number);
            replica.slot.iter_mut().for_each(Slot::stop_collecting);
        }
    }

    pub(crate) fn assign_task(&mut self, index: usize, attempt: Attempt) {
        if let Some((component, tasks)) = self.intent.job() {
            self.replicas[index].workload = component.task(tasks, attempt);
        }
    }
}

impl Placer {
    /// Looks for another provider for a slot. The present provider keeps any results.
    pub(crate) fn move_slot(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, why: String) {
        set[index].forget_results();
        self.move_on(cx, set, index, why);
    }

    /// Handles a refusal for a slot of a job that already has other slots, which is not worth reporting. Returns
    /// `false` for any other replica.
    pub(in crate::replica) fn refused_further_slot(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        refusal: &Refusal,
    ) -> bool {
        if !set[index].is_slot() || set.replicas.placed_slots() == 0 {
            return false;
        }
        self.pause_slot(cx, set, index, refusal.retry_after.unwrap_or(Span::ZERO));
        true
    }

    /// Delays the next search of a slot, for longer each time. `requested` is the pause that a provider has asked for.
    pub(crate) fn pause_slot(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, requested: Span) {
        let replica = &mut set.replicas[index];
        replica.losses = replica.losses.saturating_add(1);
        let pause = replica.backoff(cx.config, replica.losses);
        self.queue.note_pause(cx.now, pause);
        set.wait(cx, index, pause.max(requested.min(cx.config.longest_retry)));
    }

    /// Makes the intent live for a retry, and returns whether it had failed.
    pub(crate) fn revive(&mut self, set: &mut ReplicaSet, now: Time) -> bool {
        let had_failed = set.target == TargetState::Failed;
        set.target = TargetState::Live;
        if had_failed {
            self.wait_anew(set, now);
        }
        had_failed
    }
}
