//! Gives the containers of jobs and compose services the shared memory and the rights that they have with Docker.

use std::path::Path;
use std::sync::atomic::Ordering;

use driver::data::Lifetimes;
use driver::pod::limits;
use k8s_openapi::api::core::v1::{EmptyDirVolumeSource, Pod, PodSpec, Volume, VolumeMount};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use rear_proto::pod::Container;

use super::PodTask;
use crate::workload::Workload;

const SHARED_MEMORY: &str = "/dev/shm";
/// The start of the names of its volumes.
const VOLUME: &str = "tombolo-shm";
/// The shared memory that every pod has.
const USUAL_SIZE: u64 = 64 << 20;
/// The volume's files outlast a restart of their container, which needs this much memory to start again.
const START_MEMORY: u64 = 32 << 20;

/// Returns whether a pod has such a volume.
pub(super) fn has_shared_memory(pod: &Pod) -> bool {
    pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten()).any(|volume| volume.name.starts_with(VOLUME))
}

impl PodTask {
    /// Lets `/dev/shm` use a container's memory. Manifests keep the usual size.
    pub(super) fn enlarge_shared_memory(&self, pod: &mut PodSpec) {
        let (spec, options) = (&self.workload.spec, self.workload.data.options());
        let is_service = options.lifetimes == Lifetimes::Docker || options.resumes;
        for (number, made) in pod.init_containers.iter_mut().flatten().chain(&mut pod.containers).enumerate() {
            let asked = spec.pod.all_containers().find(|it| it.name == made.name && (is_service || it.worker));
            let size = asked.map_or(0, |it| limits(spec, it).memory_bytes.saturating_sub(START_MEMORY));
            let mut mounts = made.volume_mounts.iter().flatten();
            if size <= USUAL_SIZE || mounts.any(|it| Path::new(&it.mount_path) == Path::new(SHARED_MEMORY)) {
                continue;
            }
            let (name, mount_path) = (format!("{VOLUME}-{number}"), SHARED_MEMORY.to_owned());
            let (medium, size_limit) = (Some("Memory".to_owned()), Some(Quantity(size.to_string())));
            let empty_dir = Some(EmptyDirVolumeSource { medium, size_limit });
            pod.volumes.get_or_insert_default().push(Volume { name: name.clone(), empty_dir, ..Volume::default() });
            made.volume_mounts.get_or_insert_default().push(VolumeMount { name, mount_path, ..VolumeMount::default() });
        }
    }

    /// Lets set-user-ID programs work where the customer wants that, if the operator allows it.
    pub(super) fn allow_sudo(&self, pod: &mut PodSpec) {
        let Workload { spec, cluster, data, .. } = &*self.workload;
        if !cluster.allows_sudo.load(Ordering::Relaxed) {
            return;
        }
        for made in pod.init_containers.iter_mut().flatten().chain(&mut pod.containers) {
            let Some(asked) = spec.pod.all_containers().find(|it| it.name == made.name) else { continue };
            let security = made.security_context.get_or_insert_default();
            security.allow_privilege_escalation = Some(data.options().wants_sudo || asked.wants_sudo());
            let added = security.capabilities.get_or_insert_default().add.get_or_insert_default();
            added.extend(asked.wants_audit_write().then(|| Container::AUDIT_WRITE.to_owned()));
        }
    }
}
