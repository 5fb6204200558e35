//! Archives: signed files with contracts that have ended, which the ledger then drops. Pure functions over rows and bytes.
//!
//! ```text
//! file     = magic[8] length:u32 manifest[length] row*
//! row      = table:u8 key_length:u32 key value_length:u32 value       as in the ledger; numbers are little endian
//! manifest = the node's signature over the digest of the rows, and over a list of their contracts
//! ```
//! The ledger names each archive by the digest of its manifest. It drops contracts only for a manifest that the node has signed.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ContractId, Digest, NodeId, Time};
use rear_proto::{Record, Row, Signed, Signer, Table, record::decode, signed::Signable, wire::codec};
use serde::{Deserialize, Serialize};

use crate::record::{ContractRecord, rows_that_delete};

/// The start of a file; the last character is the version of the format.
const MAGIC: &[u8; 8] = b"tombarc1";
/// The start of the keys that name archives in the table `starts`; the digest follows.
pub(crate) const KEY_PREFIX: &[u8] = b"archive";

/// Contracts and bytes from which a file is full: its manifest must fit a call of the API, and its rows the memory of a small node.
pub const FILE_CONTRACTS: usize = 10_000;
const FILE_BYTES: usize = 32 << 20;

/// The entry of an archive in the ledger.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveRecord {
    /// The digest of its manifest.
    pub digest: Digest,
    /// Number of its contracts.
    pub contracts: usize,
    /// The times of its contracts.
    pub period: Period,
}

impl Record for ArchiveRecord {}

/// The times of some contracts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Period {
    /// The earliest start, as signed.
    pub first_start: Time,
    /// The latest start, as signed.
    pub last_start: Time,
    /// The latest end, by this node's clock.
    pub last_end: Time,
}

#[derive(Debug, Serialize, Deserialize)]
struct Manifest {
    node: NodeId,
    period: Period,
    /// Each contract with its number of renewals.
    contracts: Vec<(ContractId, u32)>,
    rows: Digest,
}

impl Signable for Manifest {
    const TAG: &'static str = "tombolo archive 1";
}

/// Why bytes are not the expected archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// They don't have the format.
    #[error("it is not an archive, or was written by a newer tombolo")]
    Format,
    /// The signature is invalid.
    #[error("the node has not signed it")]
    Signature,
    /// The rows are not the signed ones.
    #[error("its contents were changed or truncated after it was signed")]
    Changed,
}

/// A new archive.
#[derive(Debug)]
pub struct NewArchive {
    /// The contents of its file.
    pub bytes: Vec<u8>,
    /// Its signed manifest, for [`Removal::of`].
    pub manifest: Vec<u8>,
    /// Its entry in the ledger.
    pub record: ArchiveRecord,
}

/// The change of a ledger for an archive that is safely stored.
#[derive(Debug)]
pub struct Removal {
    record: ArchiveRecord,
    contracts: Vec<(ContractId, u32)>,
}

impl Removal {
    /// Reads a manifest.
    ///
    /// # Errors
    /// If it is none, or `node` has not signed it.
    pub fn of(manifest: &[u8], node: &NodeId) -> Result<Self, ArchiveError> {
        let signed: Signed<Manifest> = codec::decode(manifest).map_err(|_| ArchiveError::Format)?;
        let manifest = signed.open(node).map_err(|_| ArchiveError::Signature)?;
        Ok(Self { record: manifest.record(signed.digest()), contracts: manifest.contracts.clone() })
    }

    pub(crate) fn contracts(&self) -> impl Iterator<Item = &ContractId> {
        self.contracts.iter().map(|(id, _)| id)
    }

    /// Returns the batch that names the archive, and deletes its contracts.
    pub fn rows(&self) -> Vec<Row> {
        let deleted = self.contracts.iter().flat_map(|(id, renewals)| rows_that_delete(*id, *renewals));
        deleted.chain([Row::put(Table::Starts, self.record.key(), &self.record)]).collect()
    }
}

impl Manifest {
    fn record(&self, digest: Digest) -> ArchiveRecord {
        ArchiveRecord { digest, contracts: self.contracts.len(), period: self.period }
    }
}

impl ArchiveRecord {
    /// Reads a row of a ledger, if it names an archive.
    pub fn of(table: Table, key: &[u8], value: &[u8]) -> Option<Self> {
        (table == Table::Starts && key.starts_with(KEY_PREFIX)).then(|| decode(table, value).ok())?
    }

    fn key(&self) -> Vec<u8> {
        [KEY_PREFIX, self.digest.as_bytes()].concat()
    }

