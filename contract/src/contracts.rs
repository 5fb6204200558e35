//! All contracts of a node, bought and sold: the live ones, which are also indexed by their other party, and the most
//! recently ended ones.
//!
//! | file | contents |
//! |---|---|
//! | `entry.rs`, `entry/` | a single contract |
//! | `lifetime.rs` | the start and the end of a contract, with its timers |
//! | `keepalive.rs` | leases, and the KEEPALIVEs that renew them |
//! | `renew.rs` | renewals of the term |

mod entry;
mod keepalive;
mod lifetime;
mod renew;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use self::entry::ContractEntry;
use kernel::{ClockCorrection, ContractId, NodeId, Rebase as _, Rng, Span, Time, planted::Bug};
use manager_messages::Share;
use rear_proto::{Renewal, Row, Signed, flavour::Party, local::Side};

/// The contracts of a node.
#[derive(Debug)]
pub(crate) struct Contracts {
    by_id: BTreeMap<ContractId, ContractEntry>,
    /// Ended contracts, by the time of their end.
    ended: BTreeSet<(Time, ContractId)>,
    /// Live contracts, by their other party.
    shared: BTreeMap<NodeId, BTreeSet<ContractId>>,
    /// After a restart: renewals that were read before their contracts.
    early_renewals: BTreeMap<ContractId, BTreeMap<u32, Signed<Renewal>>>,
    /// At a supernode: the partners' current storage and CPU limits, which KEEPALIVEs repeat to the members.
    shares: Vec<Share>,
    rng: Rng,
}

impl Contracts {
    pub(crate) const fn new(rng: Rng) -> Self {
        Self {
            by_id: BTreeMap::new(),
            ended: BTreeSet::new(),
            shared: BTreeMap::new(),
            early_renewals: BTreeMap::new(),
            shares: Vec::new(),
            rng,
        }
    }

    // -- by their id -----------------------------------------------------------------------------------
    pub(crate) fn get(&self, id: &ContractId) -> Option<&ContractEntry> {
        self.by_id.get(id)
    }

    fn get_mut(&mut self, id: &ContractId) -> Option<&mut ContractEntry> {
        self.by_id.get_mut(id)
    }

    /// Returns a contract that has not ended.
    pub(crate) fn live(&self, id: &ContractId) -> Option<&ContractEntry> {
        self.get(id).filter(|entry| entry.is_live())
    }

