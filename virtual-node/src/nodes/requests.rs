//! The capacity that each pod needs. A conversion takes longer than all decisions, so there is one for each version of a pod.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::api::core::v1::Pod;
use kernel::Resources;
use kube::ResourceExt as _;

use crate::{
    capacity_request::{CapacityRequest, capacity_request},
    objects::has_ended,
};

/// The capacity that pods need, or why no virtual node can run them, by the ids of the pods.
#[derive(Debug, Default)]
pub(super) struct CapacityRequests(BTreeMap<String, Converted>);

/// A pod's version, and the result of its conversion.
type Converted = (Option<String>, Result<CapacityRequest, String>);

/// The resources of a pod that has not ended.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PodSize {
    /// Its requests, as the scheduler counts them.
    pub(super) requests: Resources,
    /// Its limits, as a provider counts them.
    pub(super) limits: Resources,
}

impl CapacityRequests {
    /// Converts new pods, and forgets all others.
    pub(super) fn update<'a>(&mut self, pods: impl Iterator<Item = &'a Arc<Pod>>) {
        let mut before = std::mem::take(&mut self.0);
        for pod in pods {
            let uid = pod.uid().unwrap_or_default();
            let known = before.remove(&uid).filter(|(version, _)| *version == pod.resource_version());
            self.0.insert(uid, known.unwrap_or_else(|| (pod.resource_version(), capacity_request(pod))));
        }
    }

    /// Returns the capacity that a pod needs.
    ///
    /// # Errors
    /// A sentence for the pod's owner, if no virtual node can run the pod.
    pub(super) fn of(&self, pod: &Pod) -> Result<&CapacityRequest, &str> {
        let (_, request) = self.0.get(&pod.uid().unwrap_or_default()).ok_or("it is new")?;
        request.as_ref().map_err(String::as_str)
    }

    /// Returns the sizes of the pods that have not ended.
    pub(super) fn sizes<'a>(&self, pods: impl Iterator<Item = &'a Arc<Pod>>) -> Vec<PodSize> {
        let size = |pod: &Arc<Pod>| {
            let requests = pod.spec.as_ref().map(kubernetes::requested).unwrap_or_default();
            let limits = self.of(pod).map(|request| request.resources).unwrap_or_default();
            // The request for GPUs equals their limit, under any name.
            PodSize { requests: Resources { gpu: requests.gpu.max(limits.gpu), ..requests }, limits }
        };
        pods.filter(|pod| !has_ended(pod)).map(size).collect()
    }
}
