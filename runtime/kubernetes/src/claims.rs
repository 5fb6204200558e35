//! The persistent volumes of workloads, as claims. Only [`Cluster::delete_data`] removes them: they have no owner in the cluster,
//! and a namespace stays while it has any.

use std::collections::BTreeSet;

use driver::data::Deletion;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams};
use kube::{Api, Error, ResourceExt as _};
use rear_proto::pod::MAX_VOLUMES;
use serde_json::json;

use super::cluster::{Cluster, WORKLOAD};
use super::errors::unless_missing;
use super::watching::Key;

/// Annotation with the name of a claim's volume in its pod.
const VOLUME: &str = "tombolo.io/volume";

/// A claim of this node that nobody has deleted.
struct Claim {
    name: String,
    /// The pod that it is named after.
    pod: Key,
    /// The id of its workload. Claims of version 0.3 have none, and may have an owner.
    id: Option<String>,
    /// The name of its volume; `None` until a version after 0.3 has created a pod with it.
    volume: Option<String>,
}

impl Claim {
    fn read(metadata: ObjectMeta) -> Option<Self> {
        let name = metadata.name.filter(|_| metadata.deletion_timestamp.is_none())?;
        let pod = (metadata.namespace?, name.rsplit_once('-')?.0.to_owned());
        let mut annotations = metadata.annotations.unwrap_or_default();
        Some(Self { name, pod, id: annotations.remove(WORKLOAD), volume: annotations.remove(VOLUME) })
    }

    fn belongs_to(&self, id: &str, key: &Key) -> bool {
        self.id.as_ref().map_or(self.pod == *key, |own| own == id)
    }
}

impl Cluster {
    async fn claims(&self, api: Api<PersistentVolumeClaim>) -> Result<Vec<Claim>, Error> {
        let list = api.list_metadata(&ListParams::default().labels(&self.selector())).await?;
        Ok(list.items.into_iter().filter_map(|claim| Claim::read(claim.metadata)).collect())
    }

    /// Gives a claim the id of its workload, and frees it from any owner. Returns its metadata, if it exists.
    pub(super) async fn adopt_claim(&self, id: &str, namespace: &str, name: &str) -> Result<Option<ObjectMeta>, Error> {
        let patch = Patch::Merge(json!({ "metadata": { "ownerReferences": null, "annotations": { WORKLOAD: id } } }));
        let claims = self.api::<PersistentVolumeClaim>(namespace);
        unless_missing(claims.patch_metadata(name, &PatchParams::default(), &patch).await.map(|claim| claim.metadata))
    }

    /// Gives each persistent volume of a pod the claim that it had before. The `planned` ones are named after the positions of
    /// their volumes, which another version of the pod may have changed.
    pub(super) async fn assign_claims(
        &self,
        id: &str,
        key: &Key,
        pod: &mut Pod,
        planned: &mut [PersistentVolumeClaim],
    ) -> Result<(), Error> {
        if planned.is_empty() {
            return Ok(());
        }
        let mut known = self.claims(self.api(&key.0)).await?;
        known.retain(|claim| claim.belongs_to(id, key) && claim.volume.is_some());
        let is_free = |name: &String| known.iter().all(|claim| claim.name != *name);
        let mut spare = (MAX_VOLUMES..).map(|number| format!("{}-{number}", key.1)).filter(is_free);
        let volumes = pod.spec.iter_mut().flat_map(|spec| spec.volumes.iter_mut().flatten());
        let sources = volumes.filter_map(|it| Some((&it.name, it.persistent_volume_claim.as_mut()?)));
        for ((volume, source), claim) in sources.zip(planned) {
            let before = known.iter().find(|it| it.volume.as_ref() == Some(volume)).map(|it| it.name.clone());
            claim.metadata.name = before.or(claim.metadata.name.take().filter(is_free)).or_else(|| spare.next());
            claim.annotations_mut().insert(VOLUME.to_owned(), volume.clone());
            source.claim_name = claim.name_any();
        }
        Ok(())
    }

    /// Returns the names of the claims of a workload.
    pub(super) async fn claims_of(&self, id: &str, key: &Key) -> Result<BTreeSet<String>, Error> {
        let claims = self.claims(self.api(&key.0)).await?;
        Ok(claims.into_iter().filter(|claim| claim.belongs_to(id, key)).map(|claim| claim.name).collect())
    }

    /// Removes the objects of a pod that is gone, except for its claims, which it returns.
    pub(super) async fn remove_objects(&self, id: &str, key: &Key) -> Result<BTreeSet<String>, Error> {
        let claims = self.claims_of(id, key).await?;
        for name in &claims {
            self.adopt_claim(id, &key.0, name).await?;
        }
        self.remove_owner(key).await?;
        Ok(claims)
    }

    /// Removes the object that owns all others of a pod.
    pub(super) async fn remove_owner(&self, key: &Key) -> Result<(), Error> {
        let removed = self.api::<ConfigMap>(&key.0).delete(&key.1, &DeleteParams::background()).await;
        unless_missing(removed.map(drop)).map(drop)
    }

    /// Returns the ids of the workloads that have claims.
    pub(super) async fn with_data(&self) -> Result<BTreeSet<String>, Error> {
        let all = self.claims(Api::all(self.client.clone()));
        let (claims, pods, contracts) = tokio::try_join!(all, self.workloads(), self.contracts())?;
        let id_of = |pod: &Key| match pods.iter().find(|(_, key)| key == pod) {
            Some((id, _)) => Some(id.clone()),
            None => {
                contracts.iter().find(|(name, _)| *name == pod.0).map(|(_, contract)| format!("{contract}/{}", pod.1))
            }
        };
        Ok(claims.into_iter().filter_map(|claim| claim.id.or_else(|| id_of(&claim.pod))).collect())
    }

    /// Removes the namespace of a contract, unless it has claims.
    pub(super) async fn remove_contract(&self, namespace: &str) -> Result<(), Error> {
        if self.claims(self.api(namespace)).await?.is_empty() { self.remove_namespace(namespace).await } else { Ok(()) }
    }

    /// Deletes the claims of a workload.
    pub(super) async fn delete_data(&self, id: &str, key: &Key, reason: Deletion) -> Result<(), Error> {
        let claims = self.claims_of(id, key).await?;
        tracing::info!(id, ?reason, ?claims, "deleting the data of a workload");
        for name in claims {
            let deleted = self.api::<PersistentVolumeClaim>(&key.0).delete(&name, &DeleteParams::background()).await;
            unless_missing(deleted.map(drop))?;
        }
        Ok(())
    }
}
