//! Which workloads of an intent may reach each other.
//!
//! A *segment* is what Compose calls a network. Workloads reach each other only if they have a segment in common.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Component, Intent, NO_HOSTS,
    check::{Checked, most, wrong},
};

/// The segment of the workloads that name none.
pub const DEFAULT_SEGMENT: &str = "default";
/// Maximum number of segments of a workload: enough to share one with each other workload.
const MAX_SEGMENTS: usize = super::MAX_WORKLOADS;

impl Component {
    fn is_in(&self, segment: &str) -> bool {
        self.segments.as_ref().map_or(segment == DEFAULT_SEGMENT, |segments| segments.contains_key(segment))
    }

    /// Returns whether its replicas and those of `other` may connect to each other. Without a segment, not even its own may.
    pub fn may_reach(&self, other: &Self) -> bool {
        match &self.segments {
            Some(segments) => segments.keys().any(|segment| other.is_in(segment)),
            None => other.is_in(DEFAULT_SEGMENT),
        }
    }

    /// Returns the names that lead to it in all its segments.
    pub fn host_names(&self) -> impl Iterator<Item = String> {
        let replicas = (1..=self.replicas).map(|number| self.replica_name(number));
        replicas.chain([self.workload.name.clone()]).chain(self.aliases.iter().cloned())
    }

    /// Returns its further names in the segments that it shares with `reader`.
    pub fn aliases_for<'a>(&'a self, reader: &'a Self) -> impl Iterator<Item = &'a String> {
        self.segments.iter().flatten().filter(|(segment, _)| reader.is_in(segment)).flat_map(|(_, aliases)| aliases)
    }

    /// Returns its aliases, including those of single segments.
    pub(super) fn all_aliases(&self) -> BTreeSet<&String> {
        self.aliases.iter().chain(self.segments.iter().flatten().flat_map(|(_, aliases)| aliases)).collect()
    }
}

impl Intent {
    /// Returns the workloads that the named one must not reach.
    pub fn strangers(&self, workload: &str) -> impl Iterator<Item = &Component> {
        let own = self.component(workload);
        self.workloads.iter().filter(move |other| own.is_some_and(|own| !own.may_reach(other)))
    }

    /// Returns whether its segments keep a workload from another one, or from the internet.
    pub fn needs_isolation(&self) -> bool {
        let mut members = self.workloads.iter().filter(|component| component.segments.is_some());
        members.any(|Component { workload, .. }| {
            workload.reach == [NO_HOSTS] || self.strangers(&workload.name).next().is_some()
        })
    }

    /// Checks that each name leads to one workload for each workload that knows it.
    pub(super) fn check_segments(&self) -> Checked {
        for (at, component) in self.workloads.iter().enumerate() {
            let Some(segments) = &component.segments else { continue };
            let path = format!("spec.workloads[{at}].segments");
            if !self.services.is_empty() || !self.schedules.is_empty() || self.within.is_some() {
                return wrong(path, "an intent with services, schedules or 'within' cannot have segments: remove them");
            }
            most(&path, "networks", segments.len(), MAX_SEGMENTS)?;
        }
        for reader in &self.workloads {
            let mut owners = BTreeMap::new();
            for other in self.workloads.iter().filter(|other| reader.may_reach(other)) {
                owners.extend(other.host_names().map(|name| (name, &other.workload.name)));
            }
            for (at, other) in self.workloads.iter().enumerate() {
                let name = &other.workload.name;
                for alias in other.aliases_for(reader) {
                    let owner = *owners.entry(alias.clone()).or_insert(name);
                    if owner != name {
                        let reader = &reader.workload.name;
                        let why = format!(
                            "for {reader}, the name '{alias}' would lead to both {owner} and {name}: change the alias, \
                             or use one service with several replicas"
                        );
                        return wrong(format!("spec.workloads[{at}].segments"), why);
                    }
                }
            }
        }
        Ok(())
    }
}
