//! The labels of partners' data, with which a borrower that has replaced its domain key gets its data back.
//!
//! Orders usually find their data by their channel key. When a loan moves to a new domain key, the borrower has none of
//! the old channel keys. But its replicas have the same names as before, and so the same *labels*, which lead its
//! orders to the data of the old domain key.
//!
//! Data passes to the new domain key only once. Afterwards that key holds the label, so a new application starts empty
//! as usual, and the old channel key leads to nothing, by whichever path its orders arrive.

use std::collections::BTreeMap;

use kernel::{AllocationId, DomainKey, Key, Time};
use rear_proto::{Record, RecordError, Row, Table, record::decode};
use serde::{Deserialize, Serialize};

use crate::record::LABEL_PREFIX;

/// The label of an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Label {
    label: Key,
    /// The partner behind the latest order, and the data name that is derived from that order's channel key.
    buyer: (DomainKey, AllocationId),
    /// Once the data has passed to a new domain key: the only data name that still leads to it.
    only_for: Option<AllocationId>,
    /// The partner that last used the allocation, and when that use began. An order that expires unused doesn't count.
    holder: Option<(DomainKey, Time)>,
}

impl Record for Label {}

#[derive(Debug, Default)]
pub(crate) struct Labels {
    by_allocation: BTreeMap<AllocationId, Label>,
    /// At a supernode: for each partner that has replaced its domain key, the original key, which stands for the
    /// partner in labels.
    pub(crate) lineages: BTreeMap<DomainKey, DomainKey>,
}

impl Labels {
    /// *Scopes* the label in a partner's order: returns it in a form that only the domain keys of the same loan share.
    pub(crate) fn scoped(&self, partner: &DomainKey, label: &Key) -> Key {
        let lineage = self.lineages.get(partner).unwrap_or(partner);
        Key::derive("scoped data label 1", &[lineage.as_bytes(), label.as_bytes()])
    }

    /// Returns the allocation that a partner takes over: the one that was last used with this label, provided that an
    /// earlier domain key used it, and not the partner's current key.
    pub(crate) fn inherited(&self, partner: &DomainKey, label: &Key) -> Option<AllocationId> {
        let (id, (holder, _since)) = self
            .by_allocation
            .iter()
            .filter(|(_, known)| known.label == *label)
            .filter_map(|(id, known)| known.holder.map(|holder| (id, holder)))
            .max_by_key(|(_, (_, since))| *since)?;
        if holder == *partner { None } else { Some(*id) }
    }

    /// Returns whether an allocation has passed to a new domain key, so that orders with this data name can't have it.
    pub(crate) fn is_lost_to(&self, id: &AllocationId, name: AllocationId) -> bool {
        self.by_allocation.get(id).and_then(|known| known.only_for).is_some_and(|only_for| only_for != name)
    }

    /// Notes an order for an allocation. `buyer` is the partner behind the order, and the order's data name.
    ///
    /// Returns the row to store, if anything has changed.
    pub(crate) fn ordered(&mut self, id: AllocationId, buyer: (DomainKey, AllocationId), label: Key) -> Option<Row> {
        let known = self.by_allocation.get(&id).copied();
        let updated = match known {
            Some(known) => Label { label, buyer, ..known },
            None => Label { label, buyer, only_for: None, holder: None },
        };
        if known == Some(updated) {
            return None;
        }
        Some(self.put(id, updated))
    }

    /// Notes that an order with this data name has begun to use an allocation.
    ///
    /// Returns the row to store. `None` if the allocation has no label, or its latest order had another data name.
    pub(crate) fn used(&mut self, id: AllocationId, name: AllocationId, now: Time) -> Option<Row> {
        let known = *self.by_allocation.get(&id)?;
        let (partner, ordered_name) = known.buyer;
        if ordered_name != name {
            return None;
        }

        // If another domain key held the data until now, lock out that key's orders.
        let has_passed = known.holder.is_some_and(|(holder, _)| holder != partner);
        let only_for = if has_passed { Some(name) } else { known.only_for };
        Some(self.put(id, Label { holder: Some((partner, now)), only_for, ..known }))
    }

    /// Forgets an allocation whose data is gone; returns the row that deletes its label, if it had one.
    pub(crate) fn remove(&mut self, id: &AllocationId) -> Option<Row> {
        self.by_allocation.remove(id)?;
        Some(Row::drop(Table::Starts, row_key(id)))
    }

    fn put(&mut self, id: AllocationId, label: Label) -> Row {
        self.by_allocation.insert(id, label);
        Row::put(Table::Starts, row_key(&id), &label)
    }

    pub(crate) fn restore(&mut self, id: AllocationId, value: &[u8]) -> Result<(), RecordError> {
        self.by_allocation.insert(id, decode(Table::Starts, value)?);
        Ok(())
    }
}

fn row_key(id: &AllocationId) -> Vec<u8> {
    [LABEL_PREFIX, id.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: DomainKey = DomainKey([1; 32]);
    const NEW: DomainKey = DomainKey([2; 32]);
    const DB: Key = Key([3; 16]);

    #[test]
    fn the_new_key_takes_over_the_latest_data_once() {
        let mut labels = Labels { lineages: [(NEW, OLD)].into(), ..Labels::default() };
        let label = labels.scoped(&OLD, &DB);
        assert_eq!(labels.scoped(&NEW, &DB), label);
        assert_ne!(labels.scoped(&DomainKey([9; 32]), &DB), label, "another borrower has other labels");
        let current = AllocationId([1; 16]);
        let deleted = AllocationId([2; 16]);
        for (id, at) in [(deleted, 1), (current, 2)] {
            assert_eq!(labels.inherited(&OLD, &label), None, "a new application starts empty");
            labels.ordered(id, (OLD, id), label);
            labels.used(id, id, Time(at));
        }

        assert_eq!(labels.inherited(&NEW, &label), Some(current));
        let name = AllocationId([3; 16]);
        labels.ordered(current, (NEW, name), label);
        labels.used(current, current, Time(3));
        assert_eq!(labels.inherited(&NEW, &label), Some(current), "that order may lapse");
        labels.used(current, name, Time(4));
        assert_eq!(labels.inherited(&NEW, &label), None);
        assert!(labels.is_lost_to(&current, current));
        assert!(!labels.is_lost_to(&current, name));
    }
}
