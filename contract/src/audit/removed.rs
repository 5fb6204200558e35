//! Explains why a ledger lacks a contract: its node has dropped the contract as unused, or has moved it to an archive.
//!
//! These are the node's own claims. The first one never covers a contract that the other party has used. The second one counts as
//! unchecked, and for no more contracts than the archives have.

use kernel::Time;
use rear_proto::{Table, record::decode};

use super::{DecodedContract, DecodedLedger};
use crate::{archive::ArchiveRecord, record::RETENTION_KEY, retention::RetentionRecord};

/// The contracts that have left a ledger, without those of archives whose rows were added to it.
#[derive(Default)]
pub(super) struct Removed {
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
        self.archives.extend(ArchiveRecord::of(Table::Starts, key, value));
        Ok(())
    }

    pub(super) fn archived(&self) -> usize {
        self.archives.iter().fold(0, |sum, archive| sum.saturating_add(archive.contracts))
    }

    /// Returns why this ledger may lack a contract of the other party's `ledger`.
    pub(super) fn explain(&self, stored: &DecodedContract, ledger: &DecodedLedger) -> Option<Absence> {
        let DecodedContract { record, contract, .. } = stored;
        if !record.was_active && contract.start <= self.dropped_until {
            return Some(Absence::Dropped);
        }
        let may_have = |ArchiveRecord { period, .. }: &ArchiveRecord| {
            // Archives have only ended contracts, and the other party learns of an end unless it may be silent.
            let outlives_it = record.end.is_none() && ledger.covers(period.last_end) && contract.away().is_none();
            (period.first_start..=period.last_start).contains(&contract.start) && !outlives_it
        };
        self.archives.iter().any(may_have).then_some(Absence::Archived)
    }
}
