//! A pod of this program that mounts the claims of one workload. It has no account and no network, and ends with its work, so one
//! that outlives its node holds nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use driver::Stream;
use k8s_openapi::api::core::v1::{
    Capabilities, Container, PersistentVolumeClaimVolumeSource, Pod, ResourceRequirements, SeccompProfile,
    SecurityContext, Toleration, Volume, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::ResourceExt as _;
use kube::api::{DeleteParams, ListParams};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use volume_sync::protocol::{Request, Response};
use volume_sync::{Error, frames};

use super::claims::Claim;
use super::inside::{CLAIMS, COMMAND, PORT};
use super::locks::{Locks, VolumeLocks};
use super::quota::{HELPER, amount, is_passing, once_permitted};
use crate::capacity::placement::{on_machine, on_machines};
use crate::cluster::errors::{code, message, unless_missing};
use crate::cluster::namespaces::helper_spec;
use crate::cluster::own_pods::Key;
use crate::cluster::{Cluster, contract_of};
use crate::pod::status;

/// Label of a helper with the name of its workload's pod.
const HELPS: &str = "tombolo.io/volumes-of";
/// Time for a helper to get a machine. A cloud needs a minute or two to create a disk.
const SCHEDULE_TIMEOUT: Duration = Duration::from_secs(120);
/// Time to attach its volumes and to get its image, which is longer if another machine still has the volumes.
const START_TIMEOUT: Duration = Duration::from_secs(420);
/// Time in which a helper that has started accepts its connection, or a deleted one ends.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause between two looks for that.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Time for a kubelet to unmount the volumes of a pod that is gone. The API doesn't show when it has.
const UNMOUNT_GRACE: Duration = Duration::from_secs(5);

static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);

/// Dropping it removes the pod.
pub(crate) struct Helper {
    cluster: Arc<Cluster>,
    key: Key,
    mount: (Arc<Locks>, watch::Receiver<()>),
}

/// Returns the path at which a helper sees a folder of a claim.
pub(super) fn path_in(claim: &Claim, folder: &str) -> String {
    format!("{CLAIMS}/{}/{folder}", claim.name)
}

/// Returns the least rights with which a container can read and write the files of all users. `baseline` permits them.
pub(super) fn as_root() -> SecurityContext {
    let add = Some(["CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID"].map(str::to_owned).into());
    SecurityContext {
        allow_privilege_escalation: Some(false),
        capabilities: Some(Capabilities { add, drop: Some(vec!["ALL".to_owned()]) }),
        read_only_root_filesystem: Some(true),
        run_as_user: Some(0),
        run_as_group: Some(0),
        run_as_non_root: Some(false),
        seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".to_owned(), localhost_profile: None }),
        ..SecurityContext::default()
    }
}

/// Returns a helper without volumes. It requests nothing, so that it finds room on a full machine.
pub(super) fn pod(image: String, name: String, words: &[&str]) -> Pod {
    let limits = Some(HELPER.map(|(name, limit)| (name.to_owned(), amount(limit))).into());
    let requests = Some(HELPER.map(|(name, _)| (name.to_owned(), Quantity("0".to_owned()))).into());
    let mut spec = helper_spec(Container {
        name: "volumes".to_owned(),
        image: Some(image),
        args: Some([COMMAND].iter().chain(words).map(|word| word.replace('$', "$$")).collect()),
        resources: Some(ResourceRequirements { limits, requests, claims: None }),
        security_context: Some(as_root()),
        ..Container::default()
    });
    spec.restart_policy = Some("Never".to_owned());
    // Without a grace period, the pod would be gone before its process.
    spec.termination_grace_period_seconds = Some(1);
    Pod { metadata: ObjectMeta { name: Some(name), ..ObjectMeta::default() }, spec: Some(spec), status: None }
}

/// Returns the part of a helper's name that tells the runs of the node apart.
fn name_part(locks: &VolumeLocks) -> String {
    format!(".volumes-{:08x}-", locks.run())
}

impl Cluster {
    /// Returns whether the cluster has an image of this program.
    pub(crate) fn has_own_image(&self) -> bool {
        self.relay.is_some() || self.endpoint.borrow().as_ref().is_some_and(|endpoint| endpoint.pod.is_some())
    }

    /// Returns that image.
    pub(crate) async fn own_image(&self) -> Option<String> {
        self.endpoint().await.pod.map(|pod| pod.image)
    }

