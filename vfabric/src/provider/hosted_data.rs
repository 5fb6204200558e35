//! What a provider knows about the data of a workload that it hosts.

use std::collections::{BTreeMap, BTreeSet};

use manager_messages::Deployment;
use rear_proto::{
    data::{DataOptions, DataReport, DataStatus, StorageBudget, VolumeState},
    workload::LogLine,
};

use super::record::{VolumeRecord, WorkloadRecord};

#[derive(Debug, Default)]
pub(crate) struct HostedData {
    /// The options of the workload's latest Deploy.
    pub(crate) options: DataOptions,
    /// The options that the runtime has been given; `None` if the workload wasn't started in this run of the node.
    pub(crate) granted: Option<DataOptions>,
    /// All persistent volumes that the workload has had here. A volume that disappears stays in the list, so that it
    /// is reported as missing.
    pub(crate) volumes: BTreeSet<String>,
    /// The persistent volumes that exist, by their keys.
    pub(crate) usage: BTreeMap<String, VolumeRecord>,
    /// What the workload's owner is told about the data.
    pub(crate) status: DataStatus,
    pub(crate) bytes: u64,
    /// The bytes of all images and library files that count towards the workload's storage budget.
    pub(crate) shared_bytes: u64,
    /// The last log lines of a stopped run, which the owner may not have received. They are kept until the next start has
    /// handed them back to the runtime.
    pub(crate) unread_log: Vec<LogLine>,
}

impl HostedData {
    pub(crate) fn restored(record: &WorkloadRecord) -> Self {
        let options = DataOptions {
            lifetimes: record.lifetimes,
            resumes: record.resumes,
            stop_order: record.stop_order,
            application: record.application,
            ..DataOptions::default()
        };

        let state = if record.volumes.is_empty() { None } else { Some(VolumeState::Present) };
        // The lines of a workload that has ended belong to its result. Any other lines are an unread log.
        let unread_log = if record.end.is_none() { record.lines.clone() } else { Vec::new() };

        Self {
            options,
            granted: None,
            volumes: record.volumes.clone(),
            usage: record.usage.clone(),
            status: DataStatus { state, ..DataStatus::default() },
            bytes: record.data.unwrap_or_default(),
            shared_bytes: 0,
            unread_log,
        }
    }

    /// Takes a report of the runtime, and returns whether the report names other volumes than the previous one.
    pub(crate) fn note(&mut self, report: DataReport) -> bool {
        let known_volumes = self.volumes.len();
        self.volumes.extend(report.volumes);
        let has_new_volumes = self.volumes.len() > known_volumes;
        self.bytes = report.bytes;
        self.shared_bytes = report.shared_bytes;

        let has_same_keys = report.usage.keys().eq(self.usage.keys());
        let earlier_usage = std::mem::take(&mut self.usage);
        for (key, usage) in report.usage {
            // The runtime knows a volume's size limit only while it has the pod, so keep the last known limit.
            let earlier_size = earlier_usage.get(&key).and_then(|volume| volume.size);
            let size = usage.size.or(earlier_size);
            self.usage.insert(key, VolumeRecord { bytes: usage.bytes, size });
        }

        has_new_volumes || !has_same_keys
    }

    /// Returns the options to give the runtime: the owner's options with a storage `budget`, and with an allowance of
    /// at most `room` bytes.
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
