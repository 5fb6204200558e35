//! Liqo's objects and labels, as far as contracts need them.

use std::{collections::BTreeMap, sync::Arc};

use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::ConfigMap;
use kernel::{ContractId, Quantity, Resources};
use kube::{
    Api, Client, Error, ResourceExt as _,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams},
    runtime::watcher,
};
use serde_json::{Value, json};
use tokio::sync::Notify;

use super::ClusterId;
use crate::cluster::watched::Watched;

/// Key of the taint of Liqo's nodes. Liqo adds the toleration to the pods of offloaded namespaces.
pub const TAINT: &str = "virtual-node.liqo.io/not-allowed";
/// Selects Liqo's nodes.
pub const VIRTUAL_NODE: &str = "liqo.io/type=virtual-node";

/// The class of slices for contracts. Liqo leaves the answer to such slices to other programs.
pub(super) const CLASS: &str = "tombolo";
/// Start of the names of these slices.
const PREFIX: &str = "tombolo-";
/// The digits of the contract's id in these names, and those of the digest that Liqo appends for the slice's user.
const DIGITS: usize = 12;
/// Label of a ShadowPod and of its pod with the consumer's cluster. Liqo compares it with that of the namespace.
pub(crate) const ORIGIN: &str = "offloading.liqo.io/origin";
/// Their label with the node in the consumer's cluster. The consumer may write any name there.
const NODE: &str = "offloading.liqo.io/nodename";
/// Their label with the user of a slice. Liqo writes it at the provider, if it enforces quotas.
const CREATOR: &str = "liqo.io/creator-user";

/// A kind of Liqo's objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A consumer's request for capacity, with the provider's answer.
    ResourceSlice,
    /// A consumer, at its provider.
    Tenant,
    /// Another cluster, and the state of the peering with it.
    ForeignCluster,
    /// The limit that the provider enforces for a slice.
    Quota,
    /// A consumer's pod at the provider. Liqo keeps a pod running for it.
    ShadowPod,
}

/// A ResourceSlice.
#[derive(Debug, Clone, Copy)]
pub struct Slice<'a>(pub &'a DynamicObject);

/// A condition of a slice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Condition<'a> {
    /// Whether it is `Accepted`, and not `Denied`.
    pub is_accepted: bool,
    /// The reason, as one word.
    pub reason: &'a str,
    /// The reason, as a sentence.
    pub message: &'a str,
}

impl Kind {
    fn resource(self) -> ApiResource {
        let (group, kind, plural) = match self {
            Self::ResourceSlice => ("authentication.liqo.io", "ResourceSlice", "resourceslices"),
            Self::Tenant => ("authentication.liqo.io", "Tenant", "tenants"),
            Self::ForeignCluster => ("core.liqo.io", "ForeignCluster", "foreignclusters"),
            Self::Quota => ("offloading.liqo.io", "Quota", "quotas"),
            Self::ShadowPod => ("offloading.liqo.io", "ShadowPod", "shadowpods"),
        };
        ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, "v1beta1", kind), plural)
    }

    /// Returns the objects of all namespaces.
    pub fn all(self, client: &Client) -> Api<DynamicObject> {
        Api::all_with(client.clone(), &self.resource())
    }

    /// Returns the objects in the namespace of one of them.
    pub fn beside(self, client: &Client, object: &DynamicObject) -> Api<DynamicObject> {
        Api::namespaced_with(client.clone(), &object.namespace().unwrap_or_default(), &self.resource())
    }

    /// Follows the objects with these labels.
    pub fn watch(self, client: &Client, labels: &str, changed: &Arc<Notify>) -> Watched<DynamicObject> {
        let config = watcher::Config {
            label_selector: Some(labels.to_owned()).filter(|selector| !selector.is_empty()),
            ..watcher::Config::default()
        };
        Watched::of(self.all(client), config, Arc::clone(changed), self.resource())
    }
}

impl<'a> Slice<'a> {
    /// Returns the condition `Authentication` or `Resources`, once the provider has written it.
    pub fn condition(self, name: &str) -> Option<Condition<'a>> {
        let found = self.conditions().find(|condition| condition["type"] == name)?;
        let is_accepted = match found["status"].as_str()? {
            "Accepted" => true,
            "Denied" => false,
            _ => return None,
        };
        let text = |field: &str| found[field].as_str().unwrap_or_default();
        Some(Condition { is_accepted, reason: text("reason"), message: text("message") })
    }

    pub(super) fn conditions(self) -> impl Iterator<Item = &'a Value> {
        self.0.data["status"]["conditions"].as_array().into_iter().flatten()
    }
}

/// Returns the name of a contract's slice, which is also that of Liqo's node for it.
pub fn slice_name(contract: &ContractId) -> String {
    PREFIX.chars().chain(contract.to_string().chars().take(DIGITS)).collect()
}

/// Returns the slice that a borrower creates in the provider's tenant namespace.
pub fn new_slice(
    contract: &ContractId,
    resources: &Resources,
    consumer: &ClusterId,
    provider: &ClusterId,
    namespace: &str,
) -> DynamicObject {
    let spec = json!({
        "class": CLASS, "consumerClusterID": consumer, "providerClusterID": provider, "resources": amounts(resources),
    });
    let slice = DynamicObject::new(&slice_name(contract), &Kind::ResourceSlice.resource());
    let mut slice = slice.within(namespace).data(json!({ "spec": spec }));
    let to = provider.as_str();
    let labels = [("liqo.io/remote-cluster-id", to), ("liqo.io/remoteID", to), ("liqo.io/replication", "true")];
    slice.labels_mut().extend(labels.map(|(name, value)| (name.to_owned(), value.to_owned())));
    slice.annotations_mut().insert("liqo.io/create-virtual-node".to_owned(), "true".to_owned());
    slice
}

