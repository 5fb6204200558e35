//! Takes data into custody again after a start, also if the ledger knows too little: after an upgrade, or after a restore from
//! a backup. In doubt, data stays longer.

use kernel::{AllocationId, ContractId, NodeId, Resources, Span, planted::Mutation};
use manager_messages::{Customer, Keep, ToContract};
use rear_proto::data::Deletion;

use super::{Custodian, delete_data};
use crate::{
    allocation::{Allocation, Expiry, KeptData, Promise, Role, Status},
    capacity::Capacity,
    messages::{Context, Effect},
};

impl Custodian {
    /// Completes the allocations that an earlier version has stored.
    pub(crate) fn complete_sales(
        &self,
        capacity: &mut Capacity,
        identify: impl Fn(NodeId, Option<ContractId>) -> (Customer, Option<AllocationId>),
    ) {
        let incomplete: Vec<_> =
            capacity.allocations().living().filter(|it| it.custody.customer.is_none()).cloned().collect();
        for mut allocation in incomplete {
            let (customer, name) = match allocation.role {
                Role::Node { buyer, .. } => {
                    let (customer, name) = identify(buyer, allocation.contract);
                    let unused = name.filter(|name| capacity.allocation(name).is_none());
                    (customer, unused.or(Some(allocation.id)))
                }
                Role::Local { .. } => (Customer::Domain, None),
                Role::VirtualNode { .. } | Role::Forwarding { .. } | Role::Found { .. } => continue,
            };
            // Behind a supernode, a free sale may be a loan.
            allocation.custody.becomes_overdue =
                customer == Customer::Foreign && allocation.is_free() && self.config.becomes_overdue();
            (allocation.custody.customer, allocation.custody.name) = (Some(customer), name);
            allocation.custody.kept_for = allocation.kept.map_or(Span::ZERO, |kept| kept.left);
            if allocation.status == Status::Kept {
                // Clearing it again shows whether its owner wants the data.
                allocation.status = Status::Released;
            }
            capacity.restore_allocation(allocation);
        }
    }

    /// Resumes the custody of a stored allocation of this node's capacity.
    pub(crate) fn resume(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, stored: &Allocation) {
        let id = stored.id;
        let is_restored = self.config.restore.is_some_and(|restore| stored.custody.restore != Some(restore));
        capacity.update(cx, &id, |it| it.promise(Promise::of(&self.config)));
        if is_restored {
            restart_time(cx, capacity, id);
        }
        match (stored.status, stored.custody.deletion.filter(|_| !is_restored)) {
            (Status::Released, Some(reason)) => delete_data(cx, capacity, id, reason),
            (Status::Released, None) => self.release(cx, capacity, id, Keep::All),
            (Status::Kept | Status::Inactive | Status::Active, _) => self.plan_step(capacity, cx.now, &id),
        }
    }

    /// Keeps data that no stored workload explains, until its owner returns or the administrator deletes it.
    pub(crate) fn data_found(&self, cx: &mut Context<'_>, capacity: &mut Capacity, id: AllocationId) {
        if capacity.allocation(&id).is_none() {
            let flavour = capacity.offers().listed().find(|(_, offer)| offer.runs_containers()).map(|(id, _)| id);
            let mut found = Allocation::new(id, Role::Found { flavour }, Resources::default());
            (found.status, found.custody.name, found.custody.restore) =
                (Status::Released, Some(id), self.config.restore);
            capacity.put(cx, found);
            cx.emit(Effect::Contract(ToContract::DataAt { name: id, allocation: Some(id) }));
        }
        let kept = Some(KeptData { since: cx.now, left: Span::ZERO, bytes: 0, expiry: Expiry::Never });
        let undeleted = capacity.allocation(&id).filter(|it| it.custody.deletion.is_none());
        match undeleted.map(|it| it.status) {
            Some(Status::Released | Status::Kept) if Mutation::DeleteUnknown.is_active() => {
                delete_data(cx, capacity, id, Deletion::Expired);
            }
            Some(Status::Released | Status::Kept) => {
                capacity.update(cx, &id, |it| it.kept = kept);
                self.release(cx, capacity, id, Keep::All);
            }
            // The ledger may take it for a sale that was never used, which would end without custody.
            Some(Status::Inactive) => {
                capacity.unmark_unused(cx, &id);
                capacity.update(cx, &id, |it| it.kept = kept);
            }
            Some(Status::Active) | None => {}
        }
    }
}

/// Gives kept data its whole time again: its owner may have used it since the backup, and may still want it.
fn restart_time(cx: &mut Context<'_>, capacity: &mut Capacity, id: AllocationId) {
    capacity.update(cx, &id, |Allocation { kept, custody, .. }| {
        let expiry = if custody.becomes_overdue { Expiry::Overdue } else { Expiry::Deletion };
        *kept = kept.map(|it| KeptData { left: it.left.max(custody.kept_for), expiry: it.expiry.max(expiry), ..it });
    });
}
