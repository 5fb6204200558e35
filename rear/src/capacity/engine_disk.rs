//! Pauses the offers with containers while the disk of the container engine is below its floor.
//!
//! Contracts go on, and kept data stays: the driver for containers frees the space.

use manager_messages::ToDiscovery;

use super::{Capacity, OwnFlavour};
use crate::messages::{Context, Effect};

impl Capacity {
    /// Pauses these offers, or announces them again.
    pub(crate) fn engine_disk_changed(&mut self, cx: &mut Context<'_>, has_room: bool) {
        if std::mem::replace(&mut self.is_engine_full, !has_room) != has_room {
            return;
        }
        let offered = self.own.iter().filter(|(_, own)| !own.withdrawn && own.offer.runs_containers());
        for id in offered.map(|(id, _)| *id).collect::<Vec<_>>() {
            if has_room {
                self.changed(cx, id);
            } else {
                cx.emit(Effect::Discovery(ToDiscovery::OwnGone(id)));
            }
        }
    }

    pub(super) fn lacks_disk(&self, own: &OwnFlavour) -> bool {
        self.is_engine_full && own.offer.runs_containers()
    }
}

impl crate::Manager {
    /// Returns whether the offers with containers pause, because the disk of the container engine is below its floor.
    pub const fn is_engine_full(&self) -> bool {
        self.capacity.is_engine_full
    }
}
