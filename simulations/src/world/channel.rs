//! Messages inside a contract's channel pass from router to router, as in the daemon.
//!
//! ```text
//!  C  Route{a} ──a──► SC  Junction{a ⇄ b} ──b──► SP  Junction{b ⇄ c} ──c──► P  Route{c}
//! ```
//! Each router checks that the sender is the contract's remote party; a relay then forwards the message under its other
//! contract. Only the two ends have the channel's keys, so a relay can't read the messages.

use agent::Event;
use kernel::{ContractId, NodeId, Span};
use network::messages::RelayRoute;
use rear_proto::{
    Code, Refusal,
    fabric::{FabricResponse, FabricResponseMessage},
    flavour::Party,
    local::Side,
};

use super::{
    ScheduledEvent, World,
    message::{Body, ChannelPath, ChannelRequest, Message, MessageKind, RelayHop, ReturnPath, Waiter},
};
use crate::plan::NodeNo;

/// The bytes that a relay counts for a request and its response.
const METERED: u64 = 64;

impl World {
    /// Starts the path of a message that a node sends inside a contract's channel.
    pub(super) fn start_path(&self, node: NodeNo, contract: &ContractId) -> ChannelPath {
        let route = self.node(node).running.routes.get(contract);
        let keys = route.map(|route| (self.node(node).identity.signer.public(&route.secret), route.remote_key));
        ChannelPath { relays: Vec::new(), keys }
    }

    /// Handles a message at a router: passes it to the agent at the far end, or forwards it.
    pub(super) fn forward_request(
        &mut self,
        at: NodeNo,
        contract: ContractId,
        request: ChannelRequest,
        back: ReturnPath,
    ) {
        let peer = self.id(back.from);
        if let Some(route) = self.node(at).running.routes.get(&contract).filter(|route| route.peer.node == peer) {
            let keys = (route.remote_key, self.node(at).identity.signer.public(&route.secret));
            if back.path.keys.is_some_and(|known_keys| known_keys != keys) {
                self.controls.wrong_keys += 1;
                let refusal = Refusal::new(Code::Closed, "cannot open the channel: its ends have different keys");
                return self.respond_in_channel(at, back, FabricResponse::Refused(refusal));
            }
            self.report_traffic(&back.path);
            return self.deliver_in_channel(at, contract, request, back);
        }
        let junction = self.node(at).running.junctions.get(&contract);
        let Some((next, name, front)) = junction.and_then(|junction| next_hop(junction, contract, &peer)) else {
            let refusal = Refusal::new(Code::Closed, "the remote party does not know this contract");
            return self.respond_in_channel(at, back, FabricResponse::Refused(refusal));
        };
        let ReturnPath { waiter, mut path, from } = back;
        if path.relays.iter().any(|hop| hop.relay == at && hop.front == front) {
            return self.record_violation("channel", at, format!("the channel of contract {contract} has a loop"));
        }
        path.relays.push(RelayHop { relay: at, run: self.node(at).starts, front, from });
        if let Some((to, conn, later)) = self.dial(at, &next) {
            self.post_in_channel(
                later,
                Message { from: at, to, conn, waiter, kind: MessageKind::ChannelRequest(name, request, path) },
            );
        }
    }

    /// Returns whether a node has a router that accepts another node's messages under a contract.
    pub(super) fn accepts(&self, at: NodeNo, from: NodeNo, contract: &ContractId) -> bool {
        let now = &self.node(at).running;
        let peer = self.node(from).id;
        let junction = || now.junctions.get(contract).and_then(|junction| next_hop(junction, *contract, &peer));
        now.routes.get(contract).is_some_and(|route| route.peer.node == peer) || junction().is_some()
    }

    /// Passes a response back from router to router.
    pub(super) fn forward_response(
        &mut self,
        at: NodeNo,
        from: NodeNo,
        waiter: Waiter,
        body: Body<FabricResponseMessage>,
        mut path: ChannelPath,
    ) {
        if let Some(hop) = path.relays.pop() {
            // The relay's streams end with its router.
            let node = self.node(at);
            if node.starts == hop.run && node.running.junctions.contains_key(&hop.front) {
                self.send_channel_response(at, ReturnPath { waiter, path, from: hop.from }, body);
            }
            return;
        }
        if !self.is_in_run(waiter.node, waiter.start)
            || self.node_mut(at).running.sent_channel_requests.remove(&waiter.request).is_none()
        {
            return;
        }
        let Some(response) = self.decode(from, at, body, FabricResponseMessage::validate) else { return };
        self.handle_event(at, Event::ContractResponse { id: waiter.request, response: Ok(response) });
    }

    /// Reports the traffic to the relays of a path.
    fn report_traffic(&mut self, path: &ChannelPath) {
        for &RelayHop { relay: node, run, front: contract, .. } in &path.relays {
            let event = Event::Metered { contract, up: METERED, down: METERED, streams: 1 };
            let delay = 1 + self.rng.below(5);
            self.schedule_after(Span::millis(delay), ScheduledEvent::Local { node, run, event: Box::new(event) });
        }
    }
}

/// Returns the next party for a message at a relay, the contract for it, and the contract that the relay has sold.
pub(super) fn next_hop(
    junction: &RelayRoute,
    contract: ContractId,
    from: &NodeId,
) -> Option<(Party, ContractId, ContractId)> {
    let side = if contract == junction.front { Side::Consumer } else { Side::Provider };
    let (party, next, name) = match side {
        Side::Consumer => (&junction.buyer, &junction.seller, junction.back),
        Side::Provider => (&junction.seller, &junction.buyer, junction.front),
    };
    (party.node == *from).then(|| (next.clone(), name, junction.front))
}
