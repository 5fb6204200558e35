//! Single mounted files that a replica may change as late as its exit. They don't keep it from failing over, but its owner's
//! changes treat them as volumes.

use std::collections::BTreeMap;

use manager_messages::{DataPlace, Keep};

use super::{set::ReplicaSet, state::Volumes};
use crate::{context::Context, intent::Intent};

impl ReplicaSet {
    /// Returns whether a replica without volumes may yet save a file that the `next` version needs.
    pub(crate) fn may_save_files(&self, index: usize, next: &Intent) -> bool {
        let replica = &self[index];
        replica.container_files().is_some_and(|data| data.has_writable_files)
            && next.component(&replica.component).is_some_and(|it| it.has_writable_files())
            && (replica.on().is_some() || self.awaits_stop(index))
            && replica.exit.is_none()
            && !replica.has_siblings
            && !self.is_silent(index)
    }

    /// Turns the files that a provider lists into volumes.
    pub(super) fn note_saved_files(&mut self, cx: &mut Context<'_>, place: DataPlace, used: &BTreeMap<String, u64>) {
        let mut contents = self.custody.inventory.at(place).clone();
        if !contents.add_files(used, cx.now) {
            return;
        }
        self.custody.inventory.put(place, contents);
        let is_live = self.is_live();
        let idle = self.custody.idle_at(place).map(|idle| {
            // Its replacement has started without them.
            idle.is_stale |= is_live && idle.keep < Keep::Wanted && self.replicas.iter().any(|it| idle.is_of(it));
            &mut idle.data
        });
        let in_use = self.replicas.iter_mut().filter_map(|it| it.data.as_mut());
        for data in in_use.chain(idle).filter(|it| it.place == place && it.volumes == Volumes::None) {
            data.volumes = Volumes::Certain;
            data.is_written = true;
        }
        cx.mark_changed();
    }
}