    /// Returns a contract that has not ended, for changes.
    pub(crate) fn live_mut(&mut self, id: &ContractId) -> Option<&mut ContractEntry> {
        self.get_mut(id).filter(|entry| entry.is_live())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &ContractEntry> {
        self.by_id.values()
    }

    /// Finds a live contract that this node sold to a borrower. Relayed contracts do not count.
    pub(crate) fn sold_to(&self, borrower: &NodeId, id: &ContractId) -> Option<&ContractEntry> {
        let entry = self.live(id)?;
        let is_own_capacity = entry.record.side == Side::Provider && entry.record.pairing.is_none();
        if is_own_capacity && entry.order.buyer == *borrower { Some(entry) } else { None }
    }

    /// Removes a contract after a restart; the caller restarts it and adds it again.
    pub(crate) fn take(&mut self, id: &ContractId) -> Option<ContractEntry> {
        self.by_id.remove(id)
    }

    /// Notes that a contract has ended. At most `most` ended contracts stay in memory; older ones remain only in the
    /// ledger.
    fn add_ended(&mut self, at: Time, id: ContractId, most: usize) {
        self.ended.insert((at, id));
        while self.ended.len() > most {
            let Some((_, oldest)) = self.ended.pop_first() else { break };
            self.by_id.remove(&oldest);
        }
    }

    /// Forgets an ended contract that has left the ledger, so that no later change stores it again.
    pub(crate) fn forget_ended(&mut self, id: &ContractId) {
        if let Some(end) = self.get(id).and_then(|entry| entry.record.end) {
            self.ended.remove(&(end.at, *id));
            self.by_id.remove(id);
        }
    }

    /// Notes that the other party knows of a contract's end; returns the row to store.
    pub(crate) fn end_confirmed(&mut self, id: &ContractId) -> Option<Row> {
        let entry = self.get_mut(id)?;
        entry.record.end.as_mut()?.confirm();
        Some(entry.row())
    }

    // -- by their other party ---------------------------------------------------------------------------

    /// Returns all nodes that share a live contract with this one.
    pub(crate) fn counterparties(&self) -> Vec<NodeId> {
        self.shared.keys().copied().collect()
    }

    /// Returns the live contracts that this node shares with another.
    pub(crate) fn shared_with(&self, node: &NodeId) -> Vec<ContractId> {
        self.shared.get(node).into_iter().flatten().copied().collect()
    }

    /// Returns whether this node shares a live contract with another.
    pub(crate) fn is_shared_with(&self, node: &NodeId, id: &ContractId) -> bool {
        self.shared.get(node).is_some_and(|shared| shared.contains(id))
    }

    /// Returns a node with its last known addresses.
    fn party(&self, node: NodeId) -> Party {
        let entries = self.shared.get(&node).into_iter().flatten().filter_map(|id| self.get(id));
        let addresses = entries.map(|entry| &entry.record.peer.addresses).find(|addresses| !addresses.is_empty());
        Party { node, addresses: addresses.cloned().unwrap_or_default() }
    }

    // -- at a relay -------------------------------------------------------------------------------------

    /// Notes that the other party has confirmed a relayed contract that was active before this relay restarted. Returns
    /// whether the other party of the joined contract has done so too.
    ///
    /// Both contracts then count as active again. A relay has to go by KEEPALIVEs, because it opens no peering itself.
    fn record_reconnect(&mut self, id: &ContractId) -> bool {
        let Some(entry) = self.get_mut(id) else { return false };
        let Some(pairing) = entry.record.pairing else { return false };
        if entry.active || !entry.record.was_active {
            return false;
        }
        entry.reconnected = true;
        self.live(&pairing.other).is_some_and(|other| other.reconnected)
    }

    // -- over a restart ---------------------------------------------------------------------------------

    /// Returns whether a contract that ended at this time stays out of memory, because `most` others ended later.
    pub(crate) fn is_past(&self, ended: Time, id: ContractId, most: usize) -> bool {
        self.ended.len() >= most && self.ended.first().is_none_or(|oldest| (ended, id) < *oldest)
    }

    /// Restores a contract from its row.
    pub(crate) fn restore(&mut self, entry: ContractEntry, most: usize) {
        let id = entry.id;
        let end = entry.record.end;
        self.by_id.insert(id, entry);
        if let Some(end) = end {
            self.add_ended(end.at, id, most);
        }
    }

    /// Restores a renewal from its row. Rows arrive in any order, so the renewal is set aside until [`Self::restored`].
    pub(crate) fn restore_renewal(&mut self, id: ContractId, number: u32, renewal: Signed<Renewal>) {
        self.early_renewals.entry(id).or_default().insert(number, renewal);
    }

    /// Returns the number of a contract's restored renewals. This only works before [`Self::restored`] is called.
    pub(crate) fn restored_renewals(&self, id: &ContractId) -> u32 {
        self.early_renewals.get(id).and_then(BTreeMap::last_key_value).map_or(0, |(number, _)| *number)
    }

    /// Attaches the renewals to their contracts once all contracts are restored; returns the contracts' ids.
    pub(crate) fn restored(&mut self) -> Vec<ContractId> {
        for (id, renewals) in std::mem::take(&mut self.early_renewals) {
            let Some(entry) = self.by_id.get_mut(&id) else { continue };
            for renewal in renewals.into_values() {
                if Bug::ForgetRenewals.is_active() {
                    continue;
                }
                let term = renewal.claimed().map_or(Span::ZERO, |renewal| renewal.term);
                entry.add_renewal(renewal, term);
            }
        }
        self.by_id.keys().copied().collect()
    }

    // -- when the clock is set --------------------------------------------------------------------------

    /// Adjusts all stored times to the new clock; returns the changed rows.
    pub(crate) fn rebase_times(&mut self, set: &ClockCorrection) -> Vec<Row> {
        self.ended.rebase(set);

        let mut rows = Vec::new();
        for entry in self.by_id.values_mut() {
            if set.rebase_changes(&mut entry.record) {
                rows.push(entry.row());
            }
        }
        rows
    }
}
