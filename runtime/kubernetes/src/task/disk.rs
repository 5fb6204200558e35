//! Keeps the pods of a contract within its storage.

use driver::pod::LEAST_DISK;
use k8s_openapi::api::core::v1::PodSpec;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::PodTask;
use crate::amount::quantity;
use crate::workload::Workload;

impl PodTask {
    /// Reduces the share of a pod without a request to the storage that the other pods of its contract have left.
    pub(super) fn limit_disk(&self, pod: &mut PodSpec) {
        let Workload { spec, cluster, key, .. } = &*self.workload;
        let limits = pod.containers.first_mut().and_then(|it| it.resources.as_mut()?.limits.as_mut());
        let limit = limits.and_then(|limits| limits.get_mut("ephemeral-storage"));
        if let Some(limit) = limit.filter(|_| spec.limits.storage_bytes == 0) {
            let others = cluster.pods.disk_limits(&key.0).into_iter();
            let left = others.fold(spec.within.storage.to_units(), u64::saturating_sub);
            let excess = spec.storage_share().saturating_sub(left);
            *limit = Quantity(quantity(limit).to_units().saturating_sub(excess).max(LEAST_DISK).to_string());
        }
    }
}
