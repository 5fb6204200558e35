//! What a provider tells the owner about the data of a workload, beside each status.

use std::collections::BTreeMap;

use rear_proto::data::{DataReport, VolumeState};

/// The owner hears when the use of a volume has changed by one part in this many, as it shows whole percentages.
const PRECISION: u64 = 100;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct DataStatus {
    pub(crate) state: Option<VolumeState>,
    /// The bytes in each volume, by its key.
    pub(crate) used: BTreeMap<String, u64>,
    /// The bytes that a cluster has set aside for them.
    pub(crate) capacities: BTreeMap<String, u64>,
    pub(crate) warnings: Vec<String>,
}

impl DataStatus {
    pub(crate) fn use_in(report: &DataReport) -> BTreeMap<String, u64> {
        report.usage.iter().map(|(key, usage)| (key.clone(), usage.bytes)).collect()
    }

    /// Takes a report of the runtime; returns whether the owner should hear of it.
    pub(crate) fn update(&mut self, report: &DataReport) -> bool {
        let state = report.state().or(self.state);
        let used = Self::use_in(report);
        let capacities: BTreeMap<_, _> =
            report.usage.iter().filter_map(|(key, usage)| Some((key.clone(), usage.capacity?))).collect();
        let is_notable = |(now, told): (&u64, &u64)| now.abs_diff(*told) > told / PRECISION;
        let is_news = state != self.state
            || capacities != self.capacities
            || report.warnings != self.warnings
            || !used.keys().eq(self.used.keys())
            || used.values().zip(self.used.values()).any(is_notable);
        if is_news {
            *self = Self { state, used, capacities, warnings: report.warnings.clone() };
        }
        is_news
    }
}
