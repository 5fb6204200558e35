//! The nodes that this node has recently failed to reach. Their offers are ordered through a supernode.

use kernel::{NodeId, Span, Time, Timers};

/// How long a node counts as unreachable, unless it connects or responds. Afterwards, one order tries the direct path
/// again.
const MEMORY: Span = Span::secs(600);
/// Maximum number of nodes to remember, which is about the number of known members that a domain can have. At the
/// limit, the oldest failure is forgotten.
const MAX_NODES: usize = 4096;

/// The time until which each node counts as unreachable.
#[derive(Debug, Default)]
pub(crate) struct Unreachable {
    until: Timers<NodeId>,
    count: usize,
}

kernel::rebase!(Unreachable: until);

impl Unreachable {
    pub(crate) fn add(&mut self, now: Time, node: NodeId) {
        if !self.until.has(&node) {
            self.count += 1;
        }
        self.until.set(node, now + MEMORY);

        // Forget the oldest failures that exceed the limit, and then all that have expired.
        while self.count > MAX_NODES && self.until.due(Time::MAX).is_some() {
            self.count -= 1;
        }
        while self.until.due(now).is_some() {
            self.count -= 1;
        }
    }

    pub(crate) fn remove(&mut self, node: &NodeId) {
        if self.until.has(node) {
            self.count -= 1;
        }
        self.until.cancel(node);
    }

    pub(crate) fn contains(&self, now: Time, node: &NodeId) -> bool {
        self.until.at(node).is_some_and(|until| until > now)
    }
}
