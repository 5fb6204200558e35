//! Rows with secrets, which only the node that wrote them can read: operators give their ledgers to other parties for audits.
//! The keys of all rows are plain text.
//!
//! - The host encrypts every row of a [private table](Table::is_private), so the managers only see plain ones.
//! - Executors keep maps of encrypted JSON in the table `starts`, the only one whose readers all ignore unknown keys.

use std::{borrow::Cow, fmt::Display, str::FromStr};

use chacha20poly1305::{AeadInOut as _, ChaCha20Poly1305, KeyInit as _};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{Record, RecordError, Row, Table, decode};
use crate::Signer;

const NONCE_BYTES: usize = 12;
const TAG_BYTES: usize = 16;
/// Begins an encrypted row of a private table. No record will ever have this version marker.
const MARKER: [u8; 2] = [0xff; 2];

#[derive(Serialize, Deserialize)]
struct Encrypted {
    nonce: [u8; NONCE_BYTES],
    /// The encrypted value, followed by its tag.
    bytes: Vec<u8>,
}

impl Record for Encrypted {}

/// Returns a row as the ledger stores it: encrypted if its table is private.
///
/// # Errors
/// If the value is too large for the cipher, whose limit is far beyond that of the ledger.
pub fn encrypt_row(signer: &Signer, row: Row) -> Result<Row, RecordError> {
    let Row { table, key, value } = row;
    let value = match value {
        Some(value) if table.is_private() => {
            let too_large = || RecordError { table: table.name(), why: "it is too large to be encrypted".to_owned() };
            let Encrypted { nonce, bytes } = encrypt(signer, &place(table, &key), value).ok_or_else(too_large)?;
            Some([&MARKER[..], &nonce, &bytes].concat())
        }
        value => value,
    };
    Ok(Row { table, key, value })
}

/// Returns whether a stored value belongs to a private table, and is not encrypted.
pub fn is_exposed(table: Table, value: &[u8]) -> bool {
    table.is_private() && !value.starts_with(&MARKER)
}

/// Returns a stored value as its manager wrote it.
///
/// # Errors
/// If another node has encrypted it, or it is damaged.
pub fn decrypt_row<'a>(
    signer: &Signer,
    table: Table,
    key: &[u8],
    value: &'a [u8],
) -> Result<Cow<'a, [u8]>, RecordError> {
    let Some(body) = value.strip_prefix(&MARKER).filter(|_| table.is_private()) else { return Ok(value.into()) };
    let unreadable = || RecordError {
        table: table.name(),
        why: "cannot decrypt it: restore the node.key file that was used to write this ledger".to_owned(),
    };
    let (nonce, bytes) = body.split_first_chunk().ok_or_else(unreadable)?;
    decrypt(signer, &place(table, key), nonce, bytes).map(Cow::Owned).ok_or_else(unreadable)
}

/// Returns the row that stores an entry of the map with this prefix; `None` if the value has no JSON form.
pub fn row(signer: &Signer, prefix: &str, key: impl Display, value: &impl Serialize) -> Option<Row> {
    let key = format!("{prefix}{key}");
    let encrypted = encrypt(signer, key.as_bytes(), serde_json::to_vec(value).ok()?)?;
    Some(Row::put(Table::Starts, key, &encrypted))
}

/// Reads an entry of the map with this prefix.
///
/// # Errors
/// If another node or a newer program has written it.
pub fn read<K: FromStr, V: DeserializeOwned>(
    signer: &Signer,
    prefix: &str,
    key: &[u8],
    value: &[u8],
) -> Result<(K, V), RecordError> {
    let name = String::from_utf8_lossy(key);
    let error = |why| RecordError { table: Table::Starts.name(), why };
    let Encrypted { nonce, bytes } = decode(Table::Starts, value)?;
    let json = decrypt(signer, key, &nonce, &bytes).ok_or_else(|| {
        error(format!(
            "cannot decrypt the row {name} of the ledger: restore the node.key file that was used to write this ledger"
        ))
    })?;
    // The parser's own message quotes values, which may be secret.
    let entry = name.strip_prefix(prefix).and_then(|key| key.parse().ok()).zip(serde_json::from_slice(&json).ok());
    entry.ok_or_else(|| {
        error(format!("cannot read the row {name} of the ledger: run the version of tombolo that wrote the row"))
    })
}

/// Names a row of a private table. The keys of maps are printable text, so none begins with a table's number.
fn place(table: Table, key: &[u8]) -> Vec<u8> {
    [&[table.number()], key].concat()
}

fn encrypt(signer: &Signer, place: &[u8], mut bytes: Vec<u8>) -> Option<Encrypted> {
    // A nonce that depends on the value never encrypts two different ones, and needs no random numbers.
    let nonce = *signer.derive("nonce of a row", &[place, &bytes]).first_chunk::<NONCE_BYTES>()?;
    let tag = cipher(signer, place).encrypt_inout_detached(&nonce.into(), &[], (&mut *bytes).into()).ok()?;
    bytes.extend(tag);
    Some(Encrypted { nonce, bytes })
}

fn decrypt(signer: &Signer, place: &[u8], nonce: &[u8; NONCE_BYTES], bytes: &[u8]) -> Option<Vec<u8>> {
    let (value, tag) = bytes.split_last_chunk::<TAG_BYTES>()?;
    let mut plain = value.to_vec();
    cipher(signer, place).decrypt_inout_detached(nonce.into(), &[], (&mut *plain).into(), tag.into()).ok()?;
    Some(plain)
}

/// Returns the cipher of one row, so that a value is unreadable under any other key.
fn cipher(signer: &Signer, place: &[u8]) -> ChaCha20Poly1305 {
    ChaCha20Poly1305::new(&signer.derive("executor row", &[place]).into())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    const PLAIN: &[u8] = b"\x01\0TOKEN=tulip";

    fn stored(signer: &Signer, table: Table) -> Vec<u8> {
        let row = Row { table, key: b"id".to_vec(), value: Some(PLAIN.to_vec()) };
        encrypt_row(signer, row).unwrap().value.unwrap()
    }

    #[test]
    fn only_private_tables_are_encrypted() {
        let signer = Signer::from_secret(&[1; 32]);
        for table in Table::ALL {
            let value = stored(&signer, table);
            assert_eq!(String::from_utf8_lossy(&value).contains("tulip"), !table.is_private(), "{table:?}");
            assert!(!is_exposed(table, &value));
            assert_eq!(decrypt_row(&signer, table, b"id", &value).unwrap(), PLAIN);
        }
    }

    #[test]
    fn a_row_is_only_readable_by_its_node_and_in_its_place() {
        let signer = Signer::from_secret(&[1; 32]);
        let value = stored(&signer, Table::Intents);
        assert!(decrypt_row(&Signer::from_secret(&[2; 32]), Table::Intents, b"id", &value).is_err());
        assert!(decrypt_row(&signer, Table::Workloads, b"id", &value).is_err());
        assert!(decrypt_row(&signer, Table::Intents, b"other", &value).is_err());
        for length in MARKER.len()..value.len() {
            assert!(decrypt_row(&signer, Table::Intents, b"id", &value[..length]).is_err());
        }
    }
}
