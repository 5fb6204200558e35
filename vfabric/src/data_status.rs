//! What a provider tells the owner of a workload about the workload's data, together with each status.

use std::collections::BTreeMap;

use rear_proto::data::{DataReport, VolumeState};

/// The owner is told when the use of a volume has changed by more than one part in this many. Smaller changes wouldn't
/// be visible, because the owner shows whole percentages.
const PRECISION: u64 = 100;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct DataStatus {
    pub(crate) state: Option<VolumeState>,
    /// The bytes in each volume, by its key.
    pub(crate) used: BTreeMap<String, u64>,
    /// The bytes that a cluster has set aside for each volume, by its key.
    pub(crate) capacities: BTreeMap<String, u64>,
    pub(crate) warnings: Vec<String>,
}

impl DataStatus {
    /// Returns the bytes in each volume of a report, by the volume's key.
    pub(crate) fn use_in(report: &DataReport) -> BTreeMap<String, u64> {
        report.usage.iter().map(|(key, usage)| (key.clone(), usage.bytes)).collect()
    }

    /// Takes a report of the runtime, and returns whether the owner should be told of it.
    ///
    /// A report that isn't worth telling is not stored either, so small changes add up until they are notable.
    pub(crate) fn update(&mut self, report: &DataReport) -> bool {
        let state = report.state().or(self.state);
        let used = Self::use_in(report);
        let mut capacities = BTreeMap::new();
        for (key, usage) in &report.usage {
            if let Some(capacity) = usage.capacity {
                capacities.insert(key.clone(), capacity);
            }
        }

        let is_news = state != self.state
            || capacities != self.capacities
            || report.warnings != self.warnings
            || differs_notably(&used, &self.used);
        if is_news {
            *self = Self { state, used, capacities, warnings: report.warnings.clone() };
        }
        is_news
    }
}

/// Returns whether two measurements name different volumes, or the use of a volume differs by more than `PRECISION`
/// allows.
fn differs_notably(measured: &BTreeMap<String, u64>, reported: &BTreeMap<String, u64>) -> bool {
    if !measured.keys().eq(reported.keys()) {
        return true;
    }
    measured.values().zip(reported.values()).any(|(new, old)| new.abs_diff(*old) > old / PRECISION)
}
