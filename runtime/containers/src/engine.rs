//! Calls to the container engine, Docker or Podman.
#![allow(clippy::disallowed_types, reason = "the engine's client takes hash maps, and their order doesn't matter")]

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bollard::errors::Error;
use bollard::exec::{CreateExecOptions, StartExecResults};
use bollard::models::{
    ContainerCreateBody, ContainerInspectResponse, ContainerStateStatusEnum, SystemInfo, VolumeCreateRequest,
};
use bollard::query_parameters::{
    CreateContainerOptionsBuilder, InspectContainerOptionsBuilder, ListContainersOptionsBuilder,
    ListVolumesOptionsBuilder, LogsOptionsBuilder, RemoveContainerOptionsBuilder, RemoveVolumeOptions,
    StopContainerOptionsBuilder, WaitContainerOptionsBuilder,
};
use bollard::{Docker, container::LogOutput};
use driver::pod::PodSpec;
use futures::{Stream, StreamExt as _};
use serde::de::DeserializeOwned;
use sha2::{Digest as _, Sha256};

use super::cgroups;
use super::disk::{Disk, EngineFacts};
use super::errors::{NO_DEVICES, is_missing};
use super::finding;
use super::images::Images;
use super::processors::Processors;
use super::volumes::{PlannedVolume, Storage};

/// The start of the names of all containers, volumes and folders of pods.
pub(super) const NAME_PREFIX: &str = "tombolo-";
/// Label with the node that owns a container or a volume.
const OWNER: &str = "io.tombolo.node";
/// Label with the workload's id.
const WORKLOAD: &str = "io.tombolo.workload";
/// Label with the digest of the pod's specification, by which a restarted node recognises its containers.
const SPEC: &str = "io.tombolo.spec";
/// Label with the GPUs of a pod, separated by spaces.
const GPUS: &str = "io.tombolo.gpus";
/// Label of volumes that survive restarts of the pod.
const KEPT: &str = "io.tombolo.kept";
/// Pause between two looks at a container whose wait has ended early.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Looks at a container before an engine that doesn't respond counts as lost.
const LOOKS: u32 = 30;
/// The first version of Docker that sets up the network of a container without starting itself again.
const FAST_NETWORK: u32 = 28;

/// An engine, as one node uses it.
pub(super) struct Engine {
    pub(super) docker: Docker,
    pub(super) images: Images,
    pub(super) disk: Arc<Disk>,
    owner: String,
    pub(super) processors: Processors,
    /// Whether namespaces start without the engine's network ([`has_slow_network`]).
    pub(super) skips_network: AtomicBool,
}

/// How a container ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Exit {
    /// Its program has ended.
    Ended { code: i64, out_of_memory: bool },
    /// It runs again, since somebody else has restarted it.
    Restarted,
}

impl Engine {
    /// Connects to the engine behind a Unix socket; `folder` is for the driver's own files.
    pub(super) async fn connect(socket: &Path, owner: String, folder: &Path) -> Result<Self, Error> {
        let docker = finding::connect(socket).await?;
        let info = docker.info().await?;
        if let Some(problem) = finding::judge(&info) {
            return Err(Error::DockerStreamError { error: problem.to_string() });
        }
        let disk = Arc::new(Disk::new(EngineFacts::read(&info)));
        let images = Images::open(docker.clone(), Arc::clone(&disk), folder);
        let skips_network = AtomicBool::new(has_slow_network(&info) && cgroups::are_visible());
        Ok(Self { docker, images, disk, owner, processors: Processors::read(&info), skips_network })
    }

    /// Returns the start of the names of a workload's containers and volumes. It is unique on this machine, also if
    /// several nodes use one engine.
    pub(super) fn name(&self, id: &str) -> String {
        let digest = hex::encode(Sha256::digest(format!("{} {id}", self.owner)));
        format!("{NAME_PREFIX}{}", &digest[..24])
    }

    /// Returns the name of a pod's container by its number; init containers come first.
    pub(super) fn container(&self, id: &str, number: usize) -> String {
        format!("{}-{number}", self.name(id))
    }

