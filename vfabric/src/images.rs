//! The programs of workloads, for the libraries that have their images.

use kernel::{NodeId, Resources};
use rear_proto::{
    local::Placement,
    workload::{Image, Workload},
};

use crate::{hosted_allocation::AllocationUser, manager::Manager, messages::Instance};

impl Manager {
    /// Returns the program of this node's replica with this name in a place.
    pub fn image_at(&self, on: Placement, workload: &str) -> Option<&Image> {
        let replica = self.replicas.get(&self.request_at(on, workload)?)?;
        Some(&replica.workload.image)
    }

    /// Returns the customer of an instance, and the partition of its contract; `None` for this node's own.
    pub fn customer_of(&self, instance: &Instance) -> Option<(NodeId, Resources)> {
        match &self.hosted_allocations.get(&instance.allocation)?.user {
            AllocationUser::Tenant(tenant) => Some((tenant.customer, tenant.partition)),
            AllocationUser::Own => None,
        }
    }

    /// Returns the program of an instance on this node.
    pub fn image_of(&self, instance: &Instance) -> Option<&Image> {
        let hosted = self.hosted_allocations.get(&instance.allocation)?.workloads.get(&instance.workload)?;
        Some(&hosted.workload.image)
    }

    /// Returns the programs of all workloads on this node.
    pub fn images_here(&self) -> impl Iterator<Item = &Image> {
        let hosted = self.hosted_allocations.values().flat_map(|allocation| allocation.workloads.values());
        hosted.map(|hosted| &hosted.workload as &Workload).map(|workload| &workload.image)
    }
}
