//! The containers whose own files last until they are deleted or replaced, and the changes that would leave them behind.

use crate::{
    intent::Intent,
    replica::{inventory::Holding, set::ReplicaSet, state::Volumes},
    volumes::ContainerPlace,
};

impl ReplicaSet {
    pub(crate) fn containers(&self) -> Vec<ContainerPlace> {
        self.places_with_containers().iter().map(|holding| self.container_place(holding)).collect()
    }

    /// Returns the containers that would be created anew only because the `next` version has another `where`.
    pub(crate) fn containers_left_by(&self, next: &Intent) -> Vec<ContainerPlace> {
        let place = &self.full_intent().place;
        let is_left = |holding: &&Holding<'_>| {
            let Some((old, new)) = self.user_of(holding).zip(next.component(holding.component)) else { return false };
            // The containers of several replicas are interchangeable.
            let is_kept =
                old.replicas == 1 && new.workload.data.keeps_files() && old.workload.image == new.workload.image;
            let stays_with_volumes = holding.data.volumes != Volumes::None && place.implies(&next.place);
            is_kept && !stays_with_volumes && place.moves(&next.place, !new.workload.resources.gpu.is_zero())
        };
        self.places_with_containers().iter().filter(is_left).map(|holding| self.container_place(holding)).collect()
    }

    fn container_place(&self, holding: &Holding<'_>) -> ContainerPlace {
        ContainerPlace {
            place: holding.data.place.into(),
            workload: holding.name.to_owned(),
            component: holding.component.to_owned(),
            is_placed: holding.replica.is_some_and(|index| self[index].on().is_some()),
        }
    }
}
