//! Archives: signed files to which ended contracts are moved from the ledger. These are pure functions over rows and
//! bytes.
//!
//! ```text
//! file     = magic[8] length:u32 manifest[length] row*
//! row      = table:u8 key_length:u32 key value_length:u32 value       as in the ledger; numbers are little endian
//! manifest = the node's signature over the digest of the rows, and over a list of their contracts
//! ```
//! The ledger records each archive under the digest of its manifest. It only drops contracts for a manifest that the
//! node has signed.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ContractId, Digest, NodeId, Time};
use rear_proto::{Record, Row, Signed, Signer, Table, record::decode, signed::Signable, wire::codec};
use serde::{Deserialize, Serialize};

use crate::record::{ContractRecord, rows_that_delete};

/// The start of a file; the last character is the version of the format.
const MAGIC: &[u8; 8] = b"tombarc1";
/// The prefix of the keys that record archives in the table `starts`. The manifest's digest follows it.
pub(crate) const KEY_PREFIX: &[u8] = b"archive";

/// The number of contracts at which a file is full, because its manifest must fit into one call of the API.
pub const FILE_CONTRACTS: usize = 10_000;
/// The number of bytes at which a file is full, because its rows must fit into the memory of a small node.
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
    /// The bytes don't have the format of an archive.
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
    /// If the bytes are not a manifest, or `node` has not signed the manifest.
    pub fn of(manifest: &[u8], node: &NodeId) -> Result<Self, ArchiveError> {
        let signed: Signed<Manifest> = codec::decode(manifest).map_err(|_| ArchiveError::Format)?;
        let manifest = signed.open(node).map_err(|_| ArchiveError::Signature)?;
        Ok(Self { record: manifest.record(signed.digest()), contracts: manifest.contracts.clone() })
    }

    pub(crate) fn contracts(&self) -> impl Iterator<Item = &ContractId> {
        self.contracts.iter().map(|(id, _)| id)
    }

    /// Returns the batch of rows that deletes the archive's contracts from the ledger, and records the archive there.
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
    /// Reads a row of a ledger. `None` unless the row is the readable record of an archive.
    pub fn of(table: Table, key: &[u8], value: &[u8]) -> Option<Self> {
        if table != Table::Starts || !key.starts_with(KEY_PREFIX) {
            return None;
        }
        decode(table, value).ok()
    }

    fn key(&self) -> Vec<u8> {
        [KEY_PREFIX, self.digest.as_bytes()].concat()
    }

    /// Checks that a file is this archive, and that `node` has signed it. Returns rows that, appended to the ledger's
    /// own rows, put the archive's contracts back.
    ///
    /// # Errors
    /// If the file is not this archive, or was changed.
    pub fn open(&self, file: &[u8], node: &NodeId) -> Result<Vec<Row>, ArchiveError> {
        let mut rest = file.strip_prefix(MAGIC).ok_or(ArchiveError::Format)?;
        let manifest = take_bytes(&mut rest).ok_or(ArchiveError::Changed)?;
        let signed: Signed<Manifest> = codec::decode(manifest).map_err(|_| ArchiveError::Format)?;
        let manifest = signed.open(node).map_err(|_| ArchiveError::Signature)?;
        if manifest.record(signed.digest()) != *self || manifest.rows != Digest::of(rest) {
            return Err(ArchiveError::Changed);
        }

        // With its contracts back in the ledger, the archive must no longer explain why any contract is missing.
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
    /// At a relay: the contract that this one is joined with.
    joined: Option<ContractId>,
    /// The contract's own row, followed by the rows of its renewals. Each is a table, a key and a value.
    rows: Vec<(Table, &'a [u8], &'a [u8])>,
}

/// Packs the contracts that ended before a time into archives, oldest first. `rows` are the current rows of a ledger.
///
/// Leaves out contracts that can't be read, and those whose RELEASE may still be repeated.
pub fn pack<'a>(
    rows: impl IntoIterator<Item = (Table, &'a [u8], &'a [u8])>,
    before: Time,
    signer: &'a Signer,
) -> impl Iterator<Item = NewArchive> + 'a {
    let mut ended = ended_before(rows, before);
    let by_end: BTreeSet<(Time, ContractId)> = ended.iter().map(|(id, contract)| (contract.end, *id)).collect();
    let mut oldest_first = by_end.into_iter().map(|(_, id)| id);
    std::iter::from_fn(move || sign(&take_one_file(&mut ended, &mut oldest_first), signer))
}

