//! Calls to the container engine, Docker or Podman.
#![allow(clippy::disallowed_types, reason = "the engine's client takes hash maps, and their order doesn't matter")]

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use bollard::Docker;
use bollard::errors::Error;
use bollard::exec::{CreateExecOptions, StartExecResults};
use bollard::models::{ContainerCreateBody, ContainerInspectResponse, SystemInfo, VolumeCreateRequest};
use bollard::query_parameters::{
    CreateContainerOptionsBuilder, InspectContainerOptionsBuilder, KillContainerOptionsBuilder,
    RemoveContainerOptionsBuilder, StopContainerOptionsBuilder, WaitContainerOptionsBuilder,
};
use futures::StreamExt as _;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use sha2::{Digest as _, Sha256};

use super::cgroups;
use super::disk::{Disk, EngineFacts};
use super::errors::{NO_DEVICES, is_missing, unless_missing};
use super::finding;
use super::images::Images;
use super::labels::{GPUS, KEPT, OWNER, SPEC, WORKLOAD};
use super::processors::Processors;
use super::volumes::PlannedVolume;

/// The start of the names of all containers, volumes and folders of pods.
pub(super) const NAME_PREFIX: &str = "tombolo-";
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
    pub(super) owner: String,
    /// The folder with the folders of all pods.
    pub(super) folder: PathBuf,
    /// Whether it is Docker, and not Podman.
    pub(super) is_docker: bool,
    /// Whether each stop of a container has an event. Podman 4 can omit it.
    pub(super) reports_stops: bool,
    pub(super) processors: Processors,
    /// Whether namespaces start without the engine's network ([`has_slow_network`]).
    pub(super) skips_network: AtomicBool,
}

/// How a container ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Exit {
    /// Its program has ended.
    Ended { code: i64, out_of_memory: bool, at: Option<Timestamp> },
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
        // Containers that keep their files are recognised by their mounts, among other things.
        let folder = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
        let is_docker = finding::is_docker(&info);
        let reports_stops = is_docker || major_version(&info).is_none_or(|version| version > 4);
        let processors = Processors::read(&info);
        Ok(Self { docker, images, disk, owner, folder, is_docker, reports_stops, processors, skips_network })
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

    /// Returns the folder that the node shares with a pod.
    pub(super) fn pod_folder(&self, id: &str) -> PathBuf {
        self.folder.join(self.name(id))
    }

    /// Returns the usual name of the container that holds a pod's network namespace.
    pub(super) fn namespace(&self, id: &str) -> String {
        format!("{}-net", self.name(id))
    }

    /// Creates a container, whose name must be free.
    pub(super) async fn create(&self, name: &str, mut body: ContainerCreateBody) -> Result<(), Error> {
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
            self.stop(name, Duration::ZERO).await?;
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

    /// Returns a container, if it exists.
    pub(super) async fn find(&self, name: &str) -> Result<Option<ContainerInspectResponse>, Error> {
        match self.inspect(name).await {
            Err(error) if is_missing(&error) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Returns whether a container runs, as far as the engine responds.
    pub(super) async fn runs(&self, name: &str) -> bool {
        let state = self.inspect(name).await.ok().and_then(|found| found.state);
        state.is_some_and(|state| state.running == Some(true))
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
                        let at = time(state.finished_at.as_deref());
                        return Ok(Exit::Ended { code: state.exit_code.unwrap_or_default(), out_of_memory, at });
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
    pub(super) async fn stop(&self, name: &str, grace: Duration) -> Result<(), Error> {
        let seconds = i32::try_from(grace.as_secs()).unwrap_or(i32::MAX);
        let options = StopContainerOptionsBuilder::default().t(seconds).build();
        let docker = self.docker.clone().with_timeout(self.docker.timeout().saturating_add(grace));
        unless_missing(docker.stop_container(name, Some(options)).await)
    }

    /// Sends a signal to the first process of a container.
    pub(super) async fn signal(&self, name: &str, signal: &str) -> Result<(), Error> {
        self.docker.kill_container(name, Some(KillContainerOptionsBuilder::default().signal(signal).build())).await
    }

    /// Removes a container with its anonymous volumes, running or not.
    pub(super) async fn remove(&self, name: &str) -> Result<(), Error> {
        if !self.is_docker {
            // Podman would wait for the container's own grace period.
            let _ = self.stop(name, Duration::ZERO).await;
        }
        let options = RemoveContainerOptionsBuilder::default().force(true).v(true).build();
        unless_missing(self.docker.remove_container(name, Some(options)).await)
    }

    /// Returns the name of a pod's volume.
    pub(super) fn volume(&self, id: &str, volume: &PlannedVolume) -> String {
        format!("{}-{}", self.name(id), &hex::encode(Sha256::digest(&volume.key))[..12])
    }

    /// Creates a volume of a pod, unless it exists.
    pub(super) async fn create_volume(&self, id: &str, volume: &PlannedVolume, is_kept: bool) -> Result<(), Error> {
        let mut labels = self.labels(id, "");
        labels.extend(is_kept.then(|| (KEPT.to_owned(), String::new())));
        let options = volume.options().into_iter().map(|(option, value)| (option.to_owned(), value)).collect();
        let request = VolumeCreateRequest {
            name: Some(self.volume(id, volume)),
            driver_opts: Some(options),
            labels: Some(labels),
            ..VolumeCreateRequest::default()
        };
        self.docker.create_volume(request).await.map(drop)
    }

    /// Returns the folder of this machine in which the engine stores a volume.
    pub(super) async fn folder_of(&self, volume: &str) -> Result<String, Error> {
        Ok(self.docker.inspect_volume(volume).await?.mountpoint)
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

/// Reads a time as engines write it.
pub(super) fn time(text: Option<&str>) -> Option<Timestamp> {
    text?.parse().ok()
}

/// Returns a label of a container.
pub(super) fn label<'a>(container: &'a ContainerInspectResponse, name: &str) -> Option<&'a str> {
    container.config.as_ref()?.labels.as_ref()?.get(name).map(String::as_str)
}

/// Returns whether an engine takes longer for the network `none` than for the rest of a container. The runtime creates the same
/// namespace without it, but the engine then has no statistics of the containers in there.
fn has_slow_network(info: &SystemInfo) -> bool {
    finding::is_docker_with_runc(info) && major_version(info).is_some_and(|version| version < FAST_NETWORK)
}

fn major_version(info: &SystemInfo) -> Option<u32> {
    info.server_version.as_deref()?.split('.').next()?.parse().ok()
}

/// Reads a response about containers again if it has a status that only Podman knows: a container is `stopped` until
/// Podman has cleaned up after it.
pub(super) fn read<T: DeserializeOwned>(response: Result<T, Error>) -> Result<T, Error> {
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

    use bollard::models::ContainerStateStatusEnum;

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
