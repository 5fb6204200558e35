//! Delivers messages: late, not at all, twice, or out of order.

use agent::Event;
use kernel::{ContractId, OutgoingRequestId, Span, Time};
use rear_proto::{
    Code, Refusal, RequestMessage, ResponseMessage,
    fabric::{FabricRequestMessage, FabricResponse, FabricResponseMessage},
    flavour::Party,
    wire::codec,
};
use serde::{Serialize, de::DeserializeOwned};

use super::{
    ScheduledEvent, World,
    message::{Body, ChannelRequest, Message, MessageKind, ReturnPath, Waiter},
    observe::WorldEvent,
    trace::Mark,
};
use crate::{plan::NodeNo, scenario::LinkSpec};

/// The factor by which a delayed message is slower, at most.
const MAX_DELAY_FACTOR: u64 = 10;
/// The size of a component that is sent to a provider, in bytes.
const COMPONENT: u32 = 64 << 10;

impl World {
    // -- sending ----------------------------------------------------------------------------------------

    /// Sends a request of a node, with a timeout.
    pub(super) fn send_request(
        &mut self,
        from: NodeNo,
        request: u64,
        party: &Party,
        message: RequestMessage,
        deadline: Span,
    ) {
        let waiter = self.node(from).waiter(from, request);
        self.schedule_after(deadline, ScheduledEvent::Deadline { waiter, inside: false });
        let name = message.request.name();
        let (body, bytes) = self.body_from(from, message);
        let Some((to, conn, later)) = self.dial(from, party) else {
            self.node_mut(from).running.sent_requests.insert(request, from);
            let delay = self.rng.below(5) + 1;
            return self.schedule_after(Span::millis(delay), ScheduledEvent::Refused { waiter, inside: false });
        };
        self.node_mut(from).running.sent_requests.insert(request, to);
        self.post(name, &bytes, later, Message { from, to, conn, waiter, kind: MessageKind::Request(body) });
    }

    /// Sends a response.
    pub(super) fn respond(&mut self, from: NodeNo, waiter: Waiter, conn: u64, response: ResponseMessage) {
        let (body, bytes) = self.body_from(from, response);
        let message = Message { from, to: waiter.node, conn, waiter, kind: MessageKind::Reply(body) };
        self.post("answer", &bytes, Span::ZERO, message);
    }

    /// Sends a request inside a contract's channel.
    pub(super) fn send_in_channel(
        &mut self,
        from: NodeNo,
        request: u64,
        contract: ContractId,
        channel_request: ChannelRequest,
        deadline: Span,
    ) {
        let waiter = self.node(from).waiter(from, request);
        self.schedule_after(deadline, ScheduledEvent::Deadline { waiter, inside: true });
        let path = self.start_path(from, &contract);
        let party = self.node(from).running.routes.get(&contract).map(|route| route.peer.clone());
        let Some((to, conn, later)) = party.and_then(|party| self.dial(from, &party)) else {
            self.node_mut(from).running.sent_channel_requests.insert(request, from);
            return self.schedule_after(Span::millis(1), ScheduledEvent::Refused { waiter, inside: true });
        };
        self.node_mut(from).running.sent_channel_requests.insert(request, to);
        self.post_in_channel(
            later,
            Message { from, to, conn, waiter, kind: MessageKind::ChannelRequest(contract, channel_request, path) },
        );
    }

    /// Sends a message inside a channel; relays can't read it.
    pub(super) fn post_in_channel(&mut self, later: Span, message: Message) {
        let bytes = match &message.kind {
            MessageKind::ChannelRequest(_, ChannelRequest::Request(body), _) => body.bytes(),
            MessageKind::ChannelResponse(body, _) => body.bytes(),
            MessageKind::ChannelRequest(_, ChannelRequest::Component(digest), _) => {
                let mut component = vec![0; COMPONENT as usize];
                component[..32].copy_from_slice(digest.as_bytes());
                component
            }
            MessageKind::Request(_) | MessageKind::Reply(_) => Vec::new(),
        };
        self.post("channel", &bytes, later, message);
    }

