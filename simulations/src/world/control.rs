//! Lets tests control a world: they trigger faults and commands at chosen moments, instead of a plan.
//!
//! Observers see the same events as with a plan. A world without such calls makes no random choices here, so its trace
//! depends on the plan alone.

use agent::{Batch, Command, Event, Output};
use kernel::{ContractId, Span, Ticket};
use network::networks;
use rear_proto::{
    Request, RequestMessage,
    fabric::{FabricRequest, FabricRequestMessage},
};

use super::{
    ScheduledEvent, World,
    message::{ChannelPath, ChannelRequest, ReturnPath, Waiter},
    observe::WorldEvent,
    retries::PendingStep,
    users::components,
};
use crate::{
    plan::{FaultAct, NodeNo, PlannedAct},
    scenario::{Disks, Links},
};

/// The duration of faults that only the test ends: longer than any run.
const UNTIL_ENDED: Span = Span::secs(1_000_000_000);

/// Intercepts the outputs of agents.
pub trait OutputFilter {
    /// Returns the output to carry out; `None` drops it.
    fn filter(&mut self, world: &mut World, node: NodeNo, output: Output) -> Option<Output>;
}

/// A test's changes to a world.
#[derive(Default)]
pub(crate) struct TestControls {
    filter: Option<Box<dyn OutputFilter>>,
    /// Whether agents handle their inputs in the order of arrival.
    pub(super) in_order: bool,
    /// The number of intents that the test has submitted.
    submitted: u32,
    /// The time within which a component must reach the provider, if the test has changed it.
    pub(super) ship_within: Option<Span>,
    /// The longest time until a stopped workload is gone, if the test has changed it.
    pub(super) stop_time: Option<Span>,
    /// The number of channels that did not open because their ends have different keys.
    pub(super) wrong_keys: u32,
}

impl World {
    // -- operators and users ----------------------------------------------------------------------------

    /// Passes an operator's command to a node; returns `None` if the node is down. The result is the
    /// [`Output::Respond`] with this ticket.
    pub fn send_command(&mut self, node: NodeNo, command: Command) -> Option<Ticket> {
        match &command {
            Command::Submit { id, intent, .. } => {
                let arrival = self.plan.arrivals.len() as u32 + self.controls.submitted;
                let taken = self.is_up(node);
                self.controls.submitted += 1;
                self.node_mut(node).modules.extend(components(intent));
                self.notify_observers(&WorldEvent::Submitted { node, arrival, intent: *id, taken });
            }
            Command::Delete(intent) => self.notify_observers(&WorldEvent::Deleted { node, intent: *intent }),
            _ => {}
        }
        // The issuer may be down or refuse, so observers see a removal only after the issuer has confirmed it.
        let removed = if let Command::Remove(removed) = &command { self.index(removed) } else { None };
        self.command(node, command, removed.map(|node| PendingStep::RemovedByTest { node }))
    }

    /// Records that the domains of two nodes are partners from now on; the test itself must make them partners.
    pub fn expect_partners(&mut self, one: NodeNo, other: NodeNo) {
        let one = self.domain(one);
        let other = self.domain(other);
        self.plan.partners.push((one.min(other), one.max(other)));
    }

    // -- faults -----------------------------------------------------------------------------------------

    /// Triggers a fault, which ends by itself; returns its number.
    pub fn strike_now(&mut self, act: FaultAct) -> u32 {
        let number = self.plan.acts.len() as u32;
        self.plan.acts.push(PlannedAct { number, at: self.age(), fault: 0, act });
        self.start_fault(number);
        number
    }

    /// Cuts two nodes off from each other for a while, but from no other node. Afterwards they reconnect at once.
    pub fn cut_off(&mut self, one: NodeNo, other: NodeNo, lasts: Span) {
        let act = FaultAct::Partition { side: vec![one], lasts };
        let number = self.plan.acts.len() as u32;
        self.notify_observers(&WorldEvent::Struck(&act));
        self.plan.acts.push(PlannedAct { number, at: self.age(), fault: 0, act });
        self.cut_between(number, &[one], &[other]);
        self.schedule_after(lasts, ScheduledEvent::End { act: number });
        self.schedule_after(lasts, ScheduledEvent::Reconnect { one, other });
    }

    /// Lets two nodes dial each other now if they want to be connected, without waiting for their back-off.
    pub(super) fn reconnect(&mut self, one: NodeNo, other: NodeNo) {
        self.redial(one, other, 0);
        self.redial(other, one, 0);
    }

    /// Crashes a node, which loses unsynced rows. If `seen`, its peers notice it at once, otherwise only after a while.
    /// It restarts after the given time, or by [`restart`](Self::restart).
    pub fn crash_now(&mut self, node: NodeNo, is_noticed: bool, back_after: Option<Span>) {
        self.notify_observers(&WorldEvent::Struck(&FaultAct::Crash {
            node,
            back_after: back_after.unwrap_or(UNTIL_ENDED),
        }));
        self.crash(node, Some(is_noticed), back_after);
    }

    /// Restarts a node that was gone for good.
    pub fn restart(&mut self, node: NodeNo) {
        self.node_mut(node).gone = false;
        self.start_node(node);
    }

    /// Sets the milliseconds by which a node's clock is ahead of the world.
    pub fn set_clock(&mut self, node: NodeNo, ahead: i64) {
        self.notify_observers(&WorldEvent::Struck(&FaultAct::Skew { node, ahead, lasts: UNTIL_ENDED }));
        self.skew(node, ahead);
    }

