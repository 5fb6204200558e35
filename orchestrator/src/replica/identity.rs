//! The ids by which a provider recognises a workload in its orders.

use kernel::Key;
use manager_messages::DataLabel;

use crate::intent::Intent;

/// Returns the id by which providers recognise a workload, also in a resubmitted application or the next run of a schedule.
pub(super) fn workload_key(intent: &Intent, component: &str) -> Key {
    let application =
        intent.run.as_ref().map_or_else(|| intent.full_name(), |run| format!("{}/{}", run.of, run.schedule));
    Key::derive("workload", &[application.as_bytes(), component.as_bytes()])
}

/// Returns the label of a replica's data. A lender could guess a user's name from a label, so users' workloads have none.
pub(super) fn data_label(intent: &Intent, replica: &str, inherits: bool) -> Option<DataLabel> {
    let key = Key::derive("data label 1", &[intent.name.as_bytes(), replica.as_bytes()]);
    (intent.user.is_none() && intent.run.is_none()).then_some(DataLabel { key, inherits })
}
