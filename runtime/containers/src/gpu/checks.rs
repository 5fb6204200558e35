//! The GPUs that the engine can give to containers, now and after each later check.

use std::{collections::BTreeSet, path::PathBuf, time::Duration};

use bollard::{
    Docker,
    errors::Error,
    models::{SystemInfo, SystemVersion},
};
use futures::future::BoxFuture;
use gpus::{Problem, Sources, Survey};
use rear_proto::gpu::{Device, Fault, Version};
use tokio::sync::watch;

use crate::engine::finding::{client, find_engine};
use crate::engine::responses::read;

/// The name by which Podman lists itself among its components.
const PODMAN: &str = "Podman Engine";
/// The first version of Podman that reads requests for devices.
const FIRST_PODMAN: [u32; 2] = [5, 4];
/// Time for the engine to describe itself while somebody waits.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before an engine that has never responded is asked again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// An engine's support for CDI.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Support {
    /// The reason why it has none.
    obstacle: Option<Problem>,
    /// Its folders for CDI files; empty if it doesn't name them.
    folders: Vec<PathBuf>,
    /// The devices that it knows; `None` if it doesn't list them.
    known: Option<BTreeSet<String>>,
}

/// Checks the GPUs of this machine again and again.
pub(crate) struct GpuWatch {
    docker: Docker,
    folders: Vec<PathBuf>,
    /// The engine's latest description of itself. It also holds while the engine restarts.
    support: Option<Support>,
    latest: Vec<Device>,
    timeout: Duration,
}

/// Returns the GPUs that the engine of this machine can give to containers. `folders` have the CDI files, unless the engine
/// names its own.
pub fn find_gpus(folders: Vec<PathBuf>) -> BoxFuture<'static, Survey> {
    Box::pin(async move {
        let Ok(socket) = find_engine() else { return Survey::default() };
        let Ok(docker) = client(&socket) else { return Survey::default() };
        GpuWatch::new(docker, folders).check().await
    })
}

impl GpuWatch {
    pub(crate) const fn new(docker: Docker, folders: Vec<PathBuf>) -> Self {
        Self { docker, folders, support: None, latest: Vec::new(), timeout: TIMEOUT }
    }

    pub(crate) async fn check(&mut self) -> Survey {
        let is_first = self.support.is_none();
        if is_first {
            self.ask_engine().await;
        }
        let own = self.support.as_ref().map(|support| &support.folders).filter(|folders| !folders.is_empty());
        let mut survey = Sources::with_cdi(own.unwrap_or(&self.folders).clone()).survey().await;
        if !is_first && !survey.devices.is_empty() {
            self.ask_engine().await;
        }
        match &self.support {
            Some(support) => support.restrict(&mut survey),
            None => survey.devices.clear(),
        }
        survey.remember(&self.latest);
        // Running containers need neither the files nor the engine's list.
        let is_doubtful =
            survey.problems.iter().any(|problem| !matches!(problem, Problem::NoCdiFile(_) | Problem::UnsafeHooks(_)));
        self.latest.retain(|known| {
            is_doubtful && !survey.devices.iter().any(|device| device.is_among(std::slice::from_ref(&known.name)))
        });
        let unchecked: Vec<_> =
            self.latest.iter().map(|known| Device { fault: Some(Fault::Unchecked), ..known.clone() }).collect();
        self.latest.extend(survey.devices.iter().cloned());
        survey.devices.extend(unchecked);
        survey
    }

    /// Publishes the result of each check, until nobody reads them.
    pub(crate) async fn run(mut self, interval: Duration, results: watch::Sender<Vec<Device>>) {
        // An engine completes abandoned calls, so they would pile up in a slow one.
        self.timeout = self.docker.timeout();
        // Without the engine, all GPUs would seem to be gone, and their contracts would end.
        while self.support.is_none() && !results.is_closed() {
            tokio::time::sleep(RETRY_PAUSE).await;
            self.ask_engine().await;
            if self.support.is_some() {
                results.send_replace(self.check().await.devices);
            }
        }
        loop {
            tokio::select! {
                () = tokio::time::sleep(interval) => {}
                () = results.closed() => return,
            }
            results.send_replace(self.check().await.devices);
        }
    }

