//! The services that this node has sold: one account for each contract, and connections to the service.
//!
//! An account has a row as long as it may exist, so that it is removed even if the node stops meanwhile. The row also keeps
//! the account for the buyer's workloads across restarts.

use std::{collections::BTreeMap, io, path::PathBuf, sync::Arc, time::Duration};

use agent::Event;
use daemon_host::{host::AgentHandle, stored::StoredMap};
use driver::{
    ConnectError, Stream,
    backend::IsGone,
    data::{DataReport, Deletion},
};
use kernel::{AllocationId, Backoff, ContractId, Key, Span};
use parking_lot::Mutex;
use rear::offer::{Access, AccountSource, Offer};
use rear_proto::{
    account::{ACCOUNT_PORT, Account},
    flavour::Kind,
    workload::{Cause, Reason, Status},
};
use serde::{Deserialize, Serialize};
use tokio::{net::TcpStream, time::timeout};
use tokio_util::task::TaskTracker;
use vfabric::messages::{Instance, RuntimeEvent};

use super::commands;

/// How long the service may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// First and longest pause before a failed removal is repeated.
const BACKOFF: Backoff = Backoff { first: Span::millis(500), longest: Span::secs(60) };

/// The services that this node has sold.
pub struct SoldServices {
    /// The data directory, where the relative paths of offers start.
    folder: PathBuf,
    accounts: StoredMap<AllocationId, StoredAccount>,
    agent: AgentHandle,
    tasks: TaskTracker,
    sales: Mutex<BTreeMap<Instance, Sale>>,
}

/// A sold service, from the request for an account until the account is gone.
#[derive(Default)]
struct Sale {
    /// Held while the account is created or removed.
    lock: Arc<tokio::sync::Mutex<()>>,
    is_closing: bool,
    open: Option<Arc<StoredAccount>>,
}

/// The row of an account.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct StoredAccount {
    contract: ContractId,
    workload: String,
    access: Access,
    /// `None` while it is being created.
    account: Option<Account>,
}

impl SoldServices {
    pub fn new(
        folder: PathBuf,
        accounts: StoredMap<AllocationId, StoredAccount>,
        agent: AgentHandle,
        tasks: TaskTracker,
    ) -> Arc<Self> {
        Arc::new(Self { folder, accounts, agent, tasks, sales: Mutex::default() })
    }

    /// Returns the contract that uses an allocation, and the offer that it is for.
    async fn sold(&self, allocation: AllocationId) -> Option<(ContractId, Option<Offer>)> {
        let query = move |managers: &agent::Managers, _| {
            managers.rear.sold(&allocation).map(|(contract, offer)| (contract, offer.cloned()))
        };
        self.agent.read(query).await.ok()?
    }

    /// Returns whether an allocation is for a service that buyers can use.
    pub(crate) async fn is_service(&self, allocation: AllocationId) -> bool {
        let query = move |managers: &agent::Managers, _| {
            let sold = managers.rear.sold(&allocation);
            sold.and_then(|(_, offer)| offer).is_some_and(|offer| offer.access.is_some())
        };
        self.agent.read(query).await.unwrap_or(false)
    }

    // -- accounts ---------------------------------------------------------------------------------------

    /// Gives a buyer the account of its contract, and reports that.
    pub fn open(self: &Arc<Self>, instance: Instance, service: String) {
        let lock = Arc::clone(&self.sales.lock().entry(instance.clone()).or_default().lock);
        let this = Arc::clone(self);
        self.tasks.spawn(async move {
            let _lock = lock.lock().await;
            let is_closing = || this.sales.lock().get(&instance).is_none_or(|sale| sale.is_closing);
            if is_closing() {
                return;
            }
            this.report(&instance, Status::Starting).await;
            let status = match this.account(&instance, &service).await {
                Ok(stored) => {
                    if let Some(sale) = this.sales.lock().get_mut(&instance) {
                        sale.open = Some(Arc::new(stored));
                    }
                    Status::Running
                }
                Err(why) => {
                    tracing::warn!(
                        service,
                        "cannot create a buyer's account for a service that this node sells: {why}"
                    );
                    // The buyer needs no details of this machine.
                    let text = "the provider cannot create an account now";
                    Status::Failed { reason: Reason::new(Cause::NotStarted, text) }
                }
            };
            this.report(&instance, status).await;
        });
    }

