//! Resources: the amounts of each container and of the whole pod.

use std::collections::BTreeMap;

use intent::CONTAINER_CPU;
use intent::MANIFEST_MEMORY;
use k8s_openapi::{
    api::core::v1::{Container, PodSpec, ResourceRequirements},
    apimachinery::pkg::api::resource::Quantity as Written,
};
use kernel::{Quantity, Resource, Resources};
use rear_proto::{
    gpu::is_whole,
    pod::{Pod, VolumeSource},
};

use crate::{gpus::is_gpu_resource, report::At};

/// Less than this is a slip.
const LEAST_BYTES: Quantity = Quantity::bytes(1 << 10);

/// The amounts of one container; zero if the manifest has none.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Share {
    pub(crate) limits: Resources,
    pub(crate) requests: Resources,
}

/// The amounts of all containers of a pod.
#[derive(Debug, Default)]
pub(crate) struct Shares {
    containers: BTreeMap<String, Share>,
    /// The container that gets the GPUs if none states a number.
    first: Option<String>,
    pub(crate) total: Resources,
    /// The containers without a CPU limit, unless the whole pod has one.
    pub(crate) burstable: Vec<String>,
    /// The names by which containers ask for GPUs, with their fields.
    pub(crate) gpu_resources: Vec<(String, At)>,
}

impl Share {
    fn read(resources: Option<&ResourceRequirements>, at: &At, gpu_resources: &mut Vec<(String, At)>) -> Self {
        let Some(ResourceRequirements { claims, limits, requests }) = resources else { return Self::default() };
        at.refuse_if(
            claims.as_ref().is_some_and(|claims| !claims.is_empty()),
            "claims",
            "device claims are not supported: write a limit such as 'nvidia.com/gpu: 1'",
        );
        Self {
            limits: amounts(limits.as_ref(), &at.field("limits"), gpu_resources),
            requests: amounts(requests.as_ref(), &at.field("requests"), gpu_resources),
        }
    }

    /// Returns the amounts that count for the pod. A request without a limit is a minimum that the container may
    /// exceed, so it counts as at least the default.
    fn counted(&self) -> Resources {
        let mut counted = self.limits;
        for resource in Resource::ALL {
            let least = match resource {
                Resource::Cpu => CONTAINER_CPU,
                Resource::Memory => MANIFEST_MEMORY,
                Resource::Pods | Resource::Storage | Resource::Gpu => Quantity::ZERO,
            };
            if counted.of(resource).is_zero() {
                *counted.of_mut(resource) = self.requests.of(resource).max(least);
            }
        }
        counted
    }

    fn is_limited(&self) -> bool {
        !self.limits.cpu.is_zero() && !self.limits.memory.is_zero()
    }
}

impl Shares {
    /// Reads the amounts of all containers.
    pub(crate) fn read(spec: &PodSpec, at: &At) -> Self {
        let mut shares = Self { first: spec.containers.first().map(|first| first.name.clone()), ..Self::default() };
        let mut unlimited = Vec::new();
        let mut read = |container: &Container, at: At| {
            let share = Share::read(container.resources.as_ref(), &at.field("resources"), &mut shares.gpu_resources);
            if !share.is_limited() {
                unlimited.push(container.name.clone());
            }
            shares.containers.insert(container.name.clone(), share);
            share.counted()
        };
        // Init containers run one after the other, beside the sidecars before them.
        let mut together = Resources::default();
        let mut most = Resources::default();
        for (index, container) in spec.init_containers.iter().flatten().enumerate() {
            let counted = read(container, at.field("initContainers").item(index));
            let at_once = together.saturating_add(&counted);
            if container.restart_policy.as_deref() == Some("Always") {
                together = at_once;
            }
            most = larger(most, &at_once);
        }
        for (index, container) in spec.containers.iter().enumerate() {
            together = together.saturating_add(&read(container, at.field("containers").item(index)));
        }
        shares.total = larger(most, &together);
        let whole = Share::read(spec.resources.as_ref(), &at.field("resources"), &mut shares.gpu_resources);
        for resource in Resource::ALL {
            let amount =
                [whole.limits.of(resource), whole.requests.of(resource)].into_iter().find(|amount| !amount.is_zero());
            *shares.total.of_mut(resource) = amount.unwrap_or(shares.total.of(resource));
        }
        if whole.limits.cpu.is_zero() {
            shares.burstable = unlimited.iter().filter(|name| shares.of(name).limits.cpu.is_zero()).cloned().collect();
        }
        if !unlimited.is_empty() && !whole.is_limited() {
            at.note(format!(
                "without limits in the manifest, a container gets the resources that it requests, but at least \
                 {CONTAINER_CPU} cpu and {MANIFEST_MEMORY} memory"
            ));
        }
        if shares.containers.len() > 1 && shares.containers.values().any(|share| !share.counted().storage.is_zero()) {
            at.note("ephemeral-storage is a limit for all containers of the pod together, not for each");
        }
        shares
    }

