//! The rows of an intent: one for its settings and its progress, and one for each replica that has ended.
//!
//! The first is JSON, so a new field needs no new version. Only the steps of the workflow are binary, because they would make up
//! most of the text. Open requests are not stored: they start again after a restart, and their old reservations expire.

pub(crate) mod fields;
mod legacy;

use kernel::NodeId;
use rear_proto::{
    Record,
    record::stored,
    wire::codec,
    workload::{Cause, Status},
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use self::fields::IntentRecord;
use crate::replica::exit::ReplicaExit;

/// An intent's record in its stored encoding.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct IntentRow(pub(crate) IntentRecord);

impl Record for IntentRow {
    const VERSION: u16 = 16;

    fn migrate(version: u16, bytes: &[u8]) -> Result<Self, String> {
        legacy::read(version, bytes).map(Self)
    }
}

impl Serialize for IntentRow {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let json = serde_json::to_string(&self.0).map_err(ser::Error::custom)?;
        (json, &self.0.progress.steps).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for IntentRow {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (json, steps): (String, _) = Deserialize::deserialize(deserializer)?;
        let mut record: IntentRecord = serde_json::from_str(&json).map_err(de::Error::custom)?;
        record.progress.steps = steps;
        Ok(Self(record))
    }
}

/// Row of a replica that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExitRecord {
    pub(crate) status: stored::Status,
    pub(crate) node: Option<NodeId>,
    pub(crate) lines: Vec<stored::LogLine>,
    pub(crate) cause: Option<Cause>,
}

impl Record for ExitRecord {
    const VERSION: u16 = 2;

    fn migrate(version: u16, bytes: &[u8]) -> Result<Self, String> {
        if version != 1 {
            return Err(format!("unknown version {version}"));
        }
        let lacking = codec::encode(&None::<Cause>);
        codec::decode(&[bytes, &lacking].concat()).map_err(|error| error.to_string())
    }
}

impl From<ReplicaExit> for ExitRecord {
    fn from(exit: ReplicaExit) -> Self {
        let ReplicaExit { status, node, lines } = exit;
        let cause = status.cause();
        Self { status: status.into(), node, lines: lines.into_iter().map(Into::into).collect(), cause }
    }
}

impl From<ExitRecord> for ReplicaExit {
    fn from(record: ExitRecord) -> Self {
        let ExitRecord { status, node, lines, cause } = record;
        let status = Status::from(status).with_cause(cause).with_earlier_cause();
        Self { status, node, lines: lines.into_iter().map(Into::into).collect() }
    }
}

#[cfg(test)]
mod tests;
