//! What runs on this node: finds the driver of a workload, or the sold service that stands in for one.

use std::{collections::BTreeSet, sync::Arc};

use driver::{
    ConnectError, StartError, Stream,
    backend::{Backend, Connection, IsGone, Start},
    data::BackendError,
    logs::LogChunk,
};
use futures::future::BoxFuture;
use tokio::sync::watch;
use vfabric::messages::Instance;

use crate::accounts::{self, Accounts, SoldServices};

/// The drivers of this node, and the services that it has sold.
pub struct Backends {
    components: Arc<dyn Backend>,
    pods: Option<Arc<dyn Backend>>,
    sold: Arc<SoldServices>,
    accounts: Arc<Accounts>,
}

impl Backends {
    pub fn new(
        components: Arc<dyn Backend>,
        pods: Option<Arc<dyn Backend>>,
        sold: Arc<SoldServices>,
        accounts: Arc<Accounts>,
    ) -> Arc<Self> {
        Arc::new(Self { components, pods, sold, accounts })
    }

    /// Returns the driver for a workload. Only that of pods may still have something of an earlier run.
    pub fn of(&self, id: &str) -> &Arc<dyn Backend> {
        if self.components.log(id).is_some() { &self.components } else { self.for_pods() }
    }

    /// Returns the driver for pods. On a node without one, that for components refuses them.
    pub fn for_pods(&self) -> &Arc<dyn Backend> {
        self.pods.as_ref().unwrap_or(&self.components)
    }

    /// Gives a workload its accounts at services, and starts it.
    ///
    /// # Errors
    /// Also `ShuttingDown` if an account is missing: the intent has just lost the service, and starts the workload again once it
    /// has another one.
    pub fn start(&self, mut start: Start) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(async move {
            let only_reconnects = matches!(&start, Start::Pod(spec) if spec.options.only_reconnects);
            if !only_reconnects && let Some(instance) = Instance::parse(start.id()) {
                if self.sold.is_service(instance.allocation).await {
                    let reason = "the contract is for a service, so it cannot run workloads";
                    return Err(StartError::Invalid(reason.to_owned()));
                }
                let accounts = self.accounts.of_instance(instance).await.map_err(|_| StartError::ShuttingDown)?;
                accounts::bind(&mut start, &accounts);
            }
            match start {
                Start::Component { .. } => self.components.start(start).await,
                Start::Pod(_) => self.for_pods().start(start).await,
            }
        })
    }

    /// Opens a stream to a port of a workload or of a sold service.
    pub async fn connect(&self, id: &str, port: u16, kind: Connection) -> Result<Box<dyn Stream>, ConnectError> {
        if kind != Connection::Udp
            && let Some(connected) = Box::pin(self.sold.connect(id, port)).await
        {
            return connected;
        }
        self.of(id).connect(id, port, kind).await
    }

    /// Returns the lines of a workload's log from sequence number `from` on, as many as fit one chunk. Empty for an unknown id.
    pub fn read_log(&self, id: &str, from: u64) -> LogChunk {
        self.of(id).log(id).map(|log| log.read(from)).unwrap_or_default()
    }

    /// Returns a channel with the number of a log's next line, which closes when the workload is gone.
    pub fn follow_log(&self, id: &str) -> Option<watch::Receiver<u64>> {
        Some(self.of(id).log(id)?.follow())
    }

    /// Returns the ids of the pods and accounts that hold data.
    pub async fn with_data(&self) -> Result<BTreeSet<String>, BackendError> {
        let mut ids = self.for_pods().with_data().await?;
        ids.extend(self.sold.with_data().map(|instance| instance.to_string()));
        Ok(ids)
    }

    /// Removes what earlier runs have left of pods and accounts that are gone, unless they hold data.
    pub async fn remove_leftovers(&self, is_gone: &IsGone<'_>) {
        self.sold.remove_leftovers(is_gone);
        self.for_pods().remove_leftovers(is_gone).await;
    }

    /// Returns each driver once.
    pub fn all(&self) -> impl Iterator<Item = &Arc<dyn Backend>> {
        std::iter::once(&self.components).chain(&self.pods)
    }
}
