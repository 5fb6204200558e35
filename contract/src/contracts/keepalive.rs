//! KEEPALIVE: each party names its live contracts with the other, and the receiver returns those that are dead. The
//! others get a new lease on both sides.
//!
//! A supernode's KEEPALIVEs also tell members the current storage and CPU limits of the partners that they host. Each one repeats
//! them, so one may get lost.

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

/// This many fit into an extension. The limits of further partners arrive with their next orders.
const MAX_SHARES: usize = 32;

impl Contracts {
    /// Sends a node the list of all live contracts with it.
    pub(crate) fn send_keepalive(&self, cx: &mut Context<'_>, me: &ThisNode, agenda: &mut Agenda, node: NodeId) {
        let named = self.shared_with(&node);
        if named.is_empty() {
            return agenda.tasks.cancel(&Task::Keepalive(node));
        }
        let (to, every) = (self.party(node), me.config.keepalive_every());
        for contracts in named.chunks(MAX_KEEPALIVE) {
            let mut keepalive = Keepalive { contracts: contracts.to_vec(), extensions: Extensions::new() };
            self.add_shares(&mut keepalive);
            let purpose = Purpose::Keepalive { sent: cx.now, contracts: contracts.to_vec() };
            let deadline = every.min(me.config.answer_within);
            agenda.send(cx, purpose, to.clone(), Request::Keepalive(keepalive), deadline, Trace::None);
        }
        agenda.tasks.set(Task::Keepalive(node), cx.now + every);
    }

    /// Returns when a contract's other party was certainly alive.
    pub(crate) fn last_seen(&self, me: &ThisNode, agenda: &Agenda, id: &ContractId) -> Time {
        let lease = self.get(id).map_or(me.config.lease, |entry| entry.lease(me.config.lease));
        agenda.expiries.at(&Expiry::Lease(*id)).map_or_else(Time::default, |until| until - lease)
    }

    /// Renews a lease from `last_seen`, the last time when the other party was certainly alive. Returns whether that makes the
    /// contract active again, which happens at a relay that has restarted.
    pub(crate) fn renew_lease(&mut self, me: &ThisNode, agenda: &mut Agenda, id: ContractId, last_seen: Time) -> bool {
        let Some(entry) = self.get(&id) else { return false };
        let until = last_seen + entry.lease(me.config.lease);
        if agenda.expiries.at(&Expiry::Lease(id)).is_some_and(|at| at < until) {
            agenda.expiries.set(Expiry::Lease(id), until);
        }
        self.record_reconnect(&id)
    }

    /// Notes the terms of all partners, and tells the members that a change concerns.
    pub(crate) fn shares_changed(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        shares: Vec<Share>,
    ) {
        let before = std::mem::replace(&mut self.shares, shares);
        let has_changed = |share: &Share| before.iter().any(|old| old.is_same(share) && old != share);
        let concerned = self.iter().filter(|entry| self.share_behind(&entry.digest.into()).is_some_and(has_changed));
        for member in concerned.map(|entry| entry.order.seller).collect::<BTreeSet<_>>() {
            self.send_keepalive(cx, me, agenda, member);
        }
    }

    fn add_shares(&self, keepalive: &mut Keepalive) {
        let shares = keepalive.contracts.iter().filter_map(|id| self.share_behind(id));
        let terms: BTreeMap<_, _> = shares
            .map(|share| ((share.partner, share.zone.clone(), share.storage, share.is_loan), share.cpu))
            .collect();
        if !terms.is_empty() {
            let (terms, cpu_limits) = terms.into_iter().take(MAX_SHARES).unzip();
            keepalive.set(SHARES, &terms);
            keepalive.set(CPU_LIMITS, &cpu_limits);
        }
    }

    /// Returns the terms of the partner for which this node has bought a contract from a member.
    fn share_behind(&self, id: &ContractId) -> Option<&Share> {
        let bought = self.live(id).filter(|entry| entry.record.side == Side::Consumer)?;
        let (partner, zone, ..) = bought.order.get(SHARE)?;
        self.shares.iter().find(|share| share.partner == partner && share.zone == zone)
    }
}
