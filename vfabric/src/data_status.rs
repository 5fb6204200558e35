//! What a provider tells the owner about the data of a workload, beside each status.

use std::collections::BTreeMap;

use rear_proto::{
    Extensions,
    data::{DataReport, VolumeState},
    extensions::{
        Extension, deployed,
        fabric_request::{VOLUME_CAPACITIES, VOLUME_USE, WARNINGS},
    },
    limits::MAX_EXTENSION,
    wire::codec,
};
use serde::Serialize;

// The same methods serve Status and `Deployed`.
const _: () = assert!(
    VOLUME_USE.number() == deployed::VOLUME_USE.number()
        && WARNINGS.number() == deployed::WARNINGS.number()
        && VOLUME_CAPACITIES.number() == deployed::VOLUME_CAPACITIES.number()
);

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

    /// Reads it from a message whose extension for the state is `state`. Texts that aren't safe to print are left out.
    pub(crate) fn read<M>(state: Extension<M, VolumeState>, extensions: &Extensions) -> Self {
        let is_printable = |text: &String| !text.contains(char::is_control);
        Self {
            state: state.read(extensions),
            used: VOLUME_USE.read(extensions).into_iter().flatten().filter(|(key, _)| is_printable(key)).collect(),
            capacities: VOLUME_CAPACITIES.read(extensions).into_iter().flatten().collect(),
            warnings: WARNINGS.read(extensions).into_iter().flatten().filter(is_printable).collect(),
        }
    }

    pub(crate) fn write<M>(self, state: Extension<M, VolumeState>, extensions: &mut Extensions) {
        if let Some(value) = &self.state {
            state.write(extensions, value);
        }
        if let Some(used) = fitting(self.used.into_iter().collect()) {
            VOLUME_USE.write(extensions, &used);
        }
        if let Some(capacities) = fitting(self.capacities.into_iter().collect()) {
            VOLUME_CAPACITIES.write(extensions, &capacities);
        }
        if let Some(warnings) = fitting(self.warnings) {
            WARNINGS.write(extensions, &warnings);
        }
    }
}

/// Returns as many items as fit into an extension, if there are any.
fn fitting<T: Serialize>(mut items: Vec<T>) -> Option<Vec<T>> {
    while codec::size(&items) > MAX_EXTENSION {
        items.pop();
    }
    (!items.is_empty()).then_some(items)
}
