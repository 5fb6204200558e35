//! Single mounted files that a replica may change as late as its exit, and that then become volumes.
//!
//! Such files don't keep the replica from failing over. When its owner changes the intent, however, they are treated
//! as volumes.

use std::collections::BTreeMap;

use manager_messages::DataPlace;

use crate::{context::Context, intent::Intent, replica::set::ReplicaSet};

impl ReplicaSet {
    /// Returns whether a replica without volumes may yet save a file that the `next` version needs.
    pub(crate) fn may_save_files(&self, index: usize, next: &Intent) -> bool {
        let replica = &self[index];
        replica.container_files().is_some_and(|data| data.has_writable_files)
            && next.component(&replica.component).is_some_and(|component| component.has_writable_files())
            && (replica.on().is_some() || self.releases.awaits_stop(index, replica))
            && replica.exit.is_none()
            && !replica.has_siblings
            && !self.is_silent(index)
    }

    /// Turns the files in a provider's list of volumes into volumes of the intent. `used` has the bytes in
    /// each, by key.
    pub(in crate::replica) fn note_saved_files(
        &mut self,
        cx: &mut Context<'_>,
        place: DataPlace,
        used: &BTreeMap<String, u64>,
    ) {
        let mut contents = self.inventory.at(place).clone();
        let has_new_files = contents.add_files(used, cx.now);
        if !has_new_files {
            return;
        }

        self.inventory.put(place, contents);
        let is_live = self.is_live();
        self.custody.note_saved_files(place, &mut self.replicas, is_live);
        cx.mark_changed();
    }
}
