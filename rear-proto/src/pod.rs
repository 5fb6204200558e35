//! Pods: containers that run together on one machine, with those fields of Kubernetes that Tombolo supports.
//!
//! A pod is JSON also in messages and rows ([`Program::Pod`](crate::workload::Program::Pod)): its fields are optional.
//! A node refuses a pod with a field that it doesn't know, and names the field.

mod bundle;
mod call;
mod check;
mod compose;
mod gpus;
mod json;
mod privileges;
mod report;
mod request;
mod ulimits;
mod usage;

use kernel::{Digest, Quantity};
use serde::{Deserialize, Serialize};

pub use self::{
    bundle::{Bundle, MAX_BUNDLE},
    call::{LogLines, PodAction, PodAnswer, PodCall, Streams, Upgrade},
    check::check_mounts,
    compose::{COMPOSE, Seed, SeedSource},
    privileges::Sudo,
    report::{ContainerEnd, ContainerReport, ContainerState, PodReport},
    request::{PodCommand, PodRequest},
    ulimits::{Ulimit, Ulimits},
    usage::{ContainerUsage, MAX_USAGE, PodUsage, UsedGpu},
};
use crate::refusal::{Code, Refusal};

/// The most bytes of a pod's JSON.
pub const MAX_POD: usize = 64 << 10;
/// The most containers of a pod, with its init containers.
pub const MAX_CONTAINERS: usize = 16;
/// The most volumes of a pod, and the most mounts of a container.
pub const MAX_VOLUMES: usize = 64;
/// The most files of a volume.
pub const MAX_FILES: usize = 1024;
/// The variable with which a provider tells a workload where it runs: the node's id, or only the domain's name if the
/// workload belongs to another domain, which must not learn the node.
pub const NODE_VARIABLE: &str = "TOMBOLO_NODE";

/// Containers that run together on one machine. They share a network, so they reach each other at `localhost`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Pod {
    /// Containers that run first, one after the other. Each must succeed, except for sidecars.
    #[serde(skip_serializing_if = "is_default")]
    pub init_containers: Vec<Container>,
    /// The containers; at least one.
    pub containers: Vec<Container>,
    /// Folders that containers can mount.
    #[serde(skip_serializing_if = "is_default")]
    pub volumes: Vec<Volume>,
    /// Name of the machine, as its programs see it; by default the name of the replica with a suffix.
    #[serde(skip_serializing_if = "is_default")]
    pub hostname: Option<String>,
    /// Whether the containers see each other's processes, and can send them signals.
    #[serde(skip_serializing_if = "is_default")]
    pub share_processes: bool,
    /// Seconds that containers get to stop; 30 by default.
    #[serde(skip_serializing_if = "is_default")]
    pub grace_seconds: Option<u32>,
    /// Group that owns the files of volumes; all containers are members of it.
    #[serde(skip_serializing_if = "is_default")]
    pub fs_group: Option<u32>,
    /// Further groups of all containers.
    #[serde(skip_serializing_if = "is_default")]
    pub groups: Vec<u32>,
    /// Digest of the [`Bundle`] with the values that this pod refers to by number.
    #[serde(skip_serializing_if = "is_default")]
    pub bundle: Option<Digest>,
    /// Values with credentials for registries, in the format of Docker's `config.json`.
    #[serde(skip_serializing_if = "is_default")]
    pub pull_secrets: Vec<u32>,
    /// Whether its borrower can connect to all ports, not only to those that the workload lists.
    #[serde(skip_serializing_if = "is_default")]
    pub all_ports: bool,
    /// Whether its ports are open while it is not ready, too. Readiness probes then decide only its status.
    #[serde(skip_serializing_if = "is_default")]
    pub open_unready: bool,
    /// The first contents of kept volumes.
    #[serde(skip_serializing_if = "is_default")]
    pub seeds: Vec<Seed>,
}