    /// Checks that a file is this archive, and that `node` has signed it. Returns the rows that put its contracts back, when they
    /// follow those of the ledger.
    ///
    /// # Errors
    /// If it is another file, or was changed.
    pub fn open(&self, file: &[u8], node: &NodeId) -> Result<Vec<Row>, ArchiveError> {
        let mut rest = file.strip_prefix(MAGIC).ok_or(ArchiveError::Format)?;
        let manifest = take_bytes(&mut rest).ok_or(ArchiveError::Changed)?;
        let signed: Signed<Manifest> = codec::decode(manifest).map_err(|_| ArchiveError::Format)?;
        let manifest = signed.open(node).map_err(|_| ArchiveError::Signature)?;
        if manifest.record(signed.digest()) != *self || manifest.rows != Digest::of(rest) {
            return Err(ArchiveError::Changed);
        }
        let mut rows = vec![Row::drop(Table::Starts, self.key())];
        while !rest.is_empty() {
            rows.push(take_row(&mut rest).ok_or(ArchiveError::Format)?);
        }
        Ok(rows)
    }
}

/// An ended contract, with its rows.
struct Ended<'a> {
    start: Time,
    end: Time,
    joined: Option<ContractId>,
    /// That of the contract, then its renewals.
    rows: Vec<(Table, &'a [u8], &'a [u8])>,
}

/// Packs the contracts that ended before a time into archives, oldest first. `rows` are the present ones of a ledger.
///
/// Leaves out contracts that it can't read, and those whose RELEASE may still be repeated.
pub fn pack<'a>(
    rows: impl IntoIterator<Item = (Table, &'a [u8], &'a [u8])>,
    before: Time,
    signer: &'a Signer,
) -> impl Iterator<Item = NewArchive> + 'a {
    let mut ended = ended_before(rows, before);
    let order: BTreeSet<(Time, ContractId)> = ended.iter().map(|(id, it)| (it.end, *id)).collect();
    let mut order = order.into_iter();
    std::iter::from_fn(move || {
        let (mut contracts, mut bytes) = (Vec::new(), 0);
        while contracts.len() < FILE_CONTRACTS && bytes < FILE_BYTES {
            let Some((_, id)) = order.next() else { break };
            let Some(first) = ended.remove(&id) else { continue };
            // A relay's two contracts go together or not at all: an audit needs the bought one for the sold one.
            let joined = match first.joined.map(|other| ended.remove_entry(&other)) {
                Some(None) => continue,
                joined => joined.flatten(),
            };
            for (id, contract) in [(id, first)].into_iter().chain(joined) {
                bytes += contract.rows.iter().map(|(_, _, value)| value.len()).sum::<usize>();
                contracts.push((id, contract));
            }
        }
        sign(&contracts, signer)
    })
}

fn ended_before<'a>(
    rows: impl IntoIterator<Item = (Table, &'a [u8], &'a [u8])>,
    before: Time,
) -> BTreeMap<ContractId, Ended<'a>> {
    let (mut ended, mut renewals) = (BTreeMap::new(), Vec::new());
    for row @ (table, key, value) in rows {
        let Some(id) = key.first_chunk().copied().map(ContractId) else { continue };
        if table == Table::Renewals {
            renewals.push((id, row));
        } else if table == Table::Contracts
            && let Ok(record) = decode::<ContractRecord>(table, value)
            && let (Some(end), Some(contract)) = (record.end, record.contract.claimed())
        {
            // The other party may go on without contact for that long, and learns of the end from this node.
            let told = if end.untold { end.at + contract.away().unwrap_or_default() } else { end.at };
            if told < before {
                let joined = record.link.map(|link| link.other);
                ended.insert(id, Ended { start: contract.start, end: end.at, joined, rows: vec![row] });
            }
        }
    }
    for (id, row) in renewals {
        ended.entry(id).and_modify(|contract| contract.rows.push(row));
    }
    ended
}

/// Returns the archive of these contracts, unless there are none.
fn sign(contracts: &[(ContractId, Ended<'_>)], signer: &Signer) -> Option<NewArchive> {
    let all = || contracts.iter().map(|(_, contract)| contract);
    let period = Period {
        first_start: all().map(|it| it.start).min()?,
        last_start: all().map(|it| it.start).max()?,
        last_end: all().map(|it| it.end).max()?,
    };
    let mut rows = Vec::new();
    for (table, key, value) in all().flat_map(|it| &it.rows) {
        rows.push(table.number());
        put_bytes(&mut rows, key);
        put_bytes(&mut rows, value);
    }
    let contracts = contracts.iter().map(|(id, it)| (*id, it.rows.len() as u32 - 1)).collect();
    let signed = Signed::new(Manifest { node: signer.id(), period, contracts, rows: Digest::of(&rows) }, signer);
    let (manifest, record) = (codec::encode(&signed), signed.claimed()?.record(signed.digest()));
    let mut bytes = MAGIC.to_vec();
    put_bytes(&mut bytes, &manifest);
    bytes.append(&mut rows);
    Some(NewArchive { bytes, manifest, record })
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    // The ledger's format has the same limit.
    out.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
    out.extend_from_slice(bytes);
}

fn take_bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = input.split_first_chunk()?;
    let bytes;
    (bytes, *input) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    Some(bytes)
}

fn take_row(input: &mut &[u8]) -> Option<Row> {
    let table = Table::from_number(*input.split_off_first()?);
    let table = table.filter(|table| matches!(table, Table::Contracts | Table::Renewals))?;
    Some(Row { table, key: take_bytes(input)?.to_vec(), value: Some(take_bytes(input)?.to_vec()) })
}
