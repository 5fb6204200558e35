//! Makes a claim larger: in place if its class can expand volumes, and otherwise by copying it to a new claim.

use std::sync::Arc;
use std::time::Duration;

use volume_sync::Error;

use super::claims::{Claim, Claims};
use super::helper::{failed, path_in};
use super::inside::COPY;
use super::quota::{is_passing, once_permitted};
use crate::cluster::Cluster;
use crate::cluster::errors::{code, message};
use crate::cluster::namespaces::repeat_while;
use crate::cluster::own_pods::Key;

/// Pause between two attempts to create a copy. Together they last a minute, in which an earlier helper releases its claim.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl Cluster {
    /// Grows a claim of a workload that has no pod. The caller holds the lock on the claims.
    pub(super) async fn grow(self: &Arc<Self>, id: &str, key: &Key, old: &Claim, size: u64) -> Result<(), Error> {
        let Claims { superseded, requested, .. } = self.claims(id, key).await.map_err(failed)?;
        for claim in &superseded {
            self.delete_claim(claim).await.map_err(failed)?;
        }
        self.permit_claims(&key.0, requested.saturating_add(size)).await.map_err(failed)?;
        // Without a class, the claim stays as it is, which may still be enough.
        if self.expand(old, size).await.map_err(failed)? || !self.has_class_for_claims().await.map_err(failed)? {
            return Ok(());
        }
        self.copy_to_larger(id, key, old, size).await
    }

    /// Expands a claim, and returns whether the cluster has agreed to that.
    pub(crate) async fn expand(&self, claim: &Claim, size: u64) -> Result<bool, kube::Error> {
        match once_permitted(|| self.expand_claim(claim, size)).await {
            Err(error) if matches!(code(&error), 403 | 422) => {
                tracing::info!(claim = claim.name, error = message(&error), "cannot expand a PersistentVolumeClaim");
                Ok(false)
            }
            result => result.map(|()| true),
        }
    }

    /// Replaces a claim that no pod mounts with a larger copy. One change of the copy's annotation switches between the two, so an
    /// interruption leaves one of them whole, and the other superseded. The caller holds the lock on the claims.
    pub(crate) async fn copy_to_larger(
        self: &Arc<Self>,
        id: &str,
        key: &Key,
        old: &Claim,
        size: u64,
    ) -> Result<(), Error> {
        let mut new = Claim::new(&key.1, old.volume.as_deref().unwrap_or_default(), size, false);
        new.name = format!("{}.{size}", new.name);
        new.contents = old.contents.clone();
        (new.contents.replaces, new.contents.is_unfinished) = (Some(old.uid.clone()), true);
        self.end_helpers(key, None).await.map_err(failed)?;
        // The cluster may still be deleting an interrupted copy.
        let is_early = |error: &kube::Error| is_passing(error) || code(error) == 409;
        let mut new =
            repeat_while(is_early, RETRY_PAUSE, || self.create_claim(id, &key.0, &new)).await.map_err(failed)?;
        let words = [COPY, &path_in(old, ""), &path_in(&new, "")];
        let copying = async { self.create_helper((id, key), &[old, &new], &words).await?.finish().await };
        if let Err(error) = copying.await {
            self.delete_claim(&new).await.map_err(failed)?;
            return Err(error);
        }
        new.contents.is_unfinished = false;
        self.store_claim(id, &new).await.map_err(failed)?;
        self.delete_claim(old).await.map_err(failed)
    }
}
