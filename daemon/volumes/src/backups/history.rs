//! The backups of one application: when the next one is due, and which ones to keep.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Key, Span, Time};
use orchestrator::volumes::VolumeOrigin;
use serde::{Deserialize, Serialize};

/// A week of daily backups.
const DEFAULT_KEEP: u16 = 7;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct History {
    /// Names the folder of the store. It is random, so that a history that replaces a lost one never prunes the old store.
    pub(super) store: u64,
    pub(super) every: Option<Span>,
    pub(super) keep: u16,
    /// The highest number so far. Numbers aren't reused.
    pub(super) last_number: u64,
    /// Oldest first.
    pub(super) backups: Vec<Backup>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Backup {
    pub(super) number: u64,
    pub(super) at: Time,
    /// The name of each volume, and the place that it was copied from.
    pub(super) volumes: BTreeMap<String, Key>,
    #[serde(default)]
    pub(super) origins: BTreeMap<String, VolumeOrigin>,
    pub(super) bytes: u64,
}

impl Backup {
    /// Returns the name of the snapshot that has the volumes of one place.
    pub(super) fn snapshot(&self, place: Key) -> String {
        format!("{}-{place}", self.at.0)
    }
}

impl History {
    pub(super) const fn new(store: u64) -> Self {
        Self { store, every: None, keep: DEFAULT_KEEP, last_number: 0, backups: Vec::new() }
    }

    pub(super) fn is_due(&self, now: Time) -> bool {
        // A backup from the future was made with a wrong clock.
        let is_old = |every| self.backups.last().is_none_or(|last| last.at > now || now.since(last.at) >= every);
        self.every.is_some_and(is_old)
    }

    /// Adds a backup, and drops the oldest ones. The last backup of a volume at each place stays: otherwise, an application
    /// that has lost its data would soon have nothing but backups of empty volumes.
    pub(super) fn add(&mut self, backup: Backup) {
        self.last_number = backup.number;
        self.backups.push(backup);
        let mut seen = BTreeSet::new();
        for (age, backup) in std::mem::take(&mut self.backups).into_iter().rev().enumerate() {
            let known = seen.len();
            seen.extend(backup.volumes.clone());
            if age < self.keep.into() || seen.len() > known {
                self.backups.push(backup);
            }
        }
        self.backups.reverse();
    }

    pub(super) fn snapshots(&self) -> BTreeSet<String> {
        self.backups.iter().flat_map(|backup| backup.volumes.values().map(|place| backup.snapshot(*place))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the history after one backup per second, each from the given place.
    fn history(places: &[u8]) -> History {
        let mut history = History { keep: 2, every: Some(Span::secs(60)), ..History::new(0) };
        for (number, place) in (1..).zip(places) {
            let volumes = [("data".to_owned(), Key([*place; 16]))].into();
            history.add(Backup { number, at: Time(number * 1000), volumes, origins: BTreeMap::new(), bytes: 0 });
        }
        history
    }

    #[test]
    fn last_backup_of_a_lost_volume_outlives_the_rotation() {
        let numbers: Vec<_> = history(&[1, 1, 2, 2, 2]).backups.iter().map(|it| it.number).collect();
        assert_eq!(numbers, [2, 4, 5]);
    }

    #[test]
    fn backup_is_due_after_the_interval_or_a_clock_correction() {
        assert!(history(&[]).is_due(Time(0)));
        assert_eq!([999, 1000, 60_999, 61_000].map(|now| history(&[1]).is_due(Time(now))), [true, false, false, true]);
        assert!(!History::new(0).is_due(Time(61_000)));
    }
}
