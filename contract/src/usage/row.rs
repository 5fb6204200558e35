//! The keys of the usage rows, in the table `starts`.

use kernel::{AllocationId, ContractId, NodeId};
use rear_proto::{Record, RecordError, Row, Table, wire::codec};
use serde::{Deserialize, Serialize};

use super::account::Account;
use crate::record::USAGE_PREFIX;

/// The use that a meter measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Subject {
    Contract(ContractId),
    Local(AllocationId),
}

/// The key of a row. Its encoding is stored, so add new variants at the end.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum RowKey {
    Clock,
    Sum { day: u64, account: Account },
    Meter(Subject),
    Gap(Subject),
    User(ContractId),
    Peer(NodeId),
}

/// Returns whether a key in the table `starts` belongs to the usage accounting.
pub fn is_usage_row(key: &[u8]) -> bool {
    key.starts_with(USAGE_PREFIX)
}

impl RowKey {
    pub(crate) fn read(key: &[u8]) -> Result<Self, RecordError> {
        codec::decode(key.strip_prefix(USAGE_PREFIX).unwrap_or_default())
            .map_err(|error| RecordError { table: Table::Starts.name(), why: error.to_string() })
    }

    pub(super) fn put(self, record: &impl Record) -> Row {
        Row::put(Table::Starts, self.bytes(), record)
    }

    pub(super) fn delete(self) -> Row {
        Row::drop(Table::Starts, self.bytes())
    }

    fn bytes(self) -> Vec<u8> {
        [USAGE_PREFIX, &codec::encode(&self)].concat()
    }
}
