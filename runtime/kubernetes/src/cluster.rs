//! Calls to the API server for the objects of this node.
//!
//! | file | contents |
//! |---|---|
//! | `access.rs`, `rights.rs`, `version.rs` | access to the API server; the rights of this program's account; the cluster's version |
//! | `classes.rs` | its storage classes and RuntimeClasses |
//! | `errors.rs`, `amount.rs` | the errors of calls; amounts in objects |
//! | `watched.rs`, `own_pods.rs` | follows the objects of one kind; the states of this node's pods |
//! | `namespaces.rs` | the namespaces of contracts and of this node |
//! | `exec.rs` | this node's own commands in a borrower's container |
//! | `table_copies.rs` | copies of this node's tables, for `kubectl get` |

pub(crate) mod access;
pub(crate) mod amount;
pub(crate) mod classes;
pub(crate) mod errors;
pub(crate) mod exec;
pub(crate) mod namespaces;
pub(crate) mod own_pods;
pub(crate) mod rights;
pub(crate) mod table_copies;
pub(crate) mod version;
pub(crate) mod watched;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use driver::pod::Place;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace};
use k8s_openapi::api::node::v1::RuntimeClass;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::{ClusterResourceScope, NamespaceResourceScope, Resource};
use kernel::Resources;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Client, Error, ResourceExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;

use self::access::ClusterAccess;
use self::errors::{code, message, unless_missing, with_timeouts};
use self::own_pods::{Key, Pods};
use self::version::ClusterVersion;
use crate::capacity::disk_allowances::Allowances;
use crate::capacity::displacement::Displacements;
use crate::capacity::machine::{Machine, resources};
use crate::config::{KubernetesConfig, PriorityClasses};
use crate::network::name_service::NameServices;
use crate::network::node_endpoint::{Endpoint, OwnPod};
use crate::network::relay::Relay;
use crate::network::service_slots::ServiceSlots;
use crate::volumes::locks::VolumeLocks;

/// Label with the node that owns an object.
const OWNER: &str = "tombolo.io/node";
/// Label of a pod with its own name, for rules about this pod alone.
pub(super) const POD: &str = "tombolo.io/pod";
/// Annotation with the id of a workload.
pub(super) const WORKLOAD: &str = "tombolo.io/workload";
/// Annotation with the machine whose capacity was sold.
const MACHINE: &str = "tombolo.io/machine";
/// Annotation with the digest of a pod's specification, by which a restarted node recognises it.
const SPEC: &str = "tombolo.io/spec";
/// Name under which the API server records this program's changes.
pub(super) const MANAGER: &str = "tombolo";
/// Longest part of a pod's name that comes from the borrower: names of other objects append to it.
const MAX_NAME: usize = 40;

/// A cluster, as one node uses it.
pub(super) struct Cluster {
    pub(super) client: Client,
    pub(super) pods: Arc<Pods>,
    /// The machines of the cluster; `None` until they are known.
    pub(super) machines: watch::Sender<Option<Vec<Machine>>>,
    pub(super) owner: String,
    /// Identifies the cluster.
    pub(super) id: String,
    pub(super) version: ClusterVersion,
    /// The Services behind the names that borrowers' pods can open.
    pub(super) name_services: NameServices,
    /// The pods that each pod opens directly.
    pub(super) neighbours: watch::Sender<BTreeMap<Key, BTreeSet<Key>>>,
    /// The number of Services of borrowers' pods.
    pub(super) services: Arc<ServiceSlots>,
    /// The endpoint at which pods reach this node; `None` until there is one.
    pub(super) endpoint: watch::Sender<Option<Endpoint>>,
    /// Connects this node with the cluster's network; `None` if it is there.
    pub(super) relay: Option<Arc<Relay>>,
    /// Whether this node reaches the addresses of pods.
    pub(super) reaches_pods: bool,
    /// The ClusterRole that this node takes in its own namespaces, and its pod; `None` if its account has all rights anyway.
    pub(super) role: Option<(String, OwnPod)>,
    /// The resources that the RuntimeClass for borrowers adds to each pod.
    pub(super) overhead: Resources,
    /// The capacity of contracts that Liqo's pods use.
    pub(super) liqo: watch::Sender<super::liqo::Usage>,
    pub(super) holding: tokio::sync::Mutex<Holding>,
    /// The machine whose capacity each contract has bought.
    pub(super) sold_machines: watch::Sender<BTreeMap<String, Option<String>>>,
    pub(super) volume_locks: VolumeLocks,
    pub(super) allowances: Allowances,
    /// Whether a policy is known to refuse pods that run as root.
    pub(super) refuses_root: AtomicBool,
    pub(super) allows_sudo: bool,
    pub(super) priority_classes: PriorityClasses,
    /// The class of borrowers' claims, instead of the default one.
    pub(super) storage_class: Option<String>,
    /// The RuntimeClass of pods with NVIDIA's GPUs.
    pub(super) gpu_class: Option<String>,
    pub(super) displacements: Displacements,
}

