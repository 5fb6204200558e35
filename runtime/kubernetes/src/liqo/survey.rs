//! The state of Liqo in a cluster, for `tombolo doctor`.

use futures::future::BoxFuture;
use kube::{ResourceExt as _, api::ListParams};

use super::ClusterId;
use super::objects::{CLASS, Kind, Slice, own_cluster, slice_of_user};
use super::provider::REPLICATED;
use crate::cluster::access::ClusterAccess;
use crate::cluster::errors::message;

/// The state of Liqo in a cluster.
#[derive(Debug, Clone, Default)]
pub struct Survey {
    /// Its id of the cluster; `None` if it isn't installed.
    pub cluster: Option<ClusterId>,
    /// The accepted slices of consumers that have no contract, because they have another class.
    pub other_slices: Vec<String>,
    /// Whether the pods of some contract may use more than they request.
    pub has_soft_quotas: bool,
}

impl Survey {
    /// Reads the state of the Liqo in a namespace; that of its consumers only if this node `sells` through it.
    ///
    /// # Errors
    /// One sentence with the cause.
    pub fn read<'a>(access: &'a ClusterAccess, namespace: &'a str, sells: bool) -> BoxFuture<'a, Result<Self, String>> {
        let client = &access.client;
        let reading = async move {
            let mut survey = Self { cluster: own_cluster(client, namespace).await?, ..Self::default() };
            if sells && survey.cluster.is_some() {
                let slices = Kind::ResourceSlice.all(client).list(&ListParams::default().labels(REPLICATED)).await?;
                let others = slices.iter().filter(|slice| slice.data["spec"]["class"] != CLASS);
                let others = others
                    .filter(|slice| Slice(slice).condition("Resources").is_some_and(|condition| condition.is_accepted));
                survey.other_slices = others
                    .map(|slice| format!("{}/{}", slice.namespace().unwrap_or_default(), slice.name_any()))
                    .collect();
                let quotas = Kind::Quota.all(client).list(&ListParams::default()).await?;
                let mut quotas = quotas.iter().filter(|quota| slice_of_user(&quota.name_any()).is_some());
                survey.has_soft_quotas = quotas.any(|quota| quota.data["spec"]["limitsEnforcement"] != "Hard");
            }
            Ok(survey)
        };
        Box::pin(async move { reading.await.map_err(|error: kube::Error| message(&error)) })
    }
}
