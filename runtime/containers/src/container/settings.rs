//! The engine's settings for the containers of a pod, which isolate them.
#![allow(clippy::disallowed_types, reason = "the engine's client takes hash maps, and their order doesn't matter")]

use std::collections::HashMap;
use std::path::Path;
use std::time::Duration;

use bollard::errors::Error;
use bollard::models::{
    ContainerCreateBody, HostConfig, HostConfigLogConfig, Mount, MountBindOptions, MountType, MountVolumeOptions,
    ResourcesUlimits,
};
use bollard::query_parameters::{CreateImageOptionsBuilder, InspectImageOptions};
use driver::data::{DataOptions, Lifetimes};
use driver::pod::{PodSpec, capabilities};
use driver::program::{self, WORKER_ARGS};
use driver::spec::Limits;
use futures::TryStreamExt as _;
use pod_files::user;
use rear_proto::pod::Container;
use rear_proto::tasks::{IMAGE_VARIABLE, SKIPPED_ENTRYPOINT_VARIABLE};

use super::digests::Digests;
use crate::cpu::limit::billionths;
use crate::engine::labels::{DEFINITION, IMAGE, KEPT, SETTINGS};
use crate::engine::{Defaults, Engine};
use crate::gpu::assignment;
use crate::images::Image;
use crate::namespace::program::Program;
use crate::namespace::{NAME_SERVER, NOTES, ORIGINALS, VOLUMES};
use crate::network::names::NAME_FILES;
use crate::volumes::{PlannedMount, Source};

/// The image of the containers that hold a namespace: an empty file system. No registry can have this name, so that no
/// workload's image can take its place.
pub(crate) const EMPTY_IMAGE: &str = "tombolo.invalid/empty";
/// Folder in the namespace's container that the driver shares with it.
const SHARED: &str = "/shared";
/// The end of a tar archive, which is also an empty one.
const EMPTY_ARCHIVE: [u8; 1024] = [0; 1024];
/// Capabilities of the program in the namespace: it adds packet rules there, and fills and measures volumes. Containers that
/// share its processes lack the first one, so they cannot read its files and memory in `/proc`.
const PROGRAM_CAPABILITIES: [&str; 4] = ["NET_ADMIN", "CHOWN", "FOWNER", "DAC_OVERRIDE"];
/// The option that disables set-user-ID programs.
const NO_NEW_PRIVILEGES: &str = "no-new-privileges";
/// Most processes and threads of a container, for each of its cores and in all. Servers of models start several for each core.
const PROCESSES_PER_CORE: u64 = 1024;
const MAX_PROCESSES: u64 = 16_384;
/// Size at which the engine drops a container's log, of which the driver has its own copy. Podman then also drops the lines that the
/// driver has yet to read, so this holds the longest log that the driver keeps, with the engine's 70 bytes for each line.
const ENGINE_LOG: &str = "16m";
/// Bytes by which the quota of a container's layer exceeds the pod's limit, so that a measurement can still name that limit.
const QUOTA_MARGIN: u64 = 16 << 20;
/// Most processes and threads of the program that serves a namespace.
const MAX_HELPERS: i64 = 256;

/// A container to create.
pub(crate) struct ContainerPlan<'a> {
    pub(crate) spec: &'a PodSpec,
    pub(crate) container: &'a Container,
    pub(crate) image: &'a Image,
    pub(crate) limits: Limits,
    pub(crate) ulimits: Vec<ResourcesUlimits>,
    /// Its GPUs, by their names for the engine.
    pub(crate) gpus: &'a [String],
    pub(crate) mounts: &'a [PlannedMount],
    /// Numbers of the volumes that it may only read, also through writable mounts.
    pub(crate) frozen: Vec<usize>,
    /// Folder with the files of [`PodNames`](crate::network::names::PodNames).
    pub(crate) names: &'a Path,
    /// Variables, as the engine takes them.
    pub(crate) variables: Vec<String>,
    pub(crate) command: Vec<String>,
    pub(crate) args: Vec<String>,
    /// This program, for a container with a worker.
    pub(crate) program: &'a Program,
    /// The name of the container that holds the pod's namespace.
    pub(crate) namespace: String,
    /// The digests by which a later start recognises the container as unchanged.
    pub(crate) digests: &'a Digests,
    /// The labels that name its workload and its owner.
    pub(crate) name_labels: Vec<(String, String)>,
    pub(crate) options: DataOptions,
    pub(crate) is_guest: bool,
    /// The time that it gets when the engine stops it.
    pub(crate) grace: Duration,
}

