//! The events that call for a new division of [spare CPU](super::bursting).

use std::collections::BTreeSet;

use parking_lot::Mutex;
use tokio::sync::Notify;

#[derive(Default)]
pub(super) struct Changes {
    /// The names of the containers that have started since the last division.
    pub(super) started: Mutex<BTreeSet<String>>,
    pub(super) any: Notify,
}

impl Changes {
    pub(super) fn note_start(&self, name: &str) {
        self.started.lock().insert(name.to_owned());
        self.note();
    }

    pub(super) fn note(&self) {
        self.any.notify_one();
    }
}
