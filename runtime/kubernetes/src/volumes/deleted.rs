//! The volumes that their owner has deleted. Unlike lost ones, they may start empty. A ConfigMap lists their ids.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Error;
use kube::api::DeleteParams;
use volume_sync::VolumeId;

use crate::cluster::Cluster;
use crate::cluster::errors::unless_missing;
use crate::cluster::own_pods::Key;

/// More than a pod has, so that made-up ids can't fill the cluster's database.
const MAX_DELETED: usize = 256;

impl Cluster {
    pub(crate) async fn deleted_volumes(&self, key: &Key) -> Result<BTreeSet<VolumeId>, Error> {
        let list = self.api::<ConfigMap>(&key.0).get_opt(&name(key)).await?.and_then(|list| list.data);
        Ok(list.into_iter().flatten().filter_map(|(id, _)| id.parse().ok()).collect())
    }

    pub(crate) async fn store_deleted_volumes(&self, key: &Key, ids: &BTreeSet<VolumeId>) -> Result<(), Error> {
        if ids.is_empty() {
            let removed = self.api::<ConfigMap>(&key.0).delete(&name(key), &DeleteParams::default()).await;
            return unless_missing(removed).map(drop);
        }
        let metadata = ObjectMeta { name: Some(name(key)), ..ObjectMeta::default() };
        let data = Some(ids.iter().take(MAX_DELETED).map(|id| (id.to_string(), String::new())).collect());
        self.apply(&key.0, ConfigMap { metadata, data, ..ConfigMap::default() }).await.map(drop)
    }

    /// Notes that these volumes exist again.
    pub(crate) async fn forget_deletions(&self, key: &Key, ids: &[VolumeId]) -> Result<(), Error> {
        let mut deleted = self.deleted_volumes(key).await?;
        if deleted.extract_if(.., |id| ids.contains(id)).count() > 0 {
            self.store_deleted_volumes(key, &deleted).await?;
        }
        Ok(())
    }
}

fn name(key: &Key) -> String {
    format!("{}.deleted-volumes", key.1)
}
