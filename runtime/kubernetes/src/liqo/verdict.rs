//! Decides about the slices at a provider. Each decision compares all objects with all contracts, so their order doesn't matter.

use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use kernel::{ContractId, Resources};
use kube::{ResourceExt as _, api::DynamicObject};
use serde_json::{Value, json};

use super::ClusterId;
use super::bindings::Consumers;
use super::objects::{CLASS, Condition, Slice, amounts, are_same, slice_name, slice_of_pod, slice_of_user};

/// Annotation of a slice under which Liqo starts no more pods.
const CORDON: &str = "liqo.io/cordon";
/// Annotation of a slice that this program has cordoned, and not the operator.
const CORDONED: &str = "tombolo.io/cordoned";
/// The condition with the provider's answer.
const RESOURCES: &str = "Resources";

/// A contract that has not ended, for capacity of this cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sale {
    /// The contract.
    pub contract: ContractId,
    /// The name of the contract in its [placeholder](crate::Placeholder).
    pub placeholder: String,
    /// The signed amounts.
    pub resources: Resources,
    /// The machine whose capacity was sold.
    pub machine: String,
    /// The architecture of that machine.
    pub architecture: String,
    /// Whether the borrower runs workloads under it without Liqo.
    pub runs_workloads: bool,
}

/// A contract whose borrower has named its cluster.
#[derive(Debug, Clone)]
pub(super) struct Bound<'a> {
    pub(super) sale: &'a Sale,
    slice: String,
    consumer: &'a ClusterId,
    /// The labels of the machines for its pods.
    pub(super) selector: Value,
}

/// Liqo's objects at the provider.
#[derive(Debug, Default)]
pub(super) struct Objects {
    /// The slices of consumers.
    pub(super) slices: Vec<Arc<DynamicObject>>,
    pub(super) tenants: Vec<Arc<DynamicObject>>,
    pub(super) quotas: Vec<Arc<DynamicObject>>,
    pub(super) shadow_pods: Vec<Arc<DynamicObject>>,
}

/// A change of one of these objects. Repeating it changes nothing.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Change {
    /// Merges these fields into the status of a slice.
    Answer(Value),
    /// Merges these annotations into a slice.
    Annotate(Value),
    CordonQuota,
    DeleteShadowPod,
}

/// Why a slice gets no capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Denial {
    NoContract,
    OtherCluster,
    OtherAmounts,
    ContractInUse,
    TenantInactive,
}

impl<'a> Bound<'a> {
    /// Returns the contracts that use Liqo; `selector` chooses the machines of each.
    pub(super) fn all(sales: &'a [Sale], consumers: &'a Consumers, selector: impl Fn(&Sale) -> Value) -> Vec<Self> {
        let bound = |sale: &'a Sale| {
            let consumer = consumers.get(&sale.contract)?;
            Some(Self { sale, slice: slice_name(&sale.contract), consumer, selector: selector(sale) })
        };
        sales.iter().filter_map(bound).collect()
    }

    /// Returns whether the pods of a cluster's slice may use the contract.
    pub(super) fn covers(&self, (cluster, slice): (&str, &str)) -> bool {
        self.slice == slice && self.consumer.as_str() == cluster && !self.sale.runs_workloads
    }
}

