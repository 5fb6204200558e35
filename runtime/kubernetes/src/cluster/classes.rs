//! The storage classes and RuntimeClasses of a cluster.

use futures::future::BoxFuture;
use k8s_openapi::api::node::v1::RuntimeClass;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::ListParams;
use kube::{Api, Client, Error, ResourceExt as _};

use super::access::ClusterAccess;
use super::errors::{code, message};

/// The annotations of the class that claims get if they name none.
const DEFAULT_CLASS: [&str; 2] =
    ["storageclass.kubernetes.io/is-default-class", "storageclass.beta.kubernetes.io/is-default-class"];

/// Returns whether the cluster has the storage class with this name, or a default one if there is no name.
pub(crate) async fn has_storage_class(client: &Client, name: Option<&str>) -> Result<bool, Error> {
    let classes = match Api::<StorageClass>::all(client.clone()).list_metadata(&ListParams::default()).await {
        Ok(classes) => classes,
        // Most clusters have one.
        Err(error) if code(&error) == 403 => return Ok(true),
        Err(error) => return Err(error),
    };
    Ok(classes.iter().any(|class| match name {
        Some(name) => class.name_any() == name,
        None => DEFAULT_CLASS.iter().any(|key| class.annotations().get(*key).is_some_and(|value| value == "true")),
    }))
}

impl ClusterAccess {
    /// Returns whether the cluster has the storage class with this name, or a default one if there is no name.
    ///
    /// # Errors
    /// One sentence with the cause.
    pub fn has_storage_class<'a>(&'a self, name: Option<&'a str>) -> BoxFuture<'a, Result<bool, String>> {
        Box::pin(async move { has_storage_class(&self.client, name).await.map_err(|error| message(&error)) })
    }

    /// Returns whether the cluster has a RuntimeClass with this name.
    ///
    /// # Errors
    /// One sentence with the cause.
    pub fn has_runtime_class<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<bool, String>> {
        Box::pin(async move {
            let class = Api::<RuntimeClass>::all(self.client.clone()).get_opt(name).await;
            Ok(class.map_err(|error| message(&error))?.is_some())
        })
    }
}
