//! Decides when the ledger drops contracts that ended without ever being active. Nobody owes anything for them.
//!
//! They go after a time, and earlier beyond a number. Those that an earlier program has stored count towards no number, and their time
//! counts from this program's first start. One row tells an audit how far the dropping has come.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ClockCorrection, ContractId, NodeId, Rebase as _, Span, Time};
use rear_proto::{Record, Row, Table};
use serde::{Deserialize, Serialize};

use crate::{Config, contract_entry::ContractEntry, record::rows_that_delete};

/// The key of the one row, in the table `starts`.
pub(crate) const KEY: &[u8] = b"unused";

/// Most contracts that one round drops, and the time between two rounds: a round takes milliseconds, and drops more than a node signs
/// until the next.
const ROUND: usize = 8192;
const ROUND_INTERVAL: Span = Span::secs(1);

/// The state of the dropping. It exists from the end of the first unused contract on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RetentionRecord {
    /// The first start of a program that drops contracts, while unused ones from before it are left; otherwise zero.
    upgraded: Time,
    /// The latest start of a dropped contract, as signed; zero if there is none.
    pub(crate) dropped_until: Time,
}

impl Record for RetentionRecord {
    const VERSION: u16 = 1;
}

/// The unused contracts in the ledger, also those that are no longer in memory.
#[derive(Debug, Default)]
pub(crate) struct Retention {
    record: Option<RetentionRecord>,
    entries: BTreeMap<ContractId, Unused>,
    /// Those from before the upgrade.
    inherited: BTreeSet<ContractId>,
    /// All others, by their end; the same for each other party.
    by_end: BTreeSet<(Time, ContractId)>,
    by_peer: BTreeMap<NodeId, BTreeSet<(Time, ContractId)>>,
    /// Parties that may be over their limit.
    crowded: BTreeSet<NodeId>,
    next_round: Time,
}

#[derive(Debug)]
struct Unused {
    ended: Time,
    start: Time,
    peer: NodeId,
    renewals: u32,
    /// At a relay: the contract that it is joined with.
    joined: Option<ContractId>,
}

impl Unused {
    fn of(entry: &ContractEntry, ended: Time) -> Option<Self> {
        let (peer, joined) = (entry.record.peer.node, entry.record.link.map(|link| link.other));
        let renewals = entry.next_renewal() - 1;
        (!entry.record.was_active).then_some(Self { ended, start: entry.start, peer, renewals, joined })
    }
}

impl Retention {
    /// Notes a contract that ends now. Returns the row to store, for the first unused one.
    pub(crate) fn note_end(&mut self, now: Time, entry: &ContractEntry, config: &Config) -> Option<Row> {
        let unused = Unused::of(entry, now)?;
        self.count(entry.id, unused.ended, unused.peer, config);
        self.entries.insert(entry.id, unused);
        self.record.is_none().then(|| self.store(RetentionRecord::default()))
    }

    fn count(&mut self, id: ContractId, ended: Time, peer: NodeId, config: &Config) {
        self.by_end.insert((ended, id));
        let of_peer = self.by_peer.entry(peer).or_default();
        of_peer.insert((ended, id));
        if of_peer.len() > config.max_unused_per_peer {
            self.crowded.insert(peer);
        }
    }

    fn store(&mut self, record: RetentionRecord) -> Row {
        self.record = Some(record);
        Row::put(Table::Starts, KEY, &record)
    }

    /// Returns the time of the next round, if any contract is left.
    pub(crate) fn next_round(&self, config: &Config) -> Option<Time> {
        let is_over = !self.crowded.is_empty() || self.by_end.len() > config.max_unused;
        let inherited = self.record.filter(|_| !self.inherited.is_empty()).map(|record| record.upgraded);
        let oldest = self.by_end.first().map(|(ended, _)| *ended).into_iter().chain(inherited).min()?;
        Some(if is_over { self.next_round } else { self.next_round.max(oldest + config.unused_kept) })
    }

