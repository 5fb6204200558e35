//! Accounts at offered services: gets those that this node's intents use, and gives them to workloads.
//!
//! ```text
//!  seller            buyer                      provider of a workload
//!  sold.rs ─account──► fetch ─► own ──Deploy──► received ──► bindings.rs ─► variables and files
//! ```
//! Accounts are in memory only. After a restart, the buyer gets them from the seller again, and each provider from the buyer.
//!
//! | file | purpose |
//! |---|---|
//! | `sold.rs` | at the seller: creates and removes accounts, and connects buyers to the service |
//! | `commands.rs` | runs the commands of the operator |
//! | `bindings.rs` | gives workloads their accounts when they start |

mod bindings;
mod commands;
mod sold;

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use agent::{Event, Managers};
use daemon_host::host::AgentHandle;
use futures::future::BoxFuture;
use kernel::{AllocationId, ContractId, Time};
use orchestrator::messages::AccountRequest;
use parking_lot::Mutex;
use rear_proto::{
    Code, Refusal,
    account::{ACCOUNT_PORT, Account, MAX_ACCOUNT, NamedAccount},
    local::Placement,
};
use tokio::{io::AsyncReadExt as _, time::timeout};
use vfabric::messages::{Instance, Target};

pub(crate) use self::bindings::bind;
pub use self::{
    commands::check,
    sold::{SoldServices, StoredAccount},
};
use crate::{expose::Opener as _, tunnel::Tunnels};

/// Workloads with accounts under one contract; most contracts have one workload.
const MAX_WORKLOADS: usize = 64;

/// The accounts that this node knows as a buyer, and as a provider of workloads.
pub struct Accounts {
    agent: AgentHandle,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// The accounts for intents of this node, by the place of the service.
    own: BTreeMap<Placement, Account>,
    /// The accounts for borrowers' workloads, by contract and name.
    received: BTreeMap<ContractId, BTreeMap<String, Vec<NamedAccount>>>,
}

impl Accounts {
    /// Creates an empty store.
    pub fn new(agent: AgentHandle) -> Arc<Self> {
        Arc::new(Self { agent, known: Mutex::default() })
    }

    /// Forgets the accounts of an ended contract.
    pub fn contract_ended(&self, contract: ContractId) {
        let mut known = self.known.lock();
        known.own.remove(&Placement::Remote(contract));
        known.received.remove(&contract);
    }

    /// Forgets the account of this node's intent at a service of this node.
    pub fn service_ended(&self, allocation: AllocationId) {
        self.known.lock().own.remove(&Placement::Local(allocation));
    }

    // -- at the buyer -----------------------------------------------------------------------------------

    /// Gets one account from its seller, and tells the agent the result.
    pub fn fetch(self: Arc<Self>, tunnels: Tunnels, wanted: AccountRequest) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let AccountRequest { request, on, workload, deadline } = wanted;
            let reading = read_account(&tunnels, on, workload.clone(), deadline.to_std());
            let read = timeout(deadline.to_std(), reading).await;
            let event = match read.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
                Ok(account) => {
                    let ports = account.ports.iter().map(|(_, port)| *port).collect();
                    self.known.lock().own.insert(on, account);
                    Event::AccountOpened { request, ports }
                }
                Err(error) => {
                    tracing::debug!(?on, service = workload, %error, "cannot get the credentials for a purchased service");
                    Event::AccountFailed { request }
                }
            };
            // Fails only when the node is shutting down.
            let _ = self.agent.send_event(event).await;
        })
    }

    /// Returns the accounts for a workload of one of this node's intents.
    ///
    /// # Errors
    /// If one is missing for now.
    pub(crate) async fn of_own(&self, on: Placement, workload: &str) -> Result<Vec<NamedAccount>, Refusal> {
        let name = workload.to_owned();
        let query = move |managers: &Managers, _: Time| {
            let request = managers.vfabric.borrower().request_at(on, &name);
            request.map_or(Some(Vec::new()), |request| managers.orchestrator.accounts_for(request))
        };
        let services = self.agent.read(query).await.map_err(|_| Refusal::from(Code::Unavailable))?;
        let missing = || {
            Refusal::new(
                Code::Unavailable,
                "this node has not yet received the credentials for a service that the workload uses",
            )
        };
        let known = self.known.lock();
        let account = |(name, on)| Some(NamedAccount { name, account: known.own.get(&on)?.clone() });
        services.and_then(|services| services.into_iter().map(account).collect()).ok_or_else(missing)
    }

    // -- at the provider of a workload ------------------------------------------------------------------

    /// Stores the accounts that came with the Deploy of a borrower's workload.
    ///
    /// # Errors
    /// `TooLarge` if the contract has too many workloads with accounts.
    pub(crate) fn receive(
        &self,
        contract: ContractId,
        workload: &str,
        accounts: Vec<NamedAccount>,
    ) -> Result<(), Refusal> {
        let mut known = self.known.lock();
        if accounts.is_empty() {
            if let Some(workloads) = known.received.get_mut(&contract) {
                workloads.remove(workload);
            }
            return Ok(());
        }
        let workloads = known.received.entry(contract).or_default();
        if workloads.len() >= MAX_WORKLOADS && !workloads.contains_key(workload) {
            let text = format!(
                "a contract can have at most {MAX_WORKLOADS} workloads that use the credentials of purchased services"
            );
            return Err(Refusal::new(Code::TooLarge, text));
        }
        workloads.insert(workload.to_owned(), accounts);
        Ok(())
    }

    /// Returns the accounts for an instance on this node.
    ///
    /// # Errors
    /// If one is missing for now.
    pub(crate) async fn of_instance(&self, instance: Instance) -> Result<Vec<NamedAccount>, Refusal> {
        let of = instance.clone();
        let contract = self.agent.read(move |managers, _| managers.vfabric.provider().contract_of(&of)).await;
        let Instance { allocation, workload } = instance;
        match contract.map_err(|_| Refusal::from(Code::Unavailable))? {
            None => self.of_own(Placement::Local(allocation), &workload).await,
            Some(contract) => {
                let known = self.known.lock();
                let accounts = known.received.get(&contract).and_then(|workloads| workloads.get(&workload));
                Ok(accounts.cloned().unwrap_or_default())
            }
        }
    }
}

/// Reads the account at a service from its seller.
async fn read_account(tunnels: &Tunnels, on: Placement, workload: String, within: Duration) -> io::Result<Account> {
    let target = match on {
        Placement::Local(allocation) => Target::Here(Instance { allocation, workload }),
        Placement::Remote(contract) => Target::There { contract, workload },
    };
    let stream = tunnels.open(&target, ACCOUNT_PORT, within).await?;
    let mut bytes = Vec::new();
    stream.take(MAX_ACCOUNT as u64 + 1).read_to_end(&mut bytes).await?;
    Account::decode(&bytes).map_err(|refusal| io::Error::new(io::ErrorKind::InvalidData, refusal.to_string()))
}
