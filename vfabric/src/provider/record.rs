//! The stored record of a workload, which keeps a restart from running it again.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{AllocationId, Time};
use manager_messages::Keep;
use rear_proto::{
    Record, RecordError, Table,
    application::ApplicationName,
    data::{Lifetimes, StopOrder},
    workload::{Cause, Deployment, LogLine, Program, Reason, Status},
};
use serde::{Deserialize, Serialize};

use crate::messages::Instance;

/// The row of a workload that has ended, has data, may run only once and was started, or is a guest's pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WorkloadRecord {
    /// The started workload. A Deploy with the same content is answered with `end`.
    pub(crate) workload: Deployment,
    /// How the workload ended; `None` if it was started and had not ended.
    pub(crate) end: Option<Status>,
    /// The last lines of the workload's log.
    pub(crate) lines: Vec<LogLine>,
    /// The bytes of the workload's data on this node, as far as they are known; `None` if it has no data.
    pub(crate) data: Option<u64>,
    /// Whether the borrower has stopped the workload, so that only its data matters.
    pub(crate) is_stopped: bool,
    /// Whether the borrower has stopped the workload, but means to come back to its data.
    pub(crate) is_paused: bool,
    /// The persistent volumes that the workload has had, by the runtime's names for them.
    pub(crate) volumes: BTreeSet<String>,
    pub(crate) lifetimes: Lifetimes,
    /// Whether the workload runs again after a restart of this node, whatever its restart policy.
    pub(crate) resumes: bool,
    /// The persistent volumes that exist, by their keys.
    pub(crate) usage: BTreeMap<String, VolumeRecord>,
    pub(crate) stop_order: Option<StopOrder>,
    /// Whether the workload has been given time beyond its notice.
    pub(crate) had_extra_time: bool,
    pub(crate) application: Option<ApplicationName>,
    /// When this node started the workload.
    pub(crate) since: Option<Time>,
}

/// The last measurement of a volume, and its limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VolumeRecord {
    pub(crate) bytes: u64,
    pub(crate) size: Option<u64>,
}

impl Record for WorkloadRecord {
    const VERSION: u16 = 8;
}

impl WorkloadRecord {
    /// Makes a record for data whose workload is known only by its name.
    pub(crate) fn unknown(name: String) -> Self {
        Self {
            workload: Deployment::new(name, Program::Container(String::new())),
            end: None,
            lines: Vec::new(),
            data: Some(0),
            is_stopped: true,
            is_paused: true,
            volumes: BTreeSet::new(),
            lifetimes: Lifetimes::Docker,
            resumes: false,
            usage: BTreeMap::new(),
            stop_order: None,
            had_extra_time: false,
            application: None,
            since: None,
        }
    }

    /// Returns the parts of the workload that stay.
    pub(crate) const fn keep(&self) -> Keep {
        match (self.is_stopped, self.is_paused) {
            (false, _) => Keep::All,
            (true, true) => Keep::Wanted,
            (true, false) => Keep::Data,
        }
    }

    /// Returns the record reduced to the parts in `keep`; `None` if nothing is left that needs a record.
    pub(crate) fn reduced(self, keep: Keep) -> Option<Self> {
        let keep = keep.min(self.keep());
        let has_result = keep == Keep::All && (self.end.is_some() || !self.lines.is_empty());
        let has_data = keep.deletion().is_none() && self.data.is_some();
        if !has_data && !has_result {
            return None;
        }
        // An owner that has finished with the workload doesn't come back for an unread log.
        let lines = if keep < Keep::Wanted && self.end.is_none() { Vec::new() } else { self.lines };
        // Its variables may be secrets, and an owner that returns to the data sends them again.
        let workload = if keep < Keep::Wanted { self.workload.without_variables() } else { self.workload };
        Some(Self { workload, is_stopped: keep != Keep::All, is_paused: keep == Keep::Wanted, lines, ..self })
    }

    /// Returns how the workload ended, as seen after a restart of this node.
    pub(crate) fn end_after_restart(&self) -> Status {
        self.end.clone().unwrap_or_else(|| Status::Failed { reason: Reason::new(Cause::Lost, RESTARTED) })
    }
}

/// The reason for not starting a workload a second time.
const RESTARTED: &str = "its node restarted while it was running, and 'restart: never' prevents running it again";

/// Returns the key of an instance's row.
pub(crate) fn key(instance: &Instance) -> Vec<u8> {
    [instance.allocation.as_bytes(), instance.workload.as_bytes()].concat()
}

/// Parses a row's key.
///
/// # Errors
/// When the key names no instance.
pub(crate) fn instance_of(key: &[u8]) -> Result<Instance, RecordError> {
    if let Some((allocation, name)) = key.split_first_chunk()
        && let Ok(workload) = String::from_utf8(name.to_vec())
    {
        return Ok(Instance { allocation: AllocationId(*allocation), workload });
    }
    Err(RecordError {
        table: Table::Workloads.name(),
        why: format!("a row's key ({} bytes) is not an allocation id followed by a workload name", key.len()),
    })
}

#[cfg(test)]
mod tests;
