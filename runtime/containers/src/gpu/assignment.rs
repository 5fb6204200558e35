//! Gives each pod its GPUs among those of its contract.
//!
//! The manager chooses the devices of a contract. A label on the container of a pod's namespace names the pod's share of them,
//! so it has the same ones after a restart of the node or of the engine. No other pod gets a device while that container runs,
//! except for a pod of the same contract that asks to share it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use bollard::models::DeviceRequest;
use driver::data::ContainerFiles;
use driver::lifecycle::Ended;
use driver::pod::PodSpec;
use driver::{Cause, Reason};
use tokio::sync::Mutex;

use crate::engine::Engine;
use crate::engine::errors::lost;
use crate::engine::parts::Parts;

/// The GPUs of the pods of this run, by their ids. A pod has them before its containers exist.
#[derive(Default)]
pub(crate) struct Claims(Mutex<BTreeMap<String, Vec<String>>>);

/// The GPUs of a pod.
#[derive(Default)]
pub(crate) struct Claim {
    pub(crate) devices: Vec<String>,
    /// Whether the containers of an earlier run have others.
    pub(crate) is_new: bool,
}

impl Claims {
    /// Chooses the GPUs of a pod.
    ///
    /// # Errors
    /// A final one if the contract lacks them; otherwise, other pods have yet to end.
    pub(crate) async fn take(&self, engine: &Engine, spec: &PodSpec) -> Result<Claim, Ended> {
        let count = usize::try_from(spec.place.gpus).unwrap_or(usize::MAX);
        if count == 0 {
            return Ok(Claim::default());
        }
        if spec.place.devices.len() < count {
            return Err(Ended::Final("the provider's machine has no GPU for this contract".to_owned()));
        }
        // The manager sells no such GPU to another domain, but a contract may be older than the CDI file.
        if spec.is_foreign && gpus::have_unsafe_hooks(&cdi_folders(engine).await, &spec.place.devices) {
            let reason = "the provider can't lend this GPU until its operator has updated the GPU's CDI file";
            return Err(Ended::Failure(Reason::new(Cause::NotStarted, reason)));
        }
        let mut claims = self.0.lock().await;
        let mut pods = engine.pods().await.map_err(lost)?;
        let before = pods.remove(&spec.id).unwrap_or_default().gpus;
        claims.remove(&spec.id);
        // The manager has given these devices to this contract, so a pod of another one without a task is a leftover.
        let is_leftover = |id: &String, parts: &mut Parts| {
            contract(id) != contract(&spec.id)
                && !claims.contains_key(id)
                && parts.gpus.iter().any(|gpu| spec.place.devices.contains(gpu))
        };
        let leftovers: Vec<_> = pods.extract_if(.., is_leftover).collect();
        for (id, parts) in leftovers {
            engine.release(&id, parts, Duration::ZERO, ContainerFiles::Keep).await.map_err(lost)?;
        }
        let beside = |holds: fn(&Parts) -> bool| {
            let running = pods.iter().filter(|(_, parts)| holds(parts)).map(|(id, parts)| (id, &parts.gpus));
            let is_rival = |id: &str| !spec.pod.shares_gpus() || contract(id) != contract(&spec.id);
            let taken =
                running.chain(claims.iter()).filter(|(id, _)| is_rival(id)).flat_map(|(_, gpus)| gpus).collect();
            choose(&spec.place.devices, &before, &taken, count)
        };
        // A stopped pod that only keeps its files gives way if there are no other devices.
        let Some(devices) =
            beside(|_| true).or_else(|| beside(|claim| !claim.keeps_files || !claim.running.is_empty()))
        else {
            return Err(Ended::Failure(Reason::new(Cause::NotStarted, "another workload is still using the GPU")));
        };
        claims.insert(spec.id.clone(), devices.clone());
        Ok(Claim { is_new: devices != before, devices })
    }

    /// Returns the GPUs of a pod.
    pub(crate) async fn of(&self, id: &str) -> Vec<String> {
        self.0.lock().await.get(id).cloned().unwrap_or_default()
    }

    pub(crate) async fn release(&self, id: &str) {
        self.0.lock().await.remove(id);
    }
}

/// Returns the part of a pod's id that all pods of its contract share.
fn contract(id: &str) -> &str {
    id.split_once('/').map_or(id, |(contract, _)| contract)
}

/// Chooses `count` devices of a contract that are not `taken`, first those from `before`.
fn choose(of_contract: &[String], before: &[String], taken: &BTreeSet<&String>, count: usize) -> Option<Vec<String>> {
    let kept = before.iter().filter(|device| of_contract.contains(device));
    let others = of_contract.iter().filter(|device| !before.contains(device));
    let devices: Vec<_> = kept.chain(others).filter(|device| !taken.contains(device)).take(count).cloned().collect();
    (devices.len() == count).then_some(devices)
}

/// Returns the devices of a pod's container by its number; init containers come first.
pub(crate) fn of_container(spec: &PodSpec, of_pod: &[String], number: usize) -> Vec<String> {
    let numbers = spec.pod.divide_gpus(of_pod.len() as u64).into_iter().nth(number).unwrap_or_default();
    numbers.filter_map(|number| of_pod.get(usize::try_from(number).ok()?).cloned()).collect()
}

/// Returns the groups that a user other than root needs to open these devices.
pub(crate) async fn groups(engine: &Engine, devices: &[String]) -> Vec<String> {
    if devices.is_empty() {
        return Vec::new();
    }
    gpus::groups(&cdi_folders(engine).await, devices).iter().map(ToString::to_string).collect()
}

async fn cdi_folders(engine: &Engine) -> Vec<PathBuf> {
    let own = engine.docker.info().await.ok().and_then(|info| info.cdi_spec_dirs).into_iter().flatten();
    engine.cdi_dirs.get().into_iter().flatten().cloned().chain(own.map(PathBuf::from)).collect()
}

/// Returns the only form of a request that both Docker and Podman follow.
pub(crate) fn request(devices: &[String]) -> Option<Vec<DeviceRequest>> {
    let request = DeviceRequest {
        driver: Some("cdi".to_owned()),
        device_ids: Some(devices.to_vec()),
        ..DeviceRequest::default()
    };
    (!devices.is_empty()).then(|| vec![request])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Vec<String> {
        text.chars().map(String::from).collect()
    }

    #[test]
    fn pod_keeps_its_devices_and_gets_none_of_another_pod() {
        let chosen =
            |before, taken, count| choose(&names("abc"), &names(before), &names(taken).iter().collect(), count);
        assert_eq!(chosen("", "a", 1), Some(names("b")));
        assert_eq!(chosen("cb", "", 2), Some(names("cb")));
        assert_eq!(chosen("x", "", 1), Some(names("a")));
        assert_eq!(chosen("", "ab", 2), None);
    }
}