    /// Sets whether a node's disk has no room for promises.
    pub fn set_full(&mut self, node: NodeNo, full: bool) {
        self.set_disk_full(node, full);
    }

    /// Changes the properties of all links.
    pub const fn set_links(&mut self, links: Links) {
        self.links = links;
    }

    /// Changes the properties of all disks.
    pub const fn set_disks(&mut self, disks: Disks) {
        self.disks = disks;
    }

    /// Sets the time within which a component must reach the provider. A node learns of a lost one only after this
    /// time.
    pub const fn set_ship_within(&mut self, within: Span) {
        self.controls.ship_within = Some(within);
    }

    /// Sets the longest time until a stopped workload is gone. Containers take seconds on a busy machine.
    pub const fn set_stop_time(&mut self, longest: Span) {
        self.controls.stop_time = Some(longest);
    }

    /// Ends all faults. Disconnected nodes dial each other at once.
    pub fn end_faults_now(&mut self) {
        self.end_all_faults();
        for one in 0..self.count() {
            (one + 1..self.count()).for_each(|other| self.reconnect(one, other));
        }
    }

    // -- agents -----------------------------------------------------------------------------------------

    /// Lets agents handle their inputs in the order of arrival, as in daemons, from their next start on. In other
    /// worlds that order is random.
    pub const fn serve_in_order(&mut self) {
        self.controls.in_order = true;
    }

    /// Sets or removes the interceptor of outputs.
    pub fn set_output_filter(&mut self, filter: Option<Box<dyn OutputFilter>>) {
        self.controls.filter = filter;
    }

    /// Passes an event to a node's agent, and carries out the result.
    pub fn send_event(&mut self, node: NodeNo, event: Event) {
        self.handle_event(node, event);
    }

    /// Passes an event to a node's agent after `span`, unless the node has restarted by then.
    pub fn send_event_after(&mut self, span: Span, node: NodeNo, event: Event) {
        let run = self.node(node).starts;
        self.schedule_after(span, ScheduledEvent::Local { node, run, event: Box::new(event) });
    }

    /// Passes an event to a node's agent and returns the result, without storing or carrying out any of it.
    pub fn try_event(&mut self, node: NodeNo, event: Event) -> Option<Batch> {
        let now = self.now;
        let state = self.node_mut(node);
        let now = state.clock.read_and_store(now);
        let batch = state.agent.as_mut()?.handle(now, event);
        self.plan_wake(node);
        Some(batch)
    }

    /// Passes inputs about networks to a node's agent, and returns all its actions since the last call. The world carries out
    /// none of them: the test plays the streams.
    pub fn drive_networks(&mut self, node: NodeNo, inputs: Vec<networks::Input>) -> Vec<networks::Action> {
        for input in inputs {
            self.handle_event(node, Event::Network(Box::new(input)));
        }
        std::mem::take(&mut self.node_mut(node).running.network_actions)
    }

    /// Returns an unused ticket of a node.
    pub fn ticket(&mut self, node: NodeNo) -> Ticket {
        self.node_mut(node).ticket()
    }

    /// Returns the number of channels that did not open because their ends have different keys.
    pub const fn wrong_keys(&self) -> u32 {
        self.controls.wrong_keys
    }

    // -- messages ---------------------------------------------------------------------------------------

    /// Sends a request in a node's name, without the knowledge of its agent; the response is dropped. An invalid
    /// request is not delivered.
    pub fn send_request_as(&mut self, from: NodeNo, to: NodeNo, request: Request) {
        let message = RequestMessage { request, tell: false };
        if message.validate().is_ok() && self.is_up(to) {
            let (body, _) = self.body(message);
            self.deliver_request(from, to, 0, no_waiter(from), body);
        }
    }

    /// Sends a request inside a contract's channel in the same way. Returns whether a router accepts it.
    pub fn send_channel_request_as(
        &mut self,
        from: NodeNo,
        to: NodeNo,
        contract: ContractId,
        request: FabricRequest,
    ) -> bool {
        let message = FabricRequestMessage::from(request);
        if message.validate().is_err() || !self.is_up(to) {
            return false;
        }
        let lets_in = self.accepts(to, from, &contract);
        let (body, _) = self.body(message);
        let back = ReturnPath { waiter: no_waiter(from), path: ChannelPath::default(), from };
        self.forward_request(to, contract, ChannelRequest::Request(body), back);
        lets_in
    }

    // -- for the engine ---------------------------------------------------------------------------------

    fn is_up(&self, node: NodeNo) -> bool {
        self.node(node).agent.is_some()
    }

    /// Returns the output that really leaves a node, if any. If a response is dropped, its pending request is dropped
    /// too.
    pub(super) fn filter_output(&mut self, node: NodeNo, output: Output) -> Option<Output> {
        let Some(mut filter) = self.controls.filter.take() else { return Some(output) };
        let (asked, answered) = match &output {
            Output::Reply { ticket, .. } => (Some(*ticket), None),
            Output::FabricReply { ticket, .. } => (None, Some(*ticket)),
            _ => (None, None),
        };
        let output = filter.filter(self, node, output);
        self.controls.filter.get_or_insert(filter);
        if output.is_none() {
            asked.map(|ticket| self.node_mut(node).take_waiter(ticket));
            answered.map(|ticket| self.node_mut(node).running.channel_requests.remove(&ticket));
        }
        output
    }
}

/// Returns a waiter for which every response is dropped: starts are numbered from 1, so none has the number 0.
const fn no_waiter(node: NodeNo) -> Waiter {
    Waiter { node, start: 0, request: 0 }
}
