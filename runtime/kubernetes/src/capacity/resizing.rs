//! The requests of a pod that was resized in place, which its specification alone doesn't tell.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Pod, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Amount;

use crate::cluster::amount::quantity;

/// Returns a pod's specification with the requests that the scheduler counts: the largest of what the pod asks for, has been granted,
/// and has. A request that its machine can never grant doesn't count.
pub(crate) fn as_scheduled(pod: &Pod) -> Option<PodSpec> {
    let mut spec = pod.spec.clone()?;
    let Some(status) = &pod.status else { return Some(spec) };
    let is_infeasible =
        status.conditions.iter().flatten().any(|condition| {
            condition.type_ == "PodResizePending" && condition.reason.as_deref() == Some("Infeasible")
        });

    let statuses = || status.container_statuses.iter().chain(&status.init_container_statuses).flatten();
    for container in spec.containers.iter_mut().chain(spec.init_containers.iter_mut().flatten()) {
        if let Some(own) = statuses().find(|own| own.name == container.name)
            && let Some(actual) = &own.resources
        {
            raise(container.resources.get_or_insert_default(), actual, own.allocated_resources.as_ref(), is_infeasible);
        }
    }
    if let Some((wanted, actual)) = spec.resources.as_mut().zip(status.resources.as_ref()) {
        raise(wanted, actual, status.allocated_resources.as_ref(), is_infeasible);
    }
    Some(spec)
}

fn raise(
    wanted: &mut ResourceRequirements,
    actual: &ResourceRequirements,
    granted: Option<&BTreeMap<String, Amount>>,
    is_infeasible: bool,
) {
    let requests = wanted.requests.get_or_insert_default();
    if is_infeasible {
        requests.retain(|name, _| !matches!(name.as_str(), "cpu" | "memory"));
    }
    for (name, amount) in actual.requests.iter().chain(granted).flatten() {
        if requests.get(name).is_none_or(|known| quantity(known) < quantity(amount)) {
            requests.insert(name.clone(), amount.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;
    use crate::capacity::machine::requested;

    #[test]
    fn resized_pod_counts_with_the_larger_request_unless_that_is_infeasible() {
        let cpu = |wanted: &str, actual: &str, reason: &str| {
            let status = json!({
                "conditions": [{"type": "PodResizePending", "status": "True", "reason": reason}],
                "containerStatuses": [{"name": "a", "resources": {"requests": {"cpu": actual}}}],
            });
            let spec = json!({"containers": [{"name": "a", "resources": {"requests": {"cpu": wanted}}}]});
            let pod = serde_json::from_value(json!({"spec": spec, "status": status})).unwrap();
            requested(&as_scheduled(&pod).unwrap()).cpu.to_millis()
        };
        assert_eq!(cpu("1", "2", "Deferred"), 2000);
        assert_eq!(cpu("3", "2", "Deferred"), 3000);
        assert_eq!(cpu("1000", "2", "Infeasible"), 2000);
    }
}
