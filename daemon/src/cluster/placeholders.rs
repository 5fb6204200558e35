//! The machine of each contract, and the capacity of contracts that run nothing yet.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use agent::Watch;
use daemon_host::host::AgentHandle;
use driver::pod::Place;
use kernel::{AllocationId, FlavourId, NodeId, Resources};
use kubernetes::{Kubernetes, Placeholder};
use rear::{Allocation, Status};
use tokio::sync::{broadcast, watch};

use super::{
    BATCH_PAUSE, Seller,
    parts::Names,
    sources::{Source, Sources},
};

/// Longest interval between two looks at the contracts.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The same while there are contracts, whose placeholders may be evicted or find no room.
const BUSY_CHECK_INTERVAL: Duration = Duration::from_secs(4);

/// Finds the machine whose capacity a contract has bought.
#[derive(Clone)]
pub struct Places {
    pub(super) cluster: Arc<Kubernetes>,
    /// Name of the offer whose rules apply to all machines.
    pub(super) template: String,
    pub(super) node: NodeId,
    /// Whether the cluster isolates pods; `None` while that is not known.
    pub(super) is_isolated: watch::Receiver<Option<bool>>,
    pub(super) sources: Sources,
}

impl Places {
    /// Returns the place of an allocation's pods.
    pub(crate) async fn of(&self, allocation: AllocationId, agent: &AgentHandle) -> Place {
        let _ = self.cluster.machines().wait_for(Option::is_some).await;
        let bought = agent.read(move |managers, _| {
            let flavour = managers
                .rear
                .allocations()
                .find(|candidate| candidate.id == allocation)
                .and_then(|candidate| candidate.role.flavour())?;
            let offered = managers.rear.flavours().find(|candidate| candidate.id == flavour);
            let architecture = offered.and_then(|flavour| flavour.kind.architecture().map(str::to_owned));
            Some((flavour, architecture.unwrap_or_default()))
        });
        let Some((flavour, architecture)) = bought.await.ok().flatten() else { return Place::default() };
        self.sources().remove(&flavour).map_or_else(|| Place { architecture, ..Place::default() }, Source::place)
    }

    /// Checks that a pod may run: those of other domains only if the cluster isolates them.
    ///
    /// # Errors
    /// A sentence for the borrower.
    pub(crate) async fn check_isolation(&self, abroad: bool) -> Result<(), String> {
        let mut is_isolated = self.is_isolated.clone();
        if !abroad || is_isolated.wait_for(Option::is_some).await.is_ok_and(|known| *known == Some(true)) {
            return Ok(());
        }
        Err("this node runs containers of its own domain only: pod network isolation hasn't been confirmed in its \
             cluster"
            .to_owned())
    }

    /// Returns the sources of flavours, also of those that are no longer offered.
    pub(super) fn sources(&self) -> BTreeMap<FlavourId, Source> {
        let mut sources = self.sources.all();
        let names = Names { template: &self.template, node: self.node };
        names.complete(&mut sources, self.cluster.machines().borrow().as_deref().unwrap_or_default());
        sources
    }
}

impl Seller {
    /// Reserves the capacity of contracts that run nothing yet, until the node shuts down.
    pub(super) async fn keep_placeholders(&self) {
        let places = self.provider.places(self.node);
        let mut machines = self.provider.cluster.machines();
        let mut changes = self.agent.watch();
        let mut workloads = self.provider.cluster.changes();
        loop {
            // Most contracts run their workload at once, and need no placeholder before.
            tokio::time::sleep(BATCH_PAUSE).await;
            if machines.wait_for(Option::is_some).await.is_err() {
                return;
            }
            changes = changes.resubscribe();
            workloads.mark_unchanged();
            let sold = self.agent.read(|managers, _| {
                let live =
                    |allocation: &&Allocation| allocation.contract.is_some() && allocation.status != Status::Released;
                // Others that may have data keep their namespace, and need no capacity here.
                let has_data = |allocation: &&Allocation| !live(allocation);
                let kept = managers.rear.living().filter(has_data).map(|allocation| (allocation, Resources::default()));
                let all = managers
                    .rear
                    .living()
                    .filter(live)
                    .map(|allocation| (allocation, allocation.resources))
                    .chain(kept);
                let all = all
                    .filter_map(|(allocation, resources)| Some((allocation.id, allocation.role.flavour()?, resources)));
                let guests = managers.rear.living().filter(|allocation| allocation.guest.is_some());
                (all.collect::<Vec<_>>(), guests.map(|allocation| allocation.id.to_string()).collect())
            });
            let Ok((sold, guests)) = sold.await else { return };
            let is_busy = sold.iter().any(|(.., resources)| !resources.is_zero());
            let known = places.sources();
            let placeholders = sold.into_iter().map(|(id, flavour, resources)| {
                let place = known.get(&flavour).cloned().map(Source::place).unwrap_or_default();
                Placeholder {
                    contract: id.to_string(),
                    resources,
                    place: Place { gpus: resources.gpu.to_units(), ..place },
                }
            });
            if let Err(error) = self.provider.cluster.hold(placeholders.collect(), guests).await {
                tracing::warn!(%error, "cannot reserve cluster capacity for the contracts that this node has sold (will retry)");
            }
            tokio::select! {
                () = contract_change(&mut changes) => {}
                _ = workloads.changed() => {}
                () = tokio::time::sleep(if is_busy { BUSY_CHECK_INTERVAL } else { CHECK_INTERVAL }) => {}
            }
        }
    }
}

/// Waits until a contract changes, or the node shuts down.
pub(super) async fn contract_change(changes: &mut broadcast::Receiver<Watch>) {
    while let Ok(Watch::Intent(_)) = changes.recv().await {}
}
