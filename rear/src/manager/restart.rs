//! Restores the parts from their rows, and gives back the allocations that nobody claims after a start.

use kernel::{AllocationId, ContractId, FlavourId, NodeId, Time, planted::Bug};
use manager_messages::{Borrower, Keep, RemoteData};
use rear_proto::{Code, RecordError, Refusal, Table, message::EndReason, record};

use super::Manager;
use crate::{
    allocation::{Allocation, Role, Status},
    drain::DRAIN_KEY,
    messages::{Context, Effect},
    selling::{EVICTION_PREFIX, is_forwarding},
};

impl Manager {
    /// Restores a stored row.
    ///
    /// # Errors
    /// When the row can't be read.
    pub fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        match table {
            // The evictions and the drain share this table with the lending terms.
            Table::Starts if key.starts_with(EVICTION_PREFIX) => {
                self.seller.evictions_mut().restore(record::decode(table, value)?);
            }
            Table::Starts if key == DRAIN_KEY => self.capacity.restore_drain(record::decode(table, value)?),
            Table::Starts => self.capacity.restore_lending(record::decode(table, value)?),
            Table::Flavours => {
                let id = FlavourId(sized_key(table, key)?);
                self.capacity.restore_flavour(id, record::decode(table, value)?);
            }
            Table::Allocations => {
                let allocation: Allocation = record::decode(table, value)?;
                self.buyer.virtual_nodes_mut().index(&allocation);
                self.capacity.restore_allocation(allocation);
            }
            Table::Ratings => {
                let peer = NodeId(sized_key(table, key)?);
                self.buyer.ratings_mut().restore(peer, record::decode(table, value)?);
            }
            other => {
                let why = "the table does not belong to REAR".to_owned();
                return Err(RecordError { table: other.name(), why });
            }
        }
        Ok(())
    }

    /// Before the start: fills in the fields that are missing from allocations that an earlier version has stored.
    /// Given a buyer and its contract, `identify` returns the borrower and the name of the borrower's data.
    pub fn complete_sales(
        &mut self,
        identify: impl Fn(NodeId, Option<ContractId>) -> (Borrower, Option<AllocationId>),
    ) {
        self.custodian.complete_sales(&mut self.capacity, identify);
    }

    /// Before the start: notes where the data of bought contracts is, for the requests that adopt them.
    pub fn restore_places(&mut self, place: impl Fn(&ContractId) -> Option<RemoteData>) {
        self.buyer.virtual_nodes_mut().restore_places(&self.capacity, place);
    }

    /// Starts the manager: announces own flavours, and reconciles the stored allocations.
    ///
    /// Released allocations are cleared again. All others keep their capacity, and sales become inactive.
    /// Virtual nodes, local uses and relayed allocations have to be claimed within [`crate::Config::settle`].
    pub fn start(&mut self, now: Time, starts: u32, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.buyer.start(now, starts);
        self.capacity.start(cx, starts, &self.config.offers);

        let stored: Vec<Allocation> = self.capacity.allocations().living().cloned().collect();
        for allocation in stored {
            match (&allocation.role, allocation.status) {
                (Role::Node { .. } | Role::Local { .. }, Status::Kept) if Bug::ForgetKept.is_active() => {
                    self.seller.free(cx, &mut self.capacity, allocation.id);
                }
                (Role::VirtualNode { .. }, _) => {
                    self.buyer.virtual_nodes_mut().await_confirmation(allocation.id);
                    self.capacity.set_status(&allocation.id, Status::Inactive);
                }
                (Role::Forwarding { .. }, _) => {
                    self.seller.await_confirmation(allocation.id);
                    self.capacity.set_status(&allocation.id, Status::Inactive);
                }
                (Role::Node { .. }, Status::Active) => {
                    self.capacity.set_status(&allocation.id, Status::Inactive);
                    self.custodian.resume(cx, &mut self.capacity, &allocation);
                }
                (Role::Node { .. } | Role::Local { .. } | Role::Found { .. }, _) => {
                    self.custodian.resume(cx, &mut self.capacity, &allocation)
                }
            }
        }

        self.resume_notices(cx);
        self.seller.enforce_evictions(cx, &self.capacity);
        self.seller.continue_drain(cx, &self.capacity);
    }

    /// After a start: gives back allocations that no contract has confirmed or no intent has claimed.
    pub(super) fn free_unclaimed(&mut self, cx: &mut Context<'_>) {
        let mut unconfirmed = self.buyer.settle(cx);
        unconfirmed.append(&mut self.seller.settle());
        for id in unconfirmed {
            if is_forwarding(&self.capacity, &id) {
                self.seller.free(cx, &mut self.capacity, id);
            } else {
                let refusal = Refusal::new(Code::NotFound, "its contract was not found");
                self.buyer.drop_virtual_node(cx, &mut self.capacity, id, EndReason::Forgotten, &refusal);
            }
        }

        let mut unclaimed = Vec::new();
        for allocation in self.capacity.allocations().living() {
            let has_ended = matches!(allocation.status, Status::Released | Status::Kept);
            if !has_ended && self.buyer.requests().users_of(&allocation.id).is_empty() {
                unclaimed.push((allocation.id, allocation.role.clone()));
            }
        }
        for (id, role) in unclaimed {
            match role {
                Role::VirtualNode { key, origin: Some(_), .. } => {
                    self.buyer.end_order(cx, &mut self.capacity, key, None, EndReason::Released);
                }
                Role::Local { .. } => self.custodian.release(cx, &mut self.capacity, id, Keep::Wanted),
                // These allocations exist without a request. A virtual node without an origin is the operator's.
                Role::VirtualNode { origin: None, .. }
                | Role::Node { .. }
                | Role::Forwarding { .. }
                | Role::Found { .. } => {}
            }
        }
    }
}

/// Returns the key of a row as an array, if the key has the length that its table requires.
fn sized_key<const LENGTH: usize>(table: Table, key: &[u8]) -> Result<[u8; LENGTH], RecordError> {
    key.try_into()
        .map_err(|_| RecordError { table: table.name(), why: format!("unexpected key length of {} bytes", key.len()) })
}
