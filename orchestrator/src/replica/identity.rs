//! The ids by which a provider recognises a workload in its orders: to refuse a workload that it has evicted, and to
//! lead a borrower with a new domain key back to its data.

use kernel::Key;
use manager_messages::DataLabel;

use crate::intent::Intent;

/// Returns the id by which providers recognise a workload. The id stays the same when the application is submitted
/// again, and for all runs of a schedule.
pub(super) fn workload_key(intent: &Intent, component: &str) -> Key {
    let application = match &intent.run {
        Some(run) => format!("{}/{}", run.of, run.schedule),
        None => intent.full_name(),
    };
    Key::derive("workload", &[application.as_bytes(), component.as_bytes()])
}

/// Returns the label of a replica's data; `None` for a user's workload, and for a run of a schedule.
///
/// Users' workloads have no label because a provider could guess the user's name from it.
pub(super) fn data_label(intent: &Intent, replica: &str, inherits: bool) -> Option<DataLabel> {
    if intent.user.is_some() || intent.run.is_some() {
        return None;
    }
    let key = Key::derive("data label 1", &[intent.name.as_bytes(), replica.as_bytes()]);
    Some(DataLabel { key, inherits })
}
