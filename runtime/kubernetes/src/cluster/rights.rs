//! The rights of this program's account, and autoscalers in the same cluster.

use std::fmt;

use futures::future::{BoxFuture, try_join_all};
use k8s_openapi::api::{
    authorization::v1::{ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec},
    core::v1::Pod,
};
use kube::api::{ListParams, PostParams};
use kube::{Api, ResourceExt as _};

use super::access::ClusterAccess;
use super::errors::message;

/// The labels of autoscalers, from their usual charts and manifests.
const AUTOSCALERS: &str = "app.kubernetes.io/name in (aws-cluster-autoscaler,cluster-autoscaler,karpenter)";
/// The same, for manifests without those labels.
const FORMER_AUTOSCALERS: &str = "app=cluster-autoscaler";

/// A right in the whole cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Right {
    /// The group of the resource; empty for the first one.
    pub group: String,
    /// The resource, such as `nodes` or `nodes/status`.
    pub resource: String,
    /// The call, such as `list`.
    pub verb: String,
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.verb, self.resource)
    }
}

impl ClusterAccess {
    /// Returns the rights that the account of this program lacks.
    ///
    /// # Errors
    /// One sentence with the cause.
    pub fn missing_rights(&self, wanted: Vec<Right>) -> BoxFuture<'_, Result<Vec<Right>, String>> {
        let reviews = Api::<SelfSubjectAccessReview>::all(self.client.clone());
        Box::pin(async move {
            let checks = wanted.into_iter().map(|right| async {
                let (resource, part) = right.resource.split_once('/').unwrap_or((&right.resource, ""));
                let attributes = ResourceAttributes {
                    group: Some(right.group.clone()),
                    resource: Some(resource.to_owned()),
                    subresource: Some(part.to_owned()),
                    verb: Some(right.verb.clone()),
                    ..ResourceAttributes::default()
                };
                let spec = SelfSubjectAccessReviewSpec { resource_attributes: Some(attributes), ..Default::default() };
                let review = SelfSubjectAccessReview { spec, ..Default::default() };
                let reviewed = reviews.create(&PostParams::default(), &review).await;
                let reviewed = reviewed.map_err(|error| message(&error))?;
                Ok::<_, String>((!reviewed.status.is_some_and(|status| status.allowed)).then_some(right))
            });
            Ok(try_join_all(checks).await?.into_iter().flatten().collect())
        })
    }

    /// Returns the namespace and the name of an autoscaler's pod, if one runs in the cluster. Some clouds run theirs elsewhere.
    ///
    /// # Errors
    /// One sentence with the cause.
    pub fn autoscaler(&self) -> BoxFuture<'_, Result<Option<String>, String>> {
        let pods = Api::<Pod>::all(self.client.clone());
        Box::pin(async move {
            for labels in [AUTOSCALERS, FORMER_AUTOSCALERS] {
                let found = pods.list_metadata(&ListParams::default().labels(labels).limit(1)).await;
                let found = found.map_err(|error| message(&error))?.items.into_iter().next();
                if let Some(pod) = found {
                    return Ok(Some(format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any())));
                }
            }
            Ok(None)
        })
    }
}
