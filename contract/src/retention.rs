//! Decides when the ledger drops *unused* contracts, which ended without ever being active. Nobody owes anything for
//! them.
//!
//! An unused contract is dropped after `unused-kept`, or earlier if there are too many, in total or with one peer. The
//! work is done in *rounds* of limited size.
//!
//! Contracts that were stored by an earlier version, which dropped nothing, are *inherited*. They count towards neither
//! limit, and their time counts from the first start after the upgrade. One row tells an audit how far the dropping has
//! come.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ClockCorrection, ContractId, NodeId, Rebase as _, Span, Time};
use rear_proto::{Record, Row, Table};
use serde::{Deserialize, Serialize};

use crate::{
    Config,
    contracts::ContractEntry,
    record::{ContractRecord, RETENTION_KEY, rows_that_delete},
};

/// The most contracts that one round drops. Such a round takes milliseconds, and drops more contracts than a node can
/// sign before the next round.
const ROUND: usize = 8192;
/// The shortest time between two rounds.
const ROUND_INTERVAL: Span = Span::secs(1);

/// The stored progress of the dropping. The row is first written when the first unused contract ends.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RetentionRecord {
    /// The time of the first start after the upgrade, as long as inherited contracts are left; otherwise zero.
    upgraded: Time,
    /// The latest start of a dropped contract, as signed; zero if there is none.
    pub(crate) dropped_until: Time,
}

impl Record for RetentionRecord {}

/// The unused contracts in the ledger, including those that `Contracts` no longer keeps in memory.
#[derive(Debug, Default)]
pub(crate) struct Retention {
    record: Option<RetentionRecord>,
    entries: BTreeMap<ContractId, Unused>,
    /// The contracts from before the upgrade.
    inherited: BTreeSet<ContractId>,
    /// The contracts that aren't inherited, sorted by their end.
    by_end: BTreeSet<(Time, ContractId)>,
    /// The same contracts as `by_end`, grouped by their other party.
    by_peer: BTreeMap<NodeId, BTreeSet<(Time, ContractId)>>,
    /// The peers that may have more contracts than `max-unused-per-peer`.
    crowded: BTreeSet<NodeId>,
    /// The earliest time for the next round.
    next_round: Time,
    /// Collects the restored contracts until `start`. Building the tables above in one go halves their size.
    restored: Vec<(ContractId, Unused)>,
}

#[derive(Debug)]
struct Unused {
    ended: Time,
    start: Time,
    peer: NodeId,
    renewals: u32,
    /// At a relay: the contract that this one is joined with.
    joined: Option<ContractId>,
}

impl Unused {
    fn of(record: &ContractRecord, start: Time, ended: Time, renewals: u32) -> Self {
        Self { ended, start, peer: record.peer.node, renewals, joined: record.pairing.map(|pairing| pairing.other) }
    }
}

impl Retention {
    /// Notes that a contract ends now. Returns the row to store, if this is the node's first unused contract.
    pub(crate) fn note_end(&mut self, now: Time, entry: &ContractEntry, config: &Config) -> Option<Row> {
        if entry.record.was_active {
            return None;
        }

        let id = entry.id;
        let peer = entry.record.peer.node;
        self.entries.insert(id, Unused::of(&entry.record, entry.start, now, entry.next_renewal() - 1));
        self.by_end.insert((now, id));
        let of_peer = self.by_peer.entry(peer).or_default();
        of_peer.insert((now, id));
        if of_peer.len() > config.max_unused_per_peer {
            self.crowded.insert(peer);
        }

        // Without the row, the next start would take this contract for an inherited one.
        if self.record.is_none() { Some(self.store(RetentionRecord::default())) } else { None }
    }

    fn store(&mut self, record: RetentionRecord) -> Row {
        self.record = Some(record);
        Row::put(Table::Starts, RETENTION_KEY, &record)
    }

    /// Returns the time of the next round, if any contract is left.
    pub(crate) fn next_round(&self, config: &Config) -> Option<Time> {
        let oldest_end = self.by_end.first().map(|(ended, _)| *ended);
        let upgraded = match self.record {
            Some(record) if !self.inherited.is_empty() => Some(record.upgraded),
            _ => None,
        };
        let kept_since = [oldest_end, upgraded].into_iter().flatten().min()?;

        let is_over_limit = !self.crowded.is_empty() || self.by_end.len() > config.max_unused;
        if is_over_limit {
            return Some(self.next_round);
        }
        Some(self.next_round.max(kept_since + config.unused_kept))
    }

