//! The allocations that this node sells or relays, from the order to the end.
//!
//! ```text
//! Contract ── Reserve ──► taken, Granted ── Bind ──► has a contract ── Close ──► Released ── Clear ──► V. Fabric
//!                │                                                                              │
//!                └──► Denied             without a contract, Close frees it at once     Freed ◄── Cleared
//! ```
//! A relayed allocation takes no capacity:
//! ```text
//! Contract ── Forward ──► Inactive ── Bind ──► has a contract ── Forwarding ──► Active ── Close ──► freed at once
//!                            ▲                                                    │
//!                            └───────────────────── a restart ────────────────────┘  dropped, unless confirmed by
//!                                                                                    Contract within `Config::settle`
//! ```

mod ending;
mod eviction;
mod evictions;
mod gpu_faults;

use std::collections::{BTreeMap, BTreeSet};

use kernel::{AllocationId, ContractId, FlavourId, NodeId, Resources, Ticket, planted::Bug};
use manager_messages::{Borrower, Keep, ToContract, ToVfabric};
use rear_proto::{Trace, story::Action};

use self::evictions::Evictions;
use crate::{
    allocation::{Allocation, Expiry, Role, Status},
    capacity::{Capacity, Taker, report_step},
    custody::{self, Custodian},
    messages::{CommandResponse, Context, Effect},
    rating::Ratings,
};

pub use self::eviction::{EVICTION_PREFIX, Eviction};
pub(crate) use self::{
    ending::{is_in_use, send_notice},
    gpu_faults::GpuFaults,
};

#[derive(Debug, Default)]
pub(crate) struct Seller {
    /// The allocations that this node is ending, with the tickets of the operators that wait for their capacity.
    ending: BTreeMap<AllocationId, Vec<Ticket>>,
    /// After a start: relayed allocations that no contract has confirmed yet.
    unconfirmed: BTreeSet<AllocationId>,
    evictions: Evictions,
}

impl Seller {
    pub(crate) fn evictions(&self) -> &Evictions {
        &self.evictions
    }

    pub(crate) fn evictions_mut(&mut self) -> &mut Evictions {
        &mut self.evictions
    }

    /// Handles another node's RESERVE_FLAVOUR: takes the capacity, and tells Contract whether the order is granted.
    #[expect(clippy::too_many_arguments, reason = "they are the fields of one message")]
    pub(crate) fn reserve(
        &self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        allocation: AllocationId,
        flavour: FlavourId,
        partition: Resources,
        taker: Taker<'_>,
        trace: Trace,
    ) {
        if let Taker::Remote { borrower: Borrower::Partner(share), .. } = taker {
            // If this node sells through a supernode, an order may be the first that it hears of a partner's new limit.
            capacity.apply_shares(cx, std::slice::from_ref(share));
        }

        let admitted = self.evictions.check(capacity, cx.now, allocation, &partition, taker);
        match admitted.and_then(|()| capacity.take(cx, allocation, flavour, partition, taker, trace)) {
            Ok(grant) => {
                if !grant.repeated {
                    report_step(cx, trace, Action::ReservedAtSeller);
                }
                cx.emit(Effect::Contract(ToContract::Granted {
                    allocation,
                    price: grant.price,
                    epoch: grant.epoch,
                    notice: grant.notice,
                }));
            }
            Err(refusal) => cx.emit(Effect::Contract(ToContract::Denied { allocation, refusal })),
        }
    }

    /// Creates the allocation for an order that this node relays. After a start, confirms the stored allocation
    /// instead.
    pub(crate) fn forward(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        id: AllocationId,
        buyer: NodeId,
        seller: NodeId,
        resources: Resources,
    ) {
        self.unconfirmed.remove(&id);
        if capacity.allocation(&id).is_none() {
            capacity.put(cx, Allocation::new(id, Role::Forwarding { buyer, seller }, resources));
        }
    }

    /// Records that a relayed contract is in use.
    pub(crate) fn forwarding(&mut self, capacity: &mut Capacity, id: AllocationId) {
        if is_forwarding(capacity, &id) {
            self.unconfirmed.remove(&id);
            capacity.set_status(&id, Status::Active);
        }
    }

