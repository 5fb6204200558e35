//! The manager: one router for each live contract, or for the two contracts that a relay joins.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{
    ClockCorrection, ContractId, NodeId, Time, Wake,
    planted::{self, Bug},
};
use manager_messages::{Partner, ToContract, ToNetwork, ToVfabric};
use rear_proto::{Action, Code, Refusal, Signer, Trace, local::Side, tunnel};

use crate::{
    config::Config,
    messages::{Context, Effect, Input, RelayRoute, Route},
    networks::Networks,
};

/// The virtual routers of a node.
#[derive(Debug)]
pub struct Manager {
    /// They read the tables of other managers, so the agent passes inputs to them and wakes them directly.
    pub networks: Networks,
    config: Config,
    signer: Signer,
    /// By contract; a router that joins two contracts is listed under its front contract, the one that this node sold.
    routers: BTreeMap<ContractId, Router>,
    /// The front contract of each back contract.
    fronts: BTreeMap<ContractId, ContractId>,
    /// The supernodes of suspended partners. The routers of the contracts that they have bought pass nothing.
    ///
    /// A relay can't read the streams that it forwards, so it can't let harmless ones through.
    suspended: BTreeSet<NodeId>,
}

/// A virtual router, with its open streams and its traffic in bytes.
#[derive(Debug)]
struct Router {
    destination: Destination,
    streams: u32,
    up: u64,
    down: u64,
}

/// Where a router sends streams.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Destination {
    /// To this node, which is an end of the contract.
    Local(Route),
    /// To the next node, under another contract.
    Forward(RelayRoute),
}

impl Destination {
    fn is_sold_to(&self, nodes: &BTreeSet<NodeId>) -> bool {
        match self {
            Self::Local(route) => route.side == Side::Provider && nodes.contains(&route.peer.node),
            Self::Forward(route) => nodes.contains(&route.buyer.node),
        }
    }

    /// Lets the tunnel admit the router's streams.
    fn open(&self, cx: &mut Context<'_>) {
        match self {
            Self::Local(route) => cx.emit(Effect::Install(route.clone())),
            Self::Forward(route) => cx.emit(Effect::Join(route.clone())),
        }
    }

    /// Makes the tunnel end the router's streams, and refuse new ones.
    fn close(&self, cx: &mut Context<'_>) {
        match self {
            Self::Local(route) => cx.emit(Effect::Remove { contract: route.contract }),
            Self::Forward(route) => {
                cx.emit_all([Effect::Remove { contract: route.front }, Effect::Remove { contract: route.back }]);
            }
        }
    }
}

/// A virtual router, for tables and the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouterView {
    /// Its contract; at a relay the one that this node sold.
    pub contract: ContractId,
    /// At a relay: the contract under which streams are forwarded.
    pub backed_by: Option<ContractId>,
    /// The next node towards the consumer; `None` if this node is the consumer (shown as `here`).
    pub towards_consumer: Option<NodeId>,
    /// The next node towards the provider; `None` if this node is the provider (shown as `here`).
    pub towards_provider: Option<NodeId>,
    /// Open streams.
    pub streams: u32,
    /// Maximum number of open streams at this node.
    pub max_streams: u32,
    /// Bytes sent towards the provider since the router was deployed.
    pub bytes_up: u64,
    /// Bytes sent towards the consumer since the router was deployed.
    pub bytes_down: u64,
}

impl Manager {
    /// Creates a manager without routers. `signer` has the node's key, from which each router's secret is derived.
    pub fn new(config: Config, signer: Signer) -> Self {
        Self {
            networks: Networks::new(signer.clone()),
            config,
            signer,
            routers: BTreeMap::new(),
            fronts: BTreeMap::new(),
            suspended: BTreeSet::new(),
        }
    }

    /// Returns the virtual routers, by contract.
    pub fn routers(&self) -> impl Iterator<Item = RouterView> {
        self.routers.iter().map(|(contract, Router { destination, streams, up, down })| {
            let (backed_by, towards_consumer, towards_provider) = match destination {
                Destination::Local(Route { side: Side::Consumer, peer, .. }) => (None, None, Some(peer.node)),
                Destination::Local(Route { side: Side::Provider, peer, .. }) => (None, Some(peer.node), None),
                Destination::Forward(RelayRoute { back, buyer, seller, .. }) => {
                    (Some(*back), Some(buyer.node), Some(seller.node))
                }
            };
            RouterView {
                contract: *contract,
                backed_by,
                towards_consumer,
                towards_provider,
                streams: *streams,
                max_streams: self.config.streams_per_contract,
                bytes_up: *up,
                bytes_down: *down,
            }
        })
    }

    /// Deploys a router for a contract that ends at this node.
    fn deploy(&mut self, cx: &mut Context<'_>, route: Route, trace: Trace) {
        let (contract, side) = (route.contract, route.side);
        if self.local_route(&contract).is_none() {
            self.remove(cx, contract);
        }
        let action = match side {
            Side::Consumer => Action::BuyerRouterDeployed,
            Side::Provider => Action::SellerRouterDeployed,
        };
        self.put(cx, contract, Destination::Local(route), action, trace);
    }

    /// Deploys a router that joins two contracts.
    fn join(&mut self, cx: &mut Context<'_>, route: RelayRoute, trace: Trace) {
        let (front, back) = (route.front, route.back);
        // A contract that backs itself would forward its streams in a loop.
        if front == back {
            return;
        }
        // A contract has only one router: an existing one under either contract is replaced.
        if self.fronts.get(&back) != Some(&front) {
            self.remove(cx, front);
            self.remove(cx, back);
            self.fronts.insert(back, front);
        }
        self.put(cx, front, Destination::Forward(route), Action::SellerRouterDeployed, trace);
    }

