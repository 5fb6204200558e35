//! The provider's side: offers flavours, grants capacity, and frees it again.
//!
//! ```text
//! Contract ── Reserve ──► taken, Granted ── Bind ──► has a contract ── Close ──► Released ── Clear ──► V. Fabric
//!                │                                                                              │
//!                └──► Denied             without a contract, Close frees it at once     Freed ◄── Cleared
//! ```

use kernel::{
    AllocationId, ContractId, FlavourId, Resources, Ticket, Time,
    planted::{self, Bug},
};
use rear_proto::{
    Code, Refusal, Trace,
    local::{Keep, ToContract, ToVfabric},
    story::Action,
};

use super::Manager;
use crate::{
    allocation::{Allocation, Role, Status},
    capacity::{Consumer, report_step},
    messages::{CommandResponse, Effect},
    offer::Offer,
};

impl Manager {
    pub(crate) fn offer_for_operator(&mut self, ticket: Ticket, offer: Offer, out: &mut Vec<Effect>) {
        let checked = offer.check().map_err(|wrong| Refusal::new(Code::Malformed, wrong.to_string()));
        let checked = checked.and_then(|()| self.capacity.check_for_others(&offer));
        let result = checked.map(|()| CommandResponse::Offered(self.capacity.offer(offer, true, out)));
        out.push(Effect::Respond { ticket, result });
    }

    pub(crate) fn withdraw_for_operator(&mut self, ticket: Ticket, flavour: FlavourId, out: &mut Vec<Effect>) {
        let result = if self.capacity.withdraw(&flavour, out) {
            Ok(CommandResponse::Withdrawn)
        } else {
            Err(Refusal::new(Code::NotFound, format!("flavour {flavour} is not offered here")))
        };
        out.push(Effect::Respond { ticket, result });
    }

    pub(crate) fn reserve(
        &mut self,
        allocation: AllocationId,
        flavour: FlavourId,
        partition: Resources,
        consumer: Consumer,
        trace: Trace,
        out: &mut Vec<Effect>,
    ) {
        match self.capacity.take(allocation, flavour, partition, consumer, trace, out) {
            Ok(grant) => {
                if !grant.repeated {
                    report_step(trace, Action::ReservedAtSeller, out);
                }
                out.push(Effect::Contract(ToContract::Granted { allocation, price: grant.price, epoch: grant.epoch }));
            }
            Err(refusal) => out.push(Effect::Contract(ToContract::Denied { allocation, refusal })),
        }
    }

    pub(crate) fn bind(&mut self, now: Time, id: AllocationId, contract: ContractId, out: &mut Vec<Effect>) {
        let Some(allocation) = self.capacity.allocation(&id).cloned() else { return };
        let (buyer, seller) = match allocation.role {
            Role::Node { buyer, .. } => (buyer, None),
            Role::Forwarding { buyer, seller } => (buyer, Some(seller)),
            Role::VirtualNode { .. } | Role::Local { .. } => return,
        };
        self.unconfirmed.remove(&id);
        if allocation.contract == Some(contract) || allocation.status == Status::Released {
            return;
        }
        for peer in std::iter::once(buyer).chain(seller) {
            self.ratings.note_contract(now, peer, out);
        }
        self.capacity.put(Allocation { contract: Some(contract), ..allocation }, out);
    }

    /// Ends an allocation of type Node or Forwarding. If it may have workloads, those are removed first.
    pub(crate) fn close(&mut self, id: AllocationId, out: &mut Vec<Effect>) {
        let Some(allocation) = self.capacity.allocation(&id) else {
            // It was freed before: repeat the response.
            out.push(Effect::Contract(ToContract::Freed { allocation: id }));
            return;
        };
        match allocation.role {
            Role::VirtualNode { .. } | Role::Local { .. } => {}
            Role::Node { .. } if matches!(allocation.status, Status::Released | Status::Kept) => {}
            Role::Node { .. }
                if (allocation.contract.is_some() || allocation.kept.is_some()) && !planted::is(Bug::FreeEarly) =>
            {
                // No reason for the end removes data: the buyer may be a relay, and customers undeploy through their channels.
                self.release_allocation(id, Keep::All, out);
            }
            Role::Node { .. } | Role::Forwarding { .. } => self.freed(id, out),
        }
    }

    /// Marks an allocation of an own flavour as released, and requests the removal of its workloads, except for the parts that
    /// `keep` names.
    pub(crate) fn release_allocation(&mut self, id: AllocationId, keep: Keep, out: &mut Vec<Effect>) {
        if let Some(allocation) = self.capacity.allocation(&id).cloned() {
            let keeps = self.keeps_data(&allocation) && !planted::is(Bug::DropAtEnd);
            let keep = if keeps { keep } else { Keep::Nothing };
            self.capacity.put(Allocation { status: Status::Released, ..allocation }, out);
            out.push(Effect::Vfabric(ToVfabric::Clear { allocation: id, keep }));
        }
    }

    /// Frees a released allocation after its workloads are gone. If it was not released, the Virtual Fabric removed
    /// them for reasons of its own, and will report again after `Clear`.
    pub(crate) fn cleared(&mut self, now: Time, id: AllocationId, left: Option<u64>, out: &mut Vec<Effect>) {
        let Some(allocation) = self.capacity.allocation(&id).filter(|a| a.status == Status::Released) else { return };
        if let Some(bytes) = left.filter(|_| self.keeps_data(allocation)) {
            return self.keep_data(now, id, bytes, out);
        }
        match allocation.role {
            Role::Node { .. } => self.freed(id, out),
            Role::Local { .. } => {
                self.capacity.free(&id, out);
                self.local_freed(id, out);
                self.report_evicted(id, out);
            }
            Role::VirtualNode { .. } | Role::Forwarding { .. } => {}
        }
    }

    /// Frees an allocation of type Node or Forwarding, and reports that.
    pub(crate) fn freed(&mut self, id: AllocationId, out: &mut Vec<Effect>) {
        self.unconfirmed.remove(&id);
        self.capacity.free(&id, out);
        self.report_freed(id, out);
    }

    /// Reports that the capacity of an allocation is free.
    pub(crate) fn report_freed(&mut self, id: AllocationId, out: &mut Vec<Effect>) {
        out.push(Effect::Contract(ToContract::Freed { allocation: id }));
        self.report_evicted(id, out);
    }

    /// Answers the operators' commands to end this allocation.
    fn report_evicted(&mut self, id: AllocationId, out: &mut Vec<Effect>) {
        for ticket in self.evicting.remove(&id).unwrap_or_default() {
            out.push(Effect::Respond { ticket, result: Ok(CommandResponse::Released) });
        }
    }

    /// Records that a buyer has opened its peering, and responds each time, since a buyer may open it again.
    pub(crate) fn peered_as_provider(&mut self, id: AllocationId, trace: Trace, out: &mut Vec<Effect>) {
        let provided = self.capacity.allocation(&id).filter(|allocation| matches!(allocation.role, Role::Node { .. }));
        match provided.map(|allocation| allocation.status) {
            Some(Status::Inactive) => {
                self.user_returned(id, out);
                self.capacity.set_status(&id, Status::Active);
                report_step(trace, Action::ProviderActivated, out);
                out.push(Effect::Vfabric(ToVfabric::Activated { allocation: id, kept_for: self.kept_for(&id), trace }));
            }
            Some(Status::Active) => {
                out.push(Effect::Vfabric(ToVfabric::Activated { allocation: id, kept_for: self.kept_for(&id), trace }));
            }
            Some(Status::Released | Status::Kept) | None => {}
        }
    }
}