    /// Returns the number of GPUs that a container states. It is zero if only the first one has any, which gets them anyway.
    /// The number is part of a pod's definition, so stating it would replace such a pod when its manifest is submitted again.
    pub(crate) fn gpus_of(&self, container: &str) -> u32 {
        let mut others = self.containers.iter().filter(|(name, _)| Some(*name) != self.first.as_ref());
        if others.all(|(_, share)| share.counted().gpu.is_zero()) {
            return 0;
        }
        u32::try_from(self.of(container).counted().gpu.to_units()).unwrap_or(u32::MAX)
    }

    /// Returns the limits of a container. Beside other containers, a request without a limit is its limit, so that it gets
    /// that much. Zero stands for an equal share of the rest.
    pub(crate) fn limits_of(&self, container: &str) -> Resources {
        let share = self.of(container);
        let mut limits = share.limits;
        for resource in [Resource::Cpu, Resource::Memory] {
            let has_request = self.containers.len() > 1 && !share.requests.of(resource).is_zero();
            if limits.of(resource).is_zero() && has_request {
                *limits.of_mut(resource) = share.counted().of(resource);
            }
        }
        limits
    }

    /// Returns the amounts of a container.
    pub(crate) fn of(&self, container: &str) -> Share {
        self.containers.get(container).copied().unwrap_or_default()
    }
}

/// Adds the sizes of a pod's volumes.
pub fn with_volumes(mut total: Resources, pod: &Pod) -> Resources {
    for volume in &pod.volumes {
        let (resource, size) = match &volume.source {
            VolumeSource::Empty { memory: true, size } => (Resource::Memory, *size),
            VolumeSource::Empty { memory: false, size } | VolumeSource::Kept { size } => (Resource::Storage, *size),
            VolumeSource::Files { .. } | VolumeSource::Library { .. } => continue,
        };
        *total.of_mut(resource) = total.of(resource).saturating_add(Quantity::bytes(size));
    }
    total
}

/// Reads a quantity, and reports an invalid one.
pub(crate) fn quantity(Written(text): &Written, at: &At) -> Option<Quantity> {
    match text.trim().parse::<Quantity>() {
        Ok(quantity) => Some(quantity),
        Err(error) => {
            at.refuse(error.to_string());
            None
        }
    }
}

/// Reads a number of bytes, rounded up.
pub(crate) fn bytes(written: &Written, at: &At) -> Option<u64> {
    let amount = quantity(written, at)?;
    // `512m` is half a byte. Clusters print fractions of a Gi in the same unit, such as `193273528320m`.
    if !amount.is_zero() && amount < LEAST_BYTES {
        at.refuse(format!("'{}' is less than a KiB: did you mean Mi?", written.0));
        return None;
    }
    let units = amount.to_units();
    Some(if Quantity::units(units) < amount { units + 1 } else { units })
}

fn amounts(written: Option<&BTreeMap<String, Written>>, at: &At, gpu_resources: &mut Vec<(String, At)>) -> Resources {
    let mut amounts = Resources::default();
    for (name, written) in written.into_iter().flatten() {
        let at = at.field(name);
        let (resource, amount) = match name.as_str() {
            "cpu" => (Resource::Cpu, quantity(written, &at)),
            "memory" => (Resource::Memory, bytes(written, &at).map(Quantity::bytes)),
            "ephemeral-storage" => (Resource::Storage, bytes(written, &at).map(Quantity::bytes)),
            name if is_gpu_resource(name) => {
                // Charts list the names of all vendors, with zero for the others.
                let Some(count) = quantity(written, &at).filter(|count| !count.is_zero()) else { continue };
                if !is_whole(count) {
                    at.refuse(
                        "the number of GPUs must be a whole number: for part of a card, use nvidia.com/mig-1g.5gb",
                    );
                }
                if !amounts.gpu.is_zero() {
                    at.refuse("a container can only use one kind of GPU: request only one GPU resource");
                }
                if gpu_resources.iter().all(|(known, _)| known != name) {
                    gpu_resources.push((name.to_owned(), at));
                }
                (Resource::Gpu, Some(count))
            }
            "nvidia.com/gpumem" | "nvidia.com/gpumem-percentage" | "nvidia.com/gpucores" => {
                at.refuse(
                    "providers don't support HAMi-style GPU sharing: ask for a slice such as nvidia.com/mig-1g.5gb, \
                     or ask for a whole card and choose its memory with the annotation tombolo.io/selector: \
                     gpu-memory>=8Gi",
                );
                continue;
            }
            _ => {
                at.refuse("this resource is not available: use cpu, memory, ephemeral-storage or nvidia.com/gpu");
                continue;
            }
        };
        *amounts.of_mut(resource) = amount.unwrap_or_default();
    }
    amounts
}

/// Returns the larger amount of each resource.
pub(crate) fn larger(mut one: Resources, other: &Resources) -> Resources {
    for resource in Resource::ALL {
        *one.of_mut(resource) = one.of(resource).max(other.of(resource));
    }
    one
}
