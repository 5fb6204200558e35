//! The state of the HELLO exchange with each connected node, including the comparison of clocks.

use kernel::{NodeId, OutgoingRequestId, Time};
use rear_proto::{
    Refusal, Response,
    extensions::{
        Extended as _,
        hello::{NUMBER, RUN},
    },
    flavour::Party,
    message::Hello,
};

use super::{
    Peers,
    clocks::{ClockProblem, Offset},
};
use crate::{env::Env, messages::Context, timers::Timer};

impl Peers {
    /// Returns the recipient of a new HELLO, if it is connected.
    pub(crate) fn begin_hello(&mut self, node: NodeId) -> Option<Party> {
        let peer = self.by_node.get_mut(&node)?;
        if peer.hello.is_some() {
            // The members named in the pending HELLO may never arrive.
            peer.sent_members = false;
        }
        Some(Party { node, addresses: peer.addresses.to_vec() })
    }

    pub(crate) fn hello_sent(&mut self, node: NodeId, request_id: OutgoingRequestId) {
        if let Some(peer) = self.by_node.get_mut(&node) {
            peer.hello = Some(request_id);
        }
    }

    /// Returns the HELLO in a connected node's response. If the latest request has failed, schedules another.
    pub(crate) fn end_hello(
        &mut self,
        cx: &Context<'_>,
        env: &mut Env,
        request_id: OutgoingRequestId,
        from: NodeId,
        answer: Result<Response, Refusal>,
    ) -> Option<Hello> {
        let peer = self.by_node.get_mut(&from)?;
        let is_last = peer.hello == Some(request_id);
        if is_last {
            peer.hello = None;
        }
        if let Ok(Response::Hello(hello)) = answer {
            peer.unanswered = 0;
            env.timers.cancel(&Timer::Hello(from));
            return Some(hello);
        }
        if is_last {
            let wait = self.config.backoff().wait(peer.unanswered);
            let wait = match answer {
                Err(refusal) => wait.max(refusal.retry_after.unwrap_or_default().min(self.config.rate_window)),
                Ok(_) => wait,
            };
            peer.unanswered = peer.unanswered.saturating_add(1);
            // The members named in it may not have arrived.
            peer.sent_members = false;
            env.timers.set_later(Timer::Hello(from), cx.now, cx.now + wait);
        }
        None
    }

    /// Notes whether a node has the members that this one knows. Returns whether it had them before.
    pub(crate) fn set_sent_members(&mut self, node: &NodeId, is_sent: bool) -> bool {
        self.by_node.get_mut(node).is_some_and(|peer| std::mem::replace(&mut peer.sent_members, is_sent))
    }

    /// Returns whether a later HELLO of the node has already arrived: messages can overtake each other.
    pub(crate) fn is_outdated(&mut self, node: &NodeId, hello: &Hello) -> bool {
        // Both numbers are big-endian, so their bytes have the same order as their values.
        let bytes = |number| hello.extensions.get(&number).cloned();
        let order = bytes(RUN.number()).zip(bytes(NUMBER.number()));
        let (Some(order), Some(peer)) = (order, self.by_node.get_mut(node)) else { return false };
        if order < peer.last_hello {
            return true;
        }
        peer.last_hello = order;
        false
    }

    /// Returns whether a node has restarted since its last HELLO. It then counts as unannounced.
    pub(crate) fn detect_restart(&mut self, node: NodeId, hello: &Hello) -> bool {
        let (Some(run), Some(peer)) = (hello.get(RUN), self.by_node.get_mut(&node)) else { return false };
        let has_restarted = peer.run.replace(run).is_some_and(|before| before != run);
        if has_restarted {
            peer.announced = None;
            peer.sent_members = false;
        }
        has_restarted
    }

    /// Compares a peer's clock with this node's.
    pub(crate) fn compare_clock(&mut self, now: Time, node: &NodeId, theirs: Time) {
        let offset = Offset::new(now, theirs);
        if let Some(peer) = self.by_node.get_mut(node) {
            peer.clock = Some(offset);
        }
        if offset.prevents_trade() || self.clock_trouble.is_some() {
            self.find_clock_trouble();
        }
    }

    /// Looks for a wrong clock among this node and its verified peers; the clocks of strangers do not count.
    pub(super) fn find_clock_trouble(&mut self) {
        let known = self.by_node.iter().filter(|(_, peer)| peer.announced.is_some());
        self.clock_trouble = ClockProblem::find(known.filter_map(|(node, peer)| Some((*node, peer.clock?))));
    }

    pub(crate) fn forget_clocks(&mut self) {
        self.clock_trouble = None;
        for peer in self.by_node.values_mut() {
            peer.clock = None;
        }
    }

    /// Returns the clock that is so far off that orders are refused, if there is one.
    pub const fn clock_trouble(&self) -> Option<ClockProblem> {
        self.clock_trouble
    }
}