    /// Returns the name of the container that holds a pod's network namespace.
    pub(super) fn namespace(&self, id: &str) -> String {
        format!("{}-net", self.name(id))
    }

    /// Creates a container, whose name must be free.
    pub(super) async fn create(&self, name: &str, body: ContainerCreateBody) -> Result<(), Error> {
        // Podman waits this long when it removes a running container; `stop` names its own time.
        let mut body = ContainerCreateBody { stop_timeout: Some(0), ..body };
        let options = CreateContainerOptionsBuilder::default().name(name).build();
        if let Err(error) = self.docker.create_container(Some(options.clone()), body.clone()).await {
            // An engine may lack the rights for the quotas of its file system.
            if body.host_config.as_mut().and_then(|host| host.storage_opt.take()).is_none() {
                return Err(error);
            }
            self.docker.create_container(Some(options), body).await?;
            tracing::warn!(name, %error, "the container engine has refused a quota for the layer of a container");
        }
        Ok(())
    }

    /// Starts a created container, and returns the time of that.
    pub(super) async fn start(&self, name: &str, needs_devices: bool) -> Result<Option<String>, Error> {
        self.docker.start_container(name, None).await?;
        if needs_devices && !self.has_devices(name).await? {
            self.remove(name).await?;
            return Err(Error::DockerStreamError { error: NO_DEVICES.to_owned() });
        }
        self.started_at(name).await
    }

    /// Returns whether a container has got devices: old engines start it without them, and report success. Docker repeats the
    /// request, and Podman lists the device files from the start on.
    async fn has_devices(&self, name: &str) -> Result<bool, Error> {
        let host = self.inspect(name).await?.host_config.unwrap_or_default();
        Ok(host.devices.is_some_and(|files| !files.is_empty())
            || host.device_requests.is_some_and(|all| !all.is_empty()))
    }

    /// Returns the time of a container's latest start, as the engine writes it. Each start has its own.
    pub(super) async fn started_at(&self, name: &str) -> Result<Option<String>, Error> {
        Ok(self.inspect(name).await?.state.and_then(|state| state.started_at))
    }

    pub(super) async fn inspect(&self, name: &str) -> Result<ContainerInspectResponse, Error> {
        read(self.docker.inspect_container(name, None).await)
    }

    /// Returns whether a container of this very pod has started; `running`: and still runs.
    pub(super) async fn has(&self, name: &str, spec: &PodSpec, running: bool) -> Result<bool, Error> {
        let found = match self.inspect(name).await {
            Err(error) if is_missing(&error) => return Ok(false),
            found => found?,
        };
        let labels = found.config.and_then(|config| config.labels).unwrap_or_default();
        let state = found.state.unwrap_or_default();
        let was_started = state.status != Some(ContainerStateStatusEnum::CREATED);
        let is_same = labels.get(SPEC).is_some_and(|known| spec.has_digest(known));
        Ok(is_same && was_started && (!running || state.running == Some(true)))
    }

    /// Returns whether a container runs, as far as the engine responds.
    pub(super) async fn runs(&self, name: &str) -> bool {
        let state = self.inspect(name).await.ok().and_then(|found| found.state);
        state.is_some_and(|state| state.running == Some(true))
    }

    /// Returns the output of a container from its last `tail` lines on, or `all`.
    pub(super) fn output(&self, name: &str, tail: &str) -> impl Stream<Item = Result<LogOutput, Error>> + use<> {
        let options = LogsOptionsBuilder::default().follow(true).stdout(true).stderr(true).tail(tail).build();
        self.docker.logs(name, Some(options))
    }

