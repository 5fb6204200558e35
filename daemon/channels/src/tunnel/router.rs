//! The virtual routers of this node: which peers may open streams, with which keys, and how many.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, atomic::AtomicBool},
    time::Duration,
};

use driver::Stream;
use kernel::{ContractId, NodeId};
use network::messages::{RelayRoute, Route};
use orchestrator::intent::Protocol;
use parking_lot::Mutex;
use rear_proto::{Code, Refusal, local::Side};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::{io::InspectReader, sync::CancellationToken};
use zeroize::Zeroizing;

use super::{
    failure::Failure,
    limits::{INBOUND, STANDBY},
    meter::{Meter, MeterReporter},
    metered::MeteredStream,
    module_slots::ModuleSlots,
    openings::Openings,
    relay::{NextHop, RelayRouter},
    remote::RemoteEnd,
    secure::Keys,
    shares::StreamShares,
    spare::Spare,
    zero_rtt::ZeroRtt,
};

/// How long the streams of a contract go on after its end.
const CUT_GRACE: Duration = Duration::from_secs(1);

/// One in so many connections of a contract may be a sender of datagrams, which holds its slot long after its last datagram.
const CONNECTIONS_PER_SENDER: u32 = 4;

/// The virtual router at one end of a contract.
pub(super) struct Router {
    pub(super) contract: ContractId,
    pub(super) side: Side,
    /// The only peer whose streams are accepted.
    pub(super) peer: NodeId,
    pub(super) keys: Keys,
    /// The secret of both ends, once a token has needed it: the lists of many replicas have thousands of tokens.
    pub(super) shared: OnceLock<Zeroizing<[u8; 32]>>,
    /// Limits the connections to ports, in both directions together.
    pub(super) connections: Arc<Semaphore>,
    /// Limits the senders of datagrams among them.
    senders: Arc<Semaphore>,
    pub(super) openings: Openings,
    /// Limits the other streams that the remote end opens.
    pub(super) inbound: Arc<Semaphore>,
    /// Receives one small and one large component at a time from each peer, across all its contracts.
    pub(super) module: Arc<ModuleSlots>,
    pub(super) meter: Arc<Meter>,
    /// The stream that is ready for this node's next request.
    pub(super) spare: Spare,
    /// Whether this node has sent a request.
    pub(super) has_requested: AtomicBool,
    pub(super) zero_rtt: ZeroRtt,
    /// Whether the remote end is so far away that a spare stream pays off.
    pub(super) is_far: AtomicBool,
    /// Limits the spare streams of the remote end.
    pub(super) standby: Arc<Semaphore>,
    /// The current run of the remote end, to which connections lead.
    pub(super) remote: RemoteEnd,
    /// Cancelled when the router is removed.
    pub(super) stop: CancellationToken,
    connections_limit: u32,
}

/// A connection's part of the limit for its protocol. TCP has no such limit.
pub(super) struct Admission(Option<OwnedSemaphorePermit>);

impl Admission {
    /// Returns a stream that holds the admission until it is dropped.
    pub(super) fn attach(self, stream: impl Stream + 'static) -> Box<dyn Stream> {
        match self.0 {
            None => Box::new(stream),
            Some(permit) => Box::new(InspectReader::new(stream, move |_: &[u8]| {
                let _held = &permit;
            })),
        }
    }
}

impl Router {
    /// Admits a connection, which then needs a slot. It refuses a sender of datagrams at once if there are too many.
    pub(super) fn admit(&self, protocol: Protocol) -> Result<Admission, Failure> {
        Ok(Admission(match protocol {
            Protocol::Tcp => None,
            Protocol::Udp => Some(Arc::clone(&self.senders).try_acquire_owned().map_err(|_| Failure::Busy)?),
        }))
    }

    /// The failure of a connection over the limit.
    pub(super) const fn full(&self) -> Failure {
        Failure::Full { side: self.side, limit: self.connections_limit }
    }

    /// Refuses streams at the borrower's end, which runs no workloads under this contract.
    pub(super) fn check_is_provider(&self) -> Result<(), Failure> {
        match self.side {
            Side::Provider => Ok(()),
            Side::Consumer => Err(Failure::Refused(Refusal::new(
                Code::NotFound,
                "this node is not the contract's provider, so it runs no workloads under that contract",
            ))),
        }
    }

    /// Wraps a stream so that it is counted, and cut when the router is removed.
    pub(super) fn metered(&self, stream: Box<dyn Stream>, permit: Option<Arc<OwnedSemaphorePermit>>) -> MeteredStream {
        MeteredStream::new(&self.meter, self.side, &self.stop, stream, permit)
    }
}

/// Where to pass a stream that the contract's other party has opened.
pub(super) enum Destination {
    /// This node is its end.
    Local(Arc<Router>),
    /// This node forwards it.
    NextHop(NextHop),
}

/// The role of this node in a contract.
enum Entry {
    End(Arc<Router>),
    Relay(Arc<RelayRouter>),
}

type Entries = BTreeMap<ContractId, Entry>;

/// All virtual routers, by contract; one that joins two contracts is listed under both.
pub(super) struct Routers {
    entries: Mutex<Entries>,
    shares: Arc<StreamShares>,
    reporter: Arc<MeterReporter>,
    stop: CancellationToken,
}

impl Routers {
    pub(super) fn traffic(&self) -> (u64, u64) {
        self.reporter.total()
    }

    pub(super) fn new(reporter: Arc<MeterReporter>, stop: CancellationToken) -> Self {
        let shares = StreamShares::new(transport::Limits::default().tunnels_per_peer);
        Self { entries: Mutex::default(), shares, reporter, stop }
    }

