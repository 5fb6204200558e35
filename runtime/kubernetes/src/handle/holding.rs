//! Reserves the capacity of contracts that no workload uses.

use std::collections::BTreeSet;

use futures::future::BoxFuture;
use kernel::{Quantity, Resources};

use super::Kubernetes;
use crate::capacity::placeholders::{Contracts, Placeholder};
use crate::cluster::contract_of;
use crate::cluster::errors::message;
use crate::config::ClusterError;
use crate::pod::Workload;

impl Kubernetes {
    /// Reserves the capacity of these contracts that no workload uses. The list has all contracts that have not ended.
    /// The cluster's own pods may preempt the `guests`, whose contracts have a notice.
    ///
    /// # Errors
    /// If the API server refuses; a later call tries everything again.
    pub fn hold(
        &self,
        mut placeholders: Vec<Placeholder>,
        guests: BTreeSet<String>,
    ) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            let live: BTreeSet<_> = placeholders.iter().map(|placeholder| placeholder.contract.clone()).collect();
            let machines = placeholders
                .iter()
                .map(|placeholder| (placeholder.contract.clone(), placeholder.place.machine.clone()));
            self.cluster.sold_machines.send_replace(machines.collect());
            let before = std::mem::replace(&mut *self.contracts.lock(), live.clone());
            let workloads_of = |contract: &str| self.workloads.select(|id, _| contract_of(id) == contract);
            let mut failure = None;
            for ended in before.difference(&live).filter(|contract| workloads_of(contract).is_empty()) {
                if let Err(error) = self.cluster.remove_contract(&self.cluster.namespace_of(ended)).await {
                    // The next call finds it again.
                    self.contracts.lock().insert(ended.clone());
                    failure = Some(error);
                }
            }
            // Until the scheduler has chosen a machine for a pod, the placeholder keeps the capacity.
            let mut starting = Vec::new();
            let has_machine = |workload: &Workload| {
                let pod = self.cluster.pods.follow(&workload.key).borrow().clone();
                pod.is_some_and(|pod| pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some()))
            };
            let liqo = self.cluster.liqo.borrow().clone();
            let mut full = BTreeSet::new();
            placeholders.retain_mut(|placeholder| {
                let has_number = !placeholder.resources.pods.is_zero();
                let workloads = workloads_of(&placeholder.contract);
                if !workloads.iter().all(|workload| has_machine(workload)) {
                    starting.push(placeholder.contract.clone());
                    return false;
                }
                for Workload { spec, .. } in workloads.iter().map(|workload| &**workload) {
                    let used = Resources {
                        cpu: Quantity::millis(spec.limits.cpu_millis),
                        memory: Quantity::bytes(spec.limits.memory_bytes),
                        storage: Quantity::bytes(spec.storage_share()),
                        gpu: Quantity::units(spec.place.gpus),
                        pods: Quantity::units(1),
                    };
                    placeholder.place.gpus = placeholder.place.gpus.saturating_sub(spec.place.gpus);
                    placeholder.resources = placeholder.resources.saturating_sub(&used);
                }
                if let Some(used) = liqo.requests.get(&placeholder.contract) {
                    placeholder.resources = placeholder.resources.saturating_sub(used);
                }
                let Resources { cpu, memory, pods, .. } = placeholder.resources;
                if cpu.is_zero() || memory.is_zero() || has_number && pods.is_zero() {
                    full.insert(placeholder.contract.clone());
                }
                !(cpu.is_zero() && memory.is_zero() && placeholder.place.gpus == 0)
            });
            let contracts = Contracts { starting: &starting, guests: &guests, full: &full, waiting: &liqo.waiting };
            let held = self.cluster.hold(&placeholders, contracts).await;
            failure.map_or(held, Err).map_err(|error| ClusterError(message(&error)))
        })
    }
}
