//! Starts and ends faults.

use agent::{Command, Event};
use kernel::{Span, Time};
use rear::offer::Offer;
use rear_proto::Money;
use vfabric::messages::RuntimeEvent;

use super::{
    Node, ScheduledEvent, World, administrators::CLEAN_INTERVAL, node::Sleep, observe::WorldEvent, retries::PendingStep,
};
use crate::plan::{FaultAct, NodeNo};

impl World {
    /// Starts a fault of the plan.
    pub(super) fn start_fault(&mut self, number: u32) {
        let Some(planned) = self.plan.acts.get(number as usize) else { return };
        let act = planned.act.clone();
        self.note(|_| format!("fault {number}: {act:?}"));
        self.trace.record(super::trace::Mark::Struck, self.now, [number, 0], &[]);
        self.notify_observers(&WorldEvent::Struck(&act));
        let schedule_end = |world: &mut Self, lasts| world.schedule_after(lasts, ScheduledEvent::End { act: number });
        match act {
            FaultAct::Partition { side, lasts } => {
                self.cut(number, &side, false);
                schedule_end(self, lasts);
            }
            FaultAct::Hold { side, lasts } => {
                self.cut(number, &side, true);
                schedule_end(self, lasts);
            }
            FaultAct::Line { nodes, line: link, lasts } => {
                nodes.iter().for_each(|node| self.node_mut(*node).link_spec = Some((number, link)));
                schedule_end(self, lasts);
            }
            FaultAct::Crash { node, back_after } => self.crash(node, None, Some(back_after)),
            FaultAct::Bounce { node } => self.stop_in_order(node, Some(Span::millis(500))),
            FaultAct::Leave { node, back_after } => self.stop_in_order(node, Some(back_after)),
            FaultAct::Sleep { node, lasts } => {
                if self.node(node).agent.is_some() && self.node(node).sleep.is_none() {
                    self.cut(number, &[node], false);
                    self.node_mut(node).sleep = Some(Sleep { act: number, since: self.now, held: Vec::new() });
                    schedule_end(self, lasts);
                }
            }
            FaultAct::Return { node } => {
                if self.node(node).gone && self.node(node).agent.is_none() {
                    self.restart(node);
                    self.delete_late(node);
                }
            }
            FaultAct::Skew { node, ahead, lasts } => {
                self.skew(node, ahead);
                schedule_end(self, lasts);
            }
            FaultAct::FullDisk { node, lasts } => {
                self.set_disk_full(node, true);
                schedule_end(self, lasts);
            }
            FaultAct::SlowDisk { node, sync, lasts } => {
                self.node_mut(node).disk.sync = Some((number, sync));
                schedule_end(self, lasts);
            }
            FaultAct::LostDisk { node, back_after } => {
                self.crash(node, None, Some(back_after));
                self.replace_disk(node);
            }
            FaultAct::Lie { node, percent, lasts } => {
                self.node_mut(node).lie_percent = percent;
                schedule_end(self, lasts);
            }
            FaultAct::Upgrade { node } => {
                self.stop_in_order(node, Some(Span::millis(500)));
                self.node_mut(node).version = 2;
            }
            FaultAct::Reprice { node, percent } => {
                let offers = self.plan.nodes[node as usize].offers.clone();
                for mut offer in offers {
                    offer.price.amount = Money(offer.price.amount.0.saturating_mul(percent) / 100);
                    self.offer(node, offer);
                }
            }
            FaultAct::Withdraw { node, lasts } => {
                for offer in self.plan.nodes[node as usize].offers.clone() {
                    let flavour = offer.flavour(&self.node(node).id);
                    self.command(node, Command::Withdraw(flavour), None);
                }
                schedule_end(self, lasts);
            }
            FaultAct::Remove { node } => self.remove(node, 1),
            FaultAct::Deal { node, drawn } if self.providers.contains(self.plan.domain_of(node)) => {
                self.act_on_loans(node, drawn)
            }
            FaultAct::Deal { node, drawn } => self.act_on_zones(node, drawn),
            FaultAct::Propose { node, drawn, lasts } => self.propose(node, drawn, lasts),
            FaultAct::Publish { node, drawn } => self.publish(node, drawn),
            FaultAct::HttpOutage { node, lasts } => self.start_http_outage(node, lasts),
        }
    }

