//! Tells members the current storage and CPU limits of the partners that they host. Every KEEPALIVE repeats them, so one may get lost.

use std::collections::{BTreeMap, BTreeSet};

use kernel::ContractId;
use manager_messages::{Share, ToRear};
use rear_proto::{
    extensions::{
        Extended as _,
        keepalive::{CPU_LIMITS, SHARES},
        order::SHARE,
    },
    local::{Caller, Side},
    membership::Role,
    message::Keepalive,
};

use super::Manager;
use crate::messages::{Context, Effect};

/// This many fit into an extension. The limits of further partners arrive with their next orders.
const MAX_SHARES: usize = 32;

impl Manager {
    /// Notes the terms of all partners, and tells the members that a change concerns.
    pub(super) fn shares_changed(&mut self, cx: &mut Context<'_>, shares: Vec<Share>) {
        let before = std::mem::replace(&mut self.shares, shares);
        let has_changed = |share: &Share| before.iter().any(|old| old.is_same(share) && old != share);
        let concerned =
            self.contracts.iter().filter(|it| self.share_behind(&it.digest.into()).is_some_and(has_changed));
        for member in concerned.map(|it| it.order.seller).collect::<BTreeSet<_>>() {
            self.send_keepalive(cx, member);
        }
    }

    pub(super) fn add_shares(&self, keepalive: &mut Keepalive) {
        let shares = keepalive.contracts.iter().filter_map(|id| self.share_behind(id));
        let terms: BTreeMap<_, _> =
            shares.map(|it| ((it.partner, it.zone.clone(), it.storage, it.is_loan), it.cpu)).collect();
        if !terms.is_empty() {
            let (terms, cpu_limits) = terms.into_iter().take(MAX_SHARES).unzip();
            keepalive.set(SHARES, &terms);
            keepalive.set(CPU_LIMITS, &cpu_limits);
        }
    }

    /// Returns the terms of the partner for which this node has bought a contract from a member.
    fn share_behind(&self, id: &ContractId) -> Option<&Share> {
        let bought = self.contracts.live(id).filter(|it| it.record.side == Side::Consumer)?;
        let (partner, zone, ..) = bought.order.get(SHARE)?;
        self.shares.iter().find(|share| share.partner == partner && share.zone == zone)
    }
}

/// Gives REAR the terms in a KEEPALIVE. Only the domain's own supernodes may state them.
pub(super) fn pass_on(cx: &mut Context<'_>, caller: &Caller, keepalive: &Keepalive) {
    if let (Caller::Member(Role::Supernode), Some(terms)) = (caller, keepalive.get(SHARES)) {
        let cpu_limits = keepalive.get(CPU_LIMITS).into_iter().flatten().chain(std::iter::repeat(0));
        let shares = terms.into_iter().zip(cpu_limits).map(|((partner, zone, storage, is_loan), cpu)| Share {
            partner,
            zone,
            storage,
            is_loan,
            cpu,
        });
        cx.emit(Effect::Rear(ToRear::SharesUpdated(shares.collect())));
    }
}
