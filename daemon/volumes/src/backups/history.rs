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
    /// `None` in backups of version 0.4.
    #[serde(default)]
    pub(super) trigger: Option<Trigger>,
    /// The name of each volume, and the place that it was copied from.
    pub(super) volumes: BTreeMap<String, Key>,
    /// When each volume was created. A volume that starts empty again keeps its name and its place, but not this time.
    #[serde(default)]
    pub(super) created: BTreeMap<String, Time>,
    #[serde(default)]
    pub(super) origins: BTreeMap<String, VolumeOrigin>,
    pub(super) bytes: u64,
}

/// What has started a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Trigger {
    Schedule,
    User,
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

    pub(super) fn trigger_of(&self, backup: &Backup) -> Trigger {
        let likely = if self.every.is_some() { Trigger::Schedule } else { Trigger::User };
        backup.trigger.unwrap_or(likely)
    }

    pub(super) fn is_due(&self, now: Time) -> bool {
        let Some(every) = self.every else { return false };
        match self.backups.iter().rfind(|backup| self.trigger_of(backup) == Trigger::Schedule) {
            // A backup from the future was made with a wrong clock.
            Some(last) => last.at > now || now.since(last.at) >= every,
            None => true,
        }
    }

    /// Adds a backup, and drops the oldest ones. Scheduled backups and those made by hand are counted separately.
    ///
    /// The last backup of every volume stays. Otherwise, an application that has lost its data would soon have nothing but
    /// backups of empty volumes.
    pub(super) fn add(&mut self, new: Backup) {
        self.last_number = new.number;
        self.backups.push(new);
        let mut seen_volumes = BTreeSet::new();
        let mut counts = BTreeMap::<Trigger, usize>::new();
        for backup in std::mem::take(&mut self.backups).into_iter().rev() {
            let mut is_last_of_a_volume = false;
            for (name, place) in &backup.volumes {
                let created = backup.created.get(name).copied().unwrap_or_default();
                is_last_of_a_volume |= seen_volumes.insert((name.clone(), *place, created));
            }
            let count = counts.entry(self.trigger_of(&backup)).or_default();
            *count += 1;
            if *count <= self.keep.into() || is_last_of_a_volume {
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

    /// Returns the history after one backup per second.
    fn history(triggers: &[Trigger]) -> History {
        let mut history = History { keep: 2, every: Some(Span::secs(60)), ..History::new(0) };
        for (number, trigger) in (1..).zip(triggers) {
            history.add(Backup {
                number,
                at: Time(number * 1000),
                trigger: Some(*trigger),
                volumes: [("data".to_owned(), Key([1; 16]))].into(),
                created: BTreeMap::new(),
                origins: BTreeMap::new(),
                bytes: 0,
            });
        }
        history
    }

    #[test]
    fn backup_is_due_after_the_interval_or_a_clock_correction() {
        assert!(history(&[]).is_due(Time(0)));
        let scheduled = history(&[Trigger::Schedule]);
        assert_eq!([999, 1000, 60_999, 61_000].map(|now| scheduled.is_due(Time(now))), [true, false, false, true]);
        assert!(!History::new(0).is_due(Time(61_000)));
    }

    #[test]
    fn backup_by_hand_does_not_shift_the_schedule() {
        assert!(history(&[Trigger::Schedule, Trigger::User]).is_due(Time(61_000)));
    }
}
