//! The namespaces of this node: one for each contract, and others for purposes of its own.

use std::collections::BTreeMap;
use std::time::Duration;

use driver::pod::{Place, contract_disk_bytes};
use k8s_openapi::api::core::v1::{
    Container, LimitRange, LimitRangeItem, LimitRangeSpec, Namespace, PodSpec, ResourceQuota, ResourceQuotaSpec,
};
use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicySpec,
};
use k8s_openapi::api::rbac::v1::{RoleBinding, RoleRef, Subject};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use kernel::{Resource, Resources};
use kube::api::{DeleteParams, ListParams};
use kube::{Api, Error, ResourceExt as _};
use sha2::{Digest as _, Sha256};

use super::Cluster;
use super::errors::{code, message, unless_missing};
use crate::capacity::placement::hide_gpus;

/// Annotation of a namespace with its contract.
const CONTRACT: &str = "tombolo.io/contract";
/// Name of the rules for a whole namespace. No pod has a name with a dot.
pub(crate) const RULES: &str = "tombolo.contract";
/// Attempts at a call that the API server refuses only for a while.
const ATTEMPTS: usize = 60;

/// The pods that a namespace admits, by the cluster's Pod Security Standards.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Security {
    /// Those without access to their machine.
    Baseline,
    /// All.
    Privileged,
}

impl Cluster {
    /// Returns the name of this node's namespace for a contract, or for another purpose.
    pub(crate) fn namespace_of(&self, purpose: &str) -> String {
        format!("tombolo-{}", &hex::encode(Sha256::digest(format!("{} {purpose}", self.owner)))[..16])
    }

    /// Creates the namespace of a contract, which admits nothing beyond `within`, and no connection.
    pub(crate) async fn create_contract(
        &self,
        name: &str,
        contract: &str,
        within: &Resources,
        place: &Place,
    ) -> Result<(), Error> {
        self.create_for_contract(name, contract).await?;
        let metadata = || ObjectMeta { name: Some(RULES.to_owned()), ..ObjectMeta::default() };
        let amounts = |within: &Resources| {
            let cpu = Quantity(format!("{}m", within.cpu.to_millis()));
            [("cpu", cpu), ("memory", Quantity(within.memory.to_units().to_string()))]
        };
        let all = amounts(&within.saturating_add(&overhead(&self.overhead, within)));
        let mut hard: BTreeMap<_, _> = all.map(|(name, amount)| (format!("limits.{name}"), amount)).into();
        hard.insert("requests.storage".to_owned(), Quantity(within.storage.to_units().to_string()));
        let disk = contract_disk_bytes(within, self.pods.count(name));
        let has_program = self.endpoint.borrow().as_ref().is_some_and(|endpoint| endpoint.pod.is_some());
        let copies = if has_program { within.pods.to_units().max(self.pods.count(name)) } else { 0 };
        let disk = disk.saturating_add(copies.saturating_mul(crate::pod::program::bytes()));
        let disk = disk.saturating_add(self.allowances.of_namespace(name));
        hard.insert("limits.ephemeral-storage".to_owned(), Quantity(disk.to_string()));
        hard.extend(self.gpu_quota(within, place));
        let spec = Some(ResourceQuotaSpec { hard: Some(hard), ..ResourceQuotaSpec::default() });
        self.apply(name, ResourceQuota { metadata: metadata(), spec, status: None }).await?;
        // Also for containers that others add to the pods: a quota refuses those without limits.
        let most: BTreeMap<_, _> = amounts(within).map(|(name, amount)| (name.to_owned(), amount)).into();
        let item = LimitRangeItem { type_: "Container".to_owned(), max: Some(most), ..LimitRangeItem::default() };
        self.apply(name, LimitRange { metadata: metadata(), spec: Some(LimitRangeSpec { limits: vec![item] }) })
            .await?;
        Ok(())
    }

    /// Creates that namespace without limits, for volumes that arrive before their pod.
    pub(crate) async fn create_for_contract(&self, name: &str, contract: &str) -> Result<(), Error> {
        let annotations = BTreeMap::from([(CONTRACT.to_owned(), contract.to_owned())]);
        // A workload that was stopped without data returns to a namespace of the same name.
        let is_ending = |error: &Error| code(error) == 403 && message(error).contains("being terminated");
        let create = || self.create_namespace(name, annotations.clone(), Security::Baseline);
        repeat_while(is_ending, Duration::from_secs(1), create).await
    }

    /// Returns a limit for each kind of GPUs in the cluster. Quotas limit such resources only by their requests.
    fn gpu_quota(&self, within: &Resources, place: &Place) -> BTreeMap<String, Quantity> {
        let machines = self.machines.borrow();
        let sold = place.gpu_kind.as_ref().map(|kind| &kind.resource);
        let known = machines.iter().flatten().flat_map(|machine| &machine.gpus).map(|pool| &pool.resource);
        let limit = |resource: &String| {
            let most = if sold.is_none_or(|sold| sold == resource) { within.gpu.to_units() } else { 0 };
            (format!("requests.{resource}"), Quantity(most.to_string()))
        };
        known.chain(sold).map(limit).collect()
    }

