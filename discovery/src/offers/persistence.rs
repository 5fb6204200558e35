//! Decides which candidates to write to disk, and when. Changes wait a little, and are then written in one batch.
//!
//! Under load, the same offers are reported all the time. A candidate that is reported without a change is therefore
//! only written again once half of its stored lifetime is over.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ClockCorrection, Rebase, Span, Time};
use rear_proto::{Epoch, Row};

use crate::{
    index::{Index, OfferKey, Reception},
    record,
};

/// Maximum number of rows in one batch. These take some hundred kilobytes, so that an output that must wait for the
/// disk, such as a signed contract, isn't held up for long.
const ROWS: usize = 512;

/// The candidates that are stored, and those that wait to be.
#[derive(Debug, Default)]
pub(crate) struct StoredCandidates {
    /// Stored epoch and expiry of each candidate.
    stored: BTreeMap<OfferKey, (Epoch, Time)>,
    /// The candidates that wait to be written.
    waiting: BTreeSet<OfferKey>,
    /// When to write the next batch.
    due: Option<Time>,
}

impl Rebase for StoredCandidates {
    fn rebase(&mut self, set: &ClockCorrection) {
        for (_, expires) in self.stored.values_mut() {
            expires.rebase(set);
        }
        self.due.rebase(set);
    }
}

impl StoredCandidates {
    /// Records a stored candidate after a restart.
    pub(crate) fn restored(&mut self, key: OfferKey, epoch: Epoch, expires: Time) {
        self.stored.insert(key, (epoch, expires));
    }

    /// Records that a candidate was reported; it is stored within `every` if needed.
    pub(crate) fn received(&mut self, now: Time, key: OfferKey, epoch: Epoch, reception: &Reception, every: Span) {
        if let Some((stored_epoch, stored_until)) = self.stored.get(&key) {
            let half = reception.seen.until(reception.expires).divided(2);
            if *stored_epoch == epoch && now + half <= *stored_until {
                return;
            }
        }
        self.waiting.insert(key);
        self.due.get_or_insert(now + every);
    }

    /// Removes a candidate, and returns the row that deletes it if it was stored.
    pub(crate) fn removed(&mut self, key: &OfferKey) -> Option<Row> {
        self.waiting.remove(key);
        let was_stored = self.stored.remove(key).is_some();
        if was_stored { Some(record::drop(key)) } else { None }
    }

    /// Returns when to store the next batch.
    pub(crate) const fn due(&self) -> Option<Time> {
        self.due
    }

    /// Returns the next batch of rows, if it is due. Candidates that don't fit into the batch follow after `every`.
    pub(crate) fn rows(&mut self, now: Time, index: &Index, every: Span) -> Vec<Row> {
        if self.due.is_none_or(|due| due > now) {
            return Vec::new();
        }
        let mut rows = Vec::new();
        while rows.len() < ROWS
            && let Some(key) = self.waiting.pop_first()
        {
            let Some(offer) = index.offer(&key) else { continue };
            let Some(reception) = offer.reception else { continue };
            self.stored.insert(key, (offer.flavour.epoch, reception.expires));
            if let Some(row) = record::put(&key, offer) {
                rows.push(row);
            }
        }

        self.due = if self.waiting.is_empty() { None } else { Some(now + every) };
        rows
    }
}
