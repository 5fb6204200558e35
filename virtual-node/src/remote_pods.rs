//! The pods that run at providers, for logs, commands and connections.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::api::core::v1::Pod;
use kernel::ContractId;
use kube::ResourceExt as _;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::pod_id::PodId;

/// A pod that runs at a provider.
#[derive(Debug, Clone)]
pub(crate) struct RemotePod {
    pub(crate) id: PodId,
    pub(crate) contract: ContractId,
    pub(crate) pod: Arc<Pod>,
}

/// All remote pods, by namespace and name.
#[derive(Default)]
pub(crate) struct RemotePods {
    all: Mutex<BTreeMap<(String, String), RemotePod>>,
    changes: watch::Sender<u64>,
}

impl RemotePods {
    /// Returns a channel that changes with each pod.
    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    pub(crate) fn all(&self) -> Vec<RemotePod> {
        self.all.lock().values().cloned().collect()
    }

    pub(crate) fn find(&self, namespace: &str, name: &str) -> Option<RemotePod> {
        self.all.lock().get(&(namespace.to_owned(), name.to_owned())).cloned()
    }

    /// Returns the pod with this workload under a contract.
    pub(crate) fn with_workload(&self, contract: ContractId, workload: &str) -> Option<RemotePod> {
        self.all.lock().values().find(|pod| pod.contract == contract && pod.id.workload() == workload).cloned()
    }

    pub(crate) fn insert(&self, pod: RemotePod) {
        let before = self.all.lock().insert(key(&pod.pod), pod.clone());
        if before.is_none_or(|before| before.pod.resource_version() != pod.pod.resource_version()) {
            self.changes.send_modify(|count| *count += 1);
        }
    }

    pub(crate) fn remove(&self, pod: &Pod) {
        let mut all = self.all.lock();
        if all.get(&key(pod)).is_some_and(|known| known.id == PodId::of(pod)) {
            all.remove(&key(pod));
            self.changes.send_modify(|count| *count += 1);
        }
    }

    /// Removes the pods of a contract that has ended.
    pub(crate) fn remove_all(&self, contract: ContractId) {
        self.all.lock().retain(|_, pod| pod.contract != contract);
        self.changes.send_modify(|count| *count += 1);
    }
}

fn key(pod: &Pod) -> (String, String) {
    (pod.namespace().unwrap_or_default(), pod.name_any())
}
