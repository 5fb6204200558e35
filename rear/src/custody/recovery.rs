//! Takes data into custody again after a start, even if the ledger knows too little about the data: after an upgrade,
//! or after a restore from a backup. When in doubt, the data stays longer.

use kernel::{AllocationId, ContractId, NodeId, Resources, Span, planted::Bug};
use manager_messages::{Borrower, Keep, ToContract};
use rear_proto::data::Deletion;

use super::{Custodian, delete_data};
use crate::{
    allocation::{Allocation, Expiry, KeptData, RetentionTerms, Role, Status},
    capacity::Capacity,
    messages::{Context, Effect},
};

impl Custodian {
    /// Fills in the custody of allocations that an earlier version has stored without one.
    pub(crate) fn complete_sales(
        &self,
        capacity: &mut Capacity,
        identify: impl Fn(NodeId, Option<ContractId>) -> (Borrower, Option<AllocationId>),
    ) {
        let incomplete: Vec<_> = capacity
            .allocations()
            .living()
            .filter(|allocation| allocation.custody.borrower.is_none())
            .cloned()
            .collect();
        for mut allocation in incomplete {
            let (borrower, name) = match allocation.role {
                Role::Node { buyer, .. } => {
                    let (borrower, name) = identify(buyer, allocation.contract);
                    // The name must not be the id of an existing allocation.
                    let unused_name = name.filter(|name| capacity.allocation(name).is_none());
                    (borrower, Some(unused_name.unwrap_or(allocation.id)))
                }
                Role::Local { .. } => (Borrower::Domain, None),
                Role::VirtualNode { .. } | Role::Forwarding { .. } | Role::Found { .. } => continue,
            };

            allocation.custody.borrower = Some(borrower);
            allocation.custody.name = name;
            allocation.custody.kept_for = allocation.kept.map_or(Span::ZERO, |kept| kept.left);
            if allocation.status == Status::Kept {
                // Clear the allocation again, since the response shows whether its owner wants the data.
                allocation.status = Status::Released;
            }
            capacity.restore_allocation(allocation);
        }
    }

    /// Resumes the custody of a stored allocation of this node's capacity.
    pub(crate) fn resume(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, stored: &Allocation) {
        let id = stored.id;
        let is_restored = self.config.restore.is_some_and(|restore| stored.custody.restore != Some(restore));
        capacity.update(cx, &id, |allocation| allocation.apply_retention(RetentionTerms::of(&self.config)));
        if is_restored {
            restart_time(cx, capacity, id);
        }

        // Don't repeat a deletion that comes from a backup: the data may have been in use since the backup was made.
        let deletion = if is_restored { None } else { stored.custody.deletion };
        match (stored.status, deletion) {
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
            found.status = Status::Released;
            found.custody.name = Some(id);
            found.custody.restore = self.config.restore;
            capacity.put(cx, found);
            cx.emit(Effect::Contract(ToContract::DataAt { name: id, allocation: Some(id) }));
        }

        let Some(allocation) = capacity.allocation(&id) else { return };
        if allocation.custody.deletion.is_some() {
            return;
        }

        let kept = Some(KeptData { since: cx.now, left: Span::ZERO, bytes: 0, expiry: Expiry::Never });
        match allocation.status {
            Status::Released | Status::Kept if Bug::DeleteUnknown.is_active() => {
                delete_data(cx, capacity, id, Deletion::Expired);
            }
            Status::Released | Status::Kept => {
                capacity.update(cx, &id, |allocation| allocation.kept = kept);
                self.release(cx, capacity, id, Keep::All);
            }
            // According to the ledger, this sale may never have been used. It would then end without keeping its data.
            Status::Inactive => {
                capacity.unmark_unused(cx, &id);
                capacity.update(cx, &id, |allocation| allocation.kept = kept);
            }
            Status::Active => {}
        }
    }
}

/// Gives kept data its whole retention period again after a restore. The data's owner may have used it since the backup
/// was made, and may still want it.
fn restart_time(cx: &mut Context<'_>, capacity: &mut Capacity, id: AllocationId) {
    capacity.update(cx, &id, |Allocation { kept, custody, .. }| {
        let Some(kept) = kept else { return };
        let expiry = if custody.becomes_overdue { Expiry::Overdue } else { Expiry::Deletion };
        kept.left = kept.left.max(custody.kept_for);
        kept.expiry = kept.expiry.max(expiry);
    });
}
