//! Tells the user why a task has no current checkpoint.

use std::io;

use crate::{process::note, state::Shared};

/// Replaces the warning about the task's checkpoint, and logs it if it is new.
pub(super) fn warn(shared: &Shared, warning: Option<String>) {
    let previous = std::mem::replace(&mut shared.state.lock().saved.warning, warning.clone());
    if let Some(text) = warning.filter(|warning| Some(warning) != previous.as_ref()) {
        let _ = note(&shared.path("output"), &text);
    }
}

pub(super) fn warn_of(shared: &Shared, error: &io::Error) {
    warn(shared, Some(format!("the checkpoint was not updated, because {error}")));
}