impl Engine {
    /// Creates the image without files, unless it exists.
    pub(crate) async fn create_empty_image(&self) -> Result<(), Error> {
        if self.docker.inspect_image(EMPTY_IMAGE, None::<InspectImageOptions>).await.is_err() {
            let options = CreateImageOptionsBuilder::default().from_src("-").repo(EMPTY_IMAGE).build();
            let archive = bollard::body_full(EMPTY_ARCHIVE.to_vec().into());
            self.docker.create_image(Some(options), Some(archive), None).try_for_each(|_| async { Ok(()) }).await?;
        }
        Ok(())
    }

    /// Creates a container that has no files except those of its mounts.
    pub(crate) async fn create_empty(&self, name: &str, body: ContainerCreateBody) -> Result<(), Error> {
        self.create_empty_image().await?;
        let body = ContainerCreateBody { image: Some(EMPTY_IMAGE.to_owned()), stop_timeout: Some(0), ..body };
        self.create(name, body, Defaults::Kept).await
    }

    /// Returns the settings of the container that holds a pod's network namespace.
    pub(crate) fn namespace_settings(
        &self,
        spec: &PodSpec,
        gpus: &[String],
        server: ContainerCreateBody,
    ) -> ContainerCreateBody {
        ContainerCreateBody {
            hostname: Some(spec.hostname()),
            // Other runtimes than runc may rely on the engine's network.
            network_disabled: (self.skips_network() && spec.oci_runtime.is_none()).then_some(true),
            labels: Some(self.labels_with_gpus(&spec.id, &spec.digest(), gpus)),
            ..server
        }
    }

    /// Creates one container in the namespace of its pod.
    pub(crate) async fn create_container(
        &self,
        name: &str,
        plan: ContainerPlan<'_>,
        volumes: &[String],
    ) -> Result<(), Error> {
        let defaults = self.defaults_for(plan.spec);
        self.create(name, self.container_settings(name, plan, volumes).await?, defaults).await
    }