    /// Ends a fault with a duration.
    pub(super) fn end_act(&mut self, number: u32) {
        self.note(|_| format!("fault {number} has ended"));
        let Some(planned) = self.plan.acts.get(number as usize) else { return };
        match planned.act.clone() {
            FaultAct::Partition { .. } | FaultAct::Hold { .. } => self.end_cut(number),
            FaultAct::Line { nodes, .. } => {
                for node in nodes {
                    let link = &mut self.node_mut(node).link_spec;
                    link.take_if(|(act, _)| *act == number);
                }
            }
            FaultAct::Sleep { node, .. } => {
                self.end_cut(number);
                if self.node(node).sleep.as_ref().is_some_and(|sleep| sleep.act == number) {
                    self.wake_up(node);
                }
            }
            FaultAct::Skew { node, .. } => self.skew(node, 0),
            FaultAct::FullDisk { node, .. } => self.set_disk_full(node, false),
            FaultAct::SlowDisk { node, .. } => {
                self.node_mut(node).disk.sync.take_if(|(act, _)| *act == number);
            }
            FaultAct::Lie { node, .. } => self.node_mut(node).lie_percent = 0,
            FaultAct::Withdraw { node, .. } => {
                self.plan.nodes[node as usize].offers.clone().into_iter().for_each(|offer| self.offer(node, offer));
            }
            FaultAct::Crash { .. }
            | FaultAct::Bounce { .. }
            | FaultAct::Leave { .. }
            | FaultAct::Return { .. }
            | FaultAct::LostDisk { .. }
            | FaultAct::Upgrade { .. }
            | FaultAct::Reprice { .. }
            | FaultAct::Remove { .. }
            | FaultAct::Deal { .. }
            | FaultAct::Propose { .. }
            | FaultAct::Publish { .. }
            | FaultAct::HttpOutage { .. } => {}
        }
    }

    /// Ends all faults; from then on the nodes must recover by themselves.
    pub(super) fn end_all_faults(&mut self) {
        self.note(|_| "all faults have ended".to_owned());
        self.notify_observers(&WorldEvent::Healed);
        if self.volumes > 0 {
            self.schedule_after(CLEAN_INTERVAL, ScheduledEvent::CleanUp);
        }
        while let Some(act) = self.cuts.first().map(super::cuts::Cut::act) {
            self.end_cut(act);
        }
        self.links.inside = without_faults(self.links.inside);
        self.links.between = without_faults(self.links.between);
        for node in 0..self.count() {
            self.wake_up(node);
            let state = self.node_mut(node);
            state.link_spec = None;
            state.lie_percent = 0;
            state.disk.sync = None;
            if state.clock.ahead != 0 {
                self.skew(node, 0);
            }
            if self.node(node).disk.full {
                self.set_disk_full(node, false);
            }
        }
    }

    /// Ends the suspension of a node, which then handles the events from meanwhile.
    fn wake_up(&mut self, node: NodeNo) {
        let now = self.now;
        let state = self.node_mut(node);
        let Some(Sleep { since, held, .. }) = state.sleep.take() else { return };
        let jump = state.clock.wake_up(now, now.since(since));
        state.clock.jumped = state.clock.read_and_store(now);
        self.note(|world| format!("{} wakes up", world.name(node)));
        jump.into_iter().chain(held).for_each(|event| self.handle_event(node, event));
        self.plan_wake(node);
    }

    /// Crashes a node, which loses unsynced rows. Unless `is_noticed` decides it, its peers see its connections break in
    /// three of four crashes.
    pub(super) fn crash(&mut self, node: NodeNo, is_noticed: Option<bool>, back_after: Option<Span>) {
        if self.node(node).agent.is_none() {
            return;
        }
        let waiting = self.node(node).disk.waiting.len();
        let kept = self.rng.below(waiting as u64 + 1) as usize;
        let is_noticed = is_noticed.unwrap_or_else(|| self.rng.below(4) > 0);
        self.note(|world| format!("{} crashes; {kept} of {waiting} pending ledger writes survive", world.name(node)));
        self.break_connections(node, is_noticed);
        self.finish_stop(node, kept, back_after);
    }

