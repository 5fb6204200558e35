//! `tombolo audit`: verifies a ledger's hash chain and all signatures in it and in its archives, or compares two ledgers.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use contract::{
    archive::ArchiveRecord,
    audit::{Comparison, LedgerCopy},
};
use ledger::{Frames, verify};
use rear_proto::{Row, Table};
use serde::Serialize;

use crate::archive::{ARCHIVES, ArchiveFile};

/// The result of an audit.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// Whether no problem was found.
    pub ok: bool,
    /// Number of frames read.
    pub frames: u64,
    /// Number of contracts verified, also in archives.
    pub contracts: usize,
    /// Offset of the first bad frame, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_bad: Option<u64>,
    /// The problems, one sentence each.
    pub problems: Vec<String>,
    /// An incomplete write at the end of the ledger. A crash can leave one; the node has promised nothing in it. A
    /// truncated copy of a ledger looks the same.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cut_off: Option<IncompleteWrite>,
    /// The archives of the ledger that were verified.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub archives: Vec<ArchiveFile>,
    /// The archives of either ledger that were not found.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub absent_archives: Vec<ArchiveFile>,
    /// Number of contracts that were not compared, since one party may have them in such an archive.
    #[serde(skip_serializing_if = "is_zero")]
    pub not_compared: usize,
    /// Number of contracts that one party never used, and the other has dropped.
    #[serde(skip_serializing_if = "is_zero")]
    pub dropped: usize,
}

const fn is_zero(number: &usize) -> bool {
    *number == 0
}

/// The remaining part of a ledger's incomplete last write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct IncompleteWrite {
    /// Its offset, in bytes.
    pub offset: u64,
    /// Its length, in bytes.
    pub bytes: u64,
}

/// Audits a ledger, and compares it with another party's if `against` names one.
/// It looks for archives in `folders`, and in `archives` beside each ledger.
///
/// # Errors
/// When a ledger can't be read at all.
pub fn audit(path: &Path, against: Option<&Path>, folders: &[PathBuf]) -> anyhow::Result<Report> {
    let report = verify(path).with_context(|| format!("cannot audit {}", path.display()))?;
    let own = WithArchives::read(path, folders)?;
    let mut problems = [report.problems, own.problems].concat();
    let mut absent_archives = own.absent;
    let found = contract::audit::verify(&own.rows, None);
    problems.extend(found.problems.iter().map(ToString::to_string));
    let mut compared = Comparison::default();
    if let Some(path) = against {
        let other = WithArchives::read(path, folders)?;
        problems.extend(other.problems.into_iter().map(|problem| format!("{}: {problem}", path.display())));
        absent_archives.extend(other.absent);
        compared = contract::audit::compare_copies(copy(&own.rows), copy(&other.rows));
        problems.extend(compared.problems.iter().map(ToString::to_string));
    }
    Ok(Report {
        ok: report.ok && problems.is_empty(),
        frames: report.frames,
        contracts: found.contracts,
        first_bad: report.first_bad.map(|bad| bad.offset),
        problems,
        cut_off: report.torn.map(|torn| IncompleteWrite { offset: torn.offset, bytes: torn.bytes }),
        archives: own.archives,
        absent_archives,
        not_compared: compared.archived,
        dropped: compared.dropped,
    })
}

/// The rows of a ledger, followed by those of its archives.
#[derive(Default)]
struct WithArchives {
    rows: Vec<Row>,
    archives: Vec<ArchiveFile>,
    absent: Vec<ArchiveFile>,
    problems: Vec<String>,
}

impl WithArchives {
    fn read(ledger: &Path, folders: &[PathBuf]) -> anyhow::Result<Self> {
        let mut all = Self::default();
        all.rows = read(ledger, &mut all.problems)?;
        let Some(owner) = federation::owner(&all.rows) else { return Ok(all) };
        let named = all.rows.iter().filter_map(|row| ArchiveRecord::of(row.table, &row.key, row.value.as_deref()?));
        let named: BTreeMap<_, _> = named.map(|record| ((record.period.last_end, record.digest), record)).collect();
        let folders = [&[ledger.with_file_name(ARCHIVES)], folders].concat();
        let open = |record: &ArchiveRecord, file: &Path| anyhow::Ok(record.open(&fs::read(file)?, &owner)?);
        for record in named.values() {
            match ArchiveFile::find(record, &folders) {
                Err(absent) => all.absent.push(absent),
                Ok(found) => match open(record, &found.file) {
                    Ok(rows) => {
                        all.rows.extend(rows.into_iter().map(current));
                        all.archives.push(found);
                    }
                    Err(error) => all.problems.push(format!("cannot verify {}: {error}", found.file.display())),
                },
            }
        }
        Ok(all)
    }
}

fn copy(rows: &[Row]) -> LedgerCopy<'_> {
    let until = rows.iter().rev().find_map(daemon_host::run::last_reported);
    LedgerCopy { owner: federation::owner(rows), rows, until }
}

/// Returns a row in its current version. A damaged row stays as it is, so that the audit of its table reports it.
fn current(row: Row) -> Row {
    let rewritten = row.value.as_deref().and_then(|value| migrate::current(row.table, &row.key, value).ok()?);
    Row { value: rewritten.or(row.value), ..row }
}

/// Reads the rows of a ledger up to its first damaged frame.
pub(crate) fn read(path: &Path, problems: &mut Vec<String>) -> anyhow::Result<Vec<Row>> {
    let mut rows = Vec::new();
    for frame in Frames::open(path).with_context(|| format!("cannot read {}", path.display()))? {
        let Ok(frame) = frame else { break };
        for row in frame.rows {
            match Table::from_number(row.table.0) {
                Some(table) => rows.push(current(Row { table, key: row.key, value: row.value })),
                None => problems.push(format!("frame {}: unknown table {}", frame.seq, row.table.0)),
            }
        }
    }
    Ok(rows)
}