    /// Puts a message on the link.
    pub(super) fn post(&mut self, what: &'static str, bytes: &[u8], later: Span, message: Message) {
        let from = message.from;
        let to = message.to;
        let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        self.trace.record(Mark::Sent, self.now, [from, to], bytes);
        self.notify_observers(&WorldEvent::Sent { from, to, what, bytes: length });
        let link = self.link_spec(from, to);
        if link.lost > 0 && self.rng.below(1000) < link.lost {
            return self.note(|world| format!("lost: {what} from {} to {}", world.name(from), world.name(to)));
        }
        let at = self.arrival_time(from, &link, length) + later;
        if link.twice > 0 && self.rng.below(1000) < link.twice {
            // Usually soon, sometimes after the exchange may be over.
            let most = if self.rng.below(10) == 0 { 8000 } else { 400 };
            let second_arrival = at + Span::millis(1 + self.rng.below(most));
            self.queue.push(second_arrival, ScheduledEvent::Message(Box::new(message.clone())));
        }
        self.queue.push(at, ScheduledEvent::Message(Box::new(message)));
    }

    /// Returns the arrival time of a message of this size.
    fn arrival_time(&mut self, from: NodeNo, link: &LinkSpec, bytes: u32) -> Time {
        let mut duration = link.latency.draw(&mut self.rng).max(Span::millis(1));
        if link.late > 0 && self.rng.below(1000) < link.late {
            duration = duration.times(1 + self.rng.below(MAX_DELAY_FACTOR));
        }
        if link.bandwidth == 0 {
            return self.now + duration;
        }
        let sending = Span::millis(u64::from(bytes) * 8 * 1000 / link.bandwidth);
        let now = self.now;
        let node = self.node_mut(from);
        node.link_free = node.link_free.max(now) + sending;
        node.link_free + duration
    }

    /// Prepares a message for transit; also returns its bytes.
    pub(super) fn body<T: Serialize>(&self, value: T) -> (Body<T>, Vec<u8>) {
        let bytes = codec::encode(&value);
        if self.encodes_messages { (Body::Bytes(bytes.clone()), bytes) } else { (Body::Value(Box::new(value)), bytes) }
    }

    /// Prepares a node's message for transit. If the node runs the next version of the program, the message ends in a
    /// field that only that version knows.
    fn body_from<T: Serialize>(&self, node: NodeNo, message: T) -> (Body<T>, Vec<u8>) {
        if self.node(node).version == 1 {
            return self.body(message);
        }
        // A growing struct is encoded like the list of its fields' bytes.
        let mut fields: Vec<u8> = codec::decode(&codec::encode(&message)).unwrap_or_default();
        fields.extend(codec::encode(&"of the next version"));
        let bytes = codec::encode(&fields);
        (Body::Bytes(bytes.clone()), bytes)
    }

    // -- receiving --------------------------------------------------------------------------------------

    pub(super) fn deliver(&mut self, message: Message) {
        let from = message.from;
        let to = message.to;
        let conn = message.conn;
        // Messages over a closed connection are lost.
        let connection = self.node(to).running.peers.get(&from);
        let is_open = self.node(to).agent.is_some() && connection.is_some_and(|connection| connection.conn == conn);
        if !is_open || self.is_cut(from, to) {
            return self.hold_or_drop(message);
        }
        let waiter = message.waiter;
        match message.kind {
            MessageKind::Request(body) => self.deliver_request(from, to, conn, waiter, body),
            MessageKind::Reply(body) => {
                if !self.is_in_run(waiter.node, waiter.start)
                    || self.node_mut(to).take_request(waiter.request).is_none()
                {
                    return;
                }
                let Some(response) = self.decode(from, to, body, ResponseMessage::validate) else { return };
                self.handle_event(
                    to,
                    Event::Response { request_id: OutgoingRequestId(waiter.request), response: Ok(response) },
                );
            }
            MessageKind::ChannelRequest(contract, channel_request, path) => {
                self.forward_request(to, contract, channel_request, ReturnPath { waiter, path, from })
            }
            MessageKind::ChannelResponse(body, path) => self.forward_response(to, from, waiter, body, path),
        }
    }

