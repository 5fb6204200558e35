//! Records: the state that managers keep across restarts, as rows of tables. Each value has a version marker.
//!
//! A row holds the present state of one object, not a change. The last row with a key counts, and a row without a value
//! deletes the key.
//!
//! The encoding has no field names, so a record's type may change only with its version. Records contain three kinds of
//! values:
//! - Signed values and values from other nodes, unchanged. Their types are message types, which never change either.
//! - [Growing](crate::growing) structs, such as workloads. Old rows stay readable when they get a field.
//! - Types that only one manager uses, such as allocations. Records contain them as they are. Such a struct may get a
//!   field only with a new version of its record, and a test beside it checks its bytes.

pub mod encrypted;

use serde::{Serialize, de::DeserializeOwned};

use crate::wire::codec;

/// The tables of all managers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Table {
    /// How often the node has started.
    Starts = 0,
    /// Orchestrator: intents.
    Intents = 1,
    /// REAR, Available Resources: own flavours.
    Flavours = 2,
    /// REAR, Available Resources: allocations.
    Allocations = 3,
    /// REAR: Ratings and Metrics.
    Ratings = 4,
    /// Discovery: Peering Candidates.
    Candidates = 5,
    /// Contract: holds, as a seller and as a buyer.
    Reservations = 6,
    /// Contract: signed contracts; kept until they are archived or, if never active, dropped.
    Contracts = 7,
    /// Contract: signed renewals; kept as long as their contracts.
    Renewals = 8,
    /// Contract: keys of closed orders, and how each was closed.
    Keys = 9,
    /// Virtual Fabric: peerings.
    Peerings = 10,
    /// Virtual Fabric: workloads.
    Workloads = 11,
    /// Federation: this node's membership, and the domain's lists.
    Membership = 12,
    /// Federation: known members.
    Members = 13,
    /// Federation: issued join tokens.
    Tokens = 14,
    /// Federation: partners, and invitations to become one.
    Partners = 15,
    /// Federation: zones, the state towards partner domains as operators, and used quotas.
    Interconnect = 16,
    /// Federation: proposals, votes and decisions of federations of domains.
    Governance = 17,
    /// Discovery: subscriptions that this node polls, unknown to the partner.
    Subscriptions = 18,
    /// Orchestrator: the final status of replicas, and the last lines of their logs.
    Ended = 19,
    /// Library: revisions, shares, and subscriptions to partners.
    Library = 20,
    /// Orchestrator: the tasks of jobs that have ended, and those that their slots run.
    Tasks = 21,
}

impl Table {
    /// All tables.
    pub const ALL: [Self; 22] = [
        Self::Starts,
        Self::Intents,
        Self::Flavours,
        Self::Allocations,
        Self::Ratings,
        Self::Candidates,
        Self::Reservations,
        Self::Contracts,
        Self::Renewals,
        Self::Keys,
        Self::Peerings,
        Self::Workloads,
        Self::Membership,
        Self::Members,
        Self::Tokens,
        Self::Partners,
        Self::Interconnect,
        Self::Governance,
        Self::Subscriptions,
        Self::Ended,
        Self::Library,
        Self::Tasks,
    ];

    /// Returns the table's number in the ledger.
    pub const fn number(self) -> u8 {
        self as u8
    }

    /// Returns the table with this number.
    pub fn from_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|table| table.number() == number)
    }

    /// Returns whether the table's rows are [encrypted]. They hold workloads' variables, commands and output, or the
    /// secrets that partners share. An audit needs none of them.
    pub const fn is_private(self) -> bool {
        match self {
            Self::Intents | Self::Workloads | Self::Ended | Self::Tasks | Self::Interconnect => true,
            Self::Starts
            | Self::Flavours
            | Self::Allocations
            | Self::Ratings
            | Self::Candidates
            | Self::Reservations
            | Self::Contracts
            | Self::Renewals
            | Self::Keys
            | Self::Peerings
            | Self::Membership
            | Self::Members
            | Self::Tokens
            | Self::Partners
            | Self::Governance
            | Self::Subscriptions
            | Self::Library => false,
        }
    }

    /// Returns the table's name, as in the store.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Starts => "starts",
            Self::Intents => "intents",
            Self::Flavours => "flavours",
            Self::Allocations => "allocations",
            Self::Ratings => "ratings",
            Self::Candidates => "candidates",
            Self::Reservations => "reservations",
            Self::Contracts => "contracts",
            Self::Renewals => "renewals",
            Self::Keys => "keys",
            Self::Peerings => "peerings",
            Self::Workloads => "workloads",
            Self::Membership => "membership",
            Self::Members => "members",
            Self::Tokens => "tokens",
            Self::Partners => "partners",
            Self::Interconnect => "interconnect",
            Self::Governance => "governance",
            Self::Subscriptions => "subscriptions",
            Self::Ended => "ended",
            Self::Library => "library",
            Self::Tasks => "tasks",
        }
    }
}

/// A row to store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The table.
    pub table: Table,
    /// The key.
    pub key: Vec<u8>,
    /// The value, or `None` to delete the key.
    pub value: Option<Vec<u8>>,
}

/// The error for a stored value that this program can't read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot read a record in table '{table}': {why}")]
pub struct RecordError {
    /// The table.
    pub table: &'static str,
    /// The reason.
    pub why: String,
}

/// A type that can be stored.
pub trait Record: Serialize + DeserializeOwned {
    /// The only version that this type reads and writes. When its encoding changes, raise it, and add a step to the
    /// crate `migrate`.
    const VERSION: u16 = 1;
}

/// Encodes a value with its version marker.
pub fn encode<R: Record>(record: &R) -> Vec<u8> {
    let mut bytes = R::VERSION.to_le_bytes().to_vec();
    bytes.extend(codec::encode(record));
    bytes
}

/// Decodes a value of the current version.
///
/// # Errors
/// When the bytes are not such a value, or have another version.
pub fn decode<R: Record>(table: Table, bytes: &[u8]) -> Result<R, RecordError> {
    let damaged = |why: String| RecordError { table: table.name(), why };
    let Some((version, body)) = bytes.split_first_chunk::<2>() else {
        return Err(damaged("the version marker is missing".to_owned()));
    };
    match u16::from_le_bytes(*version) {
        version if version == R::VERSION => codec::decode(body).map_err(|error| damaged(error.to_string())),
        version if version > R::VERSION => {
            Err(damaged(format!("it was written by a newer tombolo (version {version})")))
        }
        version => Err(damaged(format!("unknown version {version}"))),
    }
}

impl Row {
    /// Creates a row that stores a value.
    pub fn put<R: Record>(table: Table, key: impl Into<Vec<u8>>, record: &R) -> Self {
        Self { table, key: key.into(), value: Some(encode(record)) }
    }

    /// Creates a row that deletes a key.
    pub fn drop(table: Table, key: impl Into<Vec<u8>>) -> Self {
        Self { table, key: key.into(), value: None }
    }
}
