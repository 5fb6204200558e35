//! What a provider knows about the data of a workload that it hosts.

use std::collections::{BTreeMap, BTreeSet};

use manager_messages::Deployment;
use rear_proto::{
    data::{DataOptions, DataReport, StorageBudget, VolumeState},
    workload::LogLine,
};

use super::record::{VolumeRecord, WorkloadRecord};
use crate::data_status::DataStatus;

#[derive(Debug, Default)]
pub(crate) struct HostedData {
    /// The options of its latest Deploy.
    pub(crate) options: DataOptions,
    /// The options that the runtime has; `None` if it wasn't started in this run of the node.
    pub(crate) granted: Option<DataOptions>,
    /// All persistent volumes that it has had here. One that disappears stays in the list, so that it is missed.
    pub(crate) volumes: BTreeSet<String>,
    /// Those that exist, by their keys.
    pub(crate) usage: BTreeMap<String, VolumeRecord>,
    /// What its owner is told.
    pub(crate) status: DataStatus,
    pub(crate) bytes: u64,
    /// The bytes of all images and library files in its storage budget.
    pub(crate) shared_bytes: u64,
    /// The last lines of a run that was stopped while its owner was away, until the runtime has them again.
    pub(crate) unread_log: Vec<LogLine>,
}

impl HostedData {
    pub(crate) fn restored(record: &WorkloadRecord) -> Self {
        let mut options = DataOptions::default();
        options.lifetimes = record.lifetimes;
        options.resumes = record.resumes;
        options.stop_order = record.stop_order;
        options.application = record.application;
        Self {
            options,
            granted: None,
            volumes: record.volumes.clone(),
            usage: record.usage.clone(),
            status: DataStatus {
                state: (!record.volumes.is_empty()).then_some(VolumeState::Present),
                ..DataStatus::default()
            },
            bytes: record.data.unwrap_or_default(),
            shared_bytes: 0,
            unread_log: record.lines.iter().filter(|_| record.end.is_none()).cloned().map(Into::into).collect(),
        }
    }

    /// Takes a report of the runtime; returns whether it names other volumes than before.
    pub(crate) fn note(&mut self, report: DataReport) -> bool {
        let known = self.volumes.len();
        self.volumes.extend(report.volumes);
        self.bytes = report.bytes;
        self.shared_bytes = report.shared_bytes;
        let are_same = report.usage.keys().eq(self.usage.keys());
        let before = std::mem::take(&mut self.usage);
        for (key, usage) in report.usage {
            // The runtime knows the sizes only while it has the pod.
            let size = usage.size.or_else(|| before.get(&key)?.size);
            self.usage.insert(key, VolumeRecord { bytes: usage.bytes, size });
        }
        self.volumes.len() > known || !are_same
    }

    /// Returns the options with a budget, and an allowance of at most `room`.
    pub(crate) fn within(&self, room: u64, budget: Option<StorageBudget>) -> DataOptions {
        let mut options = self.options;
        options.allowance = options.allowance.min(room);
        options.budget = budget;
        options
    }
}

/// Returns whether a workload asks for persistent volumes or an account.
pub(crate) fn declares_data(workload: &Deployment) -> bool {
    workload.is_account() || workload.keeps_data()
}
