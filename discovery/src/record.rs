//! Rows that outlive a restart: candidates and pull subscriptions.

use kernel::{NodeId, Time};
use rear_proto::{Flavour, Record, RecordError, Row, Table, record};
use serde::{Deserialize, Serialize};

use crate::{
    index::{Offer, OfferKey, Reception},
    pulls::{Pull, PullId},
};

/// The stored form of a candidate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Candidate {
    flavour: Flavour,
    seen: Time,
    via: NodeId,
    expires: Time,
}

impl Record for Candidate {
    const VERSION: u16 = 2;
}

/// Returns the key of a candidate's row.
fn row_key((provider, id): &OfferKey) -> Vec<u8> {
    [provider.as_bytes(), id.as_bytes() as &[u8]].concat()
}

/// Returns the row that stores a candidate; `None` for own offers, which REAR stores.
pub(crate) fn put(key: &OfferKey, offer: &Offer) -> Option<Row> {
    let Reception { seen, via, expires } = offer.reception?;
    let record = Candidate { flavour: (*offer.flavour).clone(), seen, via, expires };
    Some(Row::put(Table::Candidates, row_key(key), &record))
}

/// Returns the row that deletes a candidate.
pub(crate) fn drop(key: &OfferKey) -> Row {
    Row::drop(Table::Candidates, row_key(key))
}

/// The stored form of a pull subscription.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Subscription {
    pull: Pull,
    /// Start of the last run that got a response, if needed after a restart.
    answered: Option<Time>,
}

impl Record for Subscription {
    const VERSION: u16 = 3;
}

/// Returns the row that stores a subscription.
pub(crate) fn put_pull(id: PullId, pull: &Pull, answered: Option<Time>) -> Row {
    Row::put(Table::Subscriptions, id.0.to_be_bytes(), &Subscription { pull: pull.clone(), answered })
}

/// Returns the row that deletes a subscription.
pub(crate) fn drop_pull(id: PullId) -> Row {
    Row::drop(Table::Subscriptions, id.0.to_be_bytes())
}

/// Decodes a stored subscription: its id, its query, and the start of its last run that got a response.
pub(crate) fn read_pull(key: &[u8], value: &[u8]) -> Result<(PullId, Pull, Option<Time>), RecordError> {
    let table = Table::Subscriptions;
    let Ok(id) = key.try_into() else {
        return Err(RecordError { table: table.name(), why: format!("the key has {} bytes instead of 8", key.len()) });
    };
    let Subscription { pull, answered } = record::decode(table, value)?;
    Ok((PullId(u64::from_be_bytes(id)), pull, answered))
}

/// Decodes a stored candidate.
pub(crate) fn read(key: &[u8], value: &[u8]) -> Result<(Flavour, Reception), RecordError> {
    let Candidate { flavour, seen, via, expires } = record::decode(Table::Candidates, value)?;
    if row_key(&(flavour.provider.node, flavour.id)) != key {
        let why = format!("offer {} of {} has the wrong database key", flavour.id, flavour.provider.node);
        return Err(RecordError { table: Table::Candidates.name(), why });
    }
    Ok((flavour, Reception { seen, via, expires }))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn subscription_rows_keep_their_encoding() {
        for row in include_str!("record/subscriptions.v3.hex").lines() {
            let record: Subscription = record::decode(Table::Subscriptions, &hex::decode(row).unwrap()).unwrap();
            assert_eq!(hex::encode(record::encode(&record)), row);
        }
    }
}
