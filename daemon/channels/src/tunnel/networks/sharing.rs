//! Networks at the node of an intent that shares ports: announces their names, and connects others to its replicas.

use std::{collections::BTreeSet, time::Duration};

use agent::Watch;
use futures::{FutureExt as _, future::join_all};
use kernel::{Digest, NodeId};
use orchestrator::{
    intent::Protocol,
    services::{PortView, SharedName},
};
use rear_proto::{Code, Refusal, membership::Role, tunnel};
use runtime::Stream;
use tokio::{
    sync::broadcast::{Receiver, error::RecvError},
    time::{sleep, timeout},
};
use zeroize::Zeroizing;

use super::{
    Networks, RIGHTS_INTERVAL,
    directory::ANNOUNCE_INTERVAL,
    finish,
    messages::{Connection, Entry, HOP_TIMEOUT, MAX_NAMES, Request, Response},
    not_shared, respond,
};
use crate::tunnel::{
    carry::carry,
    failure::Failure,
    secure::{self, Keys},
};

/// Pause after a change of an intent. Changes come in bursts, and each look at the shared names reads all intents.
const SETTLE: Duration = Duration::from_millis(100);
/// Pause after a supernode has missed an announcement.
const ANNOUNCE_RETRY_PAUSE: Duration = Duration::from_secs(1);

impl Networks {
    /// Announces the shared names after each change, and regularly while there are any. Ends with the agent.
    pub(super) async fn announce(self) {
        let (mut announced, mut due) = (Vec::new(), Box::pin(sleep(Duration::ZERO)));
        loop {
            let mut changes = self.state.agent.watch();
            let Ok(shared) = self.query(|managers, _| managers.orchestrator.shared_names()).await else { return };
            self.record_shared(&shared);
            let names: Vec<_> = shared.into_iter().take(MAX_NAMES).map(|shared| self.entry(shared)).collect();
            if names != announced || (!names.is_empty() && due.as_mut().now_or_never().is_some()) {
                let is_complete = self.tell_supernodes(&Request::Announce(names.clone())).await;
                due.set(sleep(if is_complete { ANNOUNCE_INTERVAL } else { ANNOUNCE_RETRY_PAUSE }));
                announced = names;
            }
            tokio::select! {
                biased;
                () = intent_changed(&mut changes) => {}
                () = due.as_mut(), if !announced.is_empty() => {}
            }
            sleep(SETTLE).await;
        }
    }

    fn record_shared(&self, names: &[SharedName]) {
        let ports = names.iter().flat_map(|SharedName { network, name, ports }| {
            ports.iter().map(move |listed| (network.clone(), name.clone(), listed.port))
        });
        let ports: BTreeSet<_> = ports.collect();
        if *self.state.shared.borrow() != ports {
            self.state.shared.send_replace(ports);
        }
    }

    /// Waits until no intent shares the port of a connection any more.
    async fn unshared(&self, Connection { network, name, port, .. }: &Connection) {
        let (mut shared, port) = (self.state.shared.subscribe(), (network.clone(), name.clone(), *port));
        loop {
            drop(shared.wait_for(|shared| !shared.contains(&port)).await);
            // The last response of an ended workload may still be on its way, and a new port may not be recorded yet.
            sleep(RIGHTS_INTERVAL).await;
            if !shared.borrow().contains(&port) {
                return;
            }
        }
    }

    /// Returns whether there are supernodes, and all have accepted the request.
    async fn tell_supernodes(&self, request: &Request) -> bool {
        let supernodes = self.supernodes().await.unwrap_or_default();
        let results = join_all(supernodes.chunks(1).map(|one| self.ask_any(one, request, HOP_TIMEOUT))).await;
        !results.is_empty() && results.iter().all(Result::is_ok)
    }

    fn entry(&self, SharedName { network, name, ports }: SharedName) -> (String, Entry) {
        let ports = ports.iter().map(|PortView { port, backends }| (*port, !backends.is_empty())).collect();
        let key = tunnel::public(&self.secret_of(&network, &name));
        (network, Entry { name, ports, key })
    }

    fn secret_of(&self, network: &str, name: &str) -> Zeroizing<[u8; 32]> {
        let parts = [self.state.secret.as_slice(), network.as_bytes(), name.as_bytes()];
        Zeroizing::new(Digest::derive("tombolo shared name 1", &parts).0)
    }

    /// Connects a stream from a supernode to a replica, until both directions have ended, or the port is no longer shared.
    pub(super) async fn deliver(
        &self,
        peer: NodeId,
        connection: Connection,
        mut stream: Box<dyn Stream>,
    ) -> Result<(), Failure> {
        let mut replica = match self.open_shared(peer, &connection).await {
            Ok(replica) => replica,
            Err(refusal) => return finish(&mut stream, Response::Refused(refusal)).await,
        };
        respond(&mut stream, Response::Done).await?;
        let keys = Keys { secret: self.secret_of(&connection.network, &connection.name), remote: connection.client };
        let proving = async {
            secure::read_header(&mut stream).await?;
            secure::respond(stream, &keys).await
        };
        let stream = timeout(self.tunnels.0.timeouts.proof, proving).await??;
        tokio::select! {
            biased;
            () = self.unshared(&connection) => Err(Failure::Refused(not_shared(&connection.name, connection.port))),
            carried = carry(stream, &mut replica) => Ok(carried?),
        }
    }

    async fn open_shared(&self, peer: NodeId, connection: &Connection) -> Result<Box<dyn Stream>, Refusal> {
        let Connection { network, name, port, .. } = connection;
        let query = self.query(move |managers, now| {
            let is_supernode = managers.federation.role_in_domain(now, &peer) == Some(Role::Supernode);
            is_supernode.then(|| managers.orchestrator.shared_names())
        });
        let names = query.await?.ok_or_else(|| Refusal::from(Code::NotAMember))?;
        let shared = names.iter().find(|shared| shared.network == *network && shared.name == *name);
        let listed = shared.and_then(|shared| shared.ports.iter().find(|listed| listed.port == *port));
        let backends = &listed.ok_or_else(|| not_shared(name, *port))?.backends;
        let backend = self.tunnels.0.rotation.next(backends).ok_or_else(|| Refusal::from(Code::Unavailable))?;
        self.tunnels.open_backend(Protocol::Tcp, backend).await
    }
}

/// Waits until an intent may have changed.
async fn intent_changed(changes: &mut Receiver<Watch>) {
    loop {
        match changes.recv().await {
            Ok(Watch::Contract(_) | Watch::Revision(_)) => {}
            Ok(Watch::Intent(_)) | Err(RecvError::Lagged(_) | RecvError::Closed) => return,
        }
    }
}