/// Returns the resources of a contract as a slice has them, without GPUs.
pub(super) fn amounts(resources: &Resources) -> Value {
    let mut amounts = json!({
        "cpu": format!("{}m", resources.cpu.to_millis()),
        "memory": resources.memory.to_units().to_string(),
        "pods": resources.pods.to_units().to_string(),
    });
    if !resources.storage.is_zero() {
        amounts["ephemeral-storage"] = json!(resources.storage.to_units().to_string());
    }
    amounts
}

/// Returns whether two lists have the same amounts. Liqo changes their notation.
pub(super) fn are_same(one: &Value, other: &Value) -> bool {
    let read = |list: &Value| -> Option<BTreeMap<String, Quantity>> {
        let amount = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned).parse().ok();
        list.as_object()?.iter().map(|(name, value)| Some((name.clone(), amount(value)?))).collect()
    };
    read(one).is_some_and(|one| Some(one) == read(other))
}

/// Returns the slice whose user or Quota has this name, if it is that of a contract.
pub(super) fn slice_of_user(user: &str) -> Option<&str> {
    let (slice, digest) = user.rsplit_once('-')?;
    (digest.len() == DIGITS && is_of_contract(slice)).then_some(slice)
}

/// Returns the cluster and the slice of a ShadowPod or its pod, if it runs under a contract.
pub(super) fn slice_of_pod(labels: &BTreeMap<String, String>) -> Option<(&str, &str)> {
    let slice = match labels.get(CREATOR) {
        Some(user) => slice_of_user(user)?,
        None => labels.get(NODE).filter(|node| is_of_contract(node))?,
    };
    Some((labels.get(ORIGIN)?, slice))
}

fn is_of_contract(slice: &str) -> bool {
    slice.strip_prefix(PREFIX).is_some_and(|id| id.len() == DIGITS && id.chars().all(|c| c.is_ascii_hexdigit()))
}

/// Returns Liqo's id of this cluster; `None` if Liqo isn't installed in this namespace.
///
/// # Errors
/// If the API server refuses.
pub fn own_cluster<'a>(client: &'a Client, namespace: &'a str) -> BoxFuture<'a, Result<Option<ClusterId>, Error>> {
    Box::pin(async move {
        let with_id = ListParams::default().labels("app.kubernetes.io/name=clusterid-configmap");
        let found = Api::<ConfigMap>::namespaced(client.clone(), namespace).list(&with_id).await?;
        Ok(found.into_iter().find_map(|map| map.data?.remove("CLUSTER_ID")?.try_into().ok()))
    })
}

/// Returns the namespace for the slices of a provider; `None` unless Liqo has peered this cluster with it as its consumer.
///
/// # Errors
/// If the API server refuses.
pub fn tenant_namespace<'a>(
    client: &'a Client,
    provider: &'a ClusterId,
) -> BoxFuture<'a, Result<Option<String>, Error>> {
    Box::pin(async move {
        let clusters = Kind::ForeignCluster.all(client).list(&ListParams::default()).await?;
        let cluster = clusters.iter().find(|cluster| cluster.data["spec"]["clusterID"] == provider.as_str());
        let status = cluster.map(|cluster| &cluster.data["status"]);
        let status =
            status.filter(|status| matches!(status["role"].as_str(), Some("Provider" | "ConsumerAndProvider")));
        Ok(status.and_then(|status| status["tenantNamespace"]["local"].as_str()).map(str::to_owned))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notation_of_amounts_does_not_matter() {
        let signed = json!({"cpu": "2000m", "memory": "4294967296", "pods": "20"});
        assert!(are_same(&signed, &json!({"cpu": 2, "memory": "4Gi", "pods": "20"})));
        for other in [
            json!({"cpu": "2001m", "memory": "4Gi", "pods": "20"}),
            json!({"cpu": "2", "memory": "4Gi"}),
            json!({"cpu": "2", "memory": "4Gi", "pods": "20", "nvidia.com/gpu": "1"}),
            json!({"cpu": "many", "memory": "4Gi", "pods": "20"}),
            Value::Null,
        ] {
            assert!(!are_same(&signed, &other), "{other}");
            assert!(!are_same(&other, &signed), "{other}");
        }
    }

    #[test]
    fn label_that_liqo_writes_wins_over_that_of_the_consumer() {
        let slice = |node: &str, user: Option<&str>| {
            let labels = [(ORIGIN, "alpha"), (NODE, node)].into_iter().chain(user.map(|user| (CREATOR, user)));
            let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            slice_of_pod(&labels).map(|(_, slice)| slice.to_owned())
        };
        let name = slice_name(&ContractId([0xab; 16]));
        assert_eq!(name, "tombolo-abababababab");
        assert_eq!(slice(&name, None), Some(name.clone()));
        assert_eq!(slice("elsewhere", Some("tombolo-abababababab-c34af51dd912")), Some(name.clone()));
        assert_eq!(slice(&name, Some("gpu-pool-c34af51dd912")), None);
        assert_eq!(slice("tombolo-pool", None), None);
    }
}
