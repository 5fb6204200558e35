//! The pods that a provider's Liqo admits with `defaultLimitsEnforcement=Hard`.

use k8s_openapi::api::core::v1::{Container, PodSpec};

use crate::cluster::amount::quantity;

/// Returns the first container that Liqo's quota refuses: each must request CPU and memory, and have its requests as its limits.
pub fn refused_container(pod: &PodSpec) -> Option<&Container> {
    let is_admitted = |container: &Container| {
        let resources = container.resources.as_ref()?;
        let requests = resources.requests.as_ref()?;
        let limits = resources.limits.as_ref()?;
        let is_limit = |(name, amount)| limits.get(name).map(quantity).unwrap_or_default() == quantity(amount);
        Some(["cpu", "memory"].iter().all(|name| requests.contains_key(*name)) && requests.iter().all(is_limit))
    };
    pod.init_containers.iter().flatten().chain(&pod.containers).find(|container| is_admitted(container) != Some(true))
}
