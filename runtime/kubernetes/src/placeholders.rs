//! Reserves the capacity of contracts that no pod uses yet, by a placeholder pod for each.
//!
//! A pod that needs the capacity of its contract is nominated for the placeholder's machine before that is removed. So the
//! scheduler gives the capacity to no other pod of the same priority meanwhile.

use std::collections::BTreeMap;

use driver::pod::Place;
use k8s_openapi::api::core::v1::{ConfigMap, Container, Pod, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kernel::Resources;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Error, ResourceExt as _};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::cluster::{Cluster, contract_of};
use super::errors::unless_missing;
use super::namespaces::{Security, helper_spec};
use super::placement::Placement;
use super::status;
use super::watching::Key;

/// Purpose of the namespace for placeholders.
const PURPOSE: &str = "rooms";
/// An image that does nothing. Placeholders reserve their capacity even if the cluster can't get it.
const IMAGE: &str = "registry.k8s.io/pause:3.10";

/// Annotation of a placeholder with its size.
const SIZE: &str = "tombolo.io/size";

/// Capacity of the cluster that a contract has bought.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Placeholder {
    /// The contract: the part before `/` in the ids of its workloads.
    pub contract: String,
    /// The amount.
    pub resources: Resources,
    /// The place whose capacity was sold.
    pub place: Place,
}

/// Whether the cluster may have placeholders. The lock keeps two calls of [`Cluster::hold`] apart.
pub(super) type MayExist = tokio::sync::Mutex<bool>;

impl Cluster {
    /// Creates and removes placeholders, so that these contracts have one. Contracts that are `starting` keep theirs.
    pub(super) async fn hold(
        &self,
        placeholders: &[Placeholder],
        starting: &[String],
        may_exist: &MayExist,
    ) -> Result<(), Error> {
        let mut may_exist = may_exist.lock().await;
        if placeholders.is_empty() && !*may_exist {
            return Ok(());
        }
        *may_exist = true;
        let namespace = self.namespace_of(PURPOSE);
        let existing = self.api::<Pod>(&namespace).list(&ListParams::default()).await?;
        let mut missing: BTreeMap<_, _> =
            placeholders.iter().map(|placeholder| (name_of(&placeholder.contract), placeholder)).collect();
        let starting: Vec<_> = starting.iter().map(|contract| name_of(contract)).collect();
        let mut has_others = false;
        for pod in &existing {
            let name = pod.name_any();
            if !status::has_ended(pod) && starting.contains(&name) {
                has_others = true;
            } else if status::has_ended(pod)
                || !missing.get(&name).is_some_and(|it| has_size(pod, it) || has_size(pod, &self.possible(it)))
            {
                self.remove_placeholder(&name).await?;
            } else {
                missing.remove(&name);
            }
        }
        if placeholders.is_empty() && !has_others {
            self.remove_namespace(&namespace).await?;
            *may_exist = false;
        } else if !missing.is_empty() {
            self.create_own(PURPOSE, Security::Baseline).await?;
        }
        for (name, placeholder) in missing {
            let key = (namespace.clone(), name);
            let owner = self.create_owner(&key).await?;
            self.create(&namespace, self.placeholder(key.1, &self.possible(placeholder), owner)).await?;
        }
        Ok(())
    }

    async fn remove_placeholder(&self, name: &str) -> Result<(), Error> {
        let namespace = self.namespace_of(PURPOSE);
        let now = DeleteParams::default().grace_period(0);
        unless_missing(self.api::<Pod>(&namespace).delete(name, &now).await.map(drop))?;
        unless_missing(self.api::<ConfigMap>(&namespace).delete(name, &now).await.map(drop))?;
        self.pods.forget(&(namespace, name.to_owned()));
        Ok(())
    }

    /// Gives the capacity of a contract to one of its pods, if a placeholder reserves it.
    pub(super) async fn make_way(&self, id: &str, key: &Key) -> Result<(), Error> {
        let (pods, name) = (self.api::<Pod>(&self.namespace_of(PURPOSE)), name_of(contract_of(id)));
        let placeholder = pods.get_opt(&name).await?;
        let Some(machine) = placeholder.and_then(|pod| pod.spec?.node_name) else { return Ok(()) };
        let nomination = Patch::Merge(json!({"status": {"nominatedNodeName": machine}}));
        self.api::<Pod>(&key.0).patch_status(&key.1, &PatchParams::default(), &nomination).await?;
        self.remove_placeholder(&name).await
    }

    /// Leaves out GPUs that no machine has now. The pod then has another size, and is replaced when they return.
    fn possible(&self, placeholder: &Placeholder) -> Placeholder {
        let mut possible = placeholder.clone();
        if Placement::find(&placeholder.place, self.machines.borrow().as_deref().unwrap_or_default()).is_none() {
            (possible.place.gpus, possible.resources.gpu) = (0, kernel::Quantity::ZERO);
        }
        possible
    }

    fn placeholder(&self, name: String, placeholder: &Placeholder, owner: OwnerReference) -> Pod {
        let amounts = [
            ("cpu".to_owned(), format!("{}m", placeholder.resources.cpu.to_millis())),
            ("memory".to_owned(), placeholder.resources.memory.to_units().to_string()),
            ("ephemeral-storage".to_owned(), placeholder.resources.storage.to_units().to_string()),
        ];
        let requests = Some(amounts.into_iter().map(|(name, amount)| (name, Quantity(amount))).collect());
        let size = (SIZE.to_owned(), size_of(placeholder));
        let container = Container {
            name: "room".to_owned(),
            image: Some(IMAGE.to_owned()),
            resources: Some(ResourceRequirements { requests, ..ResourceRequirements::default() }),
            ..Container::default()
        };
        let mut spec = helper_spec(container);
        let place = &placeholder.place;
        if let Some(placement) = Placement::find(place, self.machines.borrow().as_deref().unwrap_or_default()) {
            placement.restrict(&mut spec);
            spec.containers.iter_mut().for_each(|container| placement.request(container, place.gpus));
        }
        let metadata = ObjectMeta {
            name: Some(name),
            annotations: Some(Self::sold_by(&placeholder.place).into_iter().chain([size]).collect()),
            owner_references: Some(vec![owner]),
            ..ObjectMeta::default()
        };
        Pod { metadata, spec: Some(spec), status: None }
    }
}

fn size_of(placeholder: &Placeholder) -> String {
    format!("{}", placeholder.resources)
}

fn has_size(pod: &Pod, placeholder: &Placeholder) -> bool {
    pod.annotations().get(SIZE) == Some(&size_of(placeholder))
}

fn name_of(contract: &str) -> String {
    format!("room-{}", &hex::encode(Sha256::digest(contract))[..16])
}
