//! Tells members the current storage limits of the partners that they host. Every KEEPALIVE repeats them, so one may get lost.

use std::collections::BTreeSet;

use kernel::ContractId;
use manager_messages::{Share, ToRear};
use rear_proto::{
    extensions::{Extended as _, keepalive::SHARES, order::SHARE},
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
        let terms: BTreeSet<_> = shares.map(|it| (it.partner, it.zone.clone(), it.storage, it.is_loan)).collect();
        if !terms.is_empty() {
            keepalive.set(SHARES, &terms.into_iter().take(MAX_SHARES).collect());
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
        let shares =
            terms.into_iter().map(|(partner, zone, storage, is_loan)| Share { partner, zone, storage, is_loan });
        cx.emit(Effect::Rear(ToRear::SharesUpdated(shares.collect())));
    }
}
