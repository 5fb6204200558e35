//! The pods of earlier runs of the node, which have no task.

use std::collections::BTreeSet;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::api::DeleteParams;

use super::Kubernetes;
use crate::cluster::errors::{unless_missing, with_timeout};
use crate::pod::task;

impl Kubernetes {
    /// Stops a workload without a task, and returns its claims. Waits for its end: the next pod must not meet it on its volumes.
    pub(super) async fn end_pod(&self, id: &str, grace: Duration) -> Result<BTreeSet<String>, kube::Error> {
        let cluster = &self.cluster;
        let all = self.cluster.workloads().await?;
        let found = all.iter().find(|(other, _)| other == id).map(|(_, key)| key);
        let key = found.cloned().unwrap_or_else(|| cluster.key_of(id));
        let pods = cluster.api::<Pod>(&key.0);
        let delete = async |grace: Duration| {
            let parameters = DeleteParams::default().grace_period(u32::try_from(grace.as_secs()).unwrap_or(u32::MAX));
            unless_missing(pods.delete(&key.1, &parameters).await.map(drop))?;
            while pods.get_opt(&key.1).await?.is_some() {
                tokio::time::sleep(task::RETRY_PAUSE).await;
            }
            Ok::<_, kube::Error>(())
        };
        if found.is_some() {
            match tokio::time::timeout(grace.saturating_add(task::LOST_TIMEOUT), delete(grace)).await {
                Ok(deleted) => deleted?,
                // A machine that is gone never reports the end of its pods.
                Err(_) => with_timeout(delete(Duration::ZERO)).await?,
            }
        } else if all.iter().any(|(_, other)| *other == key)
            || cluster.contracts().await?.iter().all(|(name, _)| *name != key.0)
        {
            return cluster.claims_of(id, &key).await;
        }
        cluster.remove_objects(id, &key).await
    }

    /// Removes the workloads without claims that `is_gone` selects, which have no task.
    pub(super) async fn remove_pods(&self, is_gone: impl Fn(&str) -> bool) -> Result<(), kube::Error> {
        let mut living = BTreeSet::new();
        for (id, key) in self.cluster.workloads().await? {
            if !is_gone(&id) || !self.cluster.claims_of(&id, &key).await?.is_empty() {
                living.insert(key.0);
                continue;
            }
            let pods = self.cluster.api::<Pod>(&key.0);
            unless_missing(pods.delete(&key.1, &DeleteParams::default().grace_period(0)).await.map(drop))?;
        }
        for (namespace, contract) in self.cluster.contracts().await? {
            if !living.contains(&namespace) && is_gone(&format!("{contract}/")) {
                self.cluster.remove_contract(&namespace).await?;
            }
        }
        Ok(())
    }
}