    /// Adds or updates a router. The tunnel is only told if the router is new or has changed, for example if a peer has new
    /// addresses.
    fn put(
        &mut self,
        cx: &mut Context<'_>,
        contract: ContractId,
        destination: Destination,
        action: Action,
        trace: Trace,
    ) {
        match self.routers.get_mut(&contract) {
            Some(router) if router.destination == destination => return,
            Some(router) => router.destination = destination.clone(),
            None => {
                self.routers.insert(contract, Router { destination: destination.clone(), streams: 0, up: 0, down: 0 });
                cx.emit(Effect::StepDone(trace, action));
            }
        }
        if !destination.is_sold_to(&self.suspended) {
            destination.open(cx);
        }
    }

    /// Removes the router of a contract; at a relay, of either of its two contracts.
    fn remove(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let front = self.fronts.get(&contract).copied().unwrap_or(contract);
        let Some(router) = self.routers.remove(&front) else { return };
        if let Destination::Forward(route) = &router.destination {
            self.fronts.remove(&route.back);
        }
        router.destination.close(cx);
    }

    /// Closes the routers of partners that have been suspended, and opens those of partners that have been resumed.
    fn follow_suspensions(&mut self, cx: &mut Context<'_>, partners: &[Partner]) {
        let mut suspended = BTreeSet::new();
        for partner in partners.iter().filter(|partner| partner.is_suspended) {
            suspended.extend(&partner.supernodes);
        }
        for Router { destination, .. } in self.routers.values() {
            match (destination.is_sold_to(&self.suspended), destination.is_sold_to(&suspended)) {
                (false, true) => destination.close(cx),
                (true, false) => destination.open(cx),
                (false, false) | (true, true) => {}
            }
        }
        self.suspended = suspended;
    }

    /// Returns the route of a contract that ends at this node; `None` at a relay, which neither sends nor handles
    /// messages in the channel.
    fn local_route(&self, contract: &ContractId) -> Option<&Route> {
        match &self.routers.get(contract)?.destination {
            Destination::Local(route) => Some(route),
            Destination::Forward(_) => None,
        }
    }

    /// Handles a message from another manager of this node.
    fn handle_message(&mut self, cx: &mut Context<'_>, message: ToNetwork) {
        let streams = self.config.streams_per_contract;
        match message {
            ToNetwork::Deploy { contract, side, peer, key, remote_key, trace } => {
                let secret = tunnel::secret(&self.signer, &key);
                self.deploy(cx, Route { contract, side, peer, secret, remote_key, streams }, trace);
            }
            ToNetwork::Join { front, buyer, back, seller, trace } => {
                self.join(cx, RelayRoute { front, buyer, back, seller, streams }, trace);
            }
            ToNetwork::Closed { .. } if planted::is(Bug::KeepRouter) => {}
            ToNetwork::Closed { contract } => self.remove(cx, contract),
            ToNetwork::Partners(partners) => self.follow_suspensions(cx, &partners),
            ToNetwork::Send { id, contract, message, deadline } => cx.emit(match self.local_route(&contract) {
                Some(_) => Effect::SendRequest { id, contract, message, deadline },
                None => Effect::Response { id, response: Err(no_router(contract)) },
            }),
            ToNetwork::SendComponent { id, contract, digest } => cx.emit(match self.local_route(&contract) {
                Some(_) => Effect::SendComponent { id, contract, digest },
                None => Effect::Response { id, response: Err(no_router(contract)) },
            }),
        }
    }
}

impl Router {
    /// Adds a traffic report. Returns whether traffic has now gone in both directions for the first time.
    fn add_traffic(&mut self, up: u64, down: u64, streams: u32) -> bool {
        let before = self.up > 0 && self.down > 0;
        self.up = self.up.saturating_add(up);
        self.down = self.down.saturating_add(down);
        self.streams = streams;
        !before && self.up > 0 && self.down > 0
    }
}

/// The refusal for a contract without a router.
fn no_router(contract: ContractId) -> Refusal {
    Refusal::new(
        Code::Closed,
        format!("contract {contract} has no tunnel on this node: the contract has ended or never existed"),
    )
}

impl kernel::Manager for Manager {
    type Input = Input;
    type Effect = Effect;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        match input {
            Input::Manager(message) => self.handle_message(cx, message),
            Input::PeerRequest { ticket, contract, message, trace } => cx.emit(match self.local_route(&contract) {
                // A stream that was open at the suspension stays open for another moment. The sender tries again after a timeout.
                Some(route) if route.side == Side::Provider && self.suspended.contains(&route.peer.node) => {
                    Effect::Refuse {
                        ticket,
                        refusal: Refusal::new(Code::Timeout, "the provider has suspended your access"),
                    }
                }
                Some(route) => {
                    Effect::Vfabric(ToVfabric::Received { ticket, contract, peer: route.peer.node, message, trace })
                }
                None => Effect::Refuse { ticket, refusal: no_router(contract) },
            }),
            Input::PeerResponse { id, response } => cx.emit(Effect::Response { id, response }),
            Input::Metered { contract, up, down, streams } => {
                // A router's last report may arrive after its removal.
                if let Some(router) = self.routers.get_mut(&contract)
                    && router.add_traffic(up, down, streams)
                    && matches!(router.destination, Destination::Forward(_))
                {
                    cx.emit(Effect::Contract(ToContract::Activated { contract }));
                }
            }
        }
    }

    fn next_wake(&self) -> Option<Wake> {
        self.networks.next_wake()
    }

    fn wake(&mut self, _now: Time, _out: &mut Vec<Effect>) {}

    fn clock_set(&mut self, set: &ClockCorrection, _out: &mut Vec<Effect>) {
        self.networks.clock_set(set);
    }
}
