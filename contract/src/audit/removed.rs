//! Explains why a ledger lacks a contract: its node has dropped the contract as unused, or has moved it to an archive.
//!
//! Both explanations are the node's own claims, so they are only believed within limits. Dropping never explains a
//! contract that the other party has used. An archived contract is reported as unchecked, and archives explain no more
//! contracts than they contain.

use kernel::Time;
use rear_proto::{Table, record::decode};

use super::{DecodedContract, DecodedLedger};
use crate::{archive::ArchiveRecord, record::RETENTION_KEY, retention::RetentionRecord};

/// What a ledger says about the contracts that have left it. An archive whose rows were added back is not included.
#[derive(Default)]
pub(super) struct Removed {
    /// The latest start of a contract that was dropped as unused.
    dropped_until: Time,
    archives: Vec<ArchiveRecord>,
}

/// A reason for the lack of a contract.
pub(super) enum Absence {
    Dropped,
    Archived,
}

impl Removed {
    /// Reads a row of the table `starts`.
    pub(super) fn read_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), String> {
        if key == RETENTION_KEY {
            let record: RetentionRecord = decode(Table::Starts, value).map_err(|error| error.to_string())?;
            self.dropped_until = record.dropped_until;
        }
        if let Some(archive) = ArchiveRecord::of(Table::Starts, key, value) {
            self.archives.push(archive);
        }
        Ok(())
    }

    /// Returns the number of contracts in all archives.
    pub(super) fn archived(&self) -> usize {
        self.archives.iter().fold(0, |sum, archive| sum.saturating_add(archive.contracts))
    }

    /// Returns why this ledger may lack the contract `stored` from the other party's `ledger`. `None` if there is no
    /// good reason.
    pub(super) fn explain(&self, stored: &DecodedContract, ledger: &DecodedLedger) -> Option<Absence> {
        if !stored.record.was_active && stored.contract.start <= self.dropped_until {
            return Some(Absence::Dropped);
        }
        if self.archives.iter().any(|archive| may_contain(archive, stored, ledger)) {
            return Some(Absence::Archived);
        }
        None
    }
}

/// Returns whether an archive may contain the contract `stored` from the other party's `ledger`.
fn may_contain(archive: &ArchiveRecord, stored: &DecodedContract, ledger: &DecodedLedger) -> bool {
    let DecodedContract { record, contract, .. } = stored;
    let period = &archive.period;

    // An archive only contains ended contracts. It can't contain one that the other party still had as live after the
    // archive's last end, unless an away time explains why that party hasn't heard of the end.
    let outlives_archive = record.end.is_none() && ledger.covers(period.last_end) && contract.away().is_none();
    (period.first_start..=period.last_start).contains(&contract.start) && !outlives_archive
}
