//! The nodes that this node has recently failed to reach. It orders their offers through a supernode.

use kernel::{NodeId, Span, Time, Timers};

/// How long a failure counts, unless the node connects or responds. After it, one order tries the direct path again.
const MEMORY: Span = Span::secs(600);
/// The most nodes; the oldest failure makes room. A domain has about as many known members.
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
        self.count += usize::from(!self.until.has(&node));
        self.until.set(node, now + MEMORY);
        while self.until.due(if self.count > MAX_NODES { Time::MAX } else { now }).is_some() {
            self.count -= 1;
        }
    }

    pub(crate) fn remove(&mut self, node: &NodeId) {
        self.count -= usize::from(self.until.has(node));
        self.until.cancel(node);
    }

    pub(crate) fn contains(&self, now: Time, node: &NodeId) -> bool {
        self.until.at(node).is_some_and(|until| until > now)
    }
}
