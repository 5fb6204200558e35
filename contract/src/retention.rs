//! Decides when the ledger drops contracts that ended without ever being active. Nobody owes anything for them.
//!
//! They go after a time, and earlier beyond a number. Those that an earlier program has stored count towards no number, and their time
//! counts from this program's first start. One row tells an audit how far the dropping has come.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ClockCorrection, ContractId, NodeId, Rebase as _, Span, Time};
use rear_proto::{Record, Row, Table};
use serde::{Deserialize, Serialize};

use crate::{
    Config,
    contracts::ContractEntry,
    record::{ContractRecord, RETENTION_KEY, rows_that_delete},
};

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

impl Record for RetentionRecord {}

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
    /// The restored contracts until the start, which builds the tables above at once: that halves their size.
    restored: Vec<(ContractId, Unused)>,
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
    fn of(record: &ContractRecord, start: Time, ended: Time, renewals: u32) -> Self {
        Self { ended, start, peer: record.peer.node, renewals, joined: record.link.map(|link| link.other) }
    }
}

impl Retention {
    /// Notes a contract that ends now. Returns the row to store, for the first unused one.
    pub(crate) fn note_end(&mut self, now: Time, entry: &ContractEntry, config: &Config) -> Option<Row> {
        if entry.record.was_active {
            return None;
        }
        let (id, peer) = (entry.id, entry.record.peer.node);
        self.entries.insert(id, Unused::of(&entry.record, entry.start, now, entry.next_renewal() - 1));
        self.by_end.insert((now, id));
        let of_peer = self.by_peer.entry(peer).or_default();
        of_peer.insert((now, id));
        if of_peer.len() > config.max_unused_per_peer {
            self.crowded.insert(peer);
        }
        self.record.is_none().then(|| self.store(RetentionRecord::default()))
    }

    fn store(&mut self, record: RetentionRecord) -> Row {
        self.record = Some(record);
        Row::put(Table::Starts, RETENTION_KEY, &record)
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

    /// Notes a stored contract; `None` if it is unused, but no contract.
    pub(crate) fn restore(&mut self, id: ContractId, record: &ContractRecord) -> Option<()> {
        if let Some(end) = record.end.filter(|_| !record.was_active) {
            self.restored.push((id, Unused::of(record, record.contract.claimed()?.start, end.at, 0)));
        }
        Some(())
    }

    /// Sorts the contracts once all rows are restored. Returns the row to store, at the first start after an upgrade.
    pub(crate) fn start(&mut self, now: Time, renewals: impl Fn(&ContractId) -> u32, config: &Config) -> Option<Row> {
        let mut restored = std::mem::take(&mut self.restored);
        let latest = restored.iter().map(|(_, unused)| unused.ended).max()?;
        let first = RetentionRecord { upgraded: now.max(latest + Span::millis(1)), ..RetentionRecord::default() };
        let row = self.record.is_none().then(|| self.store(first));
        let upgraded = self.record.unwrap_or(first).upgraded;
        let mut by_peer = BTreeMap::<_, Vec<_>>::new();
        for (id, unused) in &mut restored {
            unused.renewals = renewals(id);
            if unused.ended < upgraded {
                self.inherited.insert(*id);
            } else {
                by_peer.entry(unused.peer).or_default().push((unused.ended, *id));
            }
        }
        self.entries = restored.into_iter().collect();
        self.by_end = by_peer.values().flatten().copied().collect();
        let crowded = by_peer.iter().filter(|(_, all)| all.len() > config.max_unused_per_peer);
        self.crowded = crowded.map(|(peer, _)| *peer).collect();
        self.by_peer = by_peer.into_iter().map(|(peer, all)| (peer, all.into_iter().collect())).collect();
        row
    }

    // -- when the clock is set --------------------------------------------------------------------------

    /// Adjusts all stored times to the new clock; returns the changed row.
    pub(crate) fn rebase_times(&mut self, set: &ClockCorrection) -> Option<Row> {
        // The clock may have been set while the node was down.
        let restored = self.restored.iter_mut().map(|(_, unused)| unused);
        self.entries.values_mut().chain(restored).for_each(|unused| unused.ended.rebase(set));
        self.by_end.rebase(set);
        self.by_peer.rebase(set);
        self.next_round.rebase(set);
        let mut record = self.record?;
        set.rebase_changes(&mut record.upgraded).then(|| self.store(record))
    }
}
