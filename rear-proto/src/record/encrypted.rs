//! Rows with secrets, which only the node that wrote them can read: operators give their ledgers to other parties for audits.
//!
//! They are in the table `starts`, the only one whose readers all ignore unknown keys. Their keys are plain text, and their
//! values are encrypted JSON.

use std::{fmt::Display, str::FromStr};

use chacha20poly1305::{AeadInOut as _, ChaCha20Poly1305, KeyInit as _};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{Record, RecordError, Row, Table, decode};
use crate::Signer;

const NONCE_BYTES: usize = 12;
const TAG_BYTES: usize = 16;

#[derive(Serialize, Deserialize)]
struct Encrypted {
    nonce: [u8; NONCE_BYTES],
    /// The encrypted value, followed by its tag.
    bytes: Vec<u8>,
}

impl Record for Encrypted {}

/// Returns the row that stores an entry of the map with this prefix; `None` if the value has no JSON form.
pub fn row(signer: &Signer, prefix: &str, key: impl Display, value: &impl Serialize) -> Option<Row> {
    let key = format!("{prefix}{key}");
    let mut bytes = serde_json::to_vec(value).ok()?;
    // A nonce that depends on the value never encrypts two different ones, and needs no random numbers.
    let nonce = *signer.derive("nonce of a row", &[key.as_bytes(), &bytes]).first_chunk::<NONCE_BYTES>()?;
    let tag = cipher(signer, key.as_bytes()).encrypt_inout_detached(&nonce.into(), &[], (&mut *bytes).into()).ok()?;
    bytes.extend(tag);
    Some(Row::put(Table::Starts, key, &Encrypted { nonce, bytes }))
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
    let json = decrypt(signer, key, decode(Table::Starts, value)?).ok_or_else(|| {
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

fn decrypt(signer: &Signer, row_key: &[u8], Encrypted { nonce, bytes }: Encrypted) -> Option<Vec<u8>> {
    let (value, tag) = bytes.split_last_chunk::<TAG_BYTES>()?;
    let mut json = value.to_vec();
    cipher(signer, row_key).decrypt_inout_detached(&nonce.into(), &[], (&mut *json).into(), tag.into()).ok()?;
    Some(json)
}

/// Returns the cipher of one row, so that a value is unreadable under any other key.
fn cipher(signer: &Signer, row_key: &[u8]) -> ChaCha20Poly1305 {
    ChaCha20Poly1305::new(&signer.derive("executor row", &[row_key]).into())
}