    async fn report(&self, instance: &Instance, status: Status) {
        let event = RuntimeEvent::Status { instance: instance.clone(), status };
        // Fails only when the node is shutting down.
        let _ = self.agent.send_event(Event::Runtime(event)).await;
    }

    /// Returns the account of a contract, and creates it if there is none.
    ///
    /// # Errors
    /// A sentence for the operator.
    async fn account(&self, instance: &Instance, service: &str) -> Result<StoredAccount, String> {
        match self.accounts.get(&instance.allocation) {
            Some(stored) if stored.account.is_some() => return Ok(stored),
            // The node stopped while it created the account.
            Some(stored) => self.remove_account(instance.allocation, &stored).await?,
            None => {}
        }
        let Some((contract, offer)) = self.sold(instance.allocation).await else {
            return Err("its contract has ended".to_owned());
        };
        let Some(Offer { access: Some(access), kind: Kind::Service(offered), .. }) = offer else {
            return Err(format!("contract {contract} is not for a service with endpoints"));
        };
        // Selectors ignore case, too.
        if !offered.name.eq_ignore_ascii_case(service) {
            return Err(format!("contract {contract} is for the service '{}'", offered.name));
        }
        let workload = instance.workload.clone();
        let mut stored = StoredAccount { contract, workload, access, account: None };
        self.store(instance.allocation, stored.clone()).await?;
        let values = match &stored.access.account {
            AccountSource::None => Ok(BTreeMap::new()),
            AccountSource::File(file) => {
                let folder = self.folder.clone();
                let file = file.clone();
                let reading = tokio::task::spawn_blocking(move || commands::values_of_file(&folder, &file));
                reading.await.map_err(|error| error.to_string())?
            }
            AccountSource::Commands { create, remove: _ } => {
                let output = commands::run(&self.folder.join(create), contract).await;
                output.and_then(|text| commands::values(&text)).map_err(|why| format!("{create} {why}"))
            }
        }?;
        let ports = stored.access.endpoints.iter().map(|endpoint| (endpoint.name.clone(), endpoint.port)).collect();
        let id = Key(rand::random());
        let account = Account { id, service: offered.name, ports, values };
        account.validate().map_err(|refusal| refusal.text())?;
        stored.account = Some(account);
        self.store(instance.allocation, stored.clone()).await?;
        Ok(stored)
    }

    async fn store(&self, allocation: AllocationId, account: StoredAccount) -> Result<(), String> {
        self.accounts.update(|all| drop(all.insert(allocation, account))).await.map_err(|error| error.to_string())
    }

    /// Closes a sold service, and removes the account; returns `false` if the instance is no service. Reports the end only when
    /// the account is gone, so that its seat stays taken until then. An account that its buyer alone has used holds the buyer's
    /// data, and stays unless there is a reason for its `deletion`.
    pub fn close(self: &Arc<Self>, instance: &Instance, deletion: Option<Deletion>) -> bool {
        let mut sales = self.sales.lock();
        // After a restart, only the row tells of the service.
        let is_stored =
            self.accounts.get(&instance.allocation).is_some_and(|account| account.workload == instance.workload);
        if !sales.contains_key(instance) && !is_stored {
            return false;
        }
        let sale = sales.entry(instance.clone()).or_default();
        if std::mem::replace(&mut sale.is_closing, true) && deletion.is_none() {
            return true;
        }
        sale.open = None;
        let lock = Arc::clone(&sale.lock);
        let this = Arc::clone(self);
        let instance = instance.clone();
        self.tasks.spawn(async move {
            let _lock = lock.lock().await;
            let keeps_data = deletion.is_none() && this.has_own_account(instance.allocation);
            // The workloads of a contract share its account, so the end of a refused one must not remove it.
            let is_used = this
                .sales
                .lock()
                .iter()
                .any(|(other, sale)| other.allocation == instance.allocation && !sale.is_closing);
            if !keeps_data && !is_used {
                tracing::info!(%instance, reason = ?deletion, "removing an account");
                this.remove(instance.allocation).await;
            }
            this.sales.lock().remove(&instance);
            let data = keeps_data.then(DataReport::default);
            let _ = this.agent.send_event(Event::Runtime(RuntimeEvent::Gone { instance, data })).await;
        });
        true
    }

