//! The warnings that don't come from the agent, for the status and the metrics.

use federation::Warning;

use crate::State;

/// Returns the warnings about damaged files, failed backups, unsent notifications and a full library.
pub(super) async fn of_executors(state: &State) -> Vec<Warning> {
    let mut warnings = Vec::from_iter(state.repaired().await);
    if let Some(surroundings) = &state.0.surroundings {
        warnings.extend(surroundings.backups.warnings());
        warnings.extend(surroundings.unsent_notifications.borrow().clone());
    }
    if let Some(library) = &state.0.library {
        warnings.extend(library.warning().await);
    }
    warnings
}
