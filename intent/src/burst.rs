//! Which containers of a workload may use more CPU than they reserve. This changes without a restart.

use rear_proto::burst::ContainerSet;

use super::{Component, Image};

/// The name of the only container of a workload that just names an image.
pub(crate) const SINGLE_CONTAINER: &str = "main";

impl Component {
    pub fn burstable_containers(&self) -> ContainerSet {
        let is_burstable = |name: &str| self.burstable.iter().any(|burstable| burstable == name);
        match &self.workload.image {
            Image::Pod(pod) => pod.all_containers().map(|container| is_burstable(&container.name)).collect(),
            Image::Oci(_) => [is_burstable(SINGLE_CONTAINER)].into_iter().collect(),
            Image::Wasm { .. } => ContainerSet::default(),
        }
    }
}