    pub(crate) async fn container_settings(
        &self,
        name: &str,
        plan: ContainerPlan<'_>,
        volumes: &[String],
    ) -> Result<ContainerCreateBody, Error> {
        let ContainerPlan {
            spec,
            container,
            image,
            limits,
            ulimits,
            gpus,
            mounts,
            frozen,
            names,
            mut variables,
            command,
            args,
            program,
            namespace,
            digests,
            name_labels,
            options,
            is_guest,
            grace,
        } = plan;
        // Those of the engine are writable files on this machine's disk, which no limit includes.
        let mut files: Vec<_> = NAME_FILES.iter().map(|file| (names.join(file), format!("/etc/{file}"))).collect();
        let mut mounted = Vec::new();
        for mount in mounts {
            match &mount.source {
                Source::Volume(number) => {
                    let made = self.mount(mount, &volumes[*number]).await?;
                    mounted.push(if frozen.contains(number) { Mount { read_only: Some(true), ..made } } else { made });
                }
                Source::Here(path) => files.push((path.clone(), mount.path.clone())),
                Source::DataSet(path) => mounted.push(data_set_at(path, mount.path.clone())),
            }
        }
        let (command, args) = if container.worker {
            if !command.is_empty() && !command.starts_with(&image.entry_point) {
                variables.push(format!("{SKIPPED_ENTRYPOINT_VARIABLE}={}", image.entry_point.join(" ")));
            }
            variables.push(format!("{IMAGE_VARIABLE}={}", image.digests(&container.image)));
            variables.push(format!("{}=1", driver::program::ENTER_VARIABLE));
            match program.copies() {
                Some(folder) => files.push((folder.to_owned(), program::FOLDER.to_owned())),
                // The originals must keep their SELinux labels.
                None => mounted.extend(mounts_of(program)),
            }
            (program.command(&WORKER_ARGS.map(str::to_owned)), image.command_line(command, args))
        } else {
            (command, args)
        };
        let mut binds = Vec::new();
        for (source, target) in files {
            let source = source.to_string_lossy();
            // With SELinux, containers may read only files that the engine has labelled. Only this form can ask for it.
            if source.contains(':') || target.contains(':') {
                mounted.push(bound(&source, target, true));
            } else {
                binds.push(format!("{source}:{target}:ro,z"));
            }
        }
        let processors = self.profile().processors.limit(limits);
        let memory = i64::try_from(limits.memory_bytes).unwrap_or(i64::MAX);
        let log = HashMap::from([("max-size".to_owned(), ENGINE_LOG.to_owned())]);
        let keeps_files = options.lifetimes == Lifetimes::Docker;
        let mut labels = self.labels(&spec.id, &spec.digest());
        labels.extend(name_labels);
        labels.insert(IMAGE.to_owned(), container.image.escape_debug().to_string());
        // A container with frozen volumes suits no later start.
        for (label, digest) in [(SETTINGS, &digests.settings), (DEFINITION, &digests.definition)] {
            labels.insert(label.to_owned(), if frozen.is_empty() { digest.clone() } else { String::new() });
        }
        labels.extend(keeps_files.then(|| (KEPT.to_owned(), String::new())));
        // Unlike measurements, a quota includes deleted files that are still open. But no engine can change it.
        let has_fixed_limit = !keeps_files && options.allowance == 0;
        let quota = ("size".to_owned(), spec.disk_bytes().saturating_add(QUOTA_MARGIN).to_string());
        // Only its contents count as memory. Manifests keep the 64 MiB that a cluster would give them.
        let has_large_shm = (container.worker || keeps_files || options.resumes)
            && mounts.iter().all(|mount| Path::new(&mount.path) != Path::new("/dev/shm"));
        let groups = spec.pod.fs_group.iter().chain(&spec.pod.groups).map(ToString::to_string);
        let device_groups = assignment::groups(self, gpus).await;
        let has_sudo = self.allows_sudo && (options.wants_sudo || container.wants_sudo());
        let mut capabilities = capabilities(container);
        capabilities.extend(container.wants_audit_write().then(|| Container::AUDIT_WRITE.to_owned()));
        let mut host = HostConfig {
            shm_size: has_large_shm.then_some(memory),
            storage_opt: (self.disk.facts().has_quotas && has_fixed_limit).then(|| HashMap::from([quota])),
            network_mode: Some(format!("container:{namespace}")),
            pid_mode: spec.pod.share_processes.then(|| format!("container:{namespace}")),
            nano_cpus: Some(billionths(self.profile().processors.limit_at_start(limits, spec.oci_runtime.as_deref()))),
            memory: Some(memory),
            memory_swap: Some(memory),
            pids_limit: Some(
                i64::try_from(processors.div_ceil(1000).saturating_mul(PROCESSES_PER_CORE).min(MAX_PROCESSES))
                    .unwrap_or_default(),
            ),
            ulimits: Some(ulimits).filter(|ulimits| !ulimits.is_empty()),
            device_requests: assignment::request(gpus),
            mounts: Some(mounted),
            binds: Some(binds),
            readonly_rootfs: Some(container.read_only),
            group_add: Some(groups.chain(device_groups).collect()),
            log_config: Some(HostConfigLogConfig { typ: Some("json-file".to_owned()), config: Some(log) }),
            runtime: spec.oci_runtime.clone(),
            security_opt: (!has_sudo).then(|| vec![NO_NEW_PRIVILEGES.to_owned()]),
            ..isolated(capabilities)
        };
        if let Some(covers) = self.covers_for(spec)? {
            covers.add_to(&mut host);
        }
        if is_guest {
            self.rank_as_guest(&mut host, limits, &namespace, container.worker).await;
        }
        Ok(ContainerCreateBody {
            image: Some(self.saved_image(name).await?.unwrap_or_else(|| image.id.clone())),
            entrypoint: Some(command).filter(|command| !command.is_empty()),
            cmd: Some(args).filter(|args| !args.is_empty()),
            env: Some(variables),
            working_dir: container.working_dir.clone(),
            open_stdin: Some(container.stdin),
            user: user(container),
            labels: Some(labels),
            stop_signal: container.stop_signal.clone(),
            stop_timeout: Some(i64::try_from(grace.as_secs()).unwrap_or(i64::MAX)),
            host_config: Some(host),
            ..ContainerCreateBody::default()
        })
    }

