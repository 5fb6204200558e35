//! Follows a contract after its signing: its activation, KEEPALIVEs and renewals, and its removal from the ledger.

use std::collections::BTreeSet;

use kernel::{
    ContractId, OutgoingRequestId, Time,
    planted::{self, Bug},
};
use manager_messages::{Share, ToRear};
use rear_proto::{
    Code, Refusal, Response, Row,
    extensions::{
        Extended as _,
        keepalive::{CPU_LIMITS, SHARES},
    },
    local::{Caller, Side},
    membership::Role,
    message::{EndReason, Keepalive},
};

use super::Manager;
use crate::{
    agenda::Expiry,
    allocation::forwarding,
    archive::Removal,
    messages::{Context, Effect, Incoming},
    releases::Notify,
};

impl Manager {
    /// Marks a contract as active when its peering opens.
    pub(super) fn activated(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let Some(entry) = self.contracts.live_mut(&id) else { return };
        self.agenda.expiries.cancel(&Expiry::Activation(id));
        if entry.active {
            return;
        }
        let first_activation = entry.activate();
        let (name, link, side) = (entry.name(), entry.record.link, entry.record.side);
        if let Some(row) = first_activation {
            cx.emit(Effect::Keep(row));
            self.seller.note_first_use(cx, entry);
            self.usage.meter_contract(cx, &self.me, &self.contracts, id);
        }

        self.seller.note_use(cx, &mut self.agenda, &name);
        self.contracts.plan_renewal(cx.now, &self.me, &mut self.agenda, id);
        cx.emit(Effect::Changed { contract: id });
        if let Some(link) = link {
            if side == Side::Provider {
                cx.emit(Effect::Rear(ToRear::Forwarding { allocation: forwarding(&name) }));
            }
            self.activated(cx, link.other);
        }
    }

    /// Closes a contract whose peering did not open in time: never, or not again since this node started.
    pub(super) fn activation_expired(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let was_active = self.contracts.get(&id).is_some_and(|entry| entry.record.was_active);
        let reason = if was_active { EndReason::Lost } else { EndReason::NotActivated };
        self.close_contract(cx, id, reason, Notify::Yes);
    }

    /// Handles KEEPALIVE: renews the lease of each live contract, and returns those that are not live here.
    pub(super) fn handle_keepalive(
        &mut self,
        cx: &mut Context<'_>,
        Incoming { from, caller, .. }: Incoming,
        keepalive: &Keepalive,
    ) -> Response {
        pass_on_shares(cx, &caller, keepalive);
        // While an order to that node is pending, an unknown id may be its contract, with the response still on its
        // way.
        let undecided = self.buyer.orders().has_pending_to(&from);
        let (live, rest): (Vec<ContractId>, Vec<ContractId>) =
            keepalive.contracts.iter().partition(|id| self.contracts.is_shared_with(&from, id));
        let dead = rest.into_iter().filter(|id| !undecided || self.contracts.get(id).is_some()).collect();
        for id in live {
            self.renew_lease(cx, id, cx.now);
        }
        Response::Dead(dead)
    }

    /// Handles the response to KEEPALIVE: closes the contracts that it names as dead, and renews the lease of the
    /// others.
    pub(super) fn handle_keepalive_response(
        &mut self,
        cx: &mut Context<'_>,
        sent: Time,
        contracts: &[ContractId],
        answer: Result<Response, Refusal>,
    ) {
        let Ok(Response::Dead(dead)) = answer else { return };
        let dead: BTreeSet<ContractId> = dead.into_iter().collect();
        for id in contracts {
            if dead.contains(id) && !planted::is(Bug::IgnoreDead) {
                self.close_contract(cx, *id, EndReason::Forgotten, Notify::No);
            } else {
                self.renew_lease(cx, *id, sent);
            }
        }
    }

    /// Renews a lease from `last_seen`, the last time when the other party was certainly alive.
    fn renew_lease(&mut self, cx: &mut Context<'_>, id: ContractId, last_seen: Time) {
        if self.contracts.renew_lease(&self.me, &mut self.agenda, id, last_seen) {
            self.activated(cx, id);
        }
    }

    /// Handles the response to RENEW, or the lack of one.
    pub(super) fn handle_renew_response(
        &mut self,
        cx: &mut Context<'_>,
        id: ContractId,
        request_id: OutgoingRequestId,
        answer: Result<Response, Refusal>,
    ) {
        if self.joined_with(&id).is_none() {
            return self.contracts.handle_renew_response(cx, &self.me, &mut self.agenda, id, request_id, answer);
        }
        let Ok(Response::Renewed(renewal)) = answer else {
            return self.renewals.handle_refusal(cx, id, request_id, answer);
        };
        if let Err(refusal) =
            self.renewals.renew_both(cx, &self.me, &mut self.agenda, &mut self.contracts, id, &renewal)
        {
            self.renewals.fail(cx, &id, refusal);
        }
    }

    /// Drops the unused contracts that are due.
    pub(super) fn drop_unused(&mut self, cx: &mut Context<'_>) {
        let (dropped, rows) = self.retention.drop_due(cx.now, &self.me.config);
        dropped.iter().for_each(|id| self.contracts.forget_ended(id));
        cx.emit_all(rows.into_iter().map(Effect::Keep));
    }

    /// Forgets the contracts of an archive that is safely stored, given its signed manifest. Returns the rows to store.
    ///
    /// # Errors
    /// If this node has not signed the manifest, or one of its contracts is live.
    pub fn remove_archived(&mut self, manifest: &[u8]) -> Result<Vec<Row>, Refusal> {
        let refusal =
            |why: &dyn std::fmt::Display| Refusal::new(Code::Malformed, format!("the archive was rejected: {why}"));
        let removal = Removal::of(manifest, &self.me.id).map_err(|error| refusal(&error))?;
        if let Some(id) = removal.contracts().find(|id| self.contracts.live(id).is_some()) {
            return Err(refusal(&format_args!("contract {id} has not ended")));
        }
        for id in removal.contracts() {
            self.contracts.forget_ended(id);
            self.retention.forget(id);
        }
        Ok(removal.rows())
    }
}

/// Gives REAR the terms in a KEEPALIVE. Only the domain's own supernodes may state them.
fn pass_on_shares(cx: &mut Context<'_>, caller: &Caller, keepalive: &Keepalive) {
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