    /// Creates a namespace in which pods have no connections, and in which this node has the rights that it needs.
    pub(super) async fn create_namespace(
        &self,
        name: &str,
        annotations: BTreeMap<String, String>,
        security: Security,
    ) -> Result<(), Error> {
        let mut labels = self.labels();
        let level = match security {
            Security::Baseline => "baseline",
            Security::Privileged => "privileged",
        };
        labels.insert("pod-security.kubernetes.io/enforce".to_owned(), level.to_owned());
        let metadata = ObjectMeta {
            name: Some(name.to_owned()),
            labels: Some(labels),
            annotations: Some(annotations),
            ..ObjectMeta::default()
        };
        self.create_global(&Namespace { metadata, ..Namespace::default() }).await?;
        self.take_role(name).await?;
        let metadata = ObjectMeta { name: Some(RULES.to_owned()), ..ObjectMeta::default() };
        let both = vec!["Ingress".to_owned(), "Egress".to_owned()];
        let spec = Some(NetworkPolicySpec { policy_types: Some(both), ..NetworkPolicySpec::default() });
        let policy = NetworkPolicy { metadata, spec };
        // The API server grants the rights of a new role binding after a moment.
        repeat_while(lacks_right, Duration::from_millis(50), || self.apply(name, policy.clone())).await.map(drop)
    }

    /// Creates a namespace for a purpose of this node. One of the same name may still be disappearing.
    pub(crate) async fn create_own(&self, purpose: &str, security: Security) -> Result<String, Error> {
        let name = self.namespace_of(purpose);
        let is_ending = |error: &Error| code(error) == 403;
        let create = || self.create_namespace(&name, BTreeMap::new(), security);
        repeat_while(is_ending, Duration::from_secs(1), create).await?;
        Ok(name)
    }

    /// Gives this node its role in a namespace, which the cluster's operator has defined.
    async fn take_role(&self, namespace: &str) -> Result<(), Error> {
        let Some((role, own)) = &self.role else { return Ok(()) };
        let binding = role_binding(role, &own.namespace, &own.account);
        match self.create(namespace, binding).await {
            Err(error) if code(&error) != 409 => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the namespaces of contracts, each with its contract.
    pub(crate) async fn contracts(&self) -> Result<Vec<(String, String)>, Error> {
        let all: Api<Namespace> = Api::all(self.client.clone());
        let list = all.list_metadata(&ListParams::default().labels(&self.selector())).await?;
        let staying = list.items.iter().filter(|namespace| namespace.metadata.deletion_timestamp.is_none());
        let found = staying
            .filter_map(|namespace| Some((namespace.name_any(), namespace.annotations().get(CONTRACT)?.clone())));
        Ok(found.collect())
    }

    /// Removes a namespace with everything in it; the cluster does so in its own time.
    pub(crate) async fn remove_namespace(&self, name: &str) -> Result<(), Error> {
        self.name_services.lock().remove(name);
        let all: Api<Namespace> = Api::all(self.client.clone());
        unless_missing(all.delete(name, &DeleteParams::background()).await.map(drop)).map(drop)
    }
}

/// Returns the overhead of all pods that a contract may have: its quota counts that of each one.
fn overhead(of_one: &Resources, within: &Resources) -> Resources {
    let pods = within.pods.to_units().max(1);
    let mut all = *of_one;
    for resource in Resource::ALL {
        let amount = all.of_mut(resource);
        *amount = amount.checked_mul(pods).unwrap_or(kernel::Quantity::MAX);
    }
    all
}

/// Returns the specification of a pod that works for this node: it needs no account, no GPU, and no time to stop.
pub(crate) fn helper_spec(mut container: Container) -> PodSpec {
    hide_gpus(&mut container);
    PodSpec {
        containers: vec![container],
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        termination_grace_period_seconds: Some(0),
        ..PodSpec::default()
    }
}

/// Permits all connections of the pods in a namespace.
pub(crate) fn open_policy(name: &str) -> NetworkPolicy {
    let both = ["Ingress", "Egress"].map(str::to_owned).to_vec();
    let spec = NetworkPolicySpec {
        pod_selector: Some(LabelSelector::default()),
        ingress: Some(vec![NetworkPolicyIngressRule::default()]),
        egress: Some(vec![NetworkPolicyEgressRule::default()]),
        policy_types: Some(both),
    };
    let metadata = ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() };
    NetworkPolicy { metadata, spec: Some(spec) }
}

/// Repeats a call while it fails for a reason that passes.
pub(crate) async fn repeat_while<T, F: Future<Output = Result<T, Error>>>(
    is_passing: impl Fn(&Error) -> bool,
    pause: Duration,
    call: impl Fn() -> F,
) -> Result<T, Error> {
    for _ in 1..ATTEMPTS {
        match call().await {
            Err(error) if is_passing(&error) => tokio::time::sleep(pause).await,
            result => return result,
        }
    }
    call().await
}

/// Returns whether this node's account may not make a call, or not yet.
fn lacks_right(error: &Error) -> bool {
    code(error) == 403 && message(error).contains("User \"")
}

/// Returns the binding of a cluster role to a service account, which is in `namespace`.
pub fn role_binding(role: &str, namespace: &str, account: &str) -> RoleBinding {
    let subject = Subject {
        kind: "ServiceAccount".to_owned(),
        name: account.to_owned(),
        namespace: Some(namespace.to_owned()),
        api_group: None,
    };
    let api_group = Some("rbac.authorization.k8s.io".to_owned());
    RoleBinding {
        metadata: ObjectMeta { name: Some(role.to_owned()), ..ObjectMeta::default() },
        role_ref: RoleRef { api_group, kind: "ClusterRole".to_owned(), name: role.to_owned() },
        subjects: Some(vec![subject]),
    }
}

#[cfg(test)]
mod tests {
    use kernel::Quantity as Amount;

    use super::*;

    #[test]
    fn quota_has_the_overhead_of_each_pod() {
        let of_one = Resources { cpu: Amount::millis(250), memory: Amount::units(100), ..Resources::default() };
        let of = |pods| {
            let all = overhead(&of_one, &Resources { pods: Amount::units(pods), ..Resources::default() });
            (all.cpu.to_millis(), all.memory.to_units())
        };
        assert_eq!([of(0), of(1), of(10)], [(250, 100), (250, 100), (2500, 1000)]);
    }
}
