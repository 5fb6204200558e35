//! `tombolo audit`: verifies a ledger's hash chain and all signatures in it, or compares two ledgers.

use std::path::Path;

use anyhow::Context as _;
use contract::audit::LedgerCopy;
use ledger::{Frames, verify};
use rear_proto::{Row, Table};
use serde::Serialize;

/// The result of an audit.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// Whether no problem was found.
    pub ok: bool,
    /// Number of frames read.
    pub frames: u64,
    /// Number of contracts verified.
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
///
/// # Errors
/// When a file can't be read at all.
pub fn audit(path: &Path, against: Option<&Path>) -> anyhow::Result<Report> {
    let report = verify(path).with_context(|| format!("cannot audit {}", path.display()))?;
    let mut problems = report.problems.clone();
    let own_rows = read(path, &mut problems)?;
    let found = contract::audit::verify(&own_rows, None);
    problems.extend(found.problems.iter().map(ToString::to_string));
    if let Some(other) = against {
        let mut others = Vec::new();
        let other_rows = read(other, &mut others)?;
        problems.extend(others.into_iter().map(|problem| format!("{}: {problem}", other.display())));
        let contradictions = contract::audit::contradictions_between(copy(&own_rows), copy(&other_rows));
        problems.extend(contradictions.iter().map(ToString::to_string));
    }
    Ok(Report {
        ok: report.ok && problems.is_empty(),
        frames: report.frames,
        contracts: found.contracts,
        first_bad: report.first_bad.map(|bad| bad.offset),
        problems,
        cut_off: report.torn.map(|torn| IncompleteWrite { offset: torn.offset, bytes: torn.bytes }),
    })
}

fn copy(rows: &[Row]) -> LedgerCopy<'_> {
    let mut starts = rows.iter().rev().filter(|row| row.table == Table::Starts);
    let until = starts.find_map(|row| daemon_host::run::last_reported(row.value.as_deref()?));
    LedgerCopy { owner: federation::owner(rows), rows, until }
}

/// Reads the rows of a ledger up to its first damaged frame.
pub(crate) fn read(path: &Path, problems: &mut Vec<String>) -> anyhow::Result<Vec<Row>> {
    let mut rows = Vec::new();
    for frame in Frames::open(path).with_context(|| format!("cannot read {}", path.display()))? {
        let Ok(frame) = frame else { break };
        for row in frame.rows {
            match Table::from_number(row.table.0) {
                Some(table) => rows.push(Row { table, key: row.key, value: row.value }),
                None => problems.push(format!("frame {}: unknown table {}", frame.seq, row.table.0)),
            }
        }
    }
    Ok(rows)
}
