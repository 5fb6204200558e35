//! The number of a node's run, which versions its offers, feeds and orders.
//!
//! Other nodes keep the data with the highest number. A plain count of starts would not do: after an older copy of the
//! data directory is restored, the count would continue below the number that others know, and they would keep the
//! outdated offers.

use anyhow::Context as _;
use kernel::Time;
use ledger::row::Tables;
use rear_proto::{Record, Row, Table, record};
use serde::{Deserialize, Serialize};

/// The key of the row in the table of starts.
const KEY: &[u8] = b"epoch";

/// The latest time, in seconds, that may become a number: the year 2089. A clock beyond that is wrong, and must not use
/// up the numbers of later runs.
const LATEST: u32 = u32::MAX / 8 * 7;

/// The number of the latest run.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Epoch {
    number: u32,
}

impl Record for Epoch {}

/// Returns the number of a new run, the node's `starts`-th, and the row that stores it.
///
/// The number is the time in seconds, or the last number plus one if the clock has not passed it.
///
/// # Errors
/// When the row is damaged, or there is no higher number.
pub fn next(kept: &Tables, starts: u32, now: Time) -> anyhow::Result<(u32, Row)> {
    let last = match kept.value(Table::Starts.into(), KEY) {
        Some(value) => record::decode::<Epoch>(Table::Starts, value)?.number,
        None => 0,
    };
    let after = last
        .checked_add(1)
        .context("this node has been started too many times: create a new node with `tombolo init`")?;
    let seconds = u32::try_from(now.0 / 1000).ok().filter(|seconds| *seconds <= LATEST).unwrap_or(0);
    let number = after.max(starts).max(seconds);
    Ok((number, Row::put(Table::Starts, KEY, &Epoch { number })))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Starts a run, and returns its number.
    fn begin(kept: &mut Tables, starts: u32, seconds: u64) -> u32 {
        let (number, row) = next(kept, starts, Time(seconds * 1000)).unwrap();
        kept.apply(row.into());
        number
    }

    #[test]
    fn run_numbers_increase_even_if_the_clock_is_set_back() {
        let mut kept = Tables::default();
        assert_eq!(begin(&mut kept, 1, 1_700_000_000), 1_700_000_000);
        assert_eq!(begin(&mut kept, 2, 1_700_000_000), 1_700_000_001, "must grow within the same second");
        assert_eq!(begin(&mut kept, 3, 5), 1_700_000_002, "must grow after the clock was set back");
        assert_eq!(begin(&mut Tables::default(), 7, 5), 7, "must not be lower than the number of starts");
    }

    #[test]
    fn a_clock_that_is_wrong_by_a_century_uses_up_no_numbers() {
        let mut kept = Tables::default();
        let known = begin(&mut kept, 1, 1_700_000_000);
        for (start, seconds) in [(2, u64::from(u32::MAX)), (3, u64::MAX / 1000), (4, 1_700_000_001)] {
            assert_eq!(begin(&mut kept, start, seconds), known + start - 1, "{seconds}");
        }
    }

    #[test]
    fn a_restored_copy_gets_a_higher_number() {
        let mut kept = Tables::default();
        begin(&mut kept, 1, 1_700_000_000);
        let mut copy = kept.clone();
        let known = (2..9).map(|start| begin(&mut kept, start, 1_700_000_000 + u64::from(start))).max().unwrap();
        assert!(begin(&mut copy, 2, 1_700_000_100) > known);
    }
}
