//! What a provider tells the owner of a workload about the workload's data, together with each status.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{DataReport, VolumeState};
use crate::{
    limits::{MAX_VOLUME_LIST, MAX_WARNINGS},
    wire::codec,
};

/// The owner is told when the use of a volume has changed by more than one part in this many. Smaller changes wouldn't
/// be visible, because the owner shows whole percentages.
const PRECISION: u64 = 100;

/// The warning that ends a list if the report was too large for a message.
const INCOMPLETE: &str = "the workload has too many volumes or warnings for its provider to report all of them";

/// The state of a workload's volumes, and the warnings about the workload.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct DataStatus {
    /// Whether the volumes exist; `None` if there is nothing to tell.
    pub state: Option<VolumeState>,
    /// The bytes in each volume, by its key.
    pub used: BTreeMap<String, u64>,
    /// The bytes that a cluster has set aside for each volume, by its key.
    pub capacities: BTreeMap<String, u64>,
    /// Problems that the owner should know of, although the workload runs.
    pub warnings: Vec<String>,
}

crate::growing!(DataStatus);

impl DataStatus {
    /// Returns the bytes in each volume of a report, by the volume's key.
    pub fn use_in(report: &DataReport) -> BTreeMap<String, u64> {
        report.usage.iter().map(|(key, usage)| (key.clone(), usage.bytes)).collect()
    }

    /// Takes a report of the runtime, and returns whether the owner should be told of it.
    ///
    /// A report that isn't worth telling is not stored either, so small changes add up until they are notable.
    pub fn update(&mut self, report: &DataReport) -> bool {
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

    /// Returns the part of it that fits into a message. If anything is left out, the last warning says so.
    #[must_use]
    pub fn within_limits(&self) -> Self {
        let mut status = Self {
            state: self.state,
            used: fitting(self.used.clone(), MAX_VOLUME_LIST).collect(),
            capacities: fitting(self.capacities.clone(), MAX_VOLUME_LIST).collect(),
            warnings: fitting(self.warnings.clone(), MAX_WARNINGS - codec::size(&INCOMPLETE)).collect(),
        };
        if status != *self {
            status.warnings.push(INCOMPLETE.to_owned());
        }
        status
    }

    /// Returns it without the texts that aren't safe to show in a terminal.
    #[must_use]
    pub fn printable(mut self) -> Self {
        self.used.retain(|key, _| !key.contains(char::is_control));
        self.warnings.retain(|warning| !warning.contains(char::is_control));
        self
    }
}

/// Returns as many of the first items as fit into a list of `limit` bytes.
fn fitting<T: Serialize>(items: impl IntoIterator<Item = T>, limit: usize) -> impl Iterator<Item = T> {
    // The list begins with its length.
    let mut size = codec::size(&limit);
    items.into_iter().take_while(move |item| {
        size += codec::size(item);
        size <= limit
    })
}

/// Returns whether two measurements name different volumes, or the use of a volume differs by more than `PRECISION`
/// allows.
fn differs_notably(measured: &BTreeMap<String, u64>, reported: &BTreeMap<String, u64>) -> bool {
    if !measured.keys().eq(reported.keys()) {
        return true;
    }
    measured.values().zip(reported.values()).any(|(new, old)| new.abs_diff(*old) > old / PRECISION)
}