/// The facts that stay between two changes of placeholders. Its lock keeps the changes apart.
#[derive(Default)]
pub(super) struct Holding {
    /// Whether the cluster is known to have no placeholders.
    pub(super) is_empty: bool,
    /// The uids of the placeholders that had no room at the last look.
    pub(super) without_room: BTreeSet<String>,
}

impl Cluster {
    /// Checks the settings against a cluster, and reads its id.
    ///
    /// # Errors
    /// One sentence with the cause.
    pub(super) async fn connect(access: ClusterAccess, settings: &KubernetesConfig) -> Result<Self, String> {
        let ClusterAccess { client, own_pod, .. } = access.clone();
        let client = with_timeouts(client);
        let is_inside = own_pod.is_some();
        let role = match (settings.role.clone(), &own_pod) {
            (Some(role), Some(own)) => Some((role, own.clone())),
            (Some(_), None) => {
                return Err("runtime.kube-role only works if the daemon runs inside the cluster: remove this setting"
                    .to_owned());
            }
            (None, _) => None,
        };
        let relay = settings.relay.as_ref().filter(|_| !is_inside).map(|_| Arc::default());
        let endpoint = match &relay {
            Some(_) => None,
            None => Some(Endpoint { address: access.address().await?, pod: own_pod }),
        };
        let system = Api::<Namespace>::all(client.clone());
        let system = system.list_metadata(&ListParams::default().fields("metadata.name=kube-system")).await;
        let system = system.map_err(|error| message(&error))?;
        let id = system.items.first().and_then(kube::ResourceExt::uid).unwrap_or_default();
        let overhead = match &settings.runtime_class {
            Some(name) => overhead(&client, name).await?,
            None => Resources::default(),
        };
        Ok(Self {
            client,
            pods: Arc::default(),
            machines: watch::Sender::new(None),
            owner: settings.owner.clone(),
            id,
            version: access.version,
            name_services: NameServices::default(),
            neighbours: watch::Sender::default(),
            services: Arc::new(ServiceSlots::new(settings.max_services)),
            endpoint: watch::Sender::new(endpoint),
            reaches_pods: settings.reaches_pods || is_inside || relay.is_some(),
            relay,
            role,
            overhead,
            liqo: watch::Sender::default(),
            holding: tokio::sync::Mutex::default(),
            sold_machines: watch::Sender::default(),
            volume_locks: VolumeLocks::default(),
            allowances: Allowances::default(),
            refuses_root: AtomicBool::new(false),
            allows_sudo: settings.allows_sudo,
            priority_classes: settings.priority_classes.clone(),
            storage_class: settings.storage_class.clone(),
            gpu_class: settings.gpu_class.clone(),
            displacements: Displacements::default(),
        })
    }

    /// Returns the selector for this node's objects.
    pub(super) fn selector(&self) -> String {
        format!("{OWNER}={}", self.owner)
    }

    /// Returns the namespace and the name of a workload's pod.
    pub(super) fn key(&self, id: &str, name: &str) -> Key {
        (self.namespace_of(contract_of(id)), object_name(name))
    }

    /// Returns the same for a workload of which only the id is known.
    pub(super) fn key_of(&self, id: &str) -> Key {
        self.key(id, id.split_once('/').map_or(id, |(_, name)| name))
    }

    /// Creates the object that owns everything of a pod: without an owner, `kubectl drain` refuses a pod.
    pub(super) async fn create_owner(&self, key: &Key) -> Result<OwnerReference, Error> {
        let metadata = ObjectMeta { name: Some(key.1.clone()), ..ObjectMeta::default() };
        let owner = self.apply(&key.0, ConfigMap { metadata, ..ConfigMap::default() }).await?;
        Ok(OwnerReference {
            api_version: "v1".to_owned(),
            kind: "ConfigMap".to_owned(),
            name: owner.name_any(),
            uid: owner.uid().unwrap_or_default(),
            controller: Some(true),
            block_owner_deletion: None,
        })
    }

    /// Returns the annotations of a workload's pod.
    pub(super) fn annotations(id: &str, digest: &str, place: &Place) -> BTreeMap<String, String> {
        let own = [(WORKLOAD, id), (SPEC, digest)].map(|(name, value)| (name.to_owned(), value.to_owned()));
        own.into_iter().chain(Self::sold_by(place)).collect()
    }

    /// Returns the annotation of a pod with the machine whose capacity was sold.
    pub(super) fn sold_by(place: &Place) -> Option<(String, String)> {
        Some((MACHINE.to_owned(), place.machine.clone()?))
    }

    /// Returns whether a pod of a contract runs on the machine whose capacity was sold. Elsewhere, it uses other capacity.
    pub(super) fn is_sold(&self, pod: &k8s_openapi::api::core::v1::Pod) -> bool {
        pod.labels().get(OWNER) == Some(&self.owner) && Self::is_on_sold_machine(pod)
    }

    /// Returns the same for the pods of any node.
    pub(super) fn is_on_sold_machine(pod: &k8s_openapi::api::core::v1::Pod) -> bool {
        let machine = pod.spec.as_ref().and_then(|spec| spec.node_name.as_ref());
        machine.is_some() && pod.annotations().get(MACHINE) == machine
    }

