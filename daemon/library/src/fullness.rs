//! Decides when the library is so full that its operator should act.
//!
//! Only files that must stay count: the library deletes the others when it needs their space.

use std::{
    collections::BTreeSet,
    sync::atomic::{AtomicBool, Ordering},
};

use federation::{Warning, WarningKind};

use crate::Library;

/// The warning begins at this percentage. By default, a user's share ends at 80 %, even if nobody else has files.
const FULL_PERCENT: u64 = 75;
/// The warning only ends below this percentage, so that it doesn't come and go with each job. An upload that is refused
/// below it is simply too large.
const ROOMY_PERCENT: u64 = 50;

/// Whether the library counts as full.
#[derive(Default)]
pub(crate) struct Fullness(AtomicBool);

impl Fullness {
    /// Returns whether the library counts as full, now that this many bytes must stay.
    fn update(&self, needed: u64, capacity: u64) -> bool {
        let threshold = if self.0.load(Ordering::Relaxed) { ROOMY_PERCENT } else { FULL_PERCENT };
        let is_full = percent(needed, capacity) >= threshold;
        self.0.store(is_full, Ordering::Relaxed);
        is_full
    }

    fn note_refusal(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Library {
    /// Notes that an upload has found no room.
    pub fn note_lack_of_room(&self) {
        self.0.fullness.note_refusal();
    }

    /// Returns a warning if the library is full, or nearly so.
    pub async fn warning(&self) -> Option<Warning> {
        let store = &self.0.store;
        let capacity = store.capacity();
        // While this much is free anyway, `room` needn't find out which files must stay.
        let plenty = capacity - capacity / 100 * ROOMY_PERCENT;
        let room = self.room(plenty, BTreeSet::new()).await.ok()?;
        let needed = room.size.saturating_sub(room.later);
        let is_full = self.0.fullness.update(needed, room.size);
        if !is_full {
            return None;
        }

        let text = format!(
            "the library is running out of room for new files: {} of its {} are in use",
            kernel::readable_size(needed),
            kernel::readable_size(room.size)
        );
        let enlarge = if room.is_disk_limited {
            "free some space on the library's disk"
        } else {
            "raise library.size in config.toml and restart the daemon"
        };
        let remedy = format!(
            "delete finished jobs that `tombolo library folders` shows, remove revisions, or {enlarge}, until less \
             than half is in use"
        );
        Some(Warning::new(WarningKind::Library, text, remedy))
    }
}

fn percent(part: u64, whole: u64) -> u64 {
    part.saturating_mul(100).checked_div(whole).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn library_stays_full_until_half_of_it_is_free() {
        let fullness = Fullness::default();
        let states = [74, 75, 74, 50, 49, 74].map(|needed| fullness.update(needed, 100));
        assert_eq!(states, [false, true, true, true, false, false]);
    }

    #[test]
    fn refusal_counts_unless_the_library_is_mostly_free() {
        for (needed, is_full) in [(60, true), (10, false)] {
            let fullness = Fullness::default();
            fullness.note_refusal();
            assert_eq!(fullness.update(needed, 100), is_full);
        }
    }
}
