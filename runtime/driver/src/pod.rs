//! Specification of a pod for its driver.

mod digest;
mod disk;
mod division;
mod gpu_kind;
mod sample;

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use kernel::{Resources, Span};
use rear_proto::pod::{Bundle, CAPABILITIES, Container, File, Pod, Value};
use rear_proto::tasks::WORKER_PORT;
use sha2::{Digest as _, Sha256};

pub use self::disk::{LEAST_DISK, contract_disk_bytes};
pub use self::division::{limits, memory_of};
pub use self::gpu_kind::GpuKind;
pub use self::sample::{detailed_sample, sample, samples_with_ulimits};
use crate::data::PodOptions;
use crate::image::is_same_image;
use crate::spec::{Limits, Restart};

/// The address of a pod that a container engine runs, in the pod's namespace. Connections from outside come from it: some
/// programs trust those from 127.0.0.1.
pub const POD_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);
/// Time for containers to stop if the pod sets none, as in Kubernetes.
const DEFAULT_GRACE: Duration = Duration::from_secs(30);

/// One replica of a workload that consists of containers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodSpec {
    /// Identifies the replica on this node; chosen by the caller, and includes the contract.
    pub id: String,
    /// Name of the replica, as its programs see it.
    pub name: String,
    /// The containers.
    pub pod: Pod,
    /// The values that the pod refers to by number.
    pub bundle: Option<Arc<Bundle>>,
    /// Whether its borrower belongs to another domain.
    pub is_foreign: bool,
    /// When to get images from their registries.
    pub pull: Pull,
    /// Images that are used as this machine has them, also if `pull` is [`Pull::Always`].
    pub local_images: Vec<String>,
    /// Ports that [`Backend::connect`](crate::backend::Backend::connect) accepts.
    pub ports: Vec<u16>,
    /// Resource limits of all containers together. Without storage there, the pod shares that of its contract.
    pub limits: Limits,
    /// The contract's resources, for all its workloads together.
    pub within: Resources,
    /// Whether to restart containers that end.
    pub restart: Restart,
    /// The name of the node, as programs may see it.
    pub node_name: String,
    /// Hosts outside of this node that the containers can open: `example.org`, `example.org:5432` or `*.example.org`.
    pub reach: Vec<String>,
    /// The OCI runtime for the containers, by its name in the engine; `None` for the engine's default.
    pub oci_runtime: Option<String>,
    /// Its machine and its GPUs.
    pub place: Place,
    /// Its options at the start. [`PodData`](crate::pod_data::PodData) has their later changes.
    pub options: PodOptions,
}

/// A part of a cluster, or of this machine.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Place {
    /// The name of the machine; `None` for any.
    pub machine: Option<String>,
    /// The architecture, as Kubernetes names it.
    pub architecture: String,
    /// The kind of GPUs that the contract has bought in a cluster; `None` if it has none, or their kind is unknown.
    pub gpu_kind: Option<GpuKind>,
    /// Number of GPUs.
    pub gpus: u64,
    /// The GPUs of the contract, by their names for the container engine. The pod gets `gpus` of them.
    pub devices: Vec<String>,
}

impl PodSpec {
    /// Returns whether an image is one of [`Self::local_images`].
    pub fn is_local_image(&self, image: &str) -> bool {
        self.local_images.iter().any(|local| is_same_image(local, image))
    }

    /// Returns the name of its machine. By default, no service has the same one: it would hide the service from the pod.
    pub fn hostname(&self) -> String {
        let digest = hex::encode(Sha256::digest(&self.id));
        self.pod.hostname.clone().unwrap_or_else(|| format!("{}-{}", self.name, &digest[..5]))
    }

    /// Returns whether the borrower may connect to a port.
    pub fn accepts(&self, port: u16) -> bool {
        self.pod.all_ports || self.ports.contains(&port) || port == WORKER_PORT && self.pod.has_worker()
    }

    /// Returns the time that containers get to stop.
    pub fn grace(&self) -> Duration {
        self.pod.grace().map_or(DEFAULT_GRACE, Span::to_std)
    }
}

/// When to get an image from its registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pull {
    /// Each time, so that nobody runs an image that exists only on this machine.
    Always,
    /// Only if this machine doesn't have it.
    IfMissing,
}

/// Returns the bytes of a value.
///
/// # Errors
/// A sentence for the borrower, if the bundle lacks the value.
pub fn content(spec: &PodSpec, value: &Value) -> Result<Vec<u8>, String> {
    Ok(match value {
        Value::Text(text) => text.clone().into_bytes(),
        Value::Bundled(number) => {
            let found = spec.bundle.as_ref().and_then(|bundle| bundle.get(*number));
            found
                .ok_or_else(|| {
                    format!("the pod refers to ConfigMap or Secret value {number}, which was not sent with it")
                })?
                .to_vec()
        }
        Value::PodName => spec.name.clone().into_bytes(),
        Value::PodIp => POD_ADDRESS.to_string().into_bytes(),
        Value::NodeName => spec.node_name.clone().into_bytes(),
    })
}

/// Returns when a file of a volume was last modified, if it comes from the owner's machine.
pub fn modified(spec: &PodSpec, volume: &str, file: &File) -> Option<SystemTime> {
    let Value::Bundled(number) = file.content else { return None };
    let times = &spec.bundle.as_ref()?.times;
    let mounts = spec.pod.all_containers().flat_map(|container| &container.mounts);
    let mut paths = mounts.filter(|mount| mount.volume == volume).map(|mount| mount.path_of(file));
    let time = paths.find_map(|path| times.get(&(number, path)))?;
    UNIX_EPOCH.checked_add(Duration::from_nanos(*time))
}

/// Returns the capabilities of a container: all that it may have, without those that it drops.
pub fn capabilities(container: &Container) -> Vec<String> {
    let is_in = |list: &[String], name: &str| list.iter().any(|listed| listed == name);
    let drops = |name: &str| is_in(&container.drop_capabilities, name) || is_in(&container.drop_capabilities, "ALL");
    let kept = CAPABILITIES.iter().filter(|name| !drops(name) || is_in(&container.add_capabilities, name));
    kept.map(|name| (*name).to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_keep_only_capabilities_that_they_do_not_drop() {
        let of = |drop: &[&str], add: &[&str]| {
            let list = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
            let drop_capabilities = list(drop);
            let add_capabilities = list(add);
            capabilities(&Container { drop_capabilities, add_capabilities, ..Container::default() })
        };
        assert_eq!(of(&[], &[]), CAPABILITIES);
        assert_eq!(of(&["ALL"], &[]), [""; 0]);
        assert_eq!(of(&["ALL"], &["NET_BIND_SERVICE", "SYS_ADMIN"]), ["NET_BIND_SERVICE"]);
        assert_eq!(of(&["CHOWN"], &[]).len(), CAPABILITIES.len() - 1);
    }
}
