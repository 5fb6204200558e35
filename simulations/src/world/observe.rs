//! Observers see all events of a world, and can report violations.

use agent::{Batch, Event, Output};
use kernel::{IntentId, Ticket};
use rear_proto::Request;

use super::World;
use crate::{
    outcome::Violation,
    plan::{FaultAct, NodeNo},
};

/// An event in a world.
#[derive(Debug)]
pub enum WorldEvent<'a> {
    /// An agent is about to handle an event.
    Coming {
        /// The node.
        node: NodeNo,
        /// The event.
        event: &'a Event,
    },
    /// An agent has handled an event or a wake-up; none of the outputs has left the node yet.
    Settled {
        /// The node.
        node: NodeNo,
        /// The event's name, or `wake`.
        event: &'static str,
        /// The result.
        batch: &'a Batch,
    },
    /// An agent is about to handle a request of another node.
    Request {
        /// The receiver.
        node: NodeNo,
        /// The sender.
        from: NodeNo,
        /// The ticket for the response.
        ticket: Ticket,
        /// The request.
        request: &'a Request,
    },
    /// An output leaves a node; its rows are synced.
    Left {
        /// The node.
        node: NodeNo,
        /// The output.
        output: &'a Output,
    },
    /// A node sends a message.
    Sent {
        /// The sender.
        from: NodeNo,
        /// The receiver.
        to: NodeNo,
        /// The message's name, such as `LIST_FLAVOURS`; `answer` for responses, and `channel` inside contracts'
        /// channels.
        what: &'static str,
        /// Its encoded length.
        bytes: u32,
    },
    /// A user submits an intent; the node may be down.
    Submitted {
        /// The node.
        node: NodeNo,
        /// The number of the plan's arrival; intents of tests have numbers after those.
        arrival: u32,
        /// The intent's id.
        intent: IntentId,
        /// Whether the node was up.
        taken: bool,
    },
    /// A user deletes an intent.
    Deleted {
        /// The node.
        node: NodeNo,
        /// The intent.
        intent: IntentId,
    },
    /// A node has started.
    Born {
        /// The node.
        node: NodeNo,
        /// The number of its starts, including this one.
        run: u32,
    },
    /// A node has stopped or crashed.
    Died {
        /// The node.
        node: NodeNo,
    },
    /// A fault strikes.
    Struck(&'a FaultAct),
    /// All faults have ended, and all load too.
    Healed,
    /// The run is over; the invariants that hold when all is quiet must hold.
    Over,
}

/// Sees all events of a world.
pub trait Observer {
    /// Handles an event; returns a violation, if any.
    fn see(&mut self, world: &World, seen: &WorldEvent<'_>) -> Option<Violation>;

    /// Handles the bytes of a message that a node has received, before they are decoded; returns a violation, if any.
    /// Messages inside a contract's channel are shown only at its two ends. Without encoding
    /// ([`Wire`](crate::scenario::Wire)), this is never called.
    fn read(&mut self, _world: &World, _from: NodeNo, _at: NodeNo, _bytes: &[u8]) -> Option<Violation> {
        None
    }
}