    async fn mount(&self, mount: &PlannedMount, volume: &str) -> Result<Mount, Error> {
        if let Some(file) = &mount.file {
            let folder = self.folder_of(volume).await?;
            return Ok(bound(&format!("{folder}/{file}"), mount.path.clone(), mount.read_only));
        }
        let options = MountVolumeOptions { no_copy: Some(!mount.copies_image), ..MountVolumeOptions::default() };
        Ok(Mount {
            typ: Some(MountType::VOLUME),
            source: Some(volume.to_owned()),
            target: Some(mount.path.clone()),
            read_only: Some(mount.read_only),
            volume_options: Some(options),
            ..Mount::default()
        })
    }
}

/// Returns the settings of a container without a network, in which `program` serves the driver's requests in `folder`.
pub(crate) fn server(program: &Program, args: &[String], folder: &Path, volumes: &[String]) -> ContainerCreateBody {
    let volumes = volumes.iter().enumerate().map(|(number, name)| volume_at(name, format!("{VOLUMES}/{number}")));
    let shared = bound(&folder.to_string_lossy(), SHARED.to_owned(), false);
    let host = HostConfig {
        network_mode: Some("none".to_owned()),
        mounts: Some(mounts_of(program).chain(volumes).chain([shared]).collect()),
        // Any user of the workload may listen on any port, as in Kubernetes.
        sysctls: Some(HashMap::from([("net.ipv4.ip_unprivileged_port_start".to_owned(), "0".to_owned())])),
        // The engine would copy this machine's name servers into the namespace's files.
        dns: Some(vec![NAME_SERVER.to_string()]),
        dns_search: Some(vec![".".to_owned()]),
        readonly_rootfs: Some(true),
        pids_limit: Some(MAX_HELPERS),
        // SELinux hides this program's files from containers. Nothing else runs here.
        security_opt: Some(vec![NO_NEW_PRIVILEGES.to_owned(), "label=disable".to_owned()]),
        log_config: Some(HostConfigLogConfig { typ: Some("none".to_owned()), config: None }),
        ..isolated(PROGRAM_CAPABILITIES.map(str::to_owned).to_vec())
    };
    let command = program.command(&[args, &[SHARED.to_owned()]].concat());
    ContainerCreateBody { entrypoint: Some(command), host_config: Some(host), ..ContainerCreateBody::default() }
}

/// Returns the mount of a volume that gets no files from the image.
pub(crate) fn volume_at(name: &str, target: String) -> Mount {
    Mount {
        typ: Some(MountType::VOLUME),
        source: Some(name.to_owned()),
        target: Some(target),
        volume_options: Some(MountVolumeOptions { no_copy: Some(true), ..MountVolumeOptions::default() }),
        ..Mount::default()
    }
}

/// Returns the mount of a folder whose files the helper copies into the volume with this number.
pub(crate) fn original_of(volume: usize, folder: &Path) -> Mount {
    bound(&folder.to_string_lossy(), format!("{ORIGINALS}/{volume}"), true)
}

pub(crate) fn notes_at(folder: &Path) -> Mount {
    bound(&folder.to_string_lossy(), NOTES.to_owned(), false)
}

/// Returns the mount of a data set. It leaves out other file systems below it, which the engine wouldn't make read-only.
fn data_set_at(folder: &Path, target: String) -> Mount {
    let options = MountBindOptions { non_recursive: Some(true), ..MountBindOptions::default() };
    Mount { bind_options: Some(options), ..bound(&folder.to_string_lossy(), target, true) }
}

fn mounts_of(program: &Program) -> impl Iterator<Item = Mount> {
    program.mounts().into_iter().map(|(source, target)| bound(&source, target, true))
}

pub(super) fn bound(source: &str, target: String, read_only: bool) -> Mount {
    Mount {
        typ: Some(MountType::BIND),
        source: Some(source.to_owned()),
        target: Some(target),
        read_only: Some(read_only),
        ..Mount::default()
    }
}

/// Returns settings with only the given capabilities.
fn isolated(capabilities: Vec<String>) -> HostConfig {
    HostConfig { cap_drop: Some(vec!["ALL".to_owned()]), cap_add: Some(capabilities), ..HostConfig::default() }
}
