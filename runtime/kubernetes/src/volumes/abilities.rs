//! What the storage classes and the policies of a cluster permit.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use k8s_openapi::api::core::v1::PersistentVolume;
use kube::api::{ListParams, PostParams};
use kube::{Api, Error};
use tokio::sync::watch;

use super::helper;
use super::quota::{is_passing, once_permitted};
use crate::cluster::Cluster;
use crate::cluster::classes::has_storage_class;
use crate::cluster::errors::{code, message};
use crate::cluster::namespaces::Security;

/// Pause between two looks at the storage classes, so that an administrator soon sees the effect of a new one.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// What a cluster is known not to do for the volumes of workloads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct VolumeLimits {
    /// Whether no claim can get a volume: there is neither a default storage class nor a volume that needs none.
    pub lacks_storage: bool,
    /// Whether a policy refuses the containers that fill and copy volumes, which run as root.
    pub refuses_root: bool,
}

/// Keeps the limits up to date until their receiver is dropped. The policy is only tried once, since that takes a namespace.
pub(crate) async fn follow(cluster: Arc<Cluster>, limits: watch::Sender<VolumeLimits>) {
    let mut refuses_root = None;
    loop {
        let looking = async {
            let lacks_storage = cluster.lacks_storage().await?;
            limits.send_if_modified(|limits| {
                std::mem::replace(&mut limits.lacks_storage, lacks_storage) != lacks_storage
            });
            if refuses_root.is_none() {
                let refuses = *refuses_root.insert(Box::pin(cluster.try_root()).await?);
                cluster.refuses_root.store(refuses, Ordering::Relaxed);
                limits.send_if_modified(|limits| std::mem::replace(&mut limits.refuses_root, refuses) != refuses);
            }
            Ok(())
        };
        if let Err(error) = looking.await {
            tracing::warn!(error = message(&error), "cannot find out whether the cluster supports volumes");
        }
        if tokio::time::timeout(CHECK_INTERVAL, limits.closed()).await.is_ok() {
            return;
        }
    }
}

impl Cluster {
    /// Returns whether new claims get a storage class. Otherwise they depend on volumes that an administrator has made.
    pub(crate) async fn has_class_for_claims(&self) -> Result<bool, Error> {
        has_storage_class(&self.client, self.storage_class.as_deref()).await
    }

    /// Returns whether this program can run as root beside a workload's volumes, to fill and to copy them.
    pub(crate) fn can_prepare_volumes(&self) -> bool {
        self.has_own_image() && !self.refuses_root.load(Ordering::Relaxed)
    }

    /// A volume that a borrower has already counts too: its workload must be able to return to it.
    async fn lacks_storage(&self) -> Result<bool, Error> {
        if self.has_class_for_claims().await? {
            return Ok(false);
        }
        let own: Vec<_> = self.contracts().await?.into_iter().map(|(namespace, _)| Some(namespace)).collect();
        let volumes = Api::<PersistentVolume>::all(self.client.clone()).list(&ListParams::default()).await?;
        Ok(!volumes.into_iter().filter_map(|volume| volume.spec).any(|volume| {
            volume.storage_class_name.is_none_or(|name| name.is_empty())
                || volume.claim_ref.is_some_and(|claim| own.contains(&claim.namespace))
        }))
    }

    /// Asks the API server whether it would admit a helper, and returns whether it refuses.
    async fn try_root(&self) -> Result<bool, Error> {
        let Some(image) = self.own_image().await else { return Ok(false) };
        let namespace = self.create_own("volume test", Security::Baseline).await?;
        let pod = helper::pod(image, "volume-test".to_owned(), &[]);
        let pods = self.api(&namespace);
        let dry_run = PostParams { dry_run: true, ..PostParams::default() };
        let tried = once_permitted(|| pods.create(&dry_run, &pod)).await;
        self.remove_namespace(&namespace).await?;
        match tried {
            Ok(_) => Ok(false),
            Err(error) if matches!(code(&error), 400 | 403 | 422) && !is_passing(&error) => {
                tracing::warn!(
                    error = message(&error),
                    "the cluster refuses the helper pods that fill and copy volumes, so compose services with volumes \
                     can't run here: permit the Pod Security level `baseline` in this node's namespaces, and restart \
                     the node"
                );
                Ok(true)
            }
            Err(error) => Err(error),
        }
    }
}
