//! Single mounted files that a replica may change as late as its exit. They don't keep it from failing over, but its owner's
//! changes treat them as volumes.

use std::collections::BTreeMap;

use manager_messages::DataPlace;

use crate::{context::Context, intent::Intent, replica::set::ReplicaSet};

impl ReplicaSet {
    /// Returns whether a replica without volumes may yet save a file that the `next` version needs.
    pub(crate) fn may_save_files(&self, index: usize, next: &Intent) -> bool {
        let replica = &self[index];
        replica.container_files().is_some_and(|data| data.has_writable_files)
            && next.component(&replica.component).is_some_and(|it| it.has_writable_files())
            && (replica.on().is_some() || self.releases.awaits_stop(index, &self[index]))
            && replica.exit.is_none()
            && !replica.has_siblings
            && !self.is_silent(index)
    }

    /// Turns the files that a provider lists into volumes.
    pub(in crate::replica) fn note_saved_files(
        &mut self,
        cx: &mut Context<'_>,
        place: DataPlace,
        used: &BTreeMap<String, u64>,
    ) {
        let mut contents = self.inventory.at(place).clone();
        if !contents.add_files(used, cx.now) {
            return;
        }
        self.inventory.put(place, contents);
        let is_live = self.is_live();
        self.custody.note_saved_files(place, &mut self.replicas, is_live);
        cx.mark_changed();
    }
}
