//! Pauses the offers with containers while the disk of the container engine is below its floor.
//!
//! Contracts go on, and kept data stays: the driver for containers frees the space.

use kernel::{FlavourId, Resources};
use rear_proto::Flavour;

use super::Capacity;
use crate::messages::Context;

impl Capacity {
    /// Pauses these offers, or announces them again.
    pub(crate) fn engine_disk_changed(&mut self, cx: &mut Context<'_>, has_room: bool) {
        if std::mem::replace(&mut self.is_engine_full, !has_room) != has_room {
            return;
        }
        let offered = self.own.iter().filter(|(_, own)| !own.withdrawn && own.offer.runs_containers());
        for id in offered.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.changed(cx, id);
        }
    }

    pub(super) fn is_paused(&self, id: &FlavourId) -> bool {
        self.is_engine_full && self.own.get(id).is_some_and(|own| !own.withdrawn && own.offer.runs_containers())
    }

    /// Returns a paused offer as others see it. One with kept data stays, with nothing available, so that the owners find it.
    pub(super) fn paused(&self, flavour: Flavour) -> Option<Flavour> {
        let has_data = self.parts_of(&flavour.id).any(|allocation| allocation.kept.is_some());
        has_data.then(|| Flavour { available: Resources::default(), ..flavour })
    }
}

impl crate::Manager {
    /// Returns whether the offers with containers pause, because the disk of the container engine is below its floor.
    pub const fn is_engine_full(&self) -> bool {
        self.capacity.is_engine_full
    }
}
