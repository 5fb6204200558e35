//! KEEPALIVE: each party names its live contracts with the other party, which responds with those that are dead. The
//! remaining contracts get a new lease on both sides.
//!
//! A supernode's KEEPALIVEs also tell each member the *shares* of the partners that the member hosts: their current
//! storage and CPU limits. Every KEEPALIVE repeats the shares, so it doesn't matter if one is lost.

use std::collections::BTreeSet;

use kernel::{ContractId, NodeId, Time};
use manager_messages::Share;
use rear_proto::{
    Request, Trace,
    contract::ShareTerms,
    limits::{MAX_KEEPALIVE, MAX_SHARES},
    local::Side,
    message::Keepalive,
};

use super::Contracts;
use crate::{
    agenda::{Agenda, Expiry, Purpose, Task},
    messages::Context,
    this_node::ThisNode,
};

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
        // Each contract has at most one share behind it, so a message with fewer contracts has room for all their shares.
        let per_message = if self.shares.len() > MAX_SHARES { MAX_SHARES } else { MAX_KEEPALIVE };
        for contracts in named.chunks(per_message) {
            let keepalive = Keepalive { contracts: contracts.to_vec(), shares: self.shares_behind(contracts) };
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

    /// Returns the terms of the partners behind some contracts, without duplicates.
    fn shares_behind(&self, contracts: &[ContractId]) -> Vec<ShareTerms> {
        let shares = contracts.iter().filter_map(|id| self.share_behind(id));
        let terms: BTreeSet<ShareTerms> = shares.map(|share| share.clone().into()).collect();
        terms.into_iter().collect()
    }

    /// Returns the current share of the partner for which this node has bought a contract from a member.
    fn share_behind(&self, id: &ContractId) -> Option<&Share> {
        let bought = self.live(id).filter(|entry| entry.record.side == Side::Consumer)?;
        let terms = bought.order.options.share.as_ref()?;
        self.shares.iter().find(|share| share.partner == terms.partner && share.zone == terms.zone)
    }
}
