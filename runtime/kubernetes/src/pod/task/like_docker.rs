//! Gives the containers of jobs and compose services the shared memory and the rights that they have with Docker.

use std::path::Path;

use driver::Cause;
use driver::data::Lifetimes;
use driver::pod::limits;
use k8s_openapi::api::core::v1::{EmptyDirVolumeSource, Pod, PodSpec, Volume, VolumeMount};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use rear_proto::pod::Container;

use super::PodTask;
use crate::pod::Workload;

const SHARED_MEMORY: &str = "/dev/shm";
/// The start of the names of its volumes.
const VOLUME: &str = "tombolo-shm";
/// The shared memory that every pod has.
const USUAL_SIZE: u64 = 64 << 20;
/// The volume's files outlast a restart of their container, which needs this much memory to start again.
const START_MEMORY: u64 = 32 << 20;
/// How often a crashed container restarts with those files. A new pod has a new address, which may confuse its clients.
const MAX_RESTARTS: i32 = 3;

/// Returns whether a pod that keeps failing should be replaced, because the cause may be files that earlier runs have left in such
/// a volume. A mere crash is no reason to interrupt other containers.
pub(super) fn needs_empty_shared_memory(pod: &Pod, cause: Option<Cause>) -> bool {
    let mut volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    let statuses = pod.status.as_ref().and_then(|status| status.container_statuses.as_deref());
    volumes.any(|volume| volume.name.starts_with(VOLUME))
        && match (cause, statuses) {
            (Some(Cause::OutOfMemory), _) => true,
            (Some(Cause::Exited(1..) | Cause::Crashed), Some([only])) => only.restart_count >= MAX_RESTARTS,
            _ => false,
        }
}

impl PodTask {
    /// Lets `/dev/shm` use a container's memory. Manifests keep the usual size.
    pub(super) fn enlarge_shared_memory(&self, pod: &mut PodSpec) {
        let spec = &self.workload.spec;
        let options = self.workload.data.options();
        let is_service = options.lifetimes == Lifetimes::Docker || options.resumes;
        for (number, made) in pod.init_containers.iter_mut().flatten().chain(&mut pod.containers).enumerate() {
            let asked = spec
                .pod
                .all_containers()
                .find(|container| container.name == made.name && (is_service || container.worker));
            let size = asked.map_or(0, |container| limits(spec, container).memory_bytes.saturating_sub(START_MEMORY));
            let mut mounts = made.volume_mounts.iter().flatten();
            if size <= USUAL_SIZE || mounts.any(|mount| Path::new(&mount.mount_path) == Path::new(SHARED_MEMORY)) {
                continue;
            }
            let name = format!("{VOLUME}-{number}");
            let mount_path = SHARED_MEMORY.to_owned();
            let medium = Some("Memory".to_owned());
            let size_limit = Some(Quantity(size.to_string()));
            let empty_dir = Some(EmptyDirVolumeSource { medium, size_limit });
            pod.volumes.get_or_insert_default().push(Volume { name: name.clone(), empty_dir, ..Volume::default() });
            made.volume_mounts.get_or_insert_default().push(VolumeMount { name, mount_path, ..VolumeMount::default() });
        }
    }

    /// Lets set-user-ID programs work where the borrower wants that, if the operator allows it.
    pub(super) fn allow_sudo(&self, pod: &mut PodSpec) {
        let Workload { spec, cluster, data, .. } = &*self.workload;
        if !cluster.allows_sudo {
            return;
        }
        for made in pod.init_containers.iter_mut().flatten().chain(&mut pod.containers) {
            let Some(asked) = spec.pod.all_containers().find(|container| container.name == made.name) else { continue };
            let security = made.security_context.get_or_insert_default();
            security.allow_privilege_escalation = Some(data.options().wants_sudo || asked.wants_sudo());
            let added = security.capabilities.get_or_insert_default().add.get_or_insert_default();
            added.extend(asked.wants_audit_write().then(|| Container::AUDIT_WRITE.to_owned()));
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::*;

    #[test]
    fn crashes_replace_a_pod_once_they_repeat_unless_it_has_other_containers() {
        for (restarts, containers, cause, is_replaced) in [
            (3, 1, Cause::Exited(1), true),
            (2, 1, Cause::Exited(1), false),
            (3, 2, Cause::Exited(1), false),
            (3, 1, Cause::Exited(0), false),
            (1, 2, Cause::OutOfMemory, true),
        ] {
            let status = json!({"containerStatuses": vec![json!({"restartCount": restarts}); containers]});
            let pod = json!({"spec": {"volumes": [{"name": VOLUME}]}, "status": status});
            assert_eq!(needs_empty_shared_memory(&serde_json::from_value(pod).unwrap(), Some(cause)), is_replaced);
        }
    }
}
