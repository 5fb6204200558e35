//! The runs of a node: counts its starts, and lets its clock continue from the end of the last run.

use std::sync::Arc;

use anyhow::bail;
use kernel::{ClockCorrection, Time};
use ledger::row::Tables;
use rear_proto::{Record, Row, Table, record};
use serde::{Deserialize, Serialize};

use crate::clock::{Clock, ClockMonitor, ClockSource};

/// The number of starts, and the latest time that the clock has reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Starts {
    count: u32,
    latest: Time,
    /// Start of the period in which all times came from the same, unadjusted wall clock; `None` if unknown.
    since: Option<Time>,
}

impl Record for Starts {
    /// Every start reads this row first, so raising its version also keeps earlier programs away from the ledger.
    const VERSION: u16 = 4;
}

/// Reads the time from the row that has it. Other rows of its table may decode in the same way, so the key decides.
pub fn last_reported(row: &Row) -> Option<Time> {
    let value = row.value.as_deref().filter(|_| row.table == Table::Starts && row.key == STARTS_KEY)?;
    record::decode::<Starts>(Table::Starts, value).ok().map(|starts| starts.latest)
}

/// The key of that row in the table of starts.
const STARTS_KEY: &[u8] = b"starts";

/// One run of a node, from start to stop: its number and its clock.
#[derive(Clone)]
pub struct NodeRun {
    /// The number of starts so far, including this one.
    pub number: u32,
    /// The clock, which continues from the time at which the last run ended.
    pub clock: Arc<Clock>,
    /// Detects jumps of the wall clock.
    pub jumps: ClockMonitor,
    /// How the clock was set since the last run, if it was set back by more than half a minute.
    pub set: Option<ClockCorrection>,
}

impl NodeRun {
    /// Starts the next run of the node to which these stored rows belong.
    ///
    /// # Errors
    /// When the stored row is damaged, or the start counter overflows.
    pub fn next(kept: &Tables, source: Arc<dyn ClockSource>) -> anyhow::Result<Self> {
        let last = match kept.value(Table::Starts.into(), STARTS_KEY) {
            Some(value) => record::decode::<Starts>(Table::Starts, value)?,
            None => Starts { count: 0, latest: Time::default(), since: None },
        };
        let Some(number) = last.count.checked_add(1) else { bail!("this node has started too many times") };
        let (clock, jumps, set) = Clock::resume(source, last.latest, last.since);
        Ok(Self { number, clock, jumps, set })
    }

    /// Returns the row that stores the current time, the start of the clock's unadjusted period, and the number of this
    /// run.
    pub fn time_row(&self, now: Time, since: Time) -> Row {
        Row::put(Table::Starts, STARTS_KEY, &Starts { count: self.number, latest: now, since: Some(since) })
    }
}

#[cfg(test)]
mod tests {
    use rear_proto::wire::codec;

    use super::*;

    #[test]
    fn other_rows_of_the_table_report_no_time() {
        let value = Some([&[4, 0], &codec::encode(&(7_u32, Time(5), None::<Time>))[..]].concat());
        let time = |key: &[u8]| last_reported(&Row { table: Table::Starts, key: key.to_vec(), value: value.clone() });
        assert_eq!([time(STARTS_KEY), time(b"unused")], [Some(Time(5)), None]);
    }
}
