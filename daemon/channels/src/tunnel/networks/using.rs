//! Networks at the node of an intent that uses them: follows their names for its workloads, and opens connections.

use std::{sync::Arc, time::Duration};

use agent::{Managers, Watch};
use daemon_host::host::AgentHandle;
use futures::{
    FutureExt as _,
    future::{BoxFuture, select_all},
};
use kernel::Time;
use orchestrator::services::{NetworkName, Services};
use rear_proto::{Code, Refusal, local::Placement, tunnel};
use runtime::Stream;
use tokio::{
    sync::{broadcast::error::RecvError, watch},
    time::{sleep, timeout},
};
use zeroize::Zeroizing;

use super::{
    NO_CONTRACT, Networks, RIGHTS_INTERVAL, lock,
    messages::{Connection, Entry, HOP_TIMEOUT, MAX_NAMES, REPLICA_TIMEOUT, Request, Response},
    not_shared,
    revocable::Revocable,
};
use crate::tunnel::{
    Tunnels,
    failure::Failure,
    secure::{self, Keys},
};

/// Time between two requests for the names of a network that is in use: workloads find a new name this soon.
const LIST_INTERVAL: Duration = Duration::from_secs(2);

/// The latest names of a network; `None` until the first response.
type Names = Option<Arc<[Entry]>>;
pub(super) type Followed = watch::Sender<Names>;

impl Tunnels {
    /// Returns the names that this node finds in a network now.
    ///
    /// # Errors
    /// `NotFound` if the domain is not a member; others if no supernode responds.
    pub fn network_names<'a>(&'a self, network: &'a str) -> BoxFuture<'a, Result<Vec<NetworkName>, Refusal>> {
        Box::pin(async move { Ok(self.networks()?.fetch(network).await?.iter().map(name_of).collect()) })
    }

    /// Makes a connection to a name fail once the replica that has opened it, with these services, has left the name's network.
    pub fn end_with_network(
        &self,
        on: Placement,
        workload: String,
        services: Services,
        name: &str,
        stream: Box<dyn Stream>,
    ) -> Box<dyn Stream> {
        if !services.network_names.iter().any(|known| known.name == name) {
            return stream;
        }
        let (tunnels, name) = (self.clone(), name.to_owned());
        let left = async move { tunnels.network_left(on, &workload, Some(services), &name).await };
        Box::new(Revocable::new(stream, left.boxed()))
    }

    /// Waits until a replica of this node's intents no longer uses the network in which it finds a name; for ever if the name is
    /// in none. `known` has the replica's services at the start of the connection.
    pub(in crate::tunnel) async fn network_left(
        &self,
        on: Placement,
        workload: &str,
        known: Option<Services>,
        name: &str,
    ) {
        let watching = async {
            // The names of networks end in a domain, so most other connections cause no query.
            let networks = self.networks().ok().filter(|_| name.contains('.'))?;
            let own = || own_services(&networks.state.agent, on, workload, None);
            let services = match known {
                Some(services) => services,
                None => own().await?,
            };
            if services.services.iter().any(|service| service.name == name) {
                return None;
            }
            let (network, _) = networks.find(&services.networks, name).await?;
            loop {
                sleep(RIGHTS_INTERVAL).await;
                if own().await.is_none_or(|services| !services.networks.contains(network)) {
                    return Some(());
                }
            }
        };
        if watching.await.is_none() {
            std::future::pending::<()>().await;
        }
    }

    /// Returns the services of this node's replica in a place, with the names of its networks, once they differ from `seen`;
    /// `None` if there is no such replica.
    pub(crate) async fn services_of(&self, on: Placement, workload: &str, seen: Option<Services>) -> Option<Services> {
        let networks = self.networks().ok()?;
        let agent = &networks.state.agent;
        let mut own = own_services(agent, on, workload, None).await?;
        loop {
            let mut followed: Vec<_> = own.networks.iter().map(|network| networks.follow(network)).collect();
            let mut names = Vec::new();
            for latest in &mut followed {
                names.extend(first_names(latest).await.iter().map(name_of));
            }
            names.truncate(MAX_NAMES);
            let all = own.clone().with_network_names(names);
            if seen.as_ref() != Some(&all) {
                return Some(all);
            }
            let changes = followed.iter_mut().map(|latest| latest.changed().map(drop).boxed());
            let changed = select_all(changes.chain([std::future::pending().boxed()]));
            tokio::select! {
                biased;
                next = own_services(agent, on, workload, Some(own.clone())) => own = next?,
                _ = changed => {}
            }
        }
    }

