//! Plays the daemons' part in networks: carries requests and responses between agents, and loses or repeats some.
//!
//! The end of an open connection is not passed on, so tests see the decision of each node on its path.

use std::collections::BTreeMap;

use kernel::{Rng, Span, Ticket, Time};
use network::networks::{Action, Call, Hop, Input, Reply, Task, wire::Response};
use rear_proto::Code;
use simulations::plan::NodeNo;

use crate::agents::world::{Faults, World};

/// Time between two deliveries of all waiting messages.
const TICK: Span = Span::millis(100);

pub(super) struct Streams {
    pub(super) world: World,
    pub(super) faults: Faults,
    /// A node that stays connected, but gets no request.
    pub(super) silent: Option<NodeNo>,
    /// The number of requests so far.
    pub(super) sent: usize,
    /// The node and the latest reply of each call.
    pub(super) replies: BTreeMap<Ticket, (NodeNo, Reply)>,
    /// The calls along each open connection, by the first of them.
    pub(super) paths: BTreeMap<Ticket, Vec<Ticket>>,
    /// By the ticket at the receiver.
    waiting: BTreeMap<Ticket, Waiting>,
    inputs: BTreeMap<NodeNo, Vec<Input>>,
    tickets: u64,
    rng: Rng,
}

/// A request without a response.
struct Waiting {
    sender: NodeNo,
    run: u32,
    hop: Hop,
    deadline: Time,
}

impl Streams {
    pub(super) fn new(world: World, seed: u64) -> Self {
        Self {
            world,
            faults: Faults::default(),
            silent: None,
            sent: 0,
            replies: BTreeMap::new(),
            paths: BTreeMap::new(),
            waiting: BTreeMap::new(),
            inputs: BTreeMap::new(),
            tickets: 0,
            rng: Rng::from_number(seed),
        }
    }

    pub(super) fn call(&mut self, node: NodeNo, call: Call) -> Ticket {
        let ticket = self.ticket();
        self.input(node, Input::Call(ticket, call));
        ticket
    }

    pub(super) fn input(&mut self, node: NodeNo, input: Input) {
        self.inputs.entry(node).or_default().push(input);
    }

    pub(super) fn run(&mut self, seconds: u64) {
        for _ in 0..Span::secs(seconds).0 / TICK.0 {
            self.world.run(TICK);
            let late = self.waiting.iter().filter(|(_, waiting)| waiting.deadline <= self.world.now());
            for ticket in late.map(|(ticket, _)| *ticket).collect::<Vec<_>>() {
                self.respond(ticket, &Response::Refused(Code::Timeout.into()));
            }
            for node in 0..self.world.count() {
                let inputs = self.inputs.remove(&node).unwrap_or_default();
                for action in self.world.engine().drive_networks(node, inputs) {
                    self.perform(node, action);
                }
            }
        }
    }

    fn perform(&mut self, node: NodeNo, action: Action) {
        match action {
            Action::Send(hop) => self.send(node, hop),
            Action::Reply(ticket, reply) => {
                self.replies.insert(ticket, (node, reply.clone()));
                match reply {
                    Reply::Response(response) => self.respond(ticket, &response),
                    Reply::Dial(hop) => self.send(node, hop),
                    Reply::Deliver { .. } | Reply::Accept { .. } => self.open(ticket),
                    Reply::Paths(_) => {}
                }
            }
            Action::Warn { .. } => {}
        }
    }

    fn send(&mut self, sender: NodeNo, hop: Hop) {
        self.sent += 1;
        let to = self.world.index(&hop.to).unwrap();
        let mut ticket = self.ticket();
        for _ in 0..if self.silent == Some(to) { 0 } else { self.copies() } {
            ticket = self.call(to, Call::Peer(self.world.id(sender), hop.request.clone()));
        }
        let deadline = self.world.now() + hop.timeout;
        self.waiting.insert(ticket, Waiting { sender, run: self.world.starts(sender), hop, deadline });
    }

    fn respond(&mut self, ticket: Ticket, response: &Response) {
        let copies = self.copies();
        if copies > 0
            && let Some(Waiting { sender, run, hop, .. }) = self.waiting.remove(&ticket)
            && run == self.world.starts(sender)
        {
            for _ in 0..copies {
                self.input(
                    sender,
                    Input::Response { task: hop.task.clone(), from: hop.to, response: response.clone() },
                );
            }
        }
    }

    /// Follows a delivered connection back to its first call.
    fn open(&mut self, last: Ticket) {
        let mut path = vec![last];
        while let Some(Task::Call(before)) = self.waiting.remove(&path[0]).map(|waiting| waiting.hop.task) {
            path.insert(0, before);
        }
        self.paths.insert(path[0], path);
    }

    /// Returns how often the next message arrives.
    fn copies(&mut self) -> u32 {
        if self.rng.below(1000) < self.faults.lose {
            0
        } else {
            1 + u32::from(self.rng.below(1000) < self.faults.repeat)
        }
    }

    const fn ticket(&mut self) -> Ticket {
        self.tickets += 1;
        Ticket(self.tickets)
    }
}
