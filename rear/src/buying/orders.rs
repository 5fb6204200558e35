//! The orders that have not ended, whether a request or the operator has placed them.

use std::collections::BTreeMap;

use kernel::{AllocationId, Key, NodeId, RequestId, Ticket, planted::Bug};

use crate::messages::{CommandResponse, Context, Effect};

/// Operators' orders have request ids from here on; those of the orchestrator are lower.
const FIRST_OPERATOR_ID: u64 = 1 << 63;

#[derive(Debug)]
pub(super) struct Orders {
    me: NodeId,
    /// Number of starts of the node, including this one.
    starts: u32,
    /// Number of orders and local uses since the start; their ids are derived from it.
    count: u64,
    /// The request of each order, by the order's key.
    open: BTreeMap<Key, RequestId>,
    /// Tickets of operators that wait for the end of an order that they have released.
    releasing: BTreeMap<Key, Vec<Ticket>>,
}

impl Orders {
    pub(super) fn new(me: NodeId) -> Self {
        Self { me, starts: 0, count: 0, open: BTreeMap::new(), releasing: BTreeMap::new() }
    }

    pub(super) fn start(&mut self, starts: u32) {
        self.starts = starts;
    }

    /// Returns a key that no earlier order of this node has had, even before a restart.
    pub(super) fn new_key(&mut self, origin: Key) -> Key {
        self.count += 1;
        let starts = if Bug::RepeatKeys.is_active() { 0 } else { self.starts };
        Key::derive("order", &[self.me.as_bytes(), &starts.to_le_bytes(), origin.as_bytes(), &self.count.to_le_bytes()])
    }

    pub(super) fn new_local_id(&mut self, origin: Key) -> AllocationId {
        self.count += 1;
        let parts: [&[u8]; 4] =
            [self.me.as_bytes(), &self.starts.to_le_bytes(), origin.as_bytes(), &self.count.to_le_bytes()];
        AllocationId::derive("local", &parts)
    }

    pub(super) fn next_operator_id(&mut self) -> RequestId {
        self.count += 1;
        RequestId(FIRST_OPERATOR_ID | self.count)
    }

    pub(super) fn request_of(&self, key: &Key) -> Option<RequestId> {
        self.open.get(key).copied()
    }

    pub(super) fn insert(&mut self, key: Key, request: RequestId) {
        self.open.insert(key, request);
    }

    pub(super) fn remove(&mut self, key: &Key) {
        self.open.remove(key);
    }

    /// Remembers that an operator waits for the end of an order.
    pub(super) fn await_end(&mut self, key: Key, ticket: Ticket) {
        self.releasing.entry(key).or_default().push(ticket);
    }

    /// Removes an order that has finally ended, and responds to the operators who wait for that.
    pub(super) fn finish(&mut self, cx: &mut Context<'_>, key: Key) {
        self.open.remove(&key);
        for ticket in self.releasing.remove(&key).unwrap_or_default() {
            cx.emit(Effect::Respond { ticket, result: Ok(CommandResponse::Released) });
        }
    }
}

#[cfg(test)]
mod inspection {
    impl super::Orders {
        pub(crate) fn is_empty(&self) -> bool {
            self.open.is_empty()
        }
    }
}
