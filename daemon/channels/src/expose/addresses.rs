//! Keeps the addresses of workloads with several replicas open, as the orchestrator lists them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use agent::{Managers, Watch};
use futures::future::BoxFuture;
use kernel::IntentId;
use orchestrator::{intent::Port, services::SpreadPort};
use rear_proto::local::LocalPort;
use tokio::sync::broadcast::{
    Receiver,
    error::{RecvError, TryRecvError},
};
use tokio_util::sync::CancellationToken;

use super::{
    Expose,
    handover::{Destination, Owner, Replicas},
    spread::Spread,
};

/// An address that this node serves. Dropping it closes the port, unless another owner has claimed it.
struct Served {
    workload: String,
    port: Port,
    /// The port that the user has chosen.
    chosen: Option<LocalPort>,
    spread: Arc<Spread>,
    stop: CancellationToken,
}

impl Drop for Served {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

/// The intents that have changed; `None` stands for all.
type Changed = Option<BTreeSet<IntentId>>;

impl Expose {
    /// Opens and closes addresses as the intents change, until the agent ends. Dropping the future closes them.
    pub fn follow_addresses(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut changes = self.agent.watch();
            let mut served = BTreeMap::<IntentId, Vec<Served>>::new();
            let mut changed: Changed = None;
            loop {
                let known: Vec<_> = served.keys().copied().filter(|_| changed.is_none()).collect();
                let list = move |managers: &Managers, _| {
                    let orchestrator = &managers.orchestrator;
                    let ids = changed.unwrap_or_else(|| orchestrator.ids().chain(known).collect());
                    ids.into_iter().map(|id| (id, orchestrator.spread_ports(&id))).collect::<Vec<_>>()
                };
                let Ok(listed) = self.agent.read(list).await else { return };
                for (intent, ports) in listed {
                    let mut old = served.remove(&intent).unwrap_or_default();
                    let new: Vec<_> = ports.into_iter().map(|port| self.keep_open(intent, port, &mut old)).collect();
                    served.extend((!new.is_empty()).then_some((intent, new)));
                }
                let Some(next) = next_changes(&mut changes).await else { return };
                changed = next;
            }
        })
    }

    /// Closes the opened ports that intents no longer have, until the agent ends.
    pub fn follow_public_ports(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut changes = self.agent.watch();
            loop {
                self.public.forget_removed().await;
                if next_changes(&mut changes).await.is_none() {
                    return;
                }
            }
        })
    }

    /// Takes an address out of `old` and updates its replicas, or opens it.
    fn keep_open(&self, intent: IntentId, wanted: SpreadPort, old: &mut Vec<Served>) -> Served {
        let SpreadPort { workload, port, local, host, backends } = wanted;
        let chosen = matches!(local, LocalPort::Chosen(_)).then_some(local);
        let is_same = |served: &Served| {
            (&served.workload, &served.port, served.chosen) == (&workload, &port, chosen) && !served.stop.is_cancelled()
        };
        if let Some(at) = old.iter().position(is_same) {
            old[at].spread.update(backends);
            return old.swap_remove(at);
        }
        let spread = Arc::new(Spread::default());
        spread.update(backends);
        let owner = Owner::Workload { intent, workload: workload.clone(), port: port.name.clone() };
        let replicas = Replicas::Several(Arc::clone(&spread));
        let destination = Destination { replicas, protocol: port.protocol, port: port.port };
        let stop = CancellationToken::new();
        self.spawn_port(owner, destination, local, Some(host), stop.clone());
        Served { workload, port, chosen, spread, stop }
    }
}

/// Waits until an intent has changed, and returns all changes so far; `None` if the agent has ended.
async fn next_changes(changes: &mut Receiver<Watch>) -> Option<Changed> {
    let mut changed = BTreeSet::new();
    loop {
        let change = match changes.try_recv() {
            Ok(change) => change,
            Err(TryRecvError::Empty) if !changed.is_empty() => return Some(Some(changed)),
            Err(TryRecvError::Empty | TryRecvError::Closed) => match changes.recv().await {
                Ok(change) => change,
                Err(RecvError::Lagged(_)) => return Some(None),
                Err(RecvError::Closed) => return None,
            },
            Err(TryRecvError::Lagged(_)) => return Some(None),
        };
        if let Watch::Intent(intent) = change {
            changed.insert(intent);
        }
    }
}
