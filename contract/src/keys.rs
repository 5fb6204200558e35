//! Remembers the keys of closed and refused orders, so that no key is used twice.
//!
//! The keys of granted orders are stored on disk, and their total number is limited. Refusals, and RELEASEs that came
//! before their RESERVE, stay in memory. Those are limited for each buyer, because they cost a buyer nothing.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ClockCorrection, Digest, NodeId, Rebase as _, Time, rebase};
use rear_proto::{Refusal, Row, Table, message::EndReason};

use crate::{
    record::{KeyRecord, OrderName},
    refusals::{key_reused, order_closed},
};

/// The remembered keys.
#[derive(Debug, Default)]
pub(crate) struct Keys {
    entries: BTreeMap<OrderName, Entry>,
    /// All keys, sorted by when to forget them.
    by_end: BTreeSet<(Time, OrderName)>,
    /// The keys that aren't stored on disk, for each buyer, sorted by when to forget them.
    in_memory: BTreeMap<NodeId, BTreeSet<(Time, OrderName)>>,
    /// The keys that are stored on disk, sorted by when to forget them.
    on_disk: BTreeSet<(Time, OrderName)>,
}

#[derive(Debug)]
struct Entry {
    /// The order that used the key; `None` if a RELEASE came first.
    order: Option<Digest>,
    outcome: KeyOutcome,
    /// When to forget the key.
    until: Time,
    /// Whether the key is stored on disk.
    durable: bool,
}

rebase!(Entry: until);

/// What became of the order that used a key. A repeat of the order is refused accordingly.
#[derive(Debug)]
enum KeyOutcome {
    Closed(EndReason),
    Refused(Refusal),
}

impl Keys {
    /// Returns the refusal for an order whose key is remembered, whether the order is a repeat or has other content.
    /// `None` if the key is free.
    pub(crate) fn refusal(&self, now: Time, name: &OrderName, order: &Digest) -> Option<Refusal> {
        let entry = self.entries.get(name).filter(|entry| entry.until > now)?;
        if entry.order.is_some_and(|first| first != *order) {
            return Some(key_reused(name));
        }
        Some(match &entry.outcome {
            KeyOutcome::Closed(reason) => order_closed(name, *reason),
            KeyOutcome::Refused(refusal) => refusal.clone(),
        })
    }

    /// Returns how the order with this key ended, if it has.
    pub(crate) fn closed(&self, now: Time, name: &OrderName) -> Option<EndReason> {
        match self.entries.get(name).filter(|entry| entry.until > now)?.outcome {
            KeyOutcome::Closed(reason) => Some(reason),
            KeyOutcome::Refused(_) => None,
        }
    }

    /// Returns the digest of the order that used a key, if the key is stored on disk.
    pub(crate) fn order(&self, name: &OrderName) -> Option<Digest> {
        self.entries.get(name).filter(|entry| entry.durable)?.order
    }

    /// Stores how an order ended, and forgets the oldest keys if more than `most` are on disk. Returns the rows to
    /// store.
    pub(crate) fn close(
        &mut self,
        name: OrderName,
        order: Digest,
        reason: EndReason,
        until: Time,
        most: usize,
    ) -> Vec<Row> {
        let record = KeyRecord { order, reason, until };
        let mut rows = vec![Row::put(Table::Keys, name.bytes(), &record)];
        self.restore(name, record);

        while self.on_disk.len() > most {
            let Some((_, oldest)) = self.on_disk.first().copied() else { break };
            if let Some(row) = self.forget(&oldest) {
                rows.push(row);
            }
        }
        rows
    }

    /// Restores a key from its row.
    pub(crate) fn restore(&mut self, name: OrderName, record: KeyRecord) {
        let KeyRecord { order, reason, until } = record;
        self.insert(name, Entry { order: Some(order), outcome: KeyOutcome::Closed(reason), until, durable: true });
    }

    /// Remembers in memory that an order was released, for example by a RELEASE that came before its RESERVE.
    pub(crate) fn release(&mut self, name: OrderName, reason: EndReason, until: Time, most: usize) {
        self.insert(name, Entry { order: None, outcome: KeyOutcome::Closed(reason), until, durable: false });
        self.enforce_limit(&name.buyer, most);
    }

    /// Remembers the refusal of an order, in memory.
    pub(crate) fn refuse(&mut self, name: OrderName, order: Digest, refusal: Refusal, until: Time, most: usize) {
        self.insert(name, Entry { order: Some(order), outcome: KeyOutcome::Refused(refusal), until, durable: false });
        self.enforce_limit(&name.buyer, most);
    }

    /// Adjusts all stored times to the new clock; returns the changed rows.
    pub(crate) fn rebase_times(&mut self, set: &ClockCorrection) -> Vec<Row> {
        self.by_end.rebase(set);
        self.in_memory.rebase(set);
        self.on_disk.rebase(set);

        let mut rows = Vec::new();
        for (name, entry) in &mut self.entries {
            let before = entry.until;
            entry.rebase(set);
            if entry.until != before
                && entry.durable
                && let Some(order) = entry.order
                && let KeyOutcome::Closed(reason) = &entry.outcome
            {
                let record = KeyRecord { order, reason: *reason, until: entry.until };
                rows.push(Row::put(Table::Keys, name.bytes(), &record));
            }
        }
        rows
    }

    /// Returns when to forget the next key.
    pub(crate) fn next_end(&self) -> Option<Time> {
        self.by_end.first().map(|(until, _)| *until)
    }

    /// Forgets the keys that are due; returns the rows that delete them.
    pub(crate) fn forget_due(&mut self, now: Time) -> Vec<Row> {
        let mut rows = Vec::new();
        while let Some(&(until, name)) = self.by_end.first()
            && until <= now
        {
            if let Some(row) = self.forget(&name) {
                rows.push(row);
            }
        }
        rows
    }

    fn insert(&mut self, name: OrderName, entry: Entry) {
        // An entry that is only kept in memory never replaces an entry that is stored on disk.
        if self.entries.get(&name).is_some_and(|before| before.durable && !entry.durable) {
            return;
        }
        // Remove the earlier entry from the indices. If it has a row, the new entry's row overwrites that.
        let _ = self.forget(&name);

        let place = (entry.until, name);
        self.by_end.insert(place);
        if entry.durable {
            self.on_disk.insert(place);
        } else {
            self.in_memory.entry(name.buyer).or_default().insert(place);
        }
        self.entries.insert(name, entry);
    }

    /// Forgets a buyer's oldest keys in memory until at most `most` are left.
    fn enforce_limit(&mut self, buyer: &NodeId, most: usize) {
        while let Some(keys) = self.in_memory.get(buyer)
            && keys.len() > most
            && let Some(&(_, oldest)) = keys.first()
        {
            let _ = self.forget(&oldest);
        }
    }

    /// Forgets a key; returns the row that deletes it, if it was stored on disk.
    fn forget(&mut self, name: &OrderName) -> Option<Row> {
        let entry = self.entries.remove(name)?;
        let place = (entry.until, *name);
        self.by_end.remove(&place);
        if entry.durable {
            self.on_disk.remove(&place);
            return Some(Row::drop(Table::Keys, name.bytes()));
        }
        if let Some(keys) = self.in_memory.get_mut(&name.buyer) {
            keys.remove(&place);
            if keys.is_empty() {
                self.in_memory.remove(&name.buyer);
            }
        }
        None
    }
}
