//! The names and connections of networks, for the workloads of this node's intents.

use agent::Watch;
use driver::Stream;
use futures::{FutureExt as _, future::BoxFuture};
use network::networks::{
    Call, Hop, Replica, Reply,
    wire::{Entry, Request, Response},
};
use orchestrator::services::{NetworkName, Services};
use rear_proto::{Refusal, local::Placement, tunnel};
use tokio::{sync::broadcast::error::RecvError, time::timeout};
use zeroize::Zeroizing;

use super::{NO_CONTRACT, NetworkState, failure_of, revocable::Revocable};
use crate::tunnel::{
    Tunnels,
    failure::Failure,
    secure::{self, Keys},
};

impl Tunnels {
    /// Returns the names that this node finds in a network now.
    ///
    /// # Errors
    /// `NotFound` if the domain is not a member; others if no supernode responds.
    pub fn network_names<'a>(&'a self, network: &'a str) -> BoxFuture<'a, Result<Vec<NetworkName>, Refusal>> {
        Box::pin(async move { names_in(self.networks()?.call(Call::List(network.to_owned())).next().await) })
    }

    /// Returns the services of this node's replica in a place, with the names of its networks, once they differ from `seen`;
    /// `None` if there is no such replica.
    pub(crate) async fn services_of(&self, on: Placement, workload: &str, seen: Option<Services>) -> Option<Services> {
        let networks = self.networks().ok()?;
        let state = &*networks.state;
        let mut own = own_services(state, on, workload, None).await?;
        loop {
            let mut replies = (!own.networks.is_empty()).then(|| networks.call(Call::Follow(own.networks.clone())));
            let names = match &mut replies {
                Some(replies) => names_in(replies.next().await).ok()?,
                None => Vec::new(),
            };
            let all = own.clone().with_network_names(names);
            if seen.as_ref() != Some(&all) {
                return Some(all);
            }
            tokio::select! {
                biased;
                next = own_services(state, on, workload, Some(own.clone())) => own = next?,
                Some(_) = async { Some(replies.as_mut()?.next().await) } => {}
            }
        }
    }

    /// Connects a replica to a name in its networks. The stream fails once the replica has left the name's network.
    ///
    /// # Errors
    /// When no network has the name, or no replica behind it can be reached.
    pub(in crate::tunnel) async fn open_network_name(
        &self,
        replica: Replica,
        name: String,
        port: u16,
    ) -> Result<Box<dyn Stream>, Refusal> {
        let networks = self.networks()?;
        let secret: Zeroizing<[u8; 32]> = Zeroizing::new(rand::random());
        let mut replies = networks.call(Call::Connect { replica, name, port, client: tunnel::public(&secret) });
        let (stream, keys) = loop {
            let reply = replies.next().await;
            let Reply::Dial(hop @ Hop { request: Request::Connect(connection), .. }) = &reply else {
                return Err(failure_of(reply).into());
            };
            match networks.send(hop).await {
                Ok((_, stream)) => break (stream, Keys { secret, remote: connection.key }),
                Err(refusal) => networks.report(hop.clone(), Response::Refused(refusal)).await,
            }
        };
        let proving = timeout(self.0.timeouts.proof, secure::initiate(stream, &keys, &NO_CONTRACT));
        let stream = proving.await.unwrap_or(Err(Failure::Timeout))?.into_connection();
        Ok(Box::new(Revocable::new(stream, async move { drop(replies.next().await) }.boxed())))
    }
}

/// Returns the services of the intent whose replica runs in a place, once they differ from `seen`; `None` if there is no
/// such replica.
async fn own_services(state: &NetworkState, on: Placement, workload: &str, seen: Option<Services>) -> Option<Services> {
    let mut changes = state.agent.watch();
    loop {
        let services = state.last_services.read(&state.agent, on, workload).await?;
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

fn names_in(reply: Reply) -> Result<Vec<NetworkName>, Refusal> {
    let Reply::Response(Response::Names(names)) = reply else { return Err(failure_of(reply).into()) };
    Ok(names.into_iter().map(|Entry { name, ports, .. }| NetworkName { name, ports }).collect())
}
