//! Cuts: groups of nodes that can't reach each other for a while.

use kernel::Span;

use super::{ScheduledEvent, World, message::Message};
use crate::plan::NodeNo;

/// A cut between two groups of nodes.
#[derive(Debug)]
pub(crate) struct Cut {
    act: u32,
    /// The nodes on each side, as bit sets.
    sides: [Vec<u64>; 2],
    /// Messages across the cut, if they arrive after its end; `None` if they are lost.
    delayed: Option<Vec<Message>>,
}

/// The time after which a connection that delays everything counts as dead: the number of failed pings that the
/// transport tolerates.
const DEAD_AFTER: Span = Span::secs(45);

impl Cut {
    pub(super) const fn act(&self) -> u32 {
        self.act
    }

    fn separates(&self, a: NodeNo, b: NodeNo) -> bool {
        let has = |side: usize, node: NodeNo| self.sides[side][node as usize / 64] >> (node % 64) & 1 == 1;
        has(0, a) && has(1, b) || has(0, b) && has(1, a)
    }
}

impl World {
    /// Returns whether two nodes can't reach each other.
    pub(super) fn is_cut(&self, a: NodeNo, b: NodeNo) -> bool {
        self.cuts.iter().any(|cut| cut.separates(a, b))
    }

    /// Cuts some nodes off from all others.
    pub(super) fn cut(&mut self, act: u32, nodes: &[NodeNo], delays: bool) {
        let side = self.side(nodes);
        let others = side.iter().map(|bits| !bits).collect();
        self.begin_cut(Cut { act, sides: [side, others], delayed: delays.then(Vec::new) }, nodes);
    }

    /// Cuts some nodes off from some others.
    pub(super) fn cut_between(&mut self, act: u32, nodes: &[NodeNo], others: &[NodeNo]) {
        let sides = [self.side(nodes), self.side(others)];
        self.begin_cut(Cut { act, sides, delayed: None }, nodes);
    }

    fn side(&self, nodes: &[NodeNo]) -> Vec<u64> {
        let mut side = vec![0u64; self.nodes.len().div_ceil(64)];
        for node in nodes {
            side[*node as usize / 64] |= 1 << (node % 64);
        }
        side
    }

    fn begin_cut(&mut self, cut: Cut, nodes: &[NodeNo]) {
        let act = cut.act;
        let delays = cut.delayed.is_some();
        let mut across = Vec::new();
        for &node in nodes {
            let peers = self.node(node).running.peers.iter().filter(|(of, _)| cut.separates(node, **of));
            across.extend(peers.map(|(of, connection)| (node, *of, connection.conn)));
        }
        self.cuts.push(cut);
        for (node, of, conn) in across {
            for (at, of) in [(node, of), (of, node)] {
                let after = if delays { DEAD_AFTER } else { self.notice_after() };
                self.schedule_after(after, ScheduledEvent::Notice { at, of, conn, act });
            }
        }
    }

    /// Closes a connection at one side, if the cut still exists.
    pub(super) fn notice(&mut self, at: NodeNo, of: NodeNo, conn: u64, act: u32) {
        if self.cuts.iter().any(|cut| cut.act == act) {
            self.connection_lost(at, of, conn);
        }
    }

    /// Ends a cut and delivers the delayed messages.
    pub(super) fn end_cut(&mut self, act: u32) {
        let Some(at) = self.cuts.iter().position(|cut| cut.act == act) else { return };
        for message in self.cuts.remove(at).delayed.into_iter().flatten() {
            let delay = 1 + self.rng.below(20);
            self.schedule_after(Span::millis(delay), ScheduledEvent::Message(Box::new(message)));
        }
    }

    /// Keeps a message that can't be delivered until its cut ends, or drops it.
    pub(super) fn hold_or_drop(&mut self, message: Message) {
        let from = message.from;
        let to = message.to;
        if let Some(delayed) =
            self.cuts.iter_mut().find(|cut| cut.separates(from, to)).and_then(|cut| cut.delayed.as_mut())
        {
            delayed.push(message);
        }
    }
}
