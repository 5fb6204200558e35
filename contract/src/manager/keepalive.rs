//! KEEPALIVE: each party names its live contracts with the other, and the receiver returns those that are dead. The
//! others get a new lease on both sides.

use std::collections::BTreeSet;

use kernel::{
    ContractId, NodeId, Time,
    planted::{self, Bug},
};
use rear_proto::{
    Extensions, Refusal, Request, Response, Trace,
    limits::MAX_KEEPALIVE,
    message::{EndReason, Keepalive},
};

use super::Manager;
use crate::{
    messages::Context,
    pending_releases::Notify,
    pending_requests::Purpose,
    timers::{Expiry, Task},
};

impl Manager {
    /// Sends a node the list of all live contracts with it.
    pub(crate) fn send_keepalive(&mut self, cx: &mut Context<'_>, node: NodeId) {
        let named = self.contracts.shared_with(&node);
        if named.is_empty() {
            return self.tasks.cancel(&Task::Keepalive(node));
        }
        let (to, every) = (self.contracts.party(node), self.config.keepalive_every());
        for contracts in named.chunks(MAX_KEEPALIVE) {
            let mut keepalive = Keepalive { contracts: contracts.to_vec(), extensions: Extensions::new() };
            self.add_shares(&mut keepalive);
            let purpose = Purpose::Keepalive { sent: cx.now, contracts: contracts.to_vec() };
            let deadline = every.min(self.config.answer_within);
            self.send_request(cx, purpose, to.clone(), Request::Keepalive(keepalive), deadline, Trace::None);
        }
        self.tasks.set(Task::Keepalive(node), cx.now + every);
    }

    /// Handles KEEPALIVE: renews the lease of each live contract, and returns those that are not live here.
    pub(crate) fn handle_keepalive(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        contracts: &[ContractId],
    ) -> Response {
        // While an order to that node is pending, an unknown id may be its contract, with the response still on its
        // way.
        let undecided = self.own_orders.has_pending_to(&from);
        let (live, rest): (Vec<ContractId>, Vec<ContractId>) =
            contracts.iter().partition(|id| self.contracts.is_shared_with(&from, id));
        let dead = rest.into_iter().filter(|id| !undecided || self.contracts.get(id).is_some()).collect();
        for id in live {
            self.renew_lease(cx, id, cx.now);
        }
        Response::Dead(dead)
    }

    /// Handles the response to KEEPALIVE: closes the contracts that it names as dead, and renews the lease of the
    /// others.
    pub(crate) fn handle_keepalive_response(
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

    /// Returns when a contract's other party was certainly alive.
    pub(crate) fn last_seen(&self, id: &ContractId) -> Time {
        let lease = self.contracts.get(id).map_or(self.config.lease, |entry| entry.lease(self.config.lease));
        self.expiries.at(&Expiry::Lease(*id)).map_or_else(Time::default, |until| until - lease)
    }

    /// Renews a lease from `last_seen`, the last time when the other party was certainly alive.
    fn renew_lease(&mut self, cx: &mut Context<'_>, id: ContractId, last_seen: Time) {
        let Some(entry) = self.contracts.get(&id) else { return };
        let (lease, until) = (Expiry::Lease(id), last_seen + entry.lease(self.config.lease));
        if self.expiries.at(&lease).is_some_and(|at| at < until) {
            self.expiries.set(lease, until);
        }
        if self.contracts.record_reconnect(&id) {
            self.activated(cx, id);
        }
    }
}