    /// Installs the router of an end. If it exists already with the same keys, peer and limits, it stays with its
    /// streams.
    pub(super) fn install(&self, route: Route) {
        let Route { contract, side, peer, secret, remote_key, streams } = route;
        let keys = Keys { secret: Zeroizing::new(secret), remote: remote_key };
        let mut entries = self.entries.lock();
        let old = match entries.get(&contract) {
            Some(Entry::End(old)) => Some(Arc::clone(old)),
            Some(Entry::Relay(_)) | None => None,
        };
        let same = |old: &&Arc<Router>| {
            old.side == side && old.peer == peer.node && old.keys == keys && old.connections_limit == streams
        };
        if old.as_ref().filter(same).is_some() {
            return;
        }
        let of_peer = entries.values().find_map(|entry| match entry {
            Entry::End(other) if other.peer == peer.node => Some(Arc::clone(&other.module)),
            Entry::End(_) | Entry::Relay(_) => None,
        });
        let stop = self.stop.child_token();
        let router = Router {
            contract,
            side,
            peer: peer.node,
            keys,
            shared: OnceLock::new(),
            connections: Arc::new(Semaphore::new(streams as usize)),
            senders: Arc::new(Semaphore::new(streams.div_ceil(CONNECTIONS_PER_SENDER) as usize)),
            openings: Openings::new(),
            inbound: Arc::new(Semaphore::new(INBOUND)),
            module: of_peer.unwrap_or_else(|| Arc::new(ModuleSlots::of_peer())),
            // The meter counts all traffic of a contract, across changes of its keys.
            meter: old.map_or_else(|| self.meter(contract), |old| Arc::clone(&old.meter)),
            spare: Spare::default(),
            has_requested: AtomicBool::new(false),
            zero_rtt: ZeroRtt::default(),
            is_far: AtomicBool::new(false),
            standby: Arc::new(Semaphore::new(STANDBY)),
            remote: RemoteEnd::new(&stop),
            stop,
            connections_limit: streams,
        };
        clear(&mut entries, contract);
        entries.insert(contract, Entry::End(Arc::new(router)));
    }

    /// Installs a router that joins two contracts. If it exists already, it stays with its streams.
    pub(super) fn join(&self, route: &RelayRoute) {
        let mut entries = self.entries.lock();
        let old = match entries.get(&route.front) {
            Some(Entry::Relay(old)) if old.front() == route.front => Some(Arc::clone(old)),
            Some(Entry::Relay(_) | Entry::End(_)) | None => None,
        };
        if old.as_ref().is_some_and(|old| old.is(route)) {
            return;
        }
        let meter = old.map_or_else(|| self.meter(route.front).at_relay(), |old| Arc::clone(&old.meter));
        let relay = Arc::new(RelayRouter::new(route, &self.shares, meter, self.stop.child_token()));
        for contract in relay.contracts() {
            clear(&mut entries, contract);
        }
        entries.extend(relay.contracts().map(|contract| (contract, Entry::Relay(Arc::clone(&relay)))));
    }

    /// Removes a router and ends its streams; at a relay, either of the two contracts identifies it.
    pub(super) fn remove(&self, contract: ContractId) {
        clear(&mut self.entries.lock(), contract);
    }

    /// Returns the router of a contract if this node is one of its ends.
    pub(super) fn of(&self, contract: &ContractId) -> Option<Arc<Router>> {
        match self.entries.lock().get(contract)? {
            Entry::End(router) => Some(Arc::clone(router)),
            Entry::Relay(_) => None,
        }
    }

    /// Returns where to pass a stream that `peer` has opened for a contract; `None` unless it is the contract's other
    /// party.
    pub(super) fn destination(&self, contract: ContractId, peer: NodeId) -> Option<Destination> {
        match self.entries.lock().get(&contract)? {
            Entry::End(router) if router.peer == peer => Some(Destination::Local(Arc::clone(router))),
            Entry::End(_) => None,
            Entry::Relay(relay) => relay.next_hop(contract, peer).map(Destination::NextHop),
        }
    }

    fn meter(&self, contract: ContractId) -> Arc<Meter> {
        Meter::new(contract, Arc::clone(&self.reporter))
    }
}

/// Cuts the streams of a contract a moment after its end: a response may be on its way.
fn cut(stop: &CancellationToken) {
    let stop = stop.clone();
    tokio::spawn(async move {
        tokio::time::sleep(CUT_GRACE).await;
        stop.cancel();
    });
}

/// Removes a contract's entry, and that of the contract joined with it.
fn clear(entries: &mut Entries, contract: ContractId) {
    match entries.remove(&contract) {
        None => {}
        Some(Entry::End(router)) => cut(&router.stop),
        Some(Entry::Relay(relay)) => {
            cut(&relay.stop);
            for contract in relay.contracts() {
                entries.remove(&contract);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rear_proto::flavour::Party;

    use super::*;

    #[tokio::test]
    async fn senders_of_datagrams_get_a_quarter_of_the_connections_until_their_streams_end() {
        let routers = Routers::new(Arc::default(), CancellationToken::new());
        let contract = ContractId([7; 16]);
        let peer = Party { node: NodeId([1; 32]), addresses: Vec::new() };
        routers.install(Route {
            contract,
            side: Side::Consumer,
            peer,
            secret: [1; 32],
            remote_key: [2; 32],
            streams: 8,
        });
        let router = routers.of(&contract).unwrap();
        let open = |protocol| router.admit(protocol).ok().map(|admission| admission.attach(tokio::io::duplex(1).0));
        let mut senders: Vec<_> = (0..8).filter_map(|_| open(Protocol::Udp)).collect();
        assert_eq!(senders.len(), 2);
        assert!(open(Protocol::Tcp).is_some());
        senders.pop();
        assert!(open(Protocol::Udp).is_some());
    }
}