    /// Returns whether an allocation has an account that no other buyer uses.
    fn has_own_account(&self, allocation: AllocationId) -> bool {
        let stored = self.accounts.get(&allocation);
        stored.is_some_and(|account| {
            account.account.is_some() && matches!(account.access.account, AccountSource::Commands { .. })
        })
    }

    /// Returns the instances that have an account.
    fn stored(&self) -> impl Iterator<Item = Instance> {
        self.accounts.all().into_iter().map(|(allocation, stored)| Instance { allocation, workload: stored.workload })
    }

    /// Returns the instances whose accounts hold data of their buyers.
    pub(crate) fn with_data(&self) -> impl Iterator<Item = Instance> {
        self.stored().filter(|instance| self.has_own_account(instance.allocation))
    }

    /// Removes the shared and the unfinished accounts of contracts that ended while the node was down.
    pub(crate) fn remove_leftovers(self: &Arc<Self>, is_gone: &IsGone<'_>) {
        for instance in self
            .stored()
            .filter(|instance| is_gone(&instance.to_string()) && !self.has_own_account(instance.allocation))
        {
            // One that is here already is closed by the agent's order.
            let is_new = {
                let mut sales = self.sales.lock();
                let is_new = !sales.contains_key(&instance);
                sales.entry(instance.clone()).or_default();
                is_new
            };
            if is_new {
                self.close(&instance, None);
            }
        }
    }

    /// Removes an account. Repeats it until it succeeds.
    async fn remove(&self, allocation: AllocationId) {
        let mut pauses = BACKOFF.pauses();
        while let Some(mut stored) = self.accounts.get(&allocation) {
            // The operator may have moved the command since.
            let offer = self.sold(allocation).await.and_then(|(_, offer)| offer?.access);
            if let Some(access) = offer.filter(|access| matches!(access.account, AccountSource::Commands { .. })) {
                stored.access = access;
            }
            match self.remove_account(allocation, &stored).await {
                Ok(()) => return,
                Err(why) => tracing::warn!("cannot remove the account of an ended contract (will retry): {why}"),
            }
            tokio::select! {
                () = tokio::time::sleep(pauses.after_failure()) => {}
                () = self.agent.closed() => return,
            }
        }
    }

    async fn remove_account(&self, allocation: AllocationId, stored: &StoredAccount) -> Result<(), String> {
        if let AccountSource::Commands { remove: Some(remove), .. } = &stored.access.account {
            commands::run(&self.folder.join(remove), stored.contract).await.map_err(|why| format!("{remove} {why}"))?;
        }
        self.accounts.update(|all| drop(all.remove(&allocation))).await.map_err(|error| error.to_string())
    }

    // -- connections ------------------------------------------------------------------------------------

    /// Opens a port of a sold service; `None` if the instance is none.
    pub(crate) async fn connect(&self, id: &str, port: u16) -> Option<Result<Box<dyn Stream>, ConnectError>> {
        let instance = Instance::parse(id)?;
        let open = self.sales.lock().get(&instance)?.open.clone();
        let not_serving = || ConnectError::NotServing(id.to_owned());
        let Some(open) = open else { return Some(Err(not_serving())) };
        if port == ACCOUNT_PORT {
            let account = open.account.as_ref().map(Account::encode).unwrap_or_default();
            return Some(Ok(Box::new(tokio::io::join(io::Cursor::new(account), tokio::io::empty()))));
        }
        // The operator may have moved the service since, or withdrawn the offer.
        let offer = self.sold(instance.allocation).await.and_then(|(_, offer)| offer?.access);
        let Some(sold) = open.access.endpoints.iter().find(|endpoint| endpoint.port == port) else {
            return Some(Err(ConnectError::UnknownPort { id: id.to_owned(), port }));
        };
        let present = offer.iter().flat_map(|access| &access.endpoints).find(|endpoint| endpoint.name == sold.name);
        let endpoint = present.unwrap_or(sold);
        let connecting = timeout(CONNECT_TIMEOUT, TcpStream::connect(&endpoint.to)).await;
        let connected = connecting.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        Some(match connected.map(proxying::Socket::from) {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => {
                tracing::warn!(
                    endpoint = endpoint.name,
                    to = endpoint.to,
                    %error,
                    "a service that this node sells is down"
                );
                Err(not_serving())
            }
        })
    }
}
