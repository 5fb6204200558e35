//! Sends the input of a job, follows the job, and writes its results.
//!
//! | file | purpose |
//! |---|---|
//! | `input.rs`, `packing.rs` | finds the files that travel; uploads them |
//! | `values.rs`, `columns.rs`, `placeholders.rs` | the values of the tasks; tables of them; their places in the command |
//! | `scripts.rs`, `sbatch.rs` | the files that the command names; their lines for Slurm |
//! | `defaults.rs` | the name and the image of a job whose user names none |
//! | `mounts.rs`, `packages.rs`, `tools.rs` | its mounts; the packages of its project; the usual programs of a shell |
//! | `after.rs` | the jobs that a job waits for |
//! | `scattering.rs` | the files that only single tasks get |
//! | `record.rs`, `commit.rs`, `repetition.rs` | describes a job for its record; finds its commit; reads a record as a job to run again |
//! | `follow.rs`, `stored.rs` | follows a job to its end; finds lost results |
//! | `unpacking.rs`, `results.rs` | reads results; writes their files where [`layout`] says |
//! | `checkpoints.rs`, `pieces.rs` | writes the files of checkpoints and running tasks; downloads only what the user lacks |
//! | `retry.rs` | gives new files to a job, and to those that wait for it |
//! | `output.rs`, `transcript.rs` | passes each byte of output on once; compares the output of repeated runs |
//! | `claim.rs`, `remarks.rs` | keeps the results of different jobs apart; notes on the written files |

pub mod after;
pub mod checkpoints;
mod claim;
mod columns;
mod commit;
pub mod defaults;
pub mod follow;
pub mod input;
pub mod mounts;
mod output;
pub(crate) mod packages;
pub mod packing;
mod pieces;
mod placeholders;
pub mod record;
mod remarks;
pub mod repetition;
pub(crate) mod results;
pub mod retry;
mod sbatch;
pub mod scattering;
mod scripts;
pub mod stored;
pub(crate) mod tools;
mod transcript;
mod unpacking;
pub mod usage;
mod values;

use std::{ops::RangeInclusive, str::FromStr};

/// A job, or some of its tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    pub name: String,
    /// Empty for all tasks.
    ranges: Vec<RangeInclusive<u32>>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("specify tasks as numbers and ranges, such as 17,230-240")]
pub struct InvalidSelection;

impl Selection {
    pub const fn all(name: String) -> Self {
        Self { name, ranges: Vec::new() }
    }

    pub fn has(&self, task: u32) -> bool {
        self.ranges.is_empty() || self.ranges.iter().any(|range| range.contains(&task))
    }

    /// Returns the task, if it names a single one.
    fn single(&self) -> Option<u32> {
        let [range] = &*self.ranges else { return None };
        Some(*range.start()).filter(|task| task == range.end())
    }
}

impl FromStr for Selection {
    type Err = InvalidSelection;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let Some((name, tasks)) = text.split_once('/') else { return Ok(Self::all(text.to_owned())) };
        let range = |range: &str| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            Some(first.trim().parse().ok()?..=last.trim().parse().ok()?).filter(|range| !range.is_empty())
        };
        let ranges = tasks.split(',').map(range).collect::<Option<_>>();
        Ok(Self { name: name.to_owned(), ranges: ranges.ok_or(InvalidSelection)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selections_have_numbers_and_ranges() {
        let selection = |text: &str| text.parse::<Selection>();
        assert_eq!(selection("a-1/17, 230-240").map(|selection| selection.ranges), Ok(vec![17..=17, 230..=240]));
        assert_eq!(selection("a-1/17").map(|selection| selection.single()), Ok(Some(17)));
        assert!(selection("a-1").is_ok_and(|selection| selection.has(5)));
        assert!(selection("a/").is_err());
        assert!(selection("a/9-3").is_err());
    }
}