    /// Returns whether a pod belongs to a contract for the capacity of one machine.
    pub(super) fn names_sold_machine(pod: &k8s_openapi::api::core::v1::Pod) -> bool {
        pod.annotations().contains_key(MACHINE)
    }

    /// Returns whether a pod has this very specification.
    pub(super) fn is_same(pod: &k8s_openapi::api::core::v1::Pod, spec: &driver::pod::PodSpec) -> bool {
        pod.annotations().get(SPEC).is_some_and(|known| spec.has_digest(known))
    }

    /// Returns the ids of the workloads whose pods exist, with these pods.
    pub(super) async fn workloads(&self) -> Result<Vec<(String, Key)>, Error> {
        let pods: Api<k8s_openapi::api::core::v1::Pod> = Api::all(self.client.clone());
        let list = pods.list_metadata(&ListParams::default().labels(&self.selector())).await?;
        let found = list.items.iter().filter_map(|pod| {
            let id = pod.annotations().get(WORKLOAD)?.clone();
            Some((id, (pod.namespace()?, pod.name_any())))
        });
        Ok(found.collect())
    }

    pub(super) fn api<K>(&self, namespace: &str) -> Api<K>
    where
        K: kube::Resource<Scope = kube::core::NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), namespace)
    }

    pub(super) fn labels(&self) -> BTreeMap<String, String> {
        BTreeMap::from([(OWNER.to_owned(), self.owner.clone())])
    }

    /// Creates an object, or changes it to this form.
    pub(super) async fn apply<K>(&self, namespace: &str, mut object: K) -> Result<K, Error>
    where
        K: Resource<Scope = NamespaceResourceScope>
            + kube::Resource<Scope = kube::core::NamespaceResourceScope>
            + Clone
            + Debug
            + Serialize
            + DeserializeOwned,
        <K as kube::Resource>::DynamicType: Default,
    {
        object.labels_mut().extend(self.labels());
        let parameters = PatchParams::apply(MANAGER).force();
        self.api::<K>(namespace).patch(&object.name_any(), &parameters, &Patch::Apply(&object)).await
    }

    /// Creates an object in place of one with the same name.
    pub(super) async fn replace<K>(&self, namespace: &str, object: K) -> Result<K, Error>
    where
        K: kube::Resource<Scope = kube::core::NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned,
        K::DynamicType: Default,
    {
        let removed = self.api::<K>(namespace).delete(&object.name_any(), &DeleteParams::default()).await;
        unless_missing(removed.map(drop))?;
        self.create(namespace, object).await
    }

    pub(super) async fn create<K>(&self, namespace: &str, mut object: K) -> Result<K, Error>
    where
        K: kube::Resource<Scope = kube::core::NamespaceResourceScope> + Clone + Debug + Serialize + DeserializeOwned,
        K::DynamicType: Default,
    {
        object.labels_mut().extend(self.labels());
        self.api::<K>(namespace).create(&PostParams::default(), &object).await
    }

    pub(super) async fn create_global<K>(&self, object: &K) -> Result<(), Error>
    where
        K: Resource<Scope = ClusterResourceScope> + kube::Resource + Clone + Debug + Serialize + DeserializeOwned,
        <K as kube::Resource>::DynamicType: Default,
    {
        match Api::<K>::all(self.client.clone()).create(&PostParams::default(), object).await {
            Err(error) if code(&error) != 409 => Err(error),
            _ => Ok(()),
        }
    }
}

/// Returns the contract of a workload.
pub(super) fn contract_of(id: &str) -> &str {
    id.split('/').next().unwrap_or(id)
}

/// Returns the resources that a RuntimeClass adds to each pod.
async fn overhead(client: &Client, name: &str) -> Result<Resources, String> {
    let class = Api::<RuntimeClass>::all(client.clone()).get_opt(name).await.map_err(|error| message(&error))?;
    let class = class.ok_or_else(|| format!("it has no RuntimeClass '{name}': change runtime.oci-runtime"))?;
    Ok(class.overhead.and_then(|overhead| overhead.pod_fixed).map(|list| resources(&list)).unwrap_or_default())
}

/// Returns a name that the cluster accepts. Different names stay different.
fn object_name(name: &str) -> String {
    let plain: String =
        name.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' }).collect();
    let plain = plain.trim_matches('-');
    // Names of Services, which append to it, must not start with a digit.
    let has_letter = plain.starts_with(|c: char| c.is_ascii_lowercase());
    if plain == name && has_letter && name.len() <= MAX_NAME {
        return name.to_owned();
    }
    let start: String = plain.chars().take(MAX_NAME - 9).collect();
    format!("{}-{}", if has_letter { &start } else { "pod" }, &hex::encode(Sha256::digest(name))[..8])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_objects_are_valid_and_different() {
        assert_eq!(object_name("web-1"), "web-1");
        let changed = ["Web_1", "web_1", "-", "3scale", &"x".repeat(80)].map(object_name);
        for name in &changed {
            assert!(name.len() <= MAX_NAME, "{name}");
            assert!(name.starts_with(|c: char| c.is_ascii_lowercase()), "{name}");
            assert!(name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-'), "{name}");
        }
        assert_ne!(changed[0], changed[1]);
    }
}
