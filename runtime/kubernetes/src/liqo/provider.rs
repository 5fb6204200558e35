//! The provider's end: observes Liqo's objects, and carries out the decisions.

use std::{path::PathBuf, sync::Arc};

use futures::future::BoxFuture;
use k8s_openapi::{
    api::core::v1::{Node, Pod},
    jiff::Timestamp,
};
use kernel::{ContractId, Time};
use kube::{
    Api, Error, ResourceExt as _,
    api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, Preconditions},
    runtime::watcher,
};
use serde_json::{Value, json};
use tokio::sync::{Notify, watch};

use super::bindings::{Bindings, BindingsFile, Consumers};
use super::objects::{Kind, ORIGIN, own_cluster};
use super::usage::measure;
use super::verdict::{Bound, Change, Objects, Sale, decide, is_active};
use super::{Answer, ClusterId, Obstacle};
use crate::capacity::UNFINISHED;
use crate::capacity::machine::ARCHITECTURE;
use crate::cluster::Cluster;
use crate::cluster::errors::{code, message};
use crate::cluster::watched::Watched;
use crate::{ClusterError, Kubernetes};

/// Selects the slices that Liqo has copied from consumers. It makes Quotas for no others.
pub(super) const REPLICATED: &str = "liqo.io/replicated=true";
/// Label of a machine with its host, which may differ from its name.
const HOST: &str = "kubernetes.io/hostname";

/// Lets Liqo provide the capacity of contracts.
pub struct Provider {
    cluster: Arc<Cluster>,
    /// The namespace in which Liqo is installed.
    namespace: String,
    bindings: Box<dyn Bindings>,
    slices: Watched<DynamicObject>,
    tenants: Watched<DynamicObject>,
    quotas: Watched<DynamicObject>,
    shadow_pods: Watched<DynamicObject>,
    pods: Watched<Pod>,
    machines: Watched<Node>,
    changed: Arc<Notify>,
    /// Tells the caller of [`Kubernetes::hold`] that placeholders have other sizes.
    workloads: watch::Sender<u64>,
}

/// Liqo's objects at one moment.
pub struct Observed {
    objects: Objects,
    pods: Vec<Arc<Pod>>,
    consumers: Consumers,
}

impl Provider {
    /// Starts to follow Liqo's objects. `namespace` is that of Liqo itself, and `file` keeps the cluster of each contract.
    pub fn new(driver: &Kubernetes, namespace: String, file: PathBuf) -> Self {
        Self::with_bindings(driver, namespace, Box::new(BindingsFile::open(file)))
    }

    /// Does the same as [`Self::new`], with another store for the cluster of each contract.
    pub fn with_bindings(driver: &Kubernetes, namespace: String, bindings: Box<dyn Bindings>) -> Self {
        let client = &driver.cluster.client;
        let changed = Arc::new(Notify::new());
        let offloaded = watcher::Config::default().labels(ORIGIN).fields(UNFINISHED);
        Self {
            cluster: Arc::clone(&driver.cluster),
            namespace,
            bindings,
            slices: Kind::ResourceSlice.watch(client, REPLICATED, &changed),
            tenants: Kind::Tenant.watch(client, "", &changed),
            quotas: Kind::Quota.watch(client, "", &changed),
            shadow_pods: Kind::ShadowPod.watch(client, ORIGIN, &changed),
            pods: Watched::new(Api::all(client.clone()), offloaded, Arc::clone(&changed)),
            machines: Watched::new(Api::all(client.clone()), watcher::Config::default(), Arc::default()),
            changed,
            workloads: driver.changes.clone(),
        }
    }