/// Takes as many contracts out of `ended` as one file holds, in the order of `ids`.
fn take_one_file<'a>(
    ended: &mut BTreeMap<ContractId, Ended<'a>>,
    ids: &mut impl Iterator<Item = ContractId>,
) -> Vec<(ContractId, Ended<'a>)> {
    let mut contracts = Vec::new();
    let mut bytes = 0;
    while contracts.len() < FILE_CONTRACTS && bytes < FILE_BYTES {
        let Some(id) = ids.next() else { break };
        // The contract may already have been taken, together with the contract that it is joined with.
        let Some(contract) = ended.remove(&id) else { continue };

        // A relay's two contracts are archived together or not at all, because an audit needs the bought contract in
        // order to verify the sold one.
        let joined = contract.joined;
        let mut together = vec![(id, contract)];
        if let Some(joined_id) = joined {
            let Some(joined) = ended.remove(&joined_id) else { continue };
            together.push((joined_id, joined));
        }

        for (id, contract) in together {
            bytes += contract.rows.iter().map(|(_, _, value)| value.len()).sum::<usize>();
            contracts.push((id, contract));
        }
    }
    contracts
}

/// Returns the contracts that ended before a time, with their rows.
fn ended_before<'a>(
    rows: impl IntoIterator<Item = (Table, &'a [u8], &'a [u8])>,
    before: Time,
) -> BTreeMap<ContractId, Ended<'a>> {
    let mut ended = BTreeMap::new();
    let mut renewals = Vec::new();
    for row @ (table, key, value) in rows {
        let Some(id) = key.first_chunk().copied().map(ContractId) else { continue };
        if table == Table::Renewals {
            renewals.push((id, row));
        } else if table == Table::Contracts
            && let Ok(record) = decode::<ContractRecord>(table, value)
            && let Some(end) = record.end
            && let Some(contract) = record.contract.claimed()
        {
            // If the other party hasn't confirmed the end, it may carry on without contact for the away time. Until
            // then, this node needs the contract in order to tell that party of the end.
            let known_by = if end.untold { end.at + contract.away().unwrap_or_default() } else { end.at };
            if known_by < before {
                let joined = record.pairing.map(|pairing| pairing.other);
                ended.insert(id, Ended { start: contract.start, end: end.at, joined, rows: vec![row] });
            }
        }
    }

    for (id, row) in renewals {
        if let Some(contract) = ended.get_mut(&id) {
            contract.rows.push(row);
        }
    }
    ended
}

/// Returns the archive of these contracts, unless there are none.
fn sign(contracts: &[(ContractId, Ended<'_>)], signer: &Signer) -> Option<NewArchive> {
    let period = Period {
        first_start: contracts.iter().map(|(_, contract)| contract.start).min()?,
        last_start: contracts.iter().map(|(_, contract)| contract.start).max()?,
        last_end: contracts.iter().map(|(_, contract)| contract.end).max()?,
    };

    let mut rows = Vec::new();
    for (_, contract) in contracts {
        for (table, key, value) in &contract.rows {
            rows.push(table.number());
            put_bytes(&mut rows, key);
            put_bytes(&mut rows, value);
        }
    }

    // Every row of a contract but the first is a renewal.
    let contracts = contracts.iter().map(|(id, contract)| (*id, contract.rows.len() as u32 - 1)).collect();
    let signed = Signed::new(Manifest { node: signer.id(), period, contracts, rows: Digest::of(&rows) }, signer);
    let manifest = codec::encode(&signed);
    let record = signed.claimed()?.record(signed.digest());

    let mut bytes = MAGIC.to_vec();
    put_bytes(&mut bytes, &manifest);
    bytes.append(&mut rows);
    Some(NewArchive { bytes, manifest, record })
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    // The length fits into a `u32`, because the ledger's format has the same limit.
    out.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
    out.extend_from_slice(bytes);
}

/// Takes a length and that many bytes from the front of `input`. `None` if `input` is too short.
fn take_bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (length, rest) = input.split_first_chunk()?;
    let (bytes, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *input = rest;
    Some(bytes)
}

/// Takes a row from the front of `input`. `None` if it is incomplete, or is neither a contract nor a renewal.
fn take_row(input: &mut &[u8]) -> Option<Row> {
    let table = Table::from_number(*input.split_off_first()?)?;
    if !matches!(table, Table::Contracts | Table::Renewals) {
        return None;
    }

    let key = take_bytes(input)?.to_vec();
    let value = take_bytes(input)?.to_vec();
    Some(Row { table, key, value: Some(value) })
}
