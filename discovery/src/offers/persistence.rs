//! Decides which candidates to store, and when: changes wait a little and are then stored in one batch.
//!
//! A candidate that is only reported again is not stored again before half of its stored lifetime is over, since under
//! load the same offers are reported all the time.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ClockCorrection, Rebase, Span, Time};
use rear_proto::{Epoch, Row};

use crate::{
    index::{Index, OfferKey, Reception},
    record,
};

/// Maximum number of rows in one batch: some hundred kilobytes, so that no promise waits long for the disk.
const ROWS: usize = 512;

/// The candidates that are stored, and those that wait to be.
#[derive(Debug, Default)]
pub(crate) struct StoredCandidates {
    /// Stored epoch and expiry of each candidate.
    stored: BTreeMap<OfferKey, (Epoch, Time)>,
    waiting: BTreeSet<OfferKey>,
    due: Option<Time>,
}

impl Rebase for StoredCandidates {
    fn rebase(&mut self, set: &ClockCorrection) {
        self.stored.values_mut().for_each(|(_, expires)| expires.rebase(set));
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
        self.stored.remove(key).map(|_| record::drop(key))
    }

    /// Returns when to store the next batch.
    pub(crate) const fn due(&self) -> Option<Time> {
        self.due
    }

    /// Returns the rows that are due; further ones follow after `every`.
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
            rows.extend(record::put(&key, offer));
        }
        self.due = (!self.waiting.is_empty()).then(|| now + every);
        rows
    }
}
