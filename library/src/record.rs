//! The rows of the table `library`.

use kernel::DomainKey;
use rear_proto::{
    Record, RecordError, Row, Table,
    library::{ItemName, RevisionName},
    record,
};

use crate::{
    catalogue::{Revision, Share},
    subscription::{Subscription, SubscriptionId},
};

/// The first bytes of keys.
const REVISION: u8 = b'r';
const SHARE: u8 = b's';
const SUBSCRIPTION: u8 = b'f';

impl Record for Revision {}
impl Record for Share {}
impl Record for Subscription {
    const VERSION: u16 = 2;
}

/// A row that was read.
pub(crate) enum Stored {
    Revision(ItemName, RevisionName, Revision),
    Share(ItemName, DomainKey, Share),
    Subscription(SubscriptionId, Subscription),
}

/// Returns the key of an item's row; names have no zero byte.
fn key(kind: u8, item: &ItemName, rest: &[u8]) -> Vec<u8> {
    [&[kind], item.as_ref().as_bytes(), &[0], rest].concat()
}

pub(crate) fn revision(item: &ItemName, name: &RevisionName, revision: &Revision) -> Row {
    Row::put(Table::Library, key(REVISION, item, name.as_ref().as_bytes()), revision)
}

pub(crate) fn no_revision(item: &ItemName, name: &RevisionName) -> Row {
    Row::drop(Table::Library, key(REVISION, item, name.as_ref().as_bytes()))
}

pub(crate) fn share(item: &ItemName, partner: &DomainKey, share: &Share) -> Row {
    Row::put(Table::Library, key(SHARE, item, &partner.0), share)
}

pub(crate) fn subscription(id: SubscriptionId, subscription: Option<&Subscription>) -> Row {
    let key = [&[SUBSCRIPTION][..], &id.0.to_be_bytes()].concat();
    match subscription {
        Some(subscription) => Row::put(Table::Library, key, subscription),
        None => Row::drop(Table::Library, key),
    }
}

/// Reads a row.
///
/// # Errors
/// If it is damaged, or a newer program wrote it.
pub(crate) fn read(key: &[u8], value: &[u8]) -> Result<Stored, RecordError> {
    let table = Table::Library;
    let damaged = || RecordError { table: table.name(), why: "it has an unknown key".to_owned() };
    let (kind, rest) = key.split_first().ok_or_else(damaged)?;
    if *kind == SUBSCRIPTION {
        let id = u64::from_be_bytes(rest.try_into().map_err(|_| damaged())?);
        return Ok(Stored::Subscription(SubscriptionId(id), record::decode(table, value)?));
    }
    let end = rest.iter().position(|byte| *byte == 0).ok_or_else(damaged)?;
    let text = |bytes: &[u8]| std::str::from_utf8(bytes).map(str::to_owned).map_err(|_| damaged());
    let item = text(&rest[..end])?.parse().map_err(|_| damaged())?;
    let rest = &rest[end + 1..];
    match *kind {
        REVISION => {
            let name = text(rest)?.parse().map_err(|_| damaged())?;
            Ok(Stored::Revision(item, name, record::decode(table, value)?))
        }
        SHARE => {
            let partner = DomainKey(rest.try_into().map_err(|_| damaged())?);
            Ok(Stored::Share(item, partner, record::decode(table, value)?))
        }
        _ => Err(damaged()),
    }
}
