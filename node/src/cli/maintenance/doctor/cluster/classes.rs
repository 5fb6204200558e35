//! The classes that borrowers' pods need in some clusters: for their volumes, and for NVIDIA's GPUs.

use daemon::config::Runtime;
use kubernetes::ClusterAccess;

use super::Check;

pub(super) const STORAGE_ID: &str = "cluster-storage";
const GPU_ID: &str = "cluster-gpu-class";
/// The RuntimeClass that k3s and NVIDIA's GPU Operator create.
const NVIDIA: &str = "nvidia";

pub(super) async fn checks(cluster: &ClusterAccess, settings: &Runtime, has_gpus: bool) -> Result<Vec<Check>, String> {
    let name = Some(settings.kube_storage_class.as_str()).filter(|name| !name.is_empty());
    let mut checks = vec![storage(name, cluster.has_storage_class(name).await?)];
    let name = Some(settings.kube_gpu_class.as_str()).filter(|name| !name.is_empty());
    if has_gpus || name.is_some() {
        checks.extend(gpus(name, cluster.has_runtime_class(name.unwrap_or(NVIDIA)).await?));
    }
    Ok(checks)
}

fn storage(name: Option<&str>, exists: bool) -> Check {
    let remedy = "choose one from `kubectl get storageclasses` as `storage.customerClassName` in the chart, or as \
         `runtime.kube-storage-class`";
    match (name, exists) {
        (Some(name), true) => Check::ok(STORAGE_ID, format!("customers' volumes have the storage class {name}")),
        (None, true) => Check::ok(STORAGE_ID, "customers' volumes have the default storage class"),
        (Some(name), false) => Check::failed(STORAGE_ID, format!("the cluster has no storage class {name}"), remedy),
        (None, false) => {
            Check::warning(STORAGE_ID, "the cluster has no default storage class for customers' volumes", remedy)
        }
    }
}

/// `exists` is about the class with this name, or about NVIDIA's if there is none.
fn gpus(name: Option<&str>, exists: bool) -> Option<Check> {
    match (name, exists) {
        (Some(name), true) => Some(Check::ok(GPU_ID, format!("pods with GPUs have the RuntimeClass {name}"))),
        (None, false) => None,
        (Some(name), false) => Some(Check::failed(
            GPU_ID,
            format!("the cluster has no RuntimeClass {name}, so pods with GPUs can't start"),
            "correct `gpuRuntimeClass` in the chart, or `runtime.kube-gpu-class`",
        )),
        (None, true) => Some(Check::warning(
            GPU_ID,
            "the cluster has the RuntimeClass nvidia, without which pods may start without the GPUs that they have bought",
            "set `gpuRuntimeClass=nvidia` in the chart, or `runtime.kube-gpu-class = \"nvidia\"`",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::super::Outcome, *};

    #[test]
    fn a_class_that_is_needed_but_not_set_is_a_warning() {
        assert_eq!(storage(None, false).result, Outcome::Warning);
        assert_eq!(storage(Some("gp3"), true).result, Outcome::Ok);
        assert_eq!(gpus(None, true).map(|check| check.result), Some(Outcome::Warning));
        assert!(gpus(None, false).is_none());
    }
}
