//! Networks at a supernode: collects the names of its domain and of the other members, and forwards connections unread.

use federation::NetworkAccess;
use futures::future::join_all;
use kernel::{NodeId, Time};
use rear_proto::{Code, Refusal, membership::Role};
use runtime::Stream;
use tokio::time::sleep;

use super::{
    Networks, RIGHTS_INTERVAL, finish, lock,
    members::ask_all,
    messages::{Connection, Entry, HOP_TIMEOUT, MAX_NAMES, REPLICA_TIMEOUT, Request, Response},
    not_shared, respond,
    slots::Slot,
};
use crate::tunnel::{failure::Failure, joint_end};

impl Networks {
    /// Records the names that a node of this domain shares.
    pub(super) async fn record(&self, peer: NodeId, names: Vec<(String, Entry)>) -> Result<(), Refusal> {
        let is_allowed = self.query(move |managers, now| {
            managers.federation.role() == Role::Supernode && managers.federation.role_in_domain(now, &peer).is_some()
        });
        if !is_allowed.await? {
            return Err(Code::NotAMember.into());
        }
        let now = self.now().await?;
        lock(&self.state.directory).record(now, peer, names);
        Ok(())
    }

    async fn now(&self) -> Result<Time, Refusal> {
        self.query(|_, now| now).await
    }

    async fn access(&self, peer: NodeId, network: &str) -> Result<NetworkAccess, Refusal> {
        let network = network.to_owned();
        self.query(move |managers, now| managers.federation.network_access(now, &peer, &network)).await?
    }

    /// Returns the names of a network that a peer may find.
    pub(super) async fn list(&self, peer: NodeId, network: String) -> Result<Vec<Entry>, Refusal> {
        let access = self.access(peer, &network).await?;
        let now = self.now().await?;
        let own = lock(&self.state.directory).names(now, &network);
        let NetworkAccess::OwnNode { own_suffix, others } = access else { return Ok(own) };
        let request = &Request::List { network: network.clone() };
        let ask = move |node| async move {
            match self.ask(node, request).await?.0 {
                Response::Names(names) => Ok(names),
                Response::Done | Response::Refused(_) => Err(Refusal::from(Failure::Unexpected)),
            }
        };
        let (suffixes, asking): (Vec<_>, Vec<_>) =
            others.into_iter().map(|(suffix, supernodes)| (suffix, ask_all(supernodes, ask))).unzip();
        let responses = join_all(asking).await;
        let mut members = lock(&self.state.members);
        let others =
            suffixes.iter().zip(&responses).map(|(suffix, it)| (suffix, members.record(now, &network, suffix, it)));
        let mut all = Vec::new();
        for (suffix, names) in std::iter::once((&own_suffix, own)).chain(others) {
            // This node appends the domain, so no member can claim the names of another.
            all.extend(names.into_iter().map(|entry| Entry { name: format!("{}.{suffix}", entry.name), ..entry }));
        }
        all.truncate(MAX_NAMES);
        Ok(all)
    }

    /// Forwards a connection until both directions have ended, or the peer has lost its right to it.
    pub(super) async fn forward(
        &self,
        peer: NodeId,
        connection: Connection,
        mut inbound: Box<dyn Stream>,
    ) -> Result<(), Failure> {
        let (outbound, _slot) = match self.open_next_hop(peer, &connection).await {
            Ok(opened) => opened,
            Err(refusal) => return finish(&mut inbound, Response::Refused(refusal)).await,
        };
        respond(&mut inbound, Response::Done).await?;
        let (mut inbound, mut outbound) = joint_end::join(inbound, outbound);
        let checking = async {
            loop {
                sleep(RIGHTS_INTERVAL).await;
                if let Err(refusal) = self.route(peer, &connection).await {
                    return Failure::Refused(refusal);
                }
            }
        };
        tokio::select! {
            biased;
            failure = checking => Err(failure),
            passed = crate::copy::both_ways(&mut inbound, &mut outbound) => Ok(passed?),
        }
    }

    /// Returns the short name of a connection, and the supernodes of the member that shares it; `None` for this domain.
    async fn route(&self, peer: NodeId, connection: &Connection) -> Result<(String, Option<Vec<NodeId>>), Refusal> {
        let Connection { network, name, port, .. } = connection;
        let NetworkAccess::OwnNode { own_suffix, mut others } = self.access(peer, network).await? else {
            return Ok((name.clone(), None));
        };
        let (short, suffix) = name.split_once('.').ok_or_else(|| not_shared(name, *port))?;
        if suffix == own_suffix {
            return Ok((short.to_owned(), None));
        }
        let mut supernodes = others.remove(suffix).ok_or_else(|| not_shared(name, *port))?;
        lock(&self.state.members).sort(network, suffix, &mut supernodes);
        Ok((short.to_owned(), Some(supernodes)))
    }

    async fn open_next_hop(&self, peer: NodeId, connection: &Connection) -> Result<(Box<dyn Stream>, Slot), Refusal> {
        let (name, supernodes) = self.route(peer, connection).await?;
        let onward = Connection { name, ..connection.clone() };
        let (nodes, request, limit) = match supernodes {
            Some(supernodes) => (supernodes, Request::Connect(onward), REPLICA_TIMEOUT + 2 * HOP_TIMEOUT),
            None => {
                let now = self.now().await?;
                let node = lock(&self.state.directory).node_of(now, &onward.network, &onward.key);
                let node = node.ok_or_else(|| not_shared(&onward.name, onward.port))?;
                (vec![node], Request::Deliver(onward), REPLICA_TIMEOUT + HOP_TIMEOUT)
            }
        };
        let mut result = Err(Refusal::new(Code::Unavailable, "no supernode of the member is connected"));
        for node in nodes {
            let slot = self.state.forwarded.acquire(peer, node).ok_or(Failure::Busy)?;
            result = self.ask_any(&[node], &request, limit).await.map(|(_, stream)| (stream, slot));
            if result.is_ok() {
                break;
            }
        }
        // The sentence of a failure may name a node of this domain.
        result.map_err(|refusal| {
            tracing::debug!(%peer, name = connection.name, %refusal, "cannot forward a connection in a network");
            refusal.code().into()
        })
    }
}
