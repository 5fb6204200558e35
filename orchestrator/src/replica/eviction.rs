//! Replicas that the owner of their machine has evicted. They search as after any other loss, and that provider refuses them.

use kernel::Key;
use rear_proto::Refusal;

use super::{set::ReplicaSet, state::Replica};
use crate::{context::Context, intent::Intent, view::Change};

/// Returns the id by which providers recognise a workload, also in a resubmitted application or the next run of a schedule.
pub(super) fn workload_key(intent: &Intent, component: &str) -> Key {
    let application =
        intent.run.as_ref().map_or_else(|| intent.full_name(), |run| format!("{}/{}", run.of, run.schedule));
    Key::derive("workload", &[application.as_bytes(), component.as_bytes()])
}

impl Replica {
    /// Returns the provider's explanation, if it has been evicted from its present place.
    pub(super) fn eviction(&self) -> Option<String> {
        self.course.eviction.as_ref().filter(|(of, _)| Some(*of) == self.request()).map(|(_, text)| text.clone())
    }
}

impl ReplicaSet {
    pub(crate) fn note_eviction(&mut self, cx: &mut Context<'_>, index: usize, refusal: &Refusal) {
        let replica = &mut self.replicas[index];
        if replica.eviction().is_none() {
            replica.course.eviction = replica.request().map(|request| (request, refusal.text()));
            let text = format!("{} is being {}", replica.workload.name, refusal.text());
            self.note_event(cx.now, index, Change::Lost(text));
            cx.changed = true;
        }
    }
}
