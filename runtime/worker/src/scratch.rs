//! Decides what happens when a task's scratch files, those that aren't outputs, are too large for a checkpoint.

use kernel::Quantity;
use serde::{Deserialize, Serialize};

use crate::{archive::MAX_FILES, folder::Changes, listing::Listing};

/// The most bytes of scratch files in a checkpoint. Each checkpoint sends them again.
const MAX_BYTES: u64 = 256 << 20;

/// How a task continues from a checkpoint that lacks its scratch files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Fallback {
    FreshFiles,
    StartOver,
}

impl Fallback {
    /// Returns the message for the moment when such a checkpoint is made.
    pub(crate) fn warning(self) -> String {
        explain(match self {
            Self::FreshFiles => {
                "if interrupted, the task would resume from this checkpoint with its outputs and a fresh copy of all \
                 other files"
            }
            Self::StartOver => "if interrupted, the task would start over instead of resuming from this checkpoint",
        })
    }

    /// Returns the message for the run that gets it.
    pub(crate) fn report(self) -> String {
        explain(match self {
            Self::FreshFiles => {
                "resumed with its earlier outputs but a fresh copy of all other files (check that nothing is missing or was processed twice)"
            }
            Self::StartOver => "started over instead of resuming",
        })
    }
}

fn explain(consequence: &str) -> String {
    format!(
        "{consequence}, because the scratch files in the working folder (those that aren't outputs) exceed a \
         checkpoint's limit of {} or {MAX_FILES} files: unpack large data with --setup, or keep it in /tmp",
        Quantity::bytes(MAX_BYTES)
    )
}

/// What each run of a task passes on to the next one.
#[derive(Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Findings {
    /// Whether input files have disappeared between two checkpoints, as from a queue.
    consumes_input: bool,
    /// Whether any run has resumed with fresh files.
    pub(crate) was_refreshed: bool,
}

/// What the checkpoints of one run have shown about its scratch files.
#[derive(Default, Clone)]
pub(crate) struct Scratch {
    /// The checkpoint folder and the working folder at the latest one.
    latest: Option<(Listing, Changes)>,
    pub(crate) findings: Findings,
    has_lost_files: bool,
    /// Whether they have stayed the same while the task made progress.
    is_stable: bool,
}

impl Scratch {
    /// Records a checkpoint. Returns `None` if the scratch files fit into it.
    pub(crate) fn record(&mut self, saved: &Listing, now: &Changes) -> Option<Fallback> {
        if let Some((saved_before, before)) = self.latest.replace((saved.clone(), now.clone())) {
            let is_same = before.scratch == now.scratch && before.deleted == now.deleted;
            self.is_stable = is_same && (self.is_stable || saved_before != *saved);
            self.findings.consumes_input |= before.deleted != now.deleted;
            self.has_lost_files |= before.scratch.keys().any(|name| !now.scratch.contains_key(name));
        }
        let bytes = now.scratch.values().map(|stamp| stamp.size).fold(0, u64::saturating_add);
        let has_only_added = now.deleted.is_empty() && !now.has_edits && !self.has_lost_files;
        let is_dispensable = has_only_added || self.is_stable && !self.findings.consumes_input;
        let fallback = if is_dispensable { Fallback::FreshFiles } else { Fallback::StartOver };
        (bytes > MAX_BYTES || now.scratch.len() > MAX_FILES).then_some(fallback)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::Stamp;

    #[test]
    fn large_scratch_files_are_dispensable_if_they_only_accumulate_or_stay_the_same() {
        let listing = |names: &str, size| -> Listing {
            names.split(' ').map(|name| (name.into(), Stamp { size, ..Stamp::default() })).collect()
        };
        let mut scratch = Scratch::default();
        for (step, names, expected) in [
            (1, "a", None),
            (2, "a b c d", Some(Fallback::FreshFiles)),
            (3, "b c d", Some(Fallback::StartOver)),
            (3, "b c d", Some(Fallback::StartOver)),
            (4, "b c d", Some(Fallback::FreshFiles)),
            (4, "b c d", Some(Fallback::FreshFiles)),
            (4, "c d", Some(Fallback::StartOver)),
        ] {
            let changes = Changes { scratch: listing(names, MAX_BYTES), ..Changes::default() };
            assert_eq!(scratch.record(&listing("state", step), &changes), expected, "{step}: {names}");
        }
    }

    #[test]
    fn queue_with_several_checkpoints_per_item_never_gets_fresh_files() {
        let file = |size| Listing::from([("file".into(), Stamp { size, ..Stamp::default() })]);
        let mut scratch = Scratch::default();
        for (step, deleted) in [(1, "a"), (2, "a b"), (3, "a b"), (4, "a b")] {
            let deleted = deleted.split(' ').map(Into::into).collect();
            let changes = Changes { scratch: file(MAX_BYTES + 1), deleted, ..Changes::default() };
            assert_eq!(scratch.record(&file(step), &changes), Some(Fallback::StartOver));
        }
    }
}