    /// Passes a request to a node's agent.
    pub(super) fn deliver_request(
        &mut self,
        from: NodeNo,
        to: NodeNo,
        conn: u64,
        waiter: Waiter,
        body: Body<RequestMessage>,
    ) {
        let Some(request) = self.decode(from, to, body, RequestMessage::validate) else { return };
        let node = self.node_mut(to);
        let ticket = node.ticket();
        node.running.requests.insert(ticket, (waiter, conn));
        self.notify_observers(&WorldEvent::Request { node: to, from, ticket, request: &request.request });
        let from = self.node(from).id;
        self.handle_event(to, Event::Request { ticket, from, message: request });
    }

    /// Delivers a message inside a channel at its far end.
    pub(super) fn deliver_in_channel(
        &mut self,
        at: NodeNo,
        contract: ContractId,
        request: ChannelRequest,
        back: ReturnPath,
    ) {
        match request {
            ChannelRequest::Request(body) => {
                let Some(request) = self.decode(back.waiter.node, at, body, FabricRequestMessage::validate) else {
                    return;
                };
                let node = self.node_mut(at);
                let ticket = node.ticket();
                node.running.channel_requests.insert(ticket, back);
                self.handle_event(at, Event::ContractRequest { ticket, contract, message: request });
            }
            ChannelRequest::Component(digest) => {
                self.node_mut(at).modules.insert(digest);
                self.respond_in_channel(at, back, FabricResponse::Done);
            }
        }
    }

    /// Responds inside a channel without the agent.
    pub(super) fn respond_in_channel(&mut self, at: NodeNo, back: ReturnPath, answer: FabricResponse) {
        let (body, _) = self.body(FabricResponseMessage::from(answer));
        self.send_channel_response(at, back, body);
    }

    /// Sends a response back through a channel.
    pub(super) fn send_channel_response(&mut self, at: NodeNo, back: ReturnPath, body: Body<FabricResponseMessage>) {
        let Some(conn) = self.node(at).running.peers.get(&back.from).map(|connection| connection.conn) else { return };
        let kind = MessageKind::ChannelResponse(body, back.path);
        self.post_in_channel(Span::ZERO, Message { from: at, to: back.from, conn, waiter: back.waiter, kind });
    }

    /// Decodes and validates a message as the daemon does; the messages of simulated nodes must be valid.
    pub(super) fn decode<T: DeserializeOwned>(
        &mut self,
        from: NodeNo,
        at: NodeNo,
        body: Body<T>,
        validate: impl Fn(&T) -> Result<(), Refusal>,
    ) -> Option<Box<T>> {
        let value = match body {
            Body::Value(value) => value,
            Body::Bytes(bytes) => {
                self.ask_observers(|world, observer| observer.read(world, from, at, &bytes));
                match codec::decode(&bytes) {
                    Ok(value) => Box::new(value),
                    Err(error) => {
                        let detail = format!("cannot decode a message of a simulated node: {error}");
                        self.record_violation("wire", at, detail);
                        return None;
                    }
                }
            }
        };
        if self.encodes_messages
            && let Err(refusal) = validate(&value)
        {
            self.record_violation("wire", at, format!("a message of a simulated node is invalid: {refusal}"));
            return None;
        }
        Some(value)
    }

    /// Reports a timeout or a failed connection to the waiting node.
    pub(super) fn fail_request(&mut self, waiter: Waiter, inside: bool, code: Code) {
        if !self.is_in_run(waiter.node, waiter.start) {
            return;
        }
        let node = waiter.node;
        let id = waiter.request;
        let now = &mut self.node_mut(node).running;
        if inside && now.sent_channel_requests.remove(&id).is_some() {
            self.handle_event(node, Event::ContractResponse { id, response: Err(code.into()) });
        } else if !inside && now.sent_requests.remove(&id).is_some() {
            self.handle_event(node, Event::Response { request_id: OutgoingRequestId(id), response: Err(code.into()) });
        }
    }
}
