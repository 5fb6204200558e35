//! Removes pods. Unlike deletions, evictions respect disruption budgets, and Jobs can tell them from failures.

use k8s_openapi::{api::core::v1::Pod, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use kube::{
    Api, Client, Error, ResourceExt as _,
    api::{DeleteParams, EvictParams, Preconditions},
};

/// Evicts a pod, but none that has replaced it under the same name. A pod whose disruption budget refuses that for a while stays.
pub(crate) async fn evict(client: &Client, pod: &Pod) -> Result<(), Error> {
    let this = Preconditions { uid: pod.uid(), resource_version: None };
    let options = DeleteParams { preconditions: Some(this), ..DeleteParams::default() };
    let parameters = EvictParams { delete_options: Some(options), ..EvictParams::default() };
    let pods = Api::<Pod>::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    match pods.evict(&pod.name_any(), &parameters).await.map(drop) {
        // Such a namespace accepts no evictions, and deletes its pods itself.
        Err(Error::Api(status))
            if status
                .details
                .iter()
                .flat_map(|details| &details.causes)
                .any(|cause| cause.reason == "NamespaceTerminating") =>
        {
            Ok(())
        }
        Err(Error::Api(status)) if matches!(status.code, 404 | 409 | 429) => Ok(()),
        result => result,
    }
}

/// Deletes a pod, but none that has replaced it under the same name.
pub(crate) async fn delete(client: &Client, pod: &ObjectMeta, grace_period_seconds: Option<u32>) -> Result<(), Error> {
    let pods = Api::<Pod>::namespaced(client.clone(), pod.namespace.as_deref().unwrap_or_default());
    let this = Preconditions { uid: pod.uid.clone(), resource_version: None };
    let parameters = DeleteParams { preconditions: Some(this), grace_period_seconds, ..DeleteParams::default() };
    match pods.delete(pod.name.as_deref().unwrap_or_default(), &parameters).await {
        Err(Error::Api(status)) if status.code == 404 || status.code == 409 => Ok(()),
        result => result.map(drop),
    }
}