    async fn ask_engine(&mut self) {
        let described = async { Ok::<_, Error>((self.docker.version().await?, read(self.docker.info().await)?)) };
        if let Ok(Ok((version, info))) = tokio::time::timeout(self.timeout, described).await {
            self.support = Some(Support::of(version, info));
        }
    }
}

impl Support {
    fn of(version: SystemVersion, info: SystemInfo) -> Self {
        if let Some(podman) = version.components.into_iter().flatten().find(|component| component.name == PODMAN) {
            let release = podman.version.split('-').next().and_then(|release| release.parse::<Version>().ok());
            let is_old = release.is_none_or(|release| release.numbers().as_slice() < FIRST_PODMAN.as_slice());
            return Self { obstacle: is_old.then_some(Problem::OldPodman(podman.version)), ..Self::default() };
        }
        let folders: Vec<_> = info.cdi_spec_dirs.into_iter().flatten().map(PathBuf::from).collect();
        Self {
            obstacle: folders.is_empty().then(|| Problem::DockerWithoutCdi(version.version.unwrap_or_default())),
            folders,
            known: info.discovered_devices.map(|devices| devices.into_iter().filter_map(|device| device.id).collect()),
        }
    }

    /// Removes the devices that the engine can't give, and adds the reason.
    fn restrict(&self, survey: &mut Survey) {
        if let Some(obstacle) = &self.obstacle {
            let has_cards = !survey.devices.is_empty() || !survey.problems.is_empty();
            survey.problems.extend(has_cards.then(|| obstacle.clone()));
            survey.devices.clear();
        }
        let is_unknown = |device: &mut Device| self.known.as_ref().is_some_and(|known| !known.contains(&device.name));
        let unknown = survey.devices.extract_if(.., is_unknown);
        survey.problems.extend(unknown.map(|device| Problem::UnknownToEngine(device.name)));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::{Value, from_value, json};

    use super::*;

    /// Returns the devices that remain of two, and the problems.
    fn usable(version: Value, info: Value) -> (usize, Vec<Problem>) {
        let device = |name: &str| Device { name: name.to_owned(), ..Device::default() };
        let mut survey = Survey { devices: vec![device("a"), device("b")], problems: Vec::new() };
        Support::of(from_value(version).unwrap(), from_value(info).unwrap()).restrict(&mut survey);
        (survey.devices.len(), survey.problems)
    }

    #[test]
    fn podman_gives_gpus_from_5_4_on() {
        let podman = |version| usable(json!({ "Components": [{ "Name": PODMAN, "Version": version }] }), json!({}));
        assert_eq!(podman("5.3.2"), (0, vec![Problem::OldPodman("5.3.2".to_owned())]));
        assert_eq!([podman("5.4.0").0, podman("5.10.1").0, podman("6.0.0-dev").0], [2; 3]);
    }

    #[test]
    fn docker_gives_the_gpus_that_it_lists() {
        let docker = |info| usable(json!({ "Version": "27.1.0" }), info);
        assert_eq!(docker(json!({ "CDISpecDirs": [] })), (0, vec![Problem::DockerWithoutCdi("27.1.0".to_owned())]));
        assert_eq!(docker(json!({ "CDISpecDirs": ["/etc/cdi"] })), (2, Vec::new()));
        let listing = json!({ "CDISpecDirs": ["/etc/cdi"], "DiscoveredDevices": [{ "Source": "cdi", "ID": "a" }] });
        assert_eq!(docker(listing), (1, vec![Problem::UnknownToEngine("b".to_owned())]));
    }
}