    /// Drops the contracts that are due; returns them, and the rows to store.
    pub(crate) fn drop_due(&mut self, now: Time, config: &Config) -> (Vec<ContractId>, Vec<Row>) {
        let (mut dropped, mut rows) = (Vec::new(), Vec::new());
        let Some(mut record) = self.record.filter(|_| self.next_round(config).is_some_and(|at| at <= now)) else {
            return (dropped, rows);
        };
        self.next_round = now + ROUND_INTERVAL;
        for _ in 0..ROUND {
            let Some(id) = self.next_due(now, record.upgraded, config) else { break };
            let Some(first) = self.remove(&id) else { break };
            // A relay's two contracts go together or not at all: an audit needs the bought one for the sold one.
            let joined = match first.joined.map(|other| self.remove(&other).map(|unused| (other, unused))) {
                Some(None) => continue,
                joined => joined.flatten(),
            };
            for (id, unused) in [(id, first)].into_iter().chain(joined) {
                record.dropped_until = record.dropped_until.max(unused.start);
                rows.extend(rows_that_delete(id, unused.renewals));
                dropped.push(id);
            }
        }
        if self.inherited.is_empty() {
            record.upgraded = Time::default();
        }
        if self.record != Some(record) {
            rows.push(self.store(record));
        }
        (dropped, rows)
    }

    fn next_due(&mut self, now: Time, upgraded: Time, config: &Config) -> Option<ContractId> {
        while let Some(peer) = self.crowded.first() {
            match self.by_peer.get(peer).filter(|all| all.len() > config.max_unused_per_peer) {
                Some(all) => return all.first().map(|(_, id)| *id),
                None => self.crowded.pop_first(),
            };
        }
        let is_due = |ended: Time| ended + config.unused_kept <= now;
        let oldest = self.by_end.first().filter(|(ended, _)| self.by_end.len() > config.max_unused || is_due(*ended));
        oldest.map(|(_, id)| id).or_else(|| self.inherited.first().filter(|_| is_due(upgraded))).copied()
    }

    /// Forgets a contract that has left the ledger in another way.
    pub(crate) fn forget(&mut self, id: &ContractId) {
        self.remove(id);
    }

    fn remove(&mut self, id: &ContractId) -> Option<Unused> {
        let unused = self.entries.remove(id)?;
        self.inherited.remove(id);
        self.by_end.remove(&(unused.ended, *id));
        if let Some(of_peer) = self.by_peer.get_mut(&unused.peer) {
            of_peer.remove(&(unused.ended, *id));
            if of_peer.is_empty() {
                self.by_peer.remove(&unused.peer);
            }
        }
        Some(unused)
    }

    // -- over a restart ---------------------------------------------------------------------------------

    pub(crate) const fn restore_record(&mut self, record: RetentionRecord) {
        self.record = Some(record);
    }

    pub(crate) fn restore(&mut self, entry: &ContractEntry) {
        let unused = entry.record.end.and_then(|end| Unused::of(entry, end.at));
        self.entries.extend(unused.map(|unused| (entry.id, unused)));
    }

    /// Sorts the contracts once all rows are restored. Returns the row to store, at the first start after an upgrade.
    pub(crate) fn start(&mut self, now: Time, renewals: impl Fn(&ContractId) -> u32, config: &Config) -> Option<Row> {
        let latest = self.entries.values().map(|unused| unused.ended).max()?;
        let first = RetentionRecord { upgraded: now.max(latest + Span::millis(1)), ..RetentionRecord::default() };
        let row = self.record.is_none().then(|| self.store(first));
        let upgraded = self.record.unwrap_or(first).upgraded;
        let mut entries = std::mem::take(&mut self.entries);
        for (id, unused) in &mut entries {
            unused.renewals = renewals(id);
            if unused.ended < upgraded {
                self.inherited.insert(*id);
            } else {
                self.count(*id, unused.ended, unused.peer, config);
            }
        }
        self.entries = entries;
        row
    }

    // -- when the clock is set --------------------------------------------------------------------------

    /// Adjusts all stored times to the new clock; returns the changed row.
    pub(crate) fn rebase_times(&mut self, set: &ClockCorrection) -> Option<Row> {
        self.entries.values_mut().for_each(|unused| unused.ended.rebase(set));
        self.by_end.rebase(set);
        self.by_peer.rebase(set);
        self.next_round.rebase(set);
        let mut record = self.record?;
        set.rebase_changes(&mut record.upgraded).then(|| self.store(record))
    }
}
