//! Limits the files that a pod writes outside its volumes.

use std::sync::atomic::Ordering;

use driver::data::Lifetimes;
use driver::pod::LEAST_DISK;
use k8s_openapi::api::core::v1::PodSpec;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::PodTask;
use crate::amount::quantity;
use crate::workload::Workload;

const DISK: &str = "ephemeral-storage";

impl PodTask {
    /// Reduces the share of a pod without a request to the storage that the other pods of its contract have left, and adds its
    /// allowance. The scheduler only reserves the share.
    pub(super) fn limit_disk(&self, pod: &mut PodSpec) {
        let Workload { spec, cluster, key, data, logs, noted_disk, .. } = &*self.workload;
        let Some(amounts) = pod.containers.first_mut().and_then(|it| it.resources.as_mut()) else { return };
        let Some(limit) = amounts.limits.as_mut().and_then(|limits| limits.get_mut(DISK)) else { return };
        let mut share = spec.storage_share();
        let program = quantity(limit).to_units().saturating_sub(share.max(LEAST_DISK));
        if spec.limits.storage_bytes == 0 {
            let others = cluster.pods.reserved_disk(&key.0).into_iter();
            share = share.min(others.fold(spec.within.storage.to_units(), u64::saturating_sub));
        }
        let (reserved, most) =
            (share.max(LEAST_DISK), share.saturating_add(cluster.allowances.of(key)).max(LEAST_DISK));
        let with_program = |bytes: u64| Quantity(bytes.saturating_add(program).to_string());
        *limit = with_program(most);
        if most > reserved {
            amounts.requests.get_or_insert_default().insert(DISK.to_owned(), with_program(reserved));
        }
        if data.options().lifetimes == Lifetimes::Docker && noted_disk.swap(most, Ordering::Relaxed) != most {
            logs.note(&format!(
                "in this Kubernetes cluster, files outside of volumes are limited to {} MiB, and are lost at each restart",
                most >> 20
            ));
        }
    }
}
