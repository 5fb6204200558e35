//! The state of the HELLO exchange with each connected node, including the comparison of clocks.

use kernel::{NodeId, OutgoingRequestId, Time};
use rear_proto::{Refusal, Response, flavour::Party, message::Hello};

use super::{
    Peers,
    clocks::{ClockProblem, Offset},
};
use crate::{env::Env, messages::Context, timers::Timer};

impl Peers {
    /// Prepares for a new HELLO to a node. Returns the node with its addresses, or `None` if it isn't connected.
    pub(crate) fn begin_hello(&mut self, node: NodeId) -> Option<Party> {
        let peer = self.by_node.get_mut(&node)?;
        if peer.hello.is_some() {
            // The pending HELLO may never arrive, so the new one must name the known members again.
            peer.sent_members = false;
        }
        Some(Party { node, addresses: peer.addresses.to_vec() })
    }

    pub(crate) fn hello_sent(&mut self, node: NodeId, request_id: OutgoingRequestId) {
        if let Some(peer) = self.by_node.get_mut(&node) {
            peer.hello = Some(request_id);
        }
    }

    /// Handles the response to a HELLO, and returns the peer's own HELLO from it. If the request has failed and was the
    /// latest one to that peer, schedules another.
    pub(crate) fn end_hello(
        &mut self,
        cx: &Context<'_>,
        env: &mut Env,
        request_id: OutgoingRequestId,
        from: NodeId,
        answer: Result<Response, Refusal>,
    ) -> Option<Hello> {
        let peer = self.by_node.get_mut(&from)?;
        let is_latest = peer.hello == Some(request_id);
        if is_latest {
            peer.hello = None;
        }

        if let Ok(Response::Hello(hello)) = answer {
            peer.unanswered = 0;
            env.timers.cancel(&Timer::Hello(from));
            return Some(hello);
        }

        if is_latest {
            let mut wait = self.config.backoff().wait(peer.unanswered);
            // The peer can ask for a longer pause, but for no more than the window of a rate limit.
            if let Err(refusal) = answer
                && let Some(retry_after) = refusal.retry_after
            {
                wait = wait.max(retry_after.min(self.config.rate_window));
            }
            peer.unanswered = peer.unanswered.saturating_add(1);
            // The failed HELLO may not have arrived, so the next one must name the known members again.
            peer.sent_members = false;
            env.timers.set_later(Timer::Hello(from), cx.now, cx.now + wait);
        }
        None
    }

    /// Notes whether a peer has been sent the members that this node knows. Returns the previous value, or `false` if
    /// the node isn't connected.
    pub(crate) fn set_sent_members(&mut self, node: &NodeId, is_sent: bool) -> bool {
        let Some(peer) = self.by_node.get_mut(node) else { return false };
        std::mem::replace(&mut peer.sent_members, is_sent)
    }

    /// Returns whether a later HELLO of the node has already arrived, which is possible because messages can overtake
    /// each other. If not, remembers this HELLO as the latest.
    pub(crate) fn is_outdated(&mut self, node: &NodeId, hello: &Hello) -> bool {
        let Some(number) = hello.number else { return false };
        let Some(peer) = self.by_node.get_mut(node) else { return false };

        if number < peer.last_hello {
            return true;
        }
        peer.last_hello = number;
        false
    }

    /// Returns whether a node has restarted since its last HELLO. If so, it must be announced and sent the known
    /// members again.
    pub(crate) fn detect_restart(&mut self, node: NodeId, hello: &Hello) -> bool {
        let Some(run) = hello.number.map(|number| number.starts) else { return false };
        let Some(peer) = self.by_node.get_mut(&node) else { return false };

        let previous_run = peer.run.replace(run);
        let has_restarted = previous_run.is_some_and(|previous_run| previous_run != run);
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
        // Only look at all peers if this reading can start, change or end a problem.
        if offset.prevents_trade() || self.clock_trouble.is_some() {
            self.find_clock_trouble();
        }
    }

    /// Looks for a wrong clock among this node and its verified peers; the clocks of strangers do not count.
    pub(super) fn find_clock_trouble(&mut self) {
        let verified = self.by_node.iter().filter(|(_, peer)| peer.announced.is_some());
        let offsets = verified.filter_map(|(node, peer)| peer.clock.map(|offset| (*node, offset)));
        self.clock_trouble = ClockProblem::find(offsets);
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