    /// Creates a helper that runs this program with these words.
    pub(super) async fn create_helper(
        self: &Arc<Self>,
        (id, key): (&str, &Key),
        claims: &[&Claim],
        words: &[&str],
    ) -> Result<Helper, Error> {
        let name = format!("{}{}{}", key.1, name_part(&self.volume_locks), NEXT_NUMBER.fetch_add(1, Ordering::Relaxed));
        let mut pod = pod(self.own_image().await.ok_or(Error::Engine)?, name, words);
        pod.labels_mut().insert(HELPS.to_owned(), key.1.clone());
        // Without an owner, `kubectl drain` refuses a pod.
        pod.owner_references_mut().extend(claims.first().map(|claim| OwnerReference {
            api_version: "v1".to_owned(),
            kind: "PersistentVolumeClaim".to_owned(),
            name: claim.name.clone(),
            uid: claim.uid.clone(),
            controller: Some(true),
            block_owner_deletion: None,
        }));
        let spec = pod.spec.get_or_insert_default();
        for (number, claim) in claims.iter().enumerate() {
            let name = format!("claim-{number}");
            let mount_path = format!("{CLAIMS}/{}", claim.name);
            let mount = VolumeMount { name: name.clone(), mount_path, ..VolumeMount::default() };
            spec.containers[0].volume_mounts.get_or_insert_default().push(mount);
            let source = PersistentVolumeClaimVolumeSource { claim_name: claim.name.clone(), read_only: None };
            let volume = Volume { name, persistent_volume_claim: Some(source), ..Volume::default() };
            spec.volumes.get_or_insert_default().push(volume);
        }
        // Only one machine can mount a claim at a time, and a new local volume stays on the machine of its first pod.
        let has_data = claims.iter().any(|claim| claim.is_bound);
        let own = self.api::<Pod>(&key.0).get_opt(&key.1).await.map_err(failed)?.and_then(|pod| pod.spec?.node_name);
        let machine = match own {
            None if !has_data => self.sold_machine(contract_of(id)).await,
            own => own,
        };
        spec.affinity = Some(machine.as_deref().map_or_else(on_machines, on_machine));
        if has_data || machine.is_some() {
            // Data can be copied off a machine that is being drained.
            let operator = Some("Exists".to_owned());
            let effect = Some("NoSchedule".to_owned());
            spec.tolerations = Some(vec![Toleration { operator, effect, ..Toleration::default() }]);
        }
        let creating = || async {
            self.permit_helper(&key.0).await?;
            self.create(&key.0, pod.clone()).await
        };
        let created = once_permitted(creating).await.map_err(|error| match code(&error) {
            400 | 403 | 422 if !is_passing(&error) => {
                tracing::warn!(
                    id,
                    error = message(&error),
                    "cannot create the helper pod that mounts the volumes of a workload"
                );
                Error::Failed(
                    "the provider's cluster refuses the pod that copies volumes: ask the provider to check its log"
                        .to_owned(),
                )
            }
            _ => failed(error),
        })?;
        let key = (key.0.clone(), created.name_any());
        self.pods.add(&key, created);
        let locks = self.volume_locks.of(id);
        Ok(Helper { cluster: Arc::clone(self), key, mount: (Arc::clone(&locks), locks.mounts.subscribe()) })
    }

    /// Waits a while for the helpers of a workload to release its claims.
    pub(crate) async fn until_unmounted(&self, id: &str) {
        let _ = timeout(RESPONSE_TIMEOUT, self.volume_locks.of(id).mounts.closed()).await;
    }

    /// Returns the machine whose capacity a contract has bought. The driver hears of a new contract after a moment.
    async fn sold_machine(&self, contract: &str) -> Option<String> {
        let mut sold = self.sold_machines.subscribe();
        let known = timeout(Duration::from_secs(5), sold.wait_for(|sold| sold.contains_key(contract))).await;
        let name = known.ok()?.ok()?.get(contract)?.clone()?;
        self.machines.borrow().iter().flatten().any(|machine| machine.name == name).then_some(name)
    }

    /// Returns the helpers of a pod, or else all of a namespace.
    pub(crate) async fn helpers(&self, namespace: &str, pod: Option<&str>) -> Result<Vec<Pod>, kube::Error> {
        let helps = pod.map_or_else(|| HELPS.to_owned(), |pod| format!("{HELPS}={pod}"));
        let selector = ListParams::default().labels(&format!("{},{helps}", self.selector()));
        Ok(self.api::<Pod>(namespace).list(&selector).await?.items)
    }

    /// Removes the helpers of a pod except one, and waits until they have ended.
    pub(crate) async fn end_helpers(&self, key: &Key, except: Option<&Helper>) -> Result<(), kube::Error> {
        let pods = self.api::<Pod>(&key.0);
        let mut helpers = self.helpers(&key.0, Some(&key.1)).await?;
        helpers.retain(|pod| except.is_none_or(|own| own.key.1 != pod.name_any()));
        for name in helpers.iter().map(Pod::name_any) {
            unless_missing(pods.delete(&name, &DeleteParams::default()).await)?;
            let ending = async {
                while pods.get_opt(&name).await?.is_some_and(|pod| !status::has_terminated(&pod)) {
                    sleep(CHECK_INTERVAL).await;
                }
                Ok::<_, kube::Error>(())
            };
            // A machine that is gone never reports the end of its pods.
            timeout(RESPONSE_TIMEOUT, ending).await.unwrap_or(Ok(()))?;
            unless_missing(pods.delete(&name, &DeleteParams::default().grace_period(0)).await)?;
        }
        Ok(())
    }

