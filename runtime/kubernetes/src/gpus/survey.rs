//! One look at all GPUs of a cluster, for `tombolo doctor`.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::{Node, Pod};
use kernel::Resources;
use kube::Api;
use kube::api::ListParams;

use super::dynamic::{self, Found};
use super::resource_claims::Devices;
use crate::capacity::{UNFINISHED, free, machine, requests_of};
use crate::cluster::Cluster;
use crate::cluster::errors::message;
use crate::{ClusterAccess, Machine};

/// The machines of a cluster that have GPUs.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GpuSurvey {
    /// Those that accept pods of borrowers. GPUs that contracts have bought count as free.
    pub open: Vec<Machine>,
    /// Those that are cordoned, tainted or not ready.
    pub closed: Vec<Machine>,
    /// Whether the cluster may have further GPUs in ResourceSlices, which this program's account may not read.
    pub hides_slices: bool,
}

impl ClusterAccess {
    /// Returns the machines with GPUs.
    ///
    /// # Errors
    /// One sentence with the cause.
    pub fn gpus(&self) -> BoxFuture<'_, Result<GpuSurvey, String>> {
        Box::pin(async move {
            let (devices, hides_slices) = match dynamic::read(self).await? {
                Found::Devices(devices) => (devices, false),
                Found::NoApi => (Devices::default(), false),
                Found::Denied => (Devices::default(), true),
            };
            let nodes = Api::<Node>::all(self.client.clone()).list(&ListParams::default()).await;
            let mut open = BTreeMap::new();
            let mut closed = BTreeMap::new();
            for node in nodes.map_err(|error| message(&error))?.iter().filter(|node| !machine::is_virtual(node)) {
                let (machine, accepts_pods) = machine::read(node);
                if accepts_pods { &mut open } else { &mut closed }.insert(machine.name.clone(), machine);
            }
            let with_gpus = |machines: &BTreeMap<String, Machine>, pods: &[Pod]| {
                let requests: Vec<_> =
                    pods.iter().filter_map(|pod| requests_of(pod, Cluster::is_on_sold_machine(pod))).collect();
                let mut found = free(machines, requests.iter(), &Resources::default(), &devices);
                found.retain(|machine| !machine.gpus.is_empty() || !machine.unusable_gpus.is_empty());
                found
            };
            let mut pods = Vec::new();
            // Large clusters take seconds for this list.
            if !with_gpus(&open, &[]).is_empty() {
                let all = Api::<Pod>::all(self.client.clone()).list(&ListParams::default().fields(UNFINISHED)).await;
                pods = all.map_err(|error| message(&error))?.items;
            }
            Ok(GpuSurvey { open: with_gpus(&open, &pods), closed: with_gpus(&closed, &[]), hides_slices })
        })
    }
}
