//! KEEPALIVE: each party names its live contracts with the other party, which responds with those that are dead. The
//! remaining contracts get a new lease on both sides.
//!
//! A supernode's KEEPALIVEs also tell each member the *shares* of the partners that the member hosts: their current
//! storage and CPU limits. Every KEEPALIVE repeats the shares, so it doesn't matter if one is lost.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ContractId, NodeId, Time};
use manager_messages::Share;
use rear_proto::{
    Extensions, Request, Trace,
    extensions::{
        Extended as _,
        keepalive::{CPU_LIMITS, SHARES},
        order::SHARE,
    },
    limits::MAX_KEEPALIVE,
    local::Side,
    message::Keepalive,
};

use super::Contracts;
use crate::{
    agenda::{Agenda, Expiry, Purpose, Task},
    messages::Context,
    this_node::ThisNode,
};

/// The number of shares that fit into an extension. The limits of further partners arrive with their next orders.
const MAX_SHARES: usize = 32;

impl Contracts {
    /// Sends a node the list of all live contracts with it, and schedules the next KEEPALIVE if there are any.
    pub(crate) fn send_keepalive(&self, cx: &mut Context<'_>, me: &ThisNode, agenda: &mut Agenda, node: NodeId) {
        let named = self.shared_with(&node);
        if named.is_empty() {
            agenda.tasks.cancel(&Task::Keepalive(node));
            return;
        }

        let to = self.party(node);
        let every = me.config.keepalive_every();
        for contracts in named.chunks(MAX_KEEPALIVE) {
            let mut keepalive = Keepalive { contracts: contracts.to_vec(), extensions: Extensions::new() };
            self.add_shares(&mut keepalive);
            let purpose = Purpose::Keepalive { sent: cx.now, contracts: contracts.to_vec() };
            let deadline = every.min(me.config.answer_within);
            agenda.send(cx, purpose, to.clone(), Request::Keepalive(keepalive), deadline, Trace::None);
        }
        agenda.tasks.set(Task::Keepalive(node), cx.now + every);
    }

    /// Returns the last time when a contract's other party was certainly alive. That time isn't kept anywhere, but
    /// follows from the lease's timer. For a contract without that timer, the result is time zero.
    pub(crate) fn last_seen(&self, me: &ThisNode, agenda: &Agenda, id: &ContractId) -> Time {
        let lease = match self.get(id) {
            Some(entry) => entry.lease(me.config.lease),
            None => me.config.lease,
        };
        match agenda.expiries.at(&Expiry::Lease(*id)) {
            Some(lease_end) => lease_end - lease,
            None => Time::default(),
        }
    }

    /// Renews a lease from `last_seen`, the last time when the other party was certainly alive.
    ///
    /// Returns whether that makes the contract active again, which happens at a relay that has restarted.
    pub(crate) fn renew_lease(&mut self, me: &ThisNode, agenda: &mut Agenda, id: ContractId, last_seen: Time) -> bool {
        let Some(entry) = self.get(&id) else { return false };
        let until = last_seen + entry.lease(me.config.lease);
        // A late response must not shorten the lease, or restart the timer of a contract that has ended.
        if agenda.expiries.at(&Expiry::Lease(id)).is_some_and(|at| at < until) {
            agenda.expiries.set(Expiry::Lease(id), until);
        }
        self.record_reconnect(&id)
    }

    /// Notes the shares of all partners, and at once tells each member that hosts a partner whose share has changed.
    pub(crate) fn shares_changed(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        shares: Vec<Share>,
    ) {
        let before = std::mem::replace(&mut self.shares, shares);

        let mut members = BTreeSet::new();
        for entry in self.iter() {
            let Some(share) = self.share_behind(&entry.digest.into()) else { continue };
            let has_changed = before.iter().any(|old| old.is_same(share) && old != share);
            if has_changed {
                members.insert(entry.order.seller);
            }
        }

        for member in members {
            self.send_keepalive(cx, me, agenda, member);
        }
    }

    /// Adds the shares of the partners behind a KEEPALIVE's contracts.
    fn add_shares(&self, keepalive: &mut Keepalive) {
        // Several contracts may be for one partner, so a map removes the duplicates.
        let cpu_by_terms: BTreeMap<_, _> = keepalive
            .contracts
            .iter()
            .filter_map(|id| self.share_behind(id))
            .map(|share| ((share.partner, share.zone.clone(), share.storage, share.is_loan), share.cpu))
            .collect();
        if cpu_by_terms.is_empty() {
            return;
        }

        let (terms, cpu_limits) = cpu_by_terms.into_iter().take(MAX_SHARES).unzip();
        keepalive.set(SHARES, &terms);
        keepalive.set(CPU_LIMITS, &cpu_limits);
    }

    /// Returns the current share of the partner for which this node has bought a contract from a member.
    fn share_behind(&self, id: &ContractId) -> Option<&Share> {
        let bought = self.live(id).filter(|entry| entry.record.side == Side::Consumer)?;
        let (partner, zone, ..) = bought.order.get(SHARE)?;
        self.shares.iter().find(|share| share.partner == partner && share.zone == zone)
    }
}