/// One container of a pod.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(remote = "Self", rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Container {
    /// Its name, unique in the pod.
    pub name: String,
    /// Reference of the image.
    pub image: String,
    /// Whether to ask the registry for the image even if the machine has it.
    #[serde(skip_serializing_if = "is_default")]
    pub always_pull: bool,
    /// Replaces the image's entry point, if not empty. `$(NAME)` stands for a variable, here and in `args`.
    #[serde(skip_serializing_if = "is_default")]
    pub command: Vec<String>,
    /// Replaces the image's arguments, if not empty.
    #[serde(skip_serializing_if = "is_default")]
    pub args: Vec<String>,
    /// Environment variables in order: a later one may refer to earlier ones, and replaces one with the same name.
    #[serde(skip_serializing_if = "is_default")]
    pub env: Vec<Variable>,
    /// Working directory; by default that of the image.
    #[serde(skip_serializing_if = "is_default")]
    pub working_dir: Option<String>,
    /// Volumes in the container's file system.
    #[serde(skip_serializing_if = "is_default")]
    pub mounts: Vec<Mount>,
    /// Limit for processor time; zero for an equal part of the rest of the pod.
    #[serde(skip_serializing_if = "is_default")]
    pub cpu: Quantity,
    /// Limit for memory; zero for an equal part of the rest of the pod.
    #[serde(skip_serializing_if = "is_default")]
    pub memory: Quantity,
    /// Number of GPUs; see [`Pod::divide_gpus`].
    #[serde(skip_serializing_if = "is_default")]
    pub gpus: u32,
    /// Set if other containers may use its GPUs too: the number of its first one among those of its contract, from zero.
    #[serde(skip_serializing_if = "is_default")]
    pub first_gpu: Option<u32>,
    /// Must succeed before the other probes start. The container is ended if it doesn't.
    #[serde(skip_serializing_if = "is_default")]
    pub startup_probe: Option<Probe>,
    /// While it fails, the container gets no connections.
    #[serde(skip_serializing_if = "is_default")]
    pub readiness_probe: Option<Probe>,
    /// Whether the `HEALTHCHECK` of the image takes the place of a missing readiness probe.
    #[serde(skip_serializing_if = "is_default")]
    pub image_check: bool,
    /// When it fails, the container is ended.
    #[serde(skip_serializing_if = "is_default")]
    pub liveness_probe: Option<Probe>,
    /// Runs before the container is asked to stop, within its time to stop.
    #[serde(skip_serializing_if = "is_default")]
    pub pre_stop: Option<PreStop>,
    /// The signal that asks it to stop; by default that of the image.
    #[serde(skip_serializing_if = "is_default")]
    pub stop_signal: Option<String>,
    /// The restart policy of a compose service, which replaces that of the workload. A sidecar with one keeps its pod running.
    #[serde(skip_serializing_if = "is_default")]
    pub restart: Option<Restart>,
    /// User id; by default the user of the image.
    #[serde(skip_serializing_if = "is_default")]
    pub user: Option<u32>,
    /// Group id; by default the group of the user.
    #[serde(skip_serializing_if = "is_default")]
    pub group: Option<u32>,
    /// `USER` or `USER:GROUP` with names of the image, instead of `user` and `group`.
    #[serde(skip_serializing_if = "is_default")]
    pub user_name: Option<String>,
    /// Whether to refuse an image whose user is root.
    #[serde(skip_serializing_if = "is_default")]
    pub non_root: bool,
    /// Whether the container can write only to its volumes.
    #[serde(skip_serializing_if = "is_default")]
    pub read_only: bool,
    /// Linux capabilities to remove from [`CAPABILITIES`], or `ALL`.
    #[serde(skip_serializing_if = "is_default")]
    pub drop_capabilities: Vec<String>,
    /// Capabilities of [`CAPABILITIES`] to keep although all are dropped.
    #[serde(skip_serializing_if = "is_default")]
    pub add_capabilities: Vec<String>,
    /// Whether set-user-ID programs should work. In JSON, it is [among the capabilities](Self::as_written).
    #[serde(skip)]
    pub sudo: Sudo,
    /// The limits of its processes. In JSON, they are [among the variables](Self::as_written).
    #[serde(skip)]
    pub ulimits: Ulimits,
    /// Whether its standard input stays open, without data: a shell, and some servers, end when theirs does.
    #[serde(skip_serializing_if = "is_default")]
    pub stdin: bool,
    /// Whether the provider starts its [worker](crate::tasks) instead of the command, which the worker runs once for each task.
    #[serde(skip_serializing_if = "is_default")]
    pub worker: bool,
    /// For an init container: whether it keeps running beside the others, which start when it is ready.
    #[serde(skip_serializing_if = "is_default")]
    pub sidecar: bool,
}