    /// Runs a round if one is due. Returns the ids of the dropped contracts, and the rows to store.
    pub(crate) fn drop_due(&mut self, now: Time, config: &Config) -> (Vec<ContractId>, Vec<Row>) {
        let mut dropped = Vec::new();
        let mut rows = Vec::new();
        let Some(mut record) = self.record else { return (dropped, rows) };
        if self.next_round(config).is_none_or(|at| at > now) {
            return (dropped, rows);
        }

        self.next_round = now + ROUND_INTERVAL;
        for _ in 0..ROUND {
            let Some(id) = self.next_due(now, record.upgraded, config) else { break };
            let Some(unused) = self.remove(&id) else { break };

            // A relay's two contracts are dropped together or not at all, because an audit needs the bought contract in
            // order to verify the sold one.
            let joined = unused.joined;
            let mut together = vec![(id, unused)];
            if let Some(joined_id) = joined {
                let Some(joined) = self.remove(&joined_id) else { continue };
                together.push((joined_id, joined));
            }

            for (id, unused) in together {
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

    /// Returns the next contract to drop, or `None` if no contract is due.
    fn next_due(&mut self, now: Time, upgraded: Time, config: &Config) -> Option<ContractId> {
        // The oldest contracts of peers that are over their own limit go first.
        while let Some(peer) = self.crowded.first() {
            if let Some(of_peer) = self.by_peer.get(peer)
                && of_peer.len() > config.max_unused_per_peer
            {
                return of_peer.first().map(|(_, id)| *id);
            }
            self.crowded.pop_first();
        }

        let is_over_limit = self.by_end.len() > config.max_unused;
        if let Some(&(ended, oldest)) = self.by_end.first()
            && (is_over_limit || ended + config.unused_kept <= now)
        {
            return Some(oldest);
        }

        let inherited = *self.inherited.first()?;
        if upgraded + config.unused_kept <= now { Some(inherited) } else { None }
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

    /// Notes a stored contract, if it is unused. Returns `false` if such a record doesn't contain a readable contract.
    pub(crate) fn restore(&mut self, id: ContractId, record: &ContractRecord) -> bool {
        if !record.was_active
            && let Some(end) = record.end
        {
            let Some(contract) = record.contract.claimed() else { return false };
            // The renewals may not be restored yet, so `start` counts them.
            self.restored.push((id, Unused::of(record, contract.start, end.at, 0)));
        }
        true
    }

    /// Sorts the contracts once all rows are restored. `renewals` gives the number of a contract's renewals.
    ///
    /// Returns the row to store, at the first start after an upgrade.
    pub(crate) fn start(&mut self, now: Time, renewals: impl Fn(&ContractId) -> u32, config: &Config) -> Option<Row> {
        let mut restored = std::mem::take(&mut self.restored);
        let latest_end = restored.iter().map(|(_, unused)| unused.ended).max()?;

        // Unused contracts without a record were stored by an earlier version. Date the upgrade after all their ends,
        // so that they all count as inherited.
        let first = RetentionRecord { upgraded: now.max(latest_end + Span::millis(1)), ..RetentionRecord::default() };
        let row = if self.record.is_none() { Some(self.store(first)) } else { None };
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
        let crowded = by_peer.iter().filter(|(_, of_peer)| of_peer.len() > config.max_unused_per_peer);
        self.crowded = crowded.map(|(peer, _)| *peer).collect();
        self.by_peer = by_peer.into_iter().map(|(peer, of_peer)| (peer, of_peer.into_iter().collect())).collect();
        row
    }

    // -- when the clock is set --------------------------------------------------------------------------

    /// Adjusts all stored times to the new clock; returns the changed row.
    pub(crate) fn rebase_times(&mut self, set: &ClockCorrection) -> Option<Row> {
        for unused in self.entries.values_mut() {
            unused.ended.rebase(set);
        }
        // The clock may have been set while the node was down, in which case this is called before `start`.
        for (_, unused) in &mut self.restored {
            unused.ended.rebase(set);
        }
        self.by_end.rebase(set);
        self.by_peer.rebase(set);
        self.next_round.rebase(set);

        let mut record = self.record?;
        let has_changed = set.rebase_changes(&mut record.upgraded);
        if has_changed { Some(self.store(record)) } else { None }
    }
}
