//! Tells Liqo's end in the cluster about the contracts that this node has sold.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    time::Duration,
};

use agent::Managers;
use daemon_host::stored::StoredMap;
use kernel::{ContractId, FlavourId};
use kubernetes::liqo::{Bindings, ClusterId, Sale};
use rear::{Allocation, Role, Status};
use tokio::time::{sleep, timeout};

use super::{Seller, placeholders::contract_change};

/// Pause after a change: Liqo changes several objects for each slice and each pod.
const BATCH_PAUSE: Duration = Duration::from_millis(200);
/// Longest interval between two looks at the contracts, after which failed changes are repeated.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Time for the first list of Liqo's objects, before the log has a warning.
const LIST_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct StoredBindings(pub(super) StoredMap<ContractId, ClusterId>);

#[async_trait::async_trait]
impl Bindings for StoredBindings {
    fn all(&self) -> BTreeMap<ContractId, ClusterId> {
        self.0.all()
    }

    async fn bind(&self, contract: ContractId, consumer: ClusterId) -> io::Result<ClusterId> {
        self.0.update(|all| all.entry(contract).or_insert(consumer).clone()).await
    }

    fn forget(&self, ended: Vec<ContractId>) {
        // Their pods must end even while the disk is full.
        let map = self.0.clone();
        tokio::spawn(async move { map.update(|all| all.retain(|contract, _| !ended.contains(contract))).await });
    }
}

impl Seller {
    /// Answers the slices of buyers until the node shuts down, if it sells through Liqo.
    pub(super) async fn serve_liqo(&self) {
        let Some(liqo) = &self.provider.liqo else { return };
        if timeout(LIST_TIMEOUT, liqo.observe()).await.is_err() {
            tracing::warn!("runtime.liqo is on, but listing Liqo's objects timed out: run `tombolo doctor`");
        }
        if self.provider.cluster.machines().wait_for(Option::is_some).await.is_err() {
            return;
        }
        let places = self.provider.places(self.node);
        let mut changes = self.agent.watch();
        let mut workloads = self.provider.cluster.changes();
        loop {
            changes = changes.resubscribe();
            workloads.mark_unchanged();
            let observed = liqo.observe().await;
            let Ok((now, sold)) = self.agent.read(|managers, now| (now, sold(managers))).await else { return };
            let sources = places.sources();
            // Other offers of this node have no capacity in the cluster.
            let with_machine = |(flavour, sale): (FlavourId, Sale)| {
                let place = sources.get(&flavour)?.clone().place();
                Some(Sale { machine: place.machine?, architecture: place.architecture, ..sale })
            };
            if let Err(error) = liqo.reconcile(now, observed, sold.into_iter().filter_map(with_machine).collect()).await
            {
                tracing::warn!(%error, "cannot update Liqo's objects in the cluster (will retry)");
            }
            tokio::select! {
                () = liqo.changed() => {}
                () = contract_change(&mut changes) => {}
                _ = workloads.changed() => {}
                () = sleep(CHECK_INTERVAL) => {}
            }
            sleep(BATCH_PAUSE).await;
        }
    }
}

/// Returns the contracts that have not ended with their flavours, still without their machines.
fn sold(managers: &Managers) -> Vec<(FlavourId, Sale)> {
    let in_use: BTreeSet<_> = managers.vfabric.provider().borrowers_instances().map(|(contract, _)| contract).collect();
    let sale = |allocation: &Allocation| {
        let Role::Node { flavour, .. } = allocation.role else { return None };
        let contract =
            allocation.contract.filter(|_| matches!(allocation.status, Status::Inactive | Status::Active))?;
        let sale = Sale {
            contract,
            placeholder: allocation.id.to_string(),
            resources: allocation.resources,
            machine: String::new(),
            architecture: String::new(),
            runs_workloads: in_use.contains(&contract),
        };
        Some((flavour, sale))
    };
    managers.rear.living().filter_map(sale).collect()
}