/// The restart policy of a workload: whether the provider starts it again after it has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Restart {
    /// Restarts it, even after a success.
    Always,
    /// Restarts it after a failure.
    #[default]
    OnFailure,
    /// Doesn't restart it.
    Never,
    /// Starts it again only if its provider has stopped or lost it, not if its program has exited.
    OnInterruption,
}

impl Restart {
    /// Returns whether a program that fails by itself starts again.
    pub const fn after_failure(self) -> bool {
        matches!(self, Self::Always | Self::OnFailure)
    }
}

/// The Linux capabilities that containers may have. Entry points of official images need them to change the owners of
/// files and their own user, to signal their children, and to listen on ports below 1024. SSH servers lock their sessions
/// in a folder.
pub const CAPABILITIES: [&str; 8] =
    ["CHOWN", "DAC_OVERRIDE", "FOWNER", "SETUID", "SETGID", "KILL", "NET_BIND_SERVICE", "SYS_CHROOT"];

/// An environment variable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Variable {
    /// Its name.
    pub name: String,
    /// Its value.
    pub value: Value,
}

/// The value of a variable or a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Value {
    /// A text. In variables, `$(NAME)` stands for an earlier variable.
    Text(String),
    /// The value with this number in the pod's [`Bundle`].
    Bundled(u32),
    /// The name of the replica.
    PodName,
    /// The address of the pod.
    PodIp,
    /// The name of the node, or of its domain if that is another one than the borrower's.
    NodeName,
}

/// A folder that containers can mount.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Volume {
    /// Its name, unique in the pod.
    pub name: String,
    /// Its content.
    pub source: VolumeSource,
}

/// The content of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum VolumeSource {
    /// An empty folder that lives as long as the pod.
    Empty {
        /// Whether to keep it in memory, which counts towards the pod's memory.
        memory: bool,
        /// Its size limit in bytes; zero for the pod's storage.
        size: u64,
    },
    /// Files that containers can read.
    Files {
        /// The files.
        files: Vec<File>,
    },
    /// A folder that survives restarts of the pod and of the node, and stays for a while after the contract.
    Kept {
        /// Its size limit in bytes.
        size: u64,
    },
    /// The files of a revision in the borrower's library, which containers can read.
    Library {
        /// Reference of the revision.
        reference: String,
    },
}

/// A file of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct File {
    /// Relative path, without `..`.
    pub path: String,
    /// Its content.
    pub content: Value,
    /// Its permissions, as in `0o644`.
    pub mode: u32,
}

/// A volume in a container's file system.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub struct Mount {
    /// Name of the volume.
    pub volume: String,
    /// Absolute path in the container.
    pub path: String,
    /// The file or folder of the volume to mount, instead of the whole volume.
    #[serde(skip_serializing_if = "is_default")]
    pub sub_path: Option<String>,
    /// Whether the container can only read it.
    #[serde(skip_serializing_if = "is_default")]
    pub read_only: bool,
}

impl Mount {
    /// Returns the path at which a container sees a file of the mounted volume.
    pub fn path_of(&self, file: &File) -> String {
        match self.sub_path {
            Some(_) => self.path.clone(),
            None => format!("{}/{}", self.path, file.path),
        }
    }
}