    /// Waits until a container that has started at this time ends. It may run again by then.
    pub(super) async fn wait(&self, name: &str, started_at: Option<&str>) -> Result<Exit, Error> {
        let mut looks = 0;
        loop {
            let options = WaitContainerOptionsBuilder::default().condition("not-running").build();
            // This also ends when the engine restarts, which the container may survive.
            let _ = std::pin::pin!(self.docker.wait_container(name, Some(options))).next().await;
            match self.inspect(name).await {
                Ok(found) => {
                    let state = found.state.unwrap_or_default();
                    if state.running != Some(true) {
                        let out_of_memory = state.oom_killed.unwrap_or_default();
                        return Ok(Exit::Ended { code: state.exit_code.unwrap_or_default(), out_of_memory });
                    }
                    if started_at.is_some() && state.started_at.as_deref() != started_at {
                        return Ok(Exit::Restarted);
                    }
                }
                Err(error) if is_missing(&error) || looks == LOOKS => return Err(error),
                Err(_) => looks += 1,
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Runs a command in a container, and returns its exit code.
    pub(super) async fn run(&self, name: &str, command: &[String]) -> Result<i64, Error> {
        let options = CreateExecOptions {
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            cmd: Some(command.to_vec()),
            ..CreateExecOptions::default()
        };
        let id = self.docker.create_exec(name, options).await?.id;
        if let StartExecResults::Attached { mut output, .. } = self.docker.start_exec(&id, None).await? {
            while output.next().await.is_some() {}
        }
        Ok(self.docker.inspect_exec(&id).await?.exit_code.unwrap_or(-1))
    }

    /// Returns the bytes that a container has written to its own layer.
    pub(super) async fn disk_use(&self, name: &str) -> Result<u64, Error> {
        let options = InspectContainerOptionsBuilder::default().size(true).build();
        let written = read(self.docker.inspect_container(name, Some(options)).await)?.size_rw;
        Ok(written.and_then(|bytes| u64::try_from(bytes).ok()).unwrap_or_default())
    }

    /// Asks a container to stop, and kills it after the grace period.
    pub(super) async fn stop(&self, name: &str, grace: Duration) {
        let seconds = i32::try_from(grace.as_secs()).unwrap_or(i32::MAX);
        let options = StopContainerOptionsBuilder::default().t(seconds).build();
        if let Err(error) = self.docker.stop_container(name, Some(options)).await {
            tracing::debug!(name, %error, "cannot stop a container");
        }
    }

    /// Removes a container with its anonymous volumes, running or not.
    pub(super) async fn remove(&self, name: &str) -> Result<(), Error> {
        let options = RemoveContainerOptionsBuilder::default().force(true).v(true).build();
        match self.docker.remove_container(name, Some(options)).await {
            Err(error) if !is_missing(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the names of this node's containers on the engine, each with its workload's id.
    pub(super) async fn containers(&self) -> Result<Vec<(String, String)>, Error> {
        let options = ListContainersOptionsBuilder::default().all(true).filters(&self.owned()).build();
        let all = read(self.docker.list_containers(Some(options)).await)?;
        let name = |names: Vec<String>| Some(names.first()?.trim_start_matches('/').to_owned());
        Ok(all.into_iter().filter_map(|it| Some((name(it.names?)?, it.labels?.remove(WORKLOAD)?))).collect())
    }

    /// Returns the GPUs of this node's pods on the engine, by the ids of their workloads.
    pub(super) async fn labelled_gpus(&self) -> Result<BTreeMap<String, Vec<String>>, Error> {
        let options = ListContainersOptionsBuilder::default().all(true).filters(&self.owned()).build();
        let all = read(self.docker.list_containers(Some(options)).await)?.into_iter().filter_map(|it| it.labels);
        Ok(all
            .filter_map(|mut it| Some((it.remove(WORKLOAD)?, it.get(GPUS)?.split(' ').map(str::to_owned).collect())))
            .collect())
    }

    /// Creates a volume of a pod, unless it exists, and returns its name.
    pub(super) async fn create_volume(&self, id: &str, volume: &PlannedVolume) -> Result<String, Error> {
        let key = hex::encode(Sha256::digest(&volume.key));
        let name = format!("{}-{}", self.name(id), &key[..12]);
        let mut labels = self.labels(id, "");
        if volume.place == Storage::Kept {
            labels.insert(KEPT.to_owned(), String::new());
        }
        let options = volume.options().into_iter().map(|(option, value)| (option.to_owned(), value)).collect();
        let request = VolumeCreateRequest {
            name: Some(name.clone()),
            driver_opts: Some(options),
            labels: Some(labels),
            ..VolumeCreateRequest::default()
        };
        self.docker.create_volume(request).await?;
        Ok(name)
    }

    /// Returns the folder of this machine in which the engine stores a volume.
    pub(super) async fn folder_of(&self, volume: &str) -> Result<String, Error> {
        Ok(self.docker.inspect_volume(volume).await?.mountpoint)
    }

    /// Removes the volumes of the workloads that `is_gone` selects; `all`: also those that survive restarts of the pod.
    pub(super) async fn remove_volumes(&self, is_gone: impl Fn(&str) -> bool, all: bool) -> Result<(), Error> {
        let options = ListVolumesOptionsBuilder::default().filters(&self.owned()).build();
        for volume in self.docker.list_volumes(Some(options)).await?.volumes.unwrap_or_default() {
            let is_of_gone = volume.labels.get(WORKLOAD).is_some_and(|id| is_gone(id));
            if is_of_gone && (all || !volume.labels.contains_key(KEPT)) {
                match self.docker.remove_volume(&volume.name, None::<RemoveVolumeOptions>).await {
                    Err(error) if !is_missing(&error) => return Err(error),
                    _ => {}
                }
            }
        }
        Ok(())
    }

    fn owned(&self) -> HashMap<String, Vec<String>> {
        HashMap::from([("label".to_owned(), vec![format!("{OWNER}={}", self.owner)])])
    }

    pub(super) fn labels_with_gpus(&self, id: &str, spec: &str, gpus: &[String]) -> HashMap<String, String> {
        let mut labels = self.labels(id, spec);
        labels.extend((!gpus.is_empty()).then(|| (GPUS.to_owned(), gpus.join(" "))));
        labels
    }

    pub(super) fn labels(&self, id: &str, spec: &str) -> HashMap<String, String> {
        let labels = [(OWNER, self.owner.as_str()), (WORKLOAD, id), (SPEC, spec)];
        labels.map(|(label, value)| (label.to_owned(), value.to_owned())).into()
    }
}

/// Returns whether an engine takes longer for the network `none` than for the rest of a container. The runtime creates the same
/// namespace without it, but the engine then has no statistics of the containers in there.
fn has_slow_network(info: &SystemInfo) -> bool {
    let version = info.server_version.as_deref().and_then(|version| version.split('.').next()?.parse::<u32>().ok());
    finding::is_docker_with_runc(info) && version.is_some_and(|version| version < FAST_NETWORK)
}

/// Reads a response about containers again if it has a status that only Podman knows: a container is `stopped` until
/// Podman has cleaned up after it.
fn read<T: DeserializeOwned>(response: Result<T, Error>) -> Result<T, Error> {
    match response {
        Err(Error::JsonDataError { contents, .. }) => {
            let known = [r#""Status":"#, r#""State":"#].iter().fold(contents, |text, field| {
                text.replace(&format!(r#"{field}"stopped""#), &format!(r#"{field}"exited""#))
            });
            Ok(serde_json::from_str(&known)?)
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn only_docker_before_28_has_a_slow_network() {
        let is_slow = |init: &str, version: &str| {
            let (init_binary, server_version) = (Some(init.to_owned()), Some(version.to_owned()));
            let default_runtime = Some("runc".to_owned());
            has_slow_network(&SystemInfo { init_binary, server_version, default_runtime, ..SystemInfo::default() })
        };
        assert!(is_slow("docker-init", "20.10.24+dfsg1") && is_slow("docker-init", "27.5.1"));
        assert!(!is_slow("docker-init", "28.0.0") && !is_slow("docker-init", "dev") && !is_slow("", "4.3.1"));
    }

    #[test]
    fn containers_that_podman_calls_stopped_have_exited() {
        let contents = r#"{"State":{"Status":"stopped","ExitCode":3}}"#.to_owned();
        let refused = serde_json::from_str::<ContainerInspectResponse>(&contents).unwrap_err();
        let response = Err(Error::JsonDataError { message: refused.to_string(), column: refused.column(), contents });
        let state = read::<ContainerInspectResponse>(response).unwrap().state.unwrap();
        assert_eq!((state.status, state.exit_code), (Some(ContainerStateStatusEnum::EXITED), Some(3)));
    }
}
