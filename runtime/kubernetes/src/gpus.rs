//! The GPUs of a machine, by the resources with which pods request them.

pub(super) mod dynamic;
mod labels;
pub(crate) mod resource_claims;
mod survey;

use std::collections::{BTreeMap, BTreeSet};

use driver::pod::GpuKind;
use k8s_openapi::api::core::v1::NodeStatus;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Amount;
use rear_proto::gpu::{Description, Vendor, mig};

use self::labels::Labels;
pub use self::survey::GpuSurvey;
use crate::cluster::amount::quantity;

/// The GPUs of one kind in a machine.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GpuPool {
    /// The resource by which pods request them, such as `nvidia.com/gpu`.
    pub resource: String,
    /// The facts that the cluster tells about them.
    pub description: Description,
    /// The number that pods may use.
    pub all: u64,
    /// The part of these that no pod of the cluster itself has requested.
    pub free: u64,
    /// The number of further ones, which their driver reports as unhealthy.
    pub unhealthy: u64,
}

/// GPUs of a machine that no pod of a borrower can get.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnusableGpus {
    /// The facts that the cluster tells about them.
    pub description: Description,
    /// Their number, if the cluster tells it.
    pub count: Option<u64>,
    /// The cause.
    pub obstacle: GpuObstacle,
}

/// The reason why pods can't request GPUs that a machine has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GpuObstacle {
    /// Only the labels of the machine name them.
    NoPlugin,
    /// A driver for dynamic allocation has them, and no DeviceClass gives them the name of a resource.
    NoResource {
        /// The driver, such as `gpu.nvidia.com`.
        driver: String,
    },
    /// The DeviceClass of their resource selects devices by rules that this program can't evaluate.
    UnknownSelector {
        /// The DeviceClass.
        class: String,
    },
    /// The DeviceClass of their resource selects several kinds, and a pod may get any of them.
    SeveralKinds {
        /// The DeviceClass.
        class: String,
    },
}

impl GpuPool {
    /// Returns the kind that a contract for these GPUs has bought.
    pub fn kind(&self) -> GpuKind {
        let Description { model, memory, share, .. } = self.description.clone();
        GpuKind { resource: self.resource.clone(), model, memory, share }
    }
}

/// Returns the GPUs that device plugins report, and those that only labels name. Resources for whole cards come first.
pub(super) fn of_machine(status: &NodeStatus, labels: &BTreeMap<String, String>) -> (Vec<GpuPool>, Vec<UnusableGpus>) {
    let count = |list: &Option<BTreeMap<String, Amount>>, name: &str| {
        list.as_ref().and_then(|list| list.get(name)).map_or(0, |amount| quantity(amount).to_units())
    };
    let installed = |name: &str| count(&status.capacity, name).max(count(&status.allocatable, name));
    let names = status.allocatable.iter().chain(&status.capacity).flat_map(BTreeMap::keys).map(String::as_str);
    // Kubelets keep the names of former resources, with an amount of zero.
    let names: BTreeSet<_> = names.filter(|name| is_gpu(name) && installed(name) > 0).collect();
    let labels = Labels(labels);
    let pool = |name: &&str| {
        let all = count(&status.allocatable, name);
        let description = labels.describe(name, &installed);
        GpuPool { resource: (*name).to_owned(), description, all, free: all, unhealthy: installed(name) - all }
    };
    let mut pools: Vec<_> = names.iter().map(pool).collect();
    pools.sort_by_key(|pool| !pool.resource.ends_with("/gpu"));
    let has_pool = |found: &UnusableGpus| pools.iter().any(|pool| pool.description.vendor == found.description.vendor);
    let unusable = labels.announced().filter(|found| !has_pool(found)).collect();
    (pools, unusable)
}

/// Returns whether a resource counts GPUs or their slices. Vendors have others for parts of a GPU, such as its memory.
pub(super) fn is_gpu(resource: &str) -> bool {
    resource.ends_with("/gpu")
        || resource.starts_with(mig::RESOURCE_PREFIX)
        || ["nvidia.com/gpu.shared", "gpu.intel.com/i915", "gpu.intel.com/xe"].contains(&resource)
}

/// Returns the vendor of a resource, or of a driver for dynamic allocation.
pub(super) fn vendor(name: &str) -> Option<Vendor> {
    let domain = name.split('/').next()?;
    domain.trim_prefix("gpu.").strip_suffix(".com")?.parse().ok()
}