    /// Records the contract of a sold or relayed allocation, and counts the contract in the other parties' ratings.
    pub(crate) fn bind(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        ratings: &mut Ratings,
        id: AllocationId,
        contract: ContractId,
    ) {
        let Some(allocation) = capacity.allocation(&id).cloned() else { return };
        let (buyer, seller) = match allocation.role {
            Role::Node { buyer, .. } => (buyer, None),
            Role::Forwarding { buyer, seller } => (buyer, Some(seller)),
            Role::VirtualNode { .. } | Role::Local { .. } | Role::Found { .. } => return,
        };
        self.unconfirmed.remove(&id);

        let is_repeat = allocation.contract == Some(contract);
        if is_repeat || allocation.status == Status::Released {
            return;
        }

        ratings.note_contract(cx, buyer);
        if let Some(seller) = seller {
            ratings.note_contract(cx, seller);
        }
        capacity.put(cx, Allocation { contract: Some(contract), ..allocation });
    }

    /// Records that a buyer has opened its peering. Responds each time, since a buyer may open the peering again.
    pub(crate) fn peered(&self, cx: &mut Context<'_>, capacity: &mut Capacity, id: AllocationId, trace: Trace) {
        let Some(&Allocation { role: Role::Node { .. }, status, .. }) = capacity.allocation(&id) else { return };
        match status {
            Status::Inactive => {
                // If there is kept data, its owner is back, which ends the retention period. A sale without capacity is
                // only a visit, and lets the period go on.
                capacity.update(cx, &id, |sale| {
                    sale.awaits_upgrade = false;
                    let has_period = sale.kept.is_some_and(|kept| kept.expiry != Expiry::Never);
                    let period_goes_on = has_period && sale.is_data_only();
                    if !period_goes_on {
                        sale.kept = None;
                    }
                });
                capacity.set_status(&id, Status::Active);
                report_step(cx, trace, Action::ProviderActivated);
            }
            Status::Active => {}
            Status::Released | Status::Kept => return,
        }

        self.evictions.send_bars(cx, capacity, id);
        capacity.open_budget(cx, id);
        let (kept_for, becomes_overdue) = custody::terms(capacity, &id);
        cx.emit(Effect::Vfabric(ToVfabric::Activated { allocation: id, kept_for, becomes_overdue, trace }));
        send_notice(cx, capacity, id);
    }

    /// Ends an allocation of type Node or Forwarding. If it may have workloads, those are removed first.
    pub(crate) fn close(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        custodian: &Custodian,
        id: AllocationId,
    ) {
        let Some(allocation) = capacity.allocation(&id) else {
            // The allocation was freed before, so repeat the response.
            cx.emit(Effect::Contract(ToContract::Freed { allocation: id }));
            return;
        };

        // A hold has never had a workload, but there may be data if the hold returns to a kept allocation.
        let needs_clearing = allocation.contract.is_some() || allocation.kept.is_some();
        match allocation.role {
            Role::VirtualNode { .. } | Role::Local { .. } | Role::Found { .. } => {}
            Role::Node { .. } if matches!(allocation.status, Status::Released | Status::Kept) => {}
            Role::Node { .. } if needs_clearing && !Bug::FreeEarly.is_active() => {
                // The data stays, whatever the reason for the end. The buyer may only be a relay, and a borrower that
                // wants its data deleted undeploys the workload through its own channel.
                custodian.release(cx, capacity, id, Keep::All);
            }
            Role::Node { .. } | Role::Forwarding { .. } => self.free(cx, capacity, id),
        }
    }

    /// Frees an allocation of type Node or Forwarding, and tells Contract and any operator who is waiting.
    pub(crate) fn free(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, id: AllocationId) {
        self.unconfirmed.remove(&id);
        capacity.free(cx, &id);
        cx.emit(Effect::Contract(ToContract::Freed { allocation: id }));
        self.report_evicted(cx, id);
    }

    /// Answers the operators' commands to end this allocation.
    pub(crate) fn report_evicted(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        for ticket in self.ending.remove(&id).unwrap_or_default() {
            cx.emit(Effect::Respond { ticket, result: Ok(CommandResponse::Released) });
        }
    }

    pub(crate) fn await_confirmation(&mut self, id: AllocationId) {
        self.unconfirmed.insert(id);
    }

    /// Stops waiting after a start, and returns the relayed allocations that no contract has confirmed.
    pub(crate) fn settle(&mut self) -> BTreeSet<AllocationId> {
        std::mem::take(&mut self.unconfirmed)
    }
}

/// Returns whether an allocation is of type Forwarding.
pub(crate) fn is_forwarding(capacity: &Capacity, id: &AllocationId) -> bool {
    capacity.allocation(id).is_some_and(|allocation| matches!(allocation.role, Role::Forwarding { .. }))
}
