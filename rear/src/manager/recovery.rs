//! Takes data into custody again after a start, also if the ledger knows too little: after an upgrade, or after a restore from
//! a backup. In doubt, data stays longer.

use kernel::{AllocationId, ContractId, NodeId, Resources, Span, planted::Mutation};
use manager_messages::{Customer, Keep, RemoteData, ToContract};
use rear_proto::data::Deletion;

use super::Manager;
use crate::{
    allocation::{Allocation, Expiry, KeptData, Promise, Role, Status},
    messages::{Context, Effect},
};

impl Manager {
    /// Before the start: completes the allocations that an earlier version has stored. For a buyer and its contract, `identify`
    /// returns the customer and the name of its data.
    pub fn complete_sales(
        &mut self,
        identify: impl Fn(NodeId, Option<ContractId>) -> (Customer, Option<AllocationId>),
    ) {
        let incomplete: Vec<_> = self.living().filter(|it| it.custody.customer.is_none()).cloned().collect();
        for mut allocation in incomplete {
            let (customer, name) = match allocation.role {
                Role::Node { buyer, .. } => {
                    let (customer, name) = identify(buyer, allocation.contract);
                    let unused = name.filter(|name| self.capacity.allocation(name).is_none());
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
            self.capacity.restore_allocation(allocation);
        }
    }

    /// Before the start: notes where the data of bought contracts is, for the requests that adopt them.
    pub fn restore_places(&mut self, place: impl Fn(&ContractId) -> Option<RemoteData>) {
        let for_requests = self.by_contract.iter().filter(|(_, allocation)| self.origin_of(allocation).is_some());
        self.places = for_requests.filter_map(|(contract, _)| Some((*contract, place(contract)?))).collect();
    }

    /// Returns the names by which orders find data here, each with its allocation.
    pub fn data_names(&self) -> impl Iterator<Item = (AllocationId, AllocationId)> {
        self.living().filter_map(|it| Some((it.custody.name?, it.id)))
    }

    /// Resumes the custody of a stored allocation of this node's capacity.
    pub(super) fn resume_custody(&mut self, cx: &mut Context<'_>, stored: &Allocation) {
        let id = stored.id;
        let is_restored = self.config.restore.is_some_and(|restore| stored.custody.restore != Some(restore));
        self.capacity.update(cx, &id, |it| it.promise(Promise::of(&self.config)));
        if is_restored {
            self.restart_time(cx, id);
        }
        match (stored.status, stored.custody.deletion.filter(|_| !is_restored)) {
            (Status::Released, Some(reason)) => self.delete_data(cx, id, reason),
            (Status::Released, None) => self.release_allocation(cx, id, Keep::All),
            (Status::Kept | Status::Inactive | Status::Active, _) => self.plan_step(cx.now, &id),
        }
    }

    /// Gives kept data its whole time again: its owner may have used it since the backup, and may still want it.
    fn restart_time(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        self.capacity.update(cx, &id, |Allocation { kept, custody, .. }| {
            let expiry = if custody.becomes_overdue { Expiry::Overdue } else { Expiry::Deletion };
            *kept =
                kept.map(|it| KeptData { left: it.left.max(custody.kept_for), expiry: it.expiry.max(expiry), ..it });
        });
    }

    /// Keeps data that no stored workload explains, until its owner returns or the administrator deletes it.
    pub(super) fn data_found(&mut self, cx: &mut Context<'_>, id: AllocationId) {
        if self.capacity.allocation(&id).is_none() {
            let has_containers = |id: &_| self.capacity.own(id).is_some_and(|own| own.offer.runs_containers());
            let flavour = self.books().map(|book| book.flavour).find(has_containers);
            let mut found = Allocation::new(id, Role::Found { flavour }, Resources::default());
            (found.status, found.custody.name, found.custody.restore) =
                (Status::Released, Some(id), self.config.restore);
            self.capacity.put(cx, found);
            cx.emit(Effect::Contract(ToContract::DataAt { name: id, allocation: Some(id) }));
        }
        let kept = Some(KeptData { since: cx.now, left: Span::ZERO, bytes: 0, expiry: Expiry::Never });
        let undeleted = self.capacity.allocation(&id).filter(|it| it.custody.deletion.is_none());
        match undeleted.map(|it| it.status) {
            Some(Status::Released | Status::Kept) if Mutation::DeleteUnknown.is_active() => {
                self.delete_data(cx, id, Deletion::Expired);
            }
            Some(Status::Released | Status::Kept) => {
                self.capacity.update(cx, &id, |it| it.kept = kept);
                self.release_allocation(cx, id, Keep::All);
            }
            // The ledger may take it for a sale that was never used, which would end without custody.
            Some(Status::Inactive) => {
                self.capacity.unmark_unused(cx, &id);
                self.capacity.update(cx, &id, |it| it.kept = kept);
            }
            Some(Status::Active) | None => {}
        }
    }
}
