//! The row of an intent, with its settings and its progress. Each replica that has ended has a row of its own
//! (`replica/exit.rs`).
//!
//! The row is JSON, so a new field needs no new version. Only the steps of the workflow are binary, because they would
//! make up most of the text. Open requests are not stored: they start again after a restart, and their old reservations
//! expire.

pub(crate) mod fields;

use rear_proto::Record;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

use self::fields::IntentRecord;

/// An intent's record in its stored encoding.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct IntentRow(pub(crate) IntentRecord);

impl Record for IntentRow {
    const VERSION: u16 = 16;
}

impl Serialize for IntentRow {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(record) = self;
        let json = serde_json::to_string(record).map_err(ser::Error::custom)?;
        (json, &record.progress.steps).serialize(serializer)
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

#[cfg(test)]
mod tests;
