//! The labels of partners' data. When a loan moves to a new key, they lead that key's orders to the data of the old one.
//!
//! The new key has none of the old channel keys, by which orders usually find their data. But its replicas have the same names,
//! and so the same labels. Data passes to it once: afterwards it holds the label, and a new application starts empty as usual.
//! From then on the old channel key leads to nothing, by whichever path its orders arrive.

use std::collections::BTreeMap;

use kernel::{AllocationId, DomainKey, Key, Time};
use rear_proto::{Record, RecordError, Row, Table, record::decode};
use serde::{Deserialize, Serialize};

use crate::record::LABEL_PREFIX;

/// The label of an allocation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Label {
    label: Key,
    /// The partner of the latest order, and the name by which that order's channel key finds data.
    buyer: (DomainKey, AllocationId),
    /// Once the data has passed to a new key: the only name that leads to it.
    only_for: Option<AllocationId>,
    /// The partner that has last used the allocation, and when it began to. An order that lapses doesn't count.
    holder: Option<(DomainKey, Time)>,
}

impl Record for Label {}

#[derive(Debug, Default)]
pub(crate) struct Labels {
    by_allocation: BTreeMap<AllocationId, Label>,
    /// At a supernode: the key that stands for a partner in labels, unless that is its own.
    pub(crate) lineages: BTreeMap<DomainKey, DomainKey>,
}

impl Labels {
    /// Returns the label in a partner's order in a form that only the keys of the same loan share.
    pub(crate) fn scoped(&self, partner: &DomainKey, label: &Key) -> Key {
        let lineage = self.lineages.get(partner).unwrap_or(partner);
        Key::derive("scoped data label 1", &[lineage.as_bytes(), label.as_bytes()])
    }

    /// Returns the allocation that a partner takes over: the last one used with this label, if an earlier key has used it.
    pub(crate) fn inherited(&self, partner: &DomainKey, label: &Key) -> Option<AllocationId> {
        let used = self.by_allocation.iter().filter(|(_, it)| it.label == *label);
        let (id, (holder, _)) =
            used.filter_map(|(id, it)| Some((id, it.holder?))).max_by_key(|(_, (_, since))| *since)?;
        (holder != *partner).then_some(*id)
    }

    /// Returns whether an allocation has passed to another key than the one whose orders have this name.
    pub(crate) fn is_lost_to(&self, id: &AllocationId, name: AllocationId) -> bool {
        self.by_allocation.get(id).and_then(|it| it.only_for).is_some_and(|only| only != name)
    }

    /// Notes a partner's order for an allocation.
    pub(crate) fn ordered(&mut self, id: AllocationId, buyer: (DomainKey, AllocationId), label: Key) -> Option<Row> {
        let known = self.by_allocation.get(&id).copied();
        let new = Label { label, buyer, ..known.unwrap_or(Label { label, buyer, only_for: None, holder: None }) };
        (known != Some(new)).then(|| self.put(id, new))
    }

    /// Notes that an order with this name has begun to use an allocation.
    pub(crate) fn used(&mut self, id: AllocationId, name: AllocationId, now: Time) -> Option<Row> {
        let known = *self.by_allocation.get(&id).filter(|it| it.buyer.1 == name)?;
        let has_passed = known.holder.is_some_and(|(holder, _)| holder != known.buyer.0);
        let only_for = has_passed.then_some(name).or(known.only_for);
        Some(self.put(id, Label { holder: Some((known.buyer.0, now)), only_for, ..known }))
    }

    /// Forgets an allocation whose data is gone.
    pub(crate) fn remove(&mut self, id: &AllocationId) -> Option<Row> {
        self.by_allocation.remove(id).map(|_| Row::drop(Table::Starts, row_key(id)))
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
        let [current, deleted] = [1, 2].map(|n| AllocationId([n; 16]));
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
        assert!(labels.is_lost_to(&current, current) && !labels.is_lost_to(&current, name));
    }
}
