//! Changes of the clock: this node's own times move with it; signed and issued times stay.

use kernel::{ClockCorrection, NodeId, Rebase as _, Span, Time};

use super::{Manager, requests::PendingRequest};
use crate::{
    clocks::{ClockProblem, Offset},
    messages::{Context, Effect},
    record,
    timers::Timer,
};

/// Grace period after a jump of the clock, during which no certificate or removal expires: a clock that is wrong by
/// months for a moment would end all memberships, and every contract with them. Nodes that present expired credentials
/// are still refused.
const GRACE_PERIOD: Span = Span::secs(15 * 60);

impl Manager {
    /// Adjusts all times to the new clock, and stores the rows that this changes.
    pub(super) fn rebase_times(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        self.timers.rebase_except(set, Timer::is_expiry);
        self.members.rebase(set);
        self.sharing.rebase(set);
        self.news_rounds.rebase(set);
        self.last_described.rebase(set);
        for rate in [&mut self.hellos, &mut self.joins, &mut self.accepts] {
            rate.rebase(set);
        }
        for rate in [&mut self.news, &mut self.partner_messages] {
            rate.rebase(set);
        }
        for (_, asked) in self.pending_requests.values_mut() {
            if let PendingRequest::Ping(_, at) = asked {
                at.rebase(set);
            }
        }
        self.links.rebase(set);
        self.federations.rebase(set);
        self.partner_requests.rebase(set);
        self.duplicate.rebase(set);
        for domain in self.partners.rebase_times(set) {
            let Some(partner) = self.partners.get(&domain) else { continue };
            cx.emit(Effect::Keep(record::partner(&domain, Some(partner.record()))));
            if let Some(ends) = partner.ends() {
                self.timers.set(Timer::PartnerEnds(domain), ends);
            }
        }
    }

    /// Compares a peer's clock with this node's.
    pub(super) fn compare_clock(&mut self, now: Time, node: &NodeId, theirs: Time) {
        let offset = Offset::new(now, theirs);
        if let Some(peer) = self.peers.get_mut(node) {
            peer.clock = Some(offset);
        }
        if offset.prevents_trade() || self.clock_trouble.is_some() {
            self.find_clock_trouble();
        }
    }

    /// Looks for a wrong clock among this node and its verified peers; the clocks of strangers do not count.
    pub(super) fn find_clock_trouble(&mut self) {
        let known = self.peers.iter().filter(|(_, peer)| peer.announced.is_some());
        self.clock_trouble = ClockProblem::find(known.filter_map(|(node, peer)| Some((*node, peer.clock?))));
    }

    /// Compares clocks with all peers again after a jump of this node's clock. Nodes whose certificates were invalid by
    /// the old time may be members now.
    pub(super) fn compare_clocks_anew(&mut self, cx: &mut Context<'_>) {
        self.delay_expiries(cx.now);
        self.clock_trouble = None;
        let connected: Vec<NodeId> = self.peers.keys().copied().collect();
        for node in connected {
            if let Some(peer) = self.peers.get_mut(&node) {
                peer.clock = None;
            }
            self.send_hello(cx, node);
        }
        self.keep_supernodes(cx);
    }

    /// Delays the expiry of certificates and removals until the grace period is over.
    fn delay_expiries(&mut self, now: Time) {
        let removals = self.revoked().map(|(node, until)| (Timer::RevocationEnds(*node), *until));
        let foreign_nodes = self.foreign.iter().map(|(node, foreign)| (Timer::ForeignEnds(*node), foreign.expires));
        let members = self.members.iter().map(|(_, member)| member.expires).min();
        let ends: Vec<(Timer, Time)> =
            removals.chain(foreign_nodes).chain(members.map(|first| (Timer::MembersEnd, first))).collect();
        for (timer, at) in ends {
            self.timers.set(timer, at.max(now + GRACE_PERIOD));
        }
    }
}