    /// Answers the borrower of an active contract, which names its cluster. From then on, no other cluster can use the contract.
    pub fn agree<'a>(&'a self, contract: ContractId, consumer: &'a ClusterId) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            let client = &self.cluster.client;
            let unusable = |error: String| {
                tracing::warn!(error, "cannot sell through Liqo: run `tombolo doctor`");
                Obstacle::Unusable
            };
            let own = own_cluster(client, &self.namespace).await.map_err(|error| unusable(message(&error)))?;
            let own =
                own.ok_or_else(|| unusable(format!("Liqo isn't installed in the namespace {}", self.namespace)))?;
            let tenants = Kind::Tenant.all(client).list(&ListParams::default()).await;
            let tenants = tenants.map_err(|error| unusable(message(&error)))?;
            if !tenants.iter().any(|tenant| tenant.data["spec"]["clusterID"] == consumer.as_str() && is_active(tenant))
            {
                return Err(Obstacle::NotPeered);
            }
            let bound = self.bindings.bind(contract, consumer.clone()).await;
            if bound.map_err(|error| unusable(format!("cannot record the id of the buyer's cluster: {error}")))?
                != *consumer
            {
                return Err(Obstacle::OtherCluster);
            }
            self.changed.notify_one();
            Ok(own)
        })
    }

    /// Waits until the next call of [`Self::observe`] may have another result.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Returns Liqo's objects, once they are known. Read the contracts afterwards: then no slice is newer than they are.
    pub fn observe(&self) -> BoxFuture<'_, Observed> {
        Box::pin(async move {
            for kind in [&self.slices, &self.tenants, &self.quotas, &self.shadow_pods] {
                kind.ready().await;
            }
            tokio::join!(self.pods.ready(), self.machines.ready());
            let objects = Objects {
                slices: self.slices.all(),
                tenants: self.tenants.all(),
                quotas: self.quotas.all(),
                shadow_pods: self.shadow_pods.all(),
            };
            Observed { objects, pods: self.pods.all(), consumers: self.bindings.all() }
        })
    }

    /// Answers all slices, ends the pods that have no contract, and counts the others. `sales` has all contracts that have not
    /// ended.
    ///
    /// # Errors
    /// If the API server refuses a change; a later call tries it again.
    pub fn reconcile(
        &self,
        now: Time,
        observed: Observed,
        sales: Vec<Sale>,
    ) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            let Observed { objects, pods, consumers } = observed;
            let ended = consumers.keys().filter(|contract| !sales.iter().any(|sale| sale.contract == **contract));
            let ended: Vec<_> = ended.copied().collect();
            if !ended.is_empty() {
                self.bindings.forget(ended);
            }
            let bound = Bound::all(&sales, &consumers, |sale| self.selector(sale));
            let now = Timestamp::from_millisecond(i64::try_from(now.0).unwrap_or_default()).unwrap_or_default();
            let mut results = Vec::new();
            for (object, change) in decide(now, &objects, &bound) {
                results.push(self.carry_out(&object, change).await);
            }
            let usage = measure(&pods, &bound);
            if *self.cluster.liqo.borrow() != usage {
                self.cluster.liqo.send_replace(usage);
                self.workloads.send_modify(|count| *count += 1);
            }
            // An object that is gone or has changed causes the next call.
            let failure = results.into_iter().filter_map(Result::err).find(|error| !matches!(code(error), 404 | 409));
            failure.map_or(Ok(()), |error| Err(ClusterError(message(&error))))
        })
    }

    /// Returns the labels of the sold machine, or those of similar ones if it accepts no pods.
    fn selector(&self, sale: &Sale) -> Value {
        let is_there = self.cluster.machines.borrow().iter().flatten().any(|machine| machine.name == sale.machine);
        let sold = self.machines.all().into_iter().find(|node| is_there && node.name_any() == sale.machine);
        match sold.and_then(|node| node.labels().get(HOST).cloned()) {
            Some(host) => json!({ HOST: host }),
            None => json!({ ARCHITECTURE: sale.architecture }),
        }
    }

    async fn carry_out(&self, object: &DynamicObject, change: Change) -> Result<(), Error> {
        let name = object.name_any();
        let parameters = PatchParams::default();
        let api = |kind: Kind| kind.beside(&self.cluster.client, object);
        match change {
            Change::Answer(status) => {
                // Liqo writes its own condition into the same list.
                let patch = json!({"metadata": {"resourceVersion": object.resource_version()}, "status": status});
                api(Kind::ResourceSlice).patch_status(&name, &parameters, &Patch::Merge(patch)).await.map(drop)
            }
            Change::Annotate(annotations) => {
                let patch = json!({"metadata": {"annotations": annotations}});
                api(Kind::ResourceSlice).patch(&name, &parameters, &Patch::Merge(patch)).await.map(drop)
            }
            Change::CordonQuota => {
                let patch = json!({"spec": {"cordoned": true}});
                api(Kind::Quota).patch(&name, &parameters, &Patch::Merge(patch)).await.map(drop)
            }
            Change::DeleteShadowPod => {
                tracing::info!(namespace = object.namespace(), name, "stopping a Liqo pod that has no contract");
                let this = Preconditions { uid: object.uid(), resource_version: None };
                let parameters = DeleteParams { preconditions: Some(this), ..DeleteParams::default() };
                api(Kind::ShadowPod).delete(&name, &parameters).await.map(drop)
            }
        }
    }
}
