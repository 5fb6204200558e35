//! Follows a contract after it has been signed: its activation, KEEPALIVEs and renewals, and its removal from the
//! ledger.

use std::collections::BTreeSet;

use kernel::{ContractId, OutgoingRequestId, Time, planted::Bug};
use manager_messages::{Share, ToRear};
use rear_proto::{
    Code, Refusal, Response, Row,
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
    /// Marks a contract as active when its peering opens. At a relay, the joined contract becomes active too.
    pub(super) fn activated(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let Some(entry) = self.contracts.live_mut(&id) else { return };
        self.agenda.expiries.cancel(&Expiry::Activation(id));
        // This also ends the recursion between a relay's two contracts.
        if entry.active {
            return;
        }

        let first_activation = entry.activate();
        let name = entry.name();
        let pairing = entry.record.pairing;
        let side = entry.record.side;
        if let Some(row) = first_activation {
            cx.emit(Effect::Keep(row));
            self.seller.note_first_use(cx, entry);
            self.usage.meter_contract(cx, &self.me, &self.contracts, id);
        }

        self.seller.note_use(cx, &mut self.agenda, &name);
        self.contracts.plan_renewal(cx.now, &self.me, &mut self.agenda, id);
        cx.emit(Effect::Changed { contract: id });

        if let Some(pairing) = pairing {
            if side == Side::Provider {
                cx.emit(Effect::Rear(ToRear::Forwarding { allocation: forwarding(&name) }));
            }
            self.activated(cx, pairing.other);
        }
    }

    /// Closes a contract whose peering did not open in time, either for the first time or after this node restarted.
    pub(super) fn activation_expired(&mut self, cx: &mut Context<'_>, id: ContractId) {
        let was_active = self.contracts.get(&id).is_some_and(|entry| entry.record.was_active);
        let reason = if was_active { EndReason::Lost } else { EndReason::NotActivated };
        self.close_contract(cx, id, reason, Notify::Yes);
    }

    /// Handles KEEPALIVE: renews the lease of each named contract that is live here, and lists the others as dead.
    pub(super) fn handle_keepalive(
        &mut self,
        cx: &mut Context<'_>,
        Incoming { from, caller, .. }: Incoming,
        keepalive: &Keepalive,
    ) -> Response {
        pass_on_shares(cx, &caller, keepalive);

        // While an order to the sender is pending, an unknown id may be that order's contract, whose response is still
        // on its way. Such an id is neither live nor dead.
        let has_pending_order = self.buyer.orders().has_pending_to(&from);
        let mut live = Vec::new();
        let mut dead = Vec::new();
        for id in &keepalive.contracts {
            if self.contracts.is_shared_with(&from, id) {
                live.push(*id);
            } else if !has_pending_order || self.contracts.get(id).is_some() {
                dead.push(*id);
            }
        }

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
            if dead.contains(id) && !Bug::IgnoreDead.is_active() {
                self.close_contract(cx, *id, EndReason::Forgotten, Notify::No);
            } else {
                // The response only proves that the other party was alive at some time after the request was sent.
                self.renew_lease(cx, *id, sent);
            }
        }
    }

    /// Renews a lease from `last_seen`, the last time when the other party was certainly alive.
    fn renew_lease(&mut self, cx: &mut Context<'_>, id: ContractId, last_seen: Time) {
        let is_active_again = self.contracts.renew_lease(&self.me, &mut self.agenda, id, last_seen);
        if is_active_again {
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
            self.contracts.handle_renew_response(cx, &self.me, &mut self.agenda, id, request_id, answer);
            return;
        }

        // This node is a relay, and has forwarded its requester's RENEW.
        let Ok(Response::Renewed(renewal)) = answer else {
            self.renewals.handle_refusal(cx, id, request_id, answer);
            return;
        };
        let result = self.renewals.renew_both(cx, &self.me, &mut self.agenda, &mut self.contracts, id, &renewal);
        if let Err(refusal) = result {
            self.renewals.fail(cx, &id, refusal);
        }
    }

    /// Drops the contracts that ended without ever being active, once the ledger has kept them for long enough.
    pub(super) fn drop_unused(&mut self, cx: &mut Context<'_>) {
        let (dropped, rows) = self.retention.drop_due(cx.now, &self.me.config);
        for id in &dropped {
            self.contracts.forget_ended(id);
        }
        cx.emit_all(rows.into_iter().map(Effect::Keep));
    }

    /// Forgets the contracts of an archive that is safely stored, given the archive's signed manifest. Returns the rows
    /// to store.
    ///
    /// # Errors
    /// If this node has not signed the manifest, or one of the archive's contracts is live.
    pub fn remove_archived(&mut self, manifest: &[u8]) -> Result<Vec<Row>, Refusal> {
        let removal = Removal::of(manifest, &self.me.id).map_err(|error| archive_rejected(&error))?;
        if let Some(id) = removal.contracts().find(|id| self.contracts.live(id).is_some()) {
            return Err(archive_rejected(&format_args!("contract {id} has not ended")));
        }

        for id in removal.contracts() {
            self.contracts.forget_ended(id);
            self.retention.forget(id);
        }
        Ok(removal.rows())
    }
}

/// Gives REAR the partners' storage and CPU limits (their *shares*) that a KEEPALIVE carries.
fn pass_on_shares(cx: &mut Context<'_>, caller: &Caller, keepalive: &Keepalive) {
    // Only the domain's own supernodes may state these limits.
    if matches!(caller, Caller::Member(Role::Supernode)) && !keepalive.shares.is_empty() {
        let shares = keepalive.shares.iter().cloned().map(Share::from).collect();
        cx.emit(Effect::Rear(ToRear::SharesUpdated(shares)));
    }
}

fn archive_rejected(why: &dyn std::fmt::Display) -> Refusal {
    Refusal::new(Code::Malformed, format!("the archive was rejected: {why}"))
}