    /// Opens a connection to a name in the first of these networks that has it.
    ///
    /// # Errors
    /// When none has it, or no replica behind it can be reached.
    pub(in crate::tunnel) async fn open_network_name(
        &self,
        among: &[String],
        name: &str,
        port: u16,
    ) -> Result<Box<dyn Stream>, Refusal> {
        let networks = self.networks()?;
        let (network, entry) = networks.find(among, name).await.ok_or_else(|| not_shared(name, port))?;
        networks.connect(network, &entry, port).await
    }
}

impl Networks {
    /// Returns the first of these networks that has a name, and the name's entry there.
    async fn find<'a>(&self, among: &'a [String], name: &str) -> Option<(&'a String, Entry)> {
        for network in among {
            let names = first_names(&mut self.follow(network)).await;
            if let Some(entry) = names.iter().find(|entry| entry.name == name) {
                return Some((network, entry.clone()));
            }
        }
        None
    }

    /// Returns the names of a network with all later changes. One task asks for them, for as long as anybody listens.
    fn follow(&self, network: &str) -> watch::Receiver<Names> {
        let mut followed = lock(&self.state.followed);
        if let Some(latest) = followed.get(network) {
            return latest.subscribe();
        }
        let (latest, receiver) = watch::channel(None);
        followed.insert(network.to_owned(), latest.clone());
        let polling = self.clone().poll(network.to_owned(), latest);
        self.tunnels.0.tasks.spawn(self.tunnels.0.stop.clone().run_until_cancelled_owned(polling));
        receiver
    }

    async fn poll(self, network: String, latest: Followed) {
        let mut last_failure = None;
        loop {
            let fetched = self.fetch(&network).await;
            let failure = fetched.as_ref().err().map(Refusal::code);
            if let Err(refusal) = &fetched
                && failure != last_failure
            {
                tracing::warn!(network, %refusal, "cannot get the names of a network for workloads");
            }
            last_failure = failure;
            let names = match fetched {
                Ok(names) => names.into(),
                Err(refusal) if refusal.code() == Code::NotFound => Arc::default(),
                // While a supernode restarts, programs should see a refused connection rather than an unknown host.
                Err(_) => latest.borrow().clone().unwrap_or_default(),
            };
            latest.send_if_modified(|known| known.replace(Arc::clone(&names)) != Some(names));
            sleep(LIST_INTERVAL).await;
            let mut followed = lock(&self.state.followed);
            if latest.is_closed() {
                followed.remove(&network);
                return;
            }
        }
    }

    async fn fetch(&self, network: &str) -> Result<Vec<Entry>, Refusal> {
        let request = Request::List { network: network.to_owned() };
        match self.ask_any(&self.supernodes().await?, &request, 2 * HOP_TIMEOUT).await?.0 {
            Response::Names(names) => Ok(names.into_iter().filter(|entry| entry.is_valid(2)).collect()),
            Response::Done | Response::Refused(_) => Err(Failure::Unexpected.into()),
        }
    }

    async fn connect(&self, network: &str, entry: &Entry, port: u16) -> Result<Box<dyn Stream>, Refusal> {
        let keys = Keys { secret: Zeroizing::new(rand::random()), remote: entry.key };
        let (network, name, client) = (network.to_owned(), entry.name.clone(), tunnel::public(&keys.secret));
        let request = Request::Connect(Connection { network, name, port, key: entry.key, client });
        let (_, stream) = self.ask_any(&self.supernodes().await?, &request, REPLICA_TIMEOUT + 3 * HOP_TIMEOUT).await?;
        let proving = timeout(self.tunnels.0.timeouts.proof, secure::initiate(stream, &keys, &NO_CONTRACT));
        Ok(Box::new(proving.await.unwrap_or(Err(Failure::Timeout))?.into_connection()))
    }
}

/// Returns the services of the intent whose replica runs in a place, once they differ from `seen`; `None` if there is no
/// such replica.
async fn own_services(agent: &AgentHandle, on: Placement, workload: &str, seen: Option<Services>) -> Option<Services> {
    let mut changes = agent.watch();
    loop {
        let name = workload.to_owned();
        let query =
            move |managers: &Managers, _: Time| managers.orchestrator.services(managers.vfabric.request_at(on, &name)?);
        let services = agent.read(query).await.ok()??;
        if seen.as_ref() != Some(&services) {
            return Some(services);
        }
        loop {
            match changes.recv().await {
                Ok(Watch::Intent(changed)) if changed == services.intent => break,
                Ok(_) => {}
                Err(RecvError::Lagged(_)) => break,
                Err(RecvError::Closed) => return None,
            }
        }
    }
}

/// Returns the latest names, after waiting for the first ones.
async fn first_names(latest: &mut watch::Receiver<Names>) -> Arc<[Entry]> {
    latest.wait_for(Option::is_some).await.ok().and_then(|names| names.clone()).unwrap_or_default()
}

fn name_of(entry: &Entry) -> NetworkName {
    NetworkName { name: entry.name.clone(), ports: entry.ports.clone() }
}
