//! The provider's side: offers flavours, grants capacity, and frees it again.
//!
//! ```text
//! Contract ── Reserve ──► taken, Granted ── Bind ──► has a contract ── Close ──► Released ── Clear ──► V. Fabric
//!                │                                                                              │
//!                └──► Denied             without a contract, Close frees it at once     Freed ◄── Cleared
//! ```

use kernel::{
    AllocationId, ContractId, FlavourId, Resources, Ticket,
    planted::{self, Bug},
};
use manager_messages::{Customer, Keep, LeftData, ToContract, ToVfabric};
use rear_proto::{Code, Refusal, Trace, story::Action};

use super::Manager;
use crate::{
    allocation::{Allocation, Expiry, Role, Status},
    capacity::{Consumer, report_step},
    messages::{CommandResponse, Context, Effect},
    offer::Offer,
};

impl Manager {
    pub(crate) fn offer_for_operator(&mut self, cx: &mut Context<'_>, ticket: Ticket, offer: Offer) {
        let result = self.check_offer(&offer).map(|()| CommandResponse::Offered(self.capacity.offer(cx, offer, true)));
        cx.emit(Effect::Respond { ticket, result });
    }

    fn check_offer(&self, offer: &Offer) -> Result<(), Refusal> {
        offer.check().map_err(|wrong| Refusal::new(Code::Malformed, wrong.to_string()))?;
        self.capacity.check_for_others(offer)?;
        let Some(shortage) = self.capacity.gpu_shortage(offer) else { return Ok(()) };
        Err(Refusal::new(Code::Malformed, format!("offer '{}' {shortage}: {}", offer.name, shortage.remedy())))
    }

    pub(crate) fn withdraw_for_operator(&mut self, cx: &mut Context<'_>, ticket: Ticket, flavour: FlavourId) {
        let result = if self.capacity.withdraw(cx, &flavour) {
            Ok(CommandResponse::Withdrawn)
        } else {
            Err(Refusal::new(Code::NotFound, format!("offer {flavour} is not available from this node")))
        };
        cx.emit(Effect::Respond { ticket, result });
    }

    pub(crate) fn reserve(
        &mut self,
        cx: &mut Context<'_>,
        allocation: AllocationId,
        flavour: FlavourId,
        partition: Resources,
        consumer: Consumer<'_>,
        trace: Trace,
    ) {
        if let Consumer::Remote { customer: Customer::Partner(share), .. } = consumer {
            // Behind a supernode, an order may be the first news of a changed limit.
            self.capacity.apply_shares(cx, std::slice::from_ref(share));
        }
        let admitted = self.check_evictions(cx.now, allocation, &partition, consumer);
        match admitted.and_then(|()| self.capacity.take(cx, allocation, flavour, partition, consumer, trace)) {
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

    pub(crate) fn bind(&mut self, cx: &mut Context<'_>, id: AllocationId, contract: ContractId) {
        let Some(allocation) = self.capacity.allocation(&id).cloned() else { return };
        let (buyer, seller) = match allocation.role {
            Role::Node { buyer, .. } => (buyer, None),
            Role::Forwarding { buyer, seller } => (buyer, Some(seller)),
            Role::VirtualNode { .. } | Role::Local { .. } | Role::Found { .. } => return,
        };
        self.unconfirmed.remove(&id);
        if allocation.contract == Some(contract) || allocation.status == Status::Released {
            return;
        }
        for peer in std::iter::once(buyer).chain(seller) {
            self.ratings.note_contract(cx, peer);
        }
        self.capacity.put(cx, Allocation { contract: Some(contract), ..allocation });
    }

    /// Ends an allocation of type Node or Forwarding. If it may have workloads, those are removed first.
    pub(crate) fn close(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        let Some(allocation) = self.capacity.allocation(&id) else {
            // It was freed before: repeat the response.
            cx.emit(Effect::Contract(ToContract::Freed { allocation: id }));
            return;
        };
        match allocation.role {
            Role::VirtualNode { .. } | Role::Local { .. } | Role::Found { .. } => {}
            Role::Node { .. } if matches!(allocation.status, Status::Released | Status::Kept) => {}
            Role::Node { .. }
                if (allocation.contract.is_some() || allocation.kept.is_some()) && !planted::is(Bug::FreeEarly) =>
            {
                // No reason for the end removes data: the buyer may be a relay, and customers undeploy through their channels.
                self.release_allocation(cx, id, Keep::All);
            }
            Role::Node { .. } | Role::Forwarding { .. } => self.freed(cx, id),
        }
    }

    /// Frees a released allocation after its workloads are gone. If it was not released, the Virtual Fabric removed
    /// them for reasons of its own, and will report again after `Clear`.
    pub(crate) fn cleared(&mut self, cx: &mut Context<'_>, id: AllocationId, left: Option<LeftData>) {
        let Some(allocation) = self.capacity.allocation(&id).filter(|a| a.status == Status::Released) else { return };
        let is_local = match allocation.role {
            Role::Local { .. } => true,
            Role::Node { .. } | Role::Found { .. } => false,
            Role::VirtualNode { .. } | Role::Forwarding { .. } => return,
        };
        match left {
            // This report is older than the order to delete, and another follows.
            Some(_) if allocation.custody.deletion.is_some() => return,
            Some(left) => self.keep_data(cx, id, left),
            None => drop(self.capacity.free(cx, &id)),
        }
        if is_local {
            self.local_freed(cx, id);
            self.report_evicted(cx, id);
        } else {
            self.report_freed(cx, id);
        }
    }

    /// Frees an allocation of type Node or Forwarding, and reports that.
    pub(crate) fn freed(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        self.unconfirmed.remove(&id);
        self.capacity.free(cx, &id);
        self.report_freed(cx, id);
    }

    /// Reports that the capacity of an allocation is free.
    pub(crate) fn report_freed(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        cx.emit(Effect::Contract(ToContract::Freed { allocation: id }));
        self.report_evicted(cx, id);
    }

    /// Answers the operators' commands to end this allocation.
    fn report_evicted(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        for ticket in self.evicting.remove(&id).unwrap_or_default() {
            cx.emit(Effect::Respond { ticket, result: Ok(CommandResponse::Released) });
        }
    }

    /// Records that a buyer has opened its peering, and responds each time, since a buyer may open it again.
    pub(crate) fn peered_as_provider(&mut self, cx: &mut Context<'_>, id: AllocationId, trace: Trace) {
        let provided = self.capacity.allocation(&id).filter(|allocation| matches!(allocation.role, Role::Node { .. }));
        match provided.map(|allocation| allocation.status) {
            Some(Status::Inactive) => {
                // The owner of kept data is back. Without capacity, that doesn't stop the data's time.
                self.capacity.update(cx, &id, |it| {
                    it.kept = it.kept.filter(|kept| it.is_data_only() && kept.expiry != Expiry::Never);
                });
                self.capacity.set_status(&id, Status::Active);
                report_step(cx, trace, Action::ProviderActivated);
            }
            Some(Status::Active) => {}
            Some(Status::Released | Status::Kept) | None => return,
        }
        self.send_bars(cx, id);
        self.capacity.open_budget(id);
        self.capacity.report_budgets(cx);
        let (kept_for, becomes_overdue) = self.terms(&id);
        cx.emit(Effect::Vfabric(ToVfabric::Activated { allocation: id, kept_for, becomes_overdue, trace }));
        self.send_notice(cx, id);
    }
}