    /// Stops a node in order: all rows are synced, but the waiting outputs are not sent.
    pub(super) fn stop_in_order(&mut self, node: NodeNo, back_after: Option<Span>) {
        if self.node(node).agent.is_none() {
            return;
        }
        self.note(|world| format!("{} stops", world.name(node)));
        self.break_connections(node, true);
        self.finish_stop(node, usize::MAX, back_after);
    }

    fn finish_stop(&mut self, node: NodeNo, kept: usize, back_after: Option<Span>) {
        let retries: Vec<ScheduledEvent> =
            self.node(node).running.commands.values().filter_map(|setup| setup.and_then(retry_of)).collect();
        self.nodes[node as usize].shut_down(kept, &mut self.shared);
        self.jobs.shut_down(node);
        retries.into_iter().for_each(|event| self.schedule_after(Span::secs(1), event));
        self.trace.record(super::trace::Mark::Life, self.now, [node, 0], &[]);
        self.notify_observers(&WorldEvent::Died { node });
        match back_after.filter(|after| self.age().plus(*after) < self.plan.length.plus(Span::secs(60))) {
            Some(after) => self.schedule_after(after, ScheduledEvent::Birth { node }),
            None => self.node_mut(node).gone = true,
        }
    }

    pub(super) fn skew(&mut self, node: NodeNo, ahead: i64) {
        let now = self.now;
        let state = self.node_mut(node);
        state.clock.ahead = ahead;
        // A node that is down or suspended checks its clock when it runs again.
        if state.agent.is_none() || state.sleep.is_some() {
            return;
        }
        let jump = state.clock.jump(now);
        state.clock.jumped = state.clock.read_and_store(now);
        if let Some(event) = jump {
            self.handle_event(node, event);
        }
        self.plan_wake(node);
    }

    pub(super) fn set_disk_full(&mut self, node: NodeNo, full: bool) {
        self.node_mut(node).disk.full = full;
        self.handle_event(node, Event::Storage { ok: !full });
        // A container engine uses the same disk.
        if self.config(node).vfabric.runtimes.iter().any(|runtime| runtime == "oci") {
            self.handle_event(node, Event::Runtime(RuntimeEvent::EngineDisk { has_room: !full }));
        }
    }

    fn offer(&mut self, node: NodeNo, offer: Offer) {
        self.command(node, Command::Offer(Box::new(offer)), None);
    }

    /// Returns whether a node's disk has no room for promises.
    pub fn is_full(&self, node: NodeNo) -> bool {
        self.node(node).disk.full
    }

    /// Returns the total by which a node's clock was corrected.
    pub fn was_set(&self, node: NodeNo) -> Span {
        self.node(node).clock.set
    }

    /// Returns the time of the last jump of a node's clock, by that clock.
    pub fn jumped(&self, node: NodeNo) -> Time {
        let Node { clock, sleep, .. } = self.node(node);
        if sleep.is_some() { clock.peek(self.now) } else { clock.jumped }
    }

    /// Returns whether a node is suspended.
    pub fn is_asleep(&self, node: NodeNo) -> bool {
        self.node(node).sleep.is_some()
    }
}

/// Returns the retry for a command whose node crashed before it responded.
const fn retry_of(setup: PendingStep) -> Option<ScheduledEvent> {
    match setup {
        PendingStep::Deleted { number } => Some(ScheduledEvent::Delete { number }),
        PendingStep::Removed { node, tries } => Some(ScheduledEvent::Remove { node, tries }),
        PendingStep::Invited { .. }
        | PendingStep::Accepted { .. }
        | PendingStep::RemovedByTest { .. }
        | PendingStep::LoanEnded { .. }
        | PendingStep::Pool { .. }
        | PendingStep::Reported { .. } => None,
    }
}

/// Returns the link without lost, duplicated or delayed messages.
fn without_faults(link: crate::scenario::LinkSpec) -> crate::scenario::LinkSpec {
    crate::scenario::LinkSpec { lost: 0, twice: 0, late: 0, ..link }
}
