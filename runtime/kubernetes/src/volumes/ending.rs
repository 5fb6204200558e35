//! The claims of a workload whose pod is gone.

use std::collections::BTreeSet;
use std::sync::Arc;

use driver::data::{DataReport, Deletion};
use kube::Error;

use super::claims::{Claim, Claims};
use super::helper::path_in;
use super::inside::UNCHANGED;
use super::report;
use crate::cluster::Cluster;
use crate::cluster::own_pods::Key;

impl Cluster {
    /// Stores the sizes in the workload's `last` report, and removes the claims of mounted files that no container has changed.
    /// Returns the report about the rest.
    pub(crate) async fn settle_claims(
        self: &Arc<Self>,
        id: &str,
        key: &Key,
        last: &DataReport,
    ) -> Result<DataReport, Error> {
        let locks = self.volume_locks.of(id);
        let _turn = locks.claims.lock().await;
        let current = self.claims(id, key).await?.current;
        let mut kept = Vec::new();
        let unchanged = self.unchanged_files(id, key, &current).await;
        for claim in current {
            if unchanged.contains(&claim.name) {
                self.delete_claim(&claim).await?;
                continue;
            }
            let mut settled = claim.clone();
            for volume in settled.contents.volumes.values_mut() {
                let measured = volume.key.as_ref().and_then(|key| last.usage.get(key));
                (volume.bytes, volume.is_unwritten) = (measured.map_or(volume.bytes, |usage| usage.bytes), false);
            }
            if settled != claim {
                self.store_claim(id, &settled).await?;
            }
            kept.push(settled);
        }
        Ok(report::of(&kept, self.can_prepare_volumes()))
    }

    /// Returns the names of the claims that hold nothing but a submitted file. One that can't be checked counts as changed.
    async fn unchanged_files(self: &Arc<Self>, id: &str, key: &Key, claims: &[Claim]) -> BTreeSet<String> {
        let (bound, mut unchanged): (Vec<_>, Vec<_>) =
            claims.iter().filter(|claim| !claim.is_persistent()).partition(|claim| claim.is_bound);
        let folder =
            |claim: &Claim| claim.volumes().map(|(id, _)| path_in(claim, &claim.folder(id))).collect::<String>();
        let folders: Vec<_> = bound.iter().map(|claim| folder(claim)).collect();
        if !bound.is_empty() {
            let words: Vec<_> = [UNCHANGED].into_iter().chain(folders.iter().map(String::as_str)).collect();
            let checking = async { self.create_helper((id, key), &bound, &words).await?.finish().await };
            match checking.await {
                Ok(text) => {
                    unchanged.extend(bound.iter().filter(|claim| text.lines().any(|line| line == folder(claim))))
                }
                Err(error) => tracing::warn!(id, %error, "cannot check the mounted files of a pod"),
            }
        }
        unchanged.into_iter().map(|claim| claim.name.clone()).collect()
    }

    /// Deletes the claims of a workload.
    pub(crate) async fn delete_data(&self, id: &str, key: &Key, reason: Deletion) -> Result<(), Error> {
        let locks = self.volume_locks.of(id);
        let _turn = locks.claims.lock().await;
        let Claims { current, superseded, .. } = self.claims(id, key).await?;
        let claims: Vec<_> = superseded.into_iter().chain(current).collect();
        let names: Vec<_> = claims.iter().map(|claim| &claim.name).collect();
        tracing::info!(id, ?reason, claims = ?names, "deleting the data of a workload");
        // Without the namespace, this node has no rights there either.
        if claims.is_empty() {
            return Ok(());
        }
        self.end_helpers(key, None).await?;
        self.store_deleted_volumes(key, &BTreeSet::new()).await?;
        for claim in &claims {
            self.delete_claim(claim).await?;
        }
        Ok(())
    }
}