/// Returns the changes after which Liqo provides the capacity of these contracts, and no other under their class.
pub(super) fn decide(now: Timestamp, objects: &Objects, bound: &[Bound<'_>]) -> Vec<(Arc<DynamicObject>, Change)> {
    let mut out = Vec::new();
    for object in objects.slices.iter().filter(|slice| slice.data["spec"]["class"] == CLASS) {
        let verdict = judge(object, &objects.tenants, bound);
        // The answer comes first: it requires the version of the slice on which it depends.
        let changes = answer(now, Slice(object), verdict).into_iter().chain(cordon(object, verdict.is_err()));
        out.extend(changes.map(|change| (Arc::clone(object), change)));
        // Liqo doesn't copy the cordon of a denied slice to its Quota.
        let is_open = |quota: &&Arc<DynamicObject>| {
            quota.namespace() == object.namespace()
                && slice_of_user(&quota.name_any()) == object.metadata.name.as_deref()
                && quota.data["spec"]["cordoned"] != true
        };
        let quotas = objects.quotas.iter().filter(|_| verdict.is_err()).filter(is_open);
        out.extend(quotas.map(|quota| (Arc::clone(quota), Change::CordonQuota)));
    }
    let lacks_contract = |pod: &&Arc<DynamicObject>| {
        pod.metadata.deletion_timestamp.is_none()
            && slice_of_pod(pod.labels()).is_some_and(|slice| !bound.iter().any(|binding| binding.covers(slice)))
    };
    out.extend(objects.shadow_pods.iter().filter(lacks_contract).map(|pod| (Arc::clone(pod), Change::DeleteShadowPod)));
    out
}

/// Returns whether Liqo gives a consumer new slices.
pub(super) fn is_active(tenant: &DynamicObject) -> bool {
    tenant.data["spec"]["tenantCondition"].as_str().is_none_or(|condition| condition == "Active")
}

/// Returns the contract of a slice.
fn judge<'a>(
    slice: &DynamicObject,
    tenants: &[Arc<DynamicObject>],
    bound: &'a [Bound<'a>],
) -> Result<&'a Bound<'a>, Denial> {
    let found = bound.iter().find(|binding| binding.slice == slice.name_any()).ok_or(Denial::NoContract)?;
    let spec = &slice.data["spec"];
    let consumer = found.consumer.as_str();
    // A consumer writes all fields of its slices, but only in the namespace of its tenant.
    let mut tenants = tenants.iter().filter(|tenant| tenant.namespace() == slice.namespace());
    let tenant = tenants.find(|tenant| tenant.data["spec"]["clusterID"] == consumer);
    let tenant = tenant.filter(|_| spec["consumerClusterID"] == consumer).ok_or(Denial::OtherCluster)?;
    if !are_same(&spec["resources"], &amounts(&found.sale.resources)) {
        return Err(Denial::OtherAmounts);
    }
    if found.sale.runs_workloads {
        return Err(Denial::ContractInUse);
    }
    // As with Liqo's own class, a cordoned tenant keeps its slices.
    let was_accepted = Slice(slice).condition(RESOURCES).is_some_and(|condition| condition.is_accepted);
    let keeps = was_accepted && tenant.data["spec"]["tenantCondition"] == "Cordoned";
    if is_active(tenant) || keeps { Ok(found) } else { Err(Denial::TenantInactive) }
}

/// Returns the status of a slice, unless it has that already.
fn answer(now: Timestamp, slice: Slice<'_>, verdict: Result<&Bound<'_>, Denial>) -> Option<Change> {
    let (reason, message) = match verdict {
        Ok(_) => ("ContractFound", "a signed contract covers this cluster and the requested resources"),
        Err(Denial::NoContract) => ("NoContract", "the provider has no active contract with this name that uses Liqo"),
        Err(Denial::OtherCluster) => ("OtherCluster", "the contract with this name belongs to another cluster"),
        Err(Denial::OtherAmounts) => {
            ("OtherAmounts", "the contract with this name is for different amounts of resources")
        }
        Err(Denial::ContractInUse) => ("ContractInUse", "the contract with this name runs workloads without Liqo"),
        Err(Denial::TenantInactive) => ("TenantInactive", "the provider has cordoned or drained this tenant"),
    };
    let status = &slice.0.data["status"];
    let (resources, selector) = match verdict {
        Ok(found) => (amounts(&found.sale.resources), found.selector.clone()),
        Err(_) => (Value::Null, Value::Null),
    };
    let has_amounts = verdict.is_err() || are_same(&status["resources"], &resources);
    let has_condition = slice.condition(RESOURCES) == Some(Condition { is_accepted: verdict.is_ok(), reason, message });
    if has_condition && has_amounts && status["nodeSelector"] == selector {
        return None;
    }
    let own = json!({
        "type": RESOURCES, "status": if verdict.is_ok() { "Accepted" } else { "Denied" },
        "reason": reason, "message": message, "lastTransitionTime": now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
    });
    let conditions: Vec<_> =
        slice.conditions().filter(|condition| condition["type"] != RESOURCES).chain([&own]).collect();
    Some(Change::Answer(json!({
        "conditions": conditions,
        "resources": replacing(&status["resources"], resources),
        "nodeSelector": replacing(&status["nodeSelector"], selector),
    })))
}

/// Returns the patch that replaces all entries of a map.
fn replacing(before: &Value, mut after: Value) -> Value {
    if let (Some(before), Some(after)) = (before.as_object(), after.as_object_mut()) {
        for name in before.keys() {
            after.entry(name).or_insert(Value::Null);
        }
    }
    after
}

/// Returns the annotations of a slice, unless it has them already. A cordon of the operator stays.
fn cordon(slice: &DynamicObject, is_denied: bool) -> Option<Change> {
    let has = |name: &str| slice.annotations().get(name).is_some_and(|value| value == "true");
    let is_due = if is_denied { !has(CORDON) } else { has(CORDONED) };
    let mark = is_denied.then_some("true");
    is_due.then(|| Change::Annotate(json!({CORDON: mark, CORDONED: mark})))
}

#[cfg(test)]
mod tests;