    /// Removes the helpers that an earlier run of the node has left.
    pub(crate) async fn remove_old_helpers(&self) -> Result<(), kube::Error> {
        let selector = ListParams::default().labels(&format!("{},{HELPS}", self.selector()));
        for pod in kube::Api::<Pod>::all(self.client.clone()).list_metadata(&selector).await? {
            let key = (pod.namespace().unwrap_or_default(), pod.name_any());
            if !key.1.contains(&name_part(&self.volume_locks)) {
                unless_missing(self.api::<Pod>(&key.0).delete(&key.1, &DeleteParams::default()).await)?;
            }
        }
        Ok(())
    }
}

impl Helper {
    /// Waits until its container has started.
    async fn started(&self) -> Result<(), Error> {
        let is_scheduled = |pod: &Pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some());
        let late =
            |what: &str| Error::Failed(format!("the provider's cluster {what}: ask the provider to check its storage"));
        let scheduled = timeout(SCHEDULE_TIMEOUT, self.until(is_scheduled)).await;
        scheduled.map_err(|_| late("has no volume for the data, or the machine with the volume is unavailable"))??;
        let started =
            timeout(START_TIMEOUT, self.until(|pod| status::has_started(pod) || status::has_ended(pod))).await;
        started.map_err(|_| late("can't mount the volume"))?.map(drop)
    }

    async fn until(&self, holds: impl Fn(&Pod) -> bool) -> Result<Arc<Pod>, Error> {
        let mut states = self.cluster.pods.follow(&self.key);
        loop {
            let state = states.borrow_and_update().clone();
            match state {
                Some(pod) if holds(&pod) => return Ok(pod),
                // The watch may have listed all pods just before this one was created.
                None if self.cluster.api::<Pod>(&self.key.0).get_opt(&self.key.1).await.map_err(failed)?.is_none() => {
                    return Err(Error::Disconnected);
                }
                Some(_) | None => states.changed().await.or(Err(Error::Disconnected))?,
            }
        }
    }

    /// Returns the connection to a helper that serves volumes.
    pub(super) async fn connect(&self) -> Result<Box<dyn Stream + Sync>, Error> {
        self.started().await?;
        let pods = self.cluster.api::<Pod>(&self.key.0);
        let greet = || async {
            let mut stream = pods.portforward(&self.key.1, &[PORT]).await.ok()?.take_stream(PORT)?;
            frames::send(&mut stream, &Request::KeepAlive).await.ok()?;
            frames::receive::<Response>(&mut stream).await.ok().map(|_| stream)
        };
        let connecting = async {
            loop {
                match greet().await {
                    Some(stream) => return Box::new(stream) as Box<dyn Stream + Sync>,
                    None => sleep(CHECK_INTERVAL).await,
                }
            }
        };
        tokio::select! {
            stream = timeout(RESPONSE_TIMEOUT, connecting) => stream.or(Err(Error::Engine)),
            ended = self.finish() => ended.and(Err(Error::Disconnected)),
        }
    }

    /// Waits for the end of its work, and returns its message.
    pub(super) async fn finish(&self) -> Result<String, Error> {
        self.started().await?;
        let pod = self.until(|pod| status::has_terminated(pod) || status::has_ended(pod)).await?;
        let statuses = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref()?.first());
        match statuses.and_then(|status| status.state.as_ref()?.terminated.clone()) {
            Some(end) if end.exit_code == 0 => Ok(end.message.unwrap_or_default()),
            end => {
                tracing::warn!(
                    pod = self.key.1,
                    ?end,
                    "the helper pod that mounts the volumes of a workload has failed"
                );
                Err(Error::Engine)
            }
        }
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        let cluster = Arc::clone(&self.cluster);
        let key = self.key.clone();
        let mount = self.mount.clone();
        driver::tasks::spawn(async move {
            let pods = cluster.api::<Pod>(&key.0);
            if let Err(error) = unless_missing(pods.delete(&key.1, &DeleteParams::default()).await) {
                tracing::warn!(
                    pod = key.1,
                    error = message(&error),
                    "cannot remove the helper pod that mounted the volumes of a workload"
                );
            }
            let _ = timeout(RESPONSE_TIMEOUT, cluster.pods.follow(&key).wait_for(Option::is_none)).await;
            cluster.pods.forget(&key);
            sleep(UNMOUNT_GRACE).await;
            drop(mount);
        });
    }
}

/// Only the log gets the cause, which may describe the cluster.
#[expect(clippy::needless_pass_by_value, reason = "it is an argument of `map_err`")]
pub(super) fn failed(error: kube::Error) -> Error {
    tracing::warn!(error = message(&error), "cannot provide access to a workload's volumes");
    Error::Engine
}