/// A repeated check of a container. All times are in seconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Probe {
    /// The check.
    pub check: Check,
    /// Time from the container's start to the first check.
    pub delay: u32,
    /// Time between two checks; at least 1.
    pub period: u32,
    /// Time limit of one check; at least 1.
    pub timeout: u32,
    /// Failures in a row after which the probe fails; at least 1.
    pub failures: u32,
    /// Successes in a row after which the probe succeeds again; at least 1.
    pub successes: u32,
}

/// A check of a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Check {
    /// Succeeds if the response to a GET has a status from 200 to 399.
    Http {
        /// The port.
        port: u16,
        /// Path and query.
        path: String,
        /// Whether to use TLS; certificates are not verified.
        tls: bool,
        /// Headers.
        headers: Vec<(String, String)>,
    },
    /// Succeeds if the port accepts a connection.
    Tcp {
        /// The port.
        port: u16,
    },
    /// Succeeds if the standard health service of gRPC reports `SERVING`.
    Grpc {
        /// The port.
        port: u16,
        /// Name of the checked service; empty for the whole server.
        service: String,
    },
    /// Succeeds if the command exits with code 0 in the container.
    Command(Vec<String>),
}

/// The action before a container is asked to stop.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum PreStop {
    /// Runs a command in the container.
    Command(Vec<String>),
    /// Waits this many seconds.
    Sleep(u32),
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Pod {
    /// Creates a pod with a single container.
    pub fn single(container: Container) -> Self {
        Self { containers: vec![container], ..Self::default() }
    }

    /// Returns the pod as JSON.
    pub fn to_json(&self) -> String {
        // Maps with keys that aren't texts would fail; a pod has none.
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Reads and checks a pod.
    ///
    /// # Errors
    /// `TooLarge` or `Malformed`, with a sentence that names the problem.
    pub fn from_json(text: &str) -> Result<Self, Refusal> {
        if text.len() > MAX_POD {
            return Err(Refusal::new(
                Code::TooLarge,
                format!("the pod's specification is larger than {MAX_POD} bytes"),
            ));
        }
        let malformed = |why: String| Refusal::new(Code::Malformed, format!("invalid pod: {why}"));
        let pod: Self = serde_json::from_str(text).map_err(|error| malformed(error.to_string()))?;
        pod.check().map_err(malformed)?;
        Ok(pod)
    }

    /// Returns all containers, init containers first.
    pub fn all_containers(&self) -> impl Iterator<Item = &Container> {
        self.init_containers.iter().chain(&self.containers)
    }

    /// Returns the references of images and files, which may lead to the library.
    pub fn references_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let volumes = self.volumes.iter_mut().filter_map(|volume| match &mut volume.source {
            VolumeSource::Library { reference } => Some(reference),
            VolumeSource::Empty { .. } | VolumeSource::Files { .. } | VolumeSource::Kept { .. } => None,
        });
        let containers = self.init_containers.iter_mut().chain(&mut self.containers);
        containers.map(|container| &mut container.image).chain(volumes)
    }

    /// Returns whether one of its containers runs a worker.
    pub fn has_worker(&self) -> bool {
        self.containers.iter().any(|container| container.worker)
    }

    /// Returns the grace period that it asks for. A worker needs that of its task, and as long again to hand over the result.
    pub fn grace(&self) -> Option<kernel::Span> {
        let stated = self.grace_seconds.map(|seconds| kernel::Span::secs(seconds.into()));
        if self.has_worker() { Some(kernel::Span::secs(60)) } else { stated }
    }

    /// Returns whether a volume survives restarts of the pod.
    pub fn keeps_data(&self) -> bool {
        self.volumes.iter().any(|volume| matches!(volume.source, VolumeSource::Kept { .. }))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn pod() -> Pod {
        let container = Container { name: "web".into(), image: "nginx:1.27".into(), ..Container::default() };
        Pod::single(container)
    }

    #[test]
    fn pod_is_read_from_its_own_json_and_unknown_fields_are_refused() {
        let text = pod().to_json();
        assert_eq!(text, r#"{"containers":[{"name":"web","image":"nginx:1.27"}]}"#);
        assert_eq!(Pod::from_json(&text).unwrap(), pod());
        let refusal = Pod::from_json(&text.replace(r#""image""#, r#""privileged":true,"image""#)).unwrap_err();
        assert!(refusal.text().contains("privileged"), "{refusal}");
    }

    #[test]
    fn references_and_paths_of_pods_are_checked() {
        let mounted = |volume: &str, path: &str| {
            let mut pod = pod();
            let source = VolumeSource::Empty { memory: false, size: 0 };
            pod.volumes = vec![Volume { name: "data".into(), source }];
            pod.containers[0].mounts = vec![Mount { volume: volume.into(), path: path.into(), ..Mount::default() }];
            pod.check()
        };
        mounted("data", "/var/data/").unwrap();
        assert!(mounted("other", "/var/data").unwrap_err().contains("no volume 'other'"));
        for path in ["/", "data", "/a/../b", "/a:b"] {
            assert!(mounted("data", path).unwrap_err().contains("cannot mount"), "{path}");
        }
        let mut secret = pod();
        secret.containers[0].env = vec![Variable { name: "KEY".into(), value: Value::Bundled(0) }];
        assert!(secret.check().unwrap_err().contains("no values were sent"));
        secret.bundle = Some(Digest([1; 32]));
        secret.check().unwrap();
        secret.containers.push(secret.containers[0].clone());
        assert!(secret.check().unwrap_err().contains("two containers are named 'web'"));
    }

    #[test]
    fn mounts_that_would_share_files_are_refused() {
        let mounted = |paths: [&str; 2]| {
            let mut pod = pod();
            pod.volumes = vec![Volume { name: "data".into(), source: VolumeSource::Kept { size: 1 } }];
            let mount = |path: &str| Mount {
                volume: "data".into(),
                path: format!("/{path}x"),
                sub_path: Some(path.to_owned()).filter(|path| !path.is_empty()),
                read_only: false,
            };
            pod.containers[0].mounts = paths.map(mount).to_vec();
            pod.check()
        };
        mounted(["a", "ab"]).unwrap();
        assert!(mounted(["", "a"]).unwrap_err().contains("as a whole and at subPath 'a'"));
        assert!(mounted(["a/b", "a"]).unwrap_err().contains("at subPath 'a' and at subPath 'a/b'"));
    }

    #[test]
    fn bundle_is_decoded_from_its_own_bytes() {
        let bundle = Bundle::new([7; 32], [b"secret".to_vec()]);
        let bytes = bundle.encode();
        assert!(Bundle::is_bundle(&bytes));
        assert!(!Bundle::is_bundle(b"\0asm"));
        let read = Bundle::decode(&bytes).unwrap();
        assert_eq!((read.get(0), read.get(1)), (Some(&b"secret"[..]), None));
        assert!(!format!("{read:?}").contains("secret"));
        assert!(Bundle::decode(&bytes[..bytes.len() - 1]).is_err());
    }

    #[test]
    fn file_times_follow_the_layout_of_stored_bundles() {
        let stored = [b"\0tombolo bundle 1".as_slice(), &[7; 32], b"\x01\x01a"].concat();
        let plain = Bundle::decode(&stored).unwrap();
        assert_eq!(plain.encode(), stored);

        let timed = |path: &str, time| {
            let mut bundle = plain.clone();
            bundle.times.insert((0, path.to_owned()), time);
            Bundle::decode(&bundle.encode()).unwrap()
        };
        assert_eq!(timed("/a", 5).times[&(0, "/a".to_owned())], 5);
        assert!(plain.is_equivalent_to(&timed("/a", 5)));
        assert!(timed("/a", 5).is_equivalent_to(&timed("/a", 6)));
        assert!(!timed("/a", 5).is_equivalent_to(&timed("/b", 5)));
    }
}
