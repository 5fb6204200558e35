//! Further names of workloads with all ports.

use std::collections::BTreeSet;

use rear_proto::limits::MAX_LABEL;

use super::{
    Component, Intent,
    check::{Checked, most, wrong},
};

/// Maximum number of aliases of a workload: enough for the names of all containers of a pod.
pub const MAX_ALIASES: usize = 16;
/// Maximum number of aliases of an intent: each lists its replicas again in the message to providers.
const MAX_ALL_ALIASES: usize = 128;
/// The longest name in the DNS.
const MAX_NAME: usize = 253;

/// Returns whether a workload may have this alias.
pub fn is_alias(name: &str) -> bool {
    let is_known = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || matches!(byte, b'-' | b'_');
    let is_part =
        |part: &str| (1..=MAX_LABEL).contains(&part.len()) && !part.starts_with('-') && part.bytes().all(is_known);
    name.len() <= MAX_NAME && name != "localhost" && name.split('.').all(is_part)
}

impl Intent {
    /// Checks that each alias leads to one workload.
    pub(super) fn check_aliases(&self) -> Checked {
        let mut scheduled = self.schedules.iter().flat_map(|schedule| &schedule.workloads);
        if scheduled.any(|component| !component.aliases.is_empty() || component.segments.is_some()) {
            return wrong("schedules", "scheduled workloads cannot have aliases or segments: remove them");
        }
        let count = self.workloads.iter().map(|component| component.all_aliases().len()).sum();
        if count == 0 {
            return Ok(());
        }
        most("spec.workloads", "aliases in total", count, MAX_ALL_ALIASES)?;
        let mut taken: BTreeSet<_> = self.uses.iter().map(|used| used.name.clone()).collect();
        for component in &self.workloads {
            taken.insert(component.workload.name.clone());
            taken.extend((1..=component.replicas).map(|number| component.replica_name(number)));
        }
        for (at, component @ Component { workload, .. }) in self.workloads.iter().enumerate() {
            let aliases = component.all_aliases();
            let path = format!("spec.workloads[{at}].aliases");
            most(&path, "aliases", aliases.len(), MAX_ALIASES)?;
            for alias in aliases {
                if !workload.all_ports {
                    return wrong(
                        path,
                        "only a workload that opens all ports can have aliases: add 'all' to its ports",
                    );
                }
                if !is_alias(alias) {
                    let shown: String = alias.chars().take(MAX_LABEL).flat_map(char::escape_debug).collect();
                    return wrong(
                        path,
                        format!("invalid name '{shown}': use lower-case letters, digits, -, _ and dots"),
                    );
                }
                if component.aliases.contains(alias) && !taken.insert(alias.clone()) {
                    return wrong(path, format!("the name '{alias}' is already in use"));
                }
            }
        }
        Ok(())
    }
}
