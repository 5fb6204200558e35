//! The manager: one router for each live contract, or for the two contracts that a relay joins.
//!
//! A relay resells capacity. Its *front* contract is the one that it has sold, and its *back* contract is the one that
//! it has bought to back that sale.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ClockCorrection, ContractId, NodeId, Ticket, Time, Wake, planted::Bug};
use manager_messages::{Partner, ToContract, ToNetwork, ToVfabric};
use rear_proto::{Action, Code, Refusal, Signer, Trace, fabric::FabricRequestMessage, local::Side, tunnel};

use crate::{
    config::Config,
    messages::{Context, Effect, Input, RelayRoute, Route},
    networks::Networks,
};

/// The virtual routers of a node.
#[derive(Debug)]
pub struct Manager {
    /// The networks of federations. They read the tables of other managers, so the agent passes inputs to them and
    /// wakes them directly, instead of through this manager.
    pub networks: Networks,
    config: Config,
    signer: Signer,
    /// The routers, by contract. A router that joins two contracts is listed under its front contract.
    routers: BTreeMap<ContractId, Router>,
    /// The front contract of each back contract.
    fronts: BTreeMap<ContractId, ContractId>,
    /// The supernodes of suspended partners. The routers of the contracts that they have bought pass nothing.
    ///
    /// There are no exceptions for harmless streams, because a relay can't read the streams that it forwards.
    suspended: BTreeSet<NodeId>,
}

/// A virtual router, with its open streams and its traffic in bytes.
#[derive(Debug)]
struct Router {
    destination: Destination,
    streams: u32,
    /// Bytes towards the provider.
    up: u64,
    /// Bytes towards the borrower.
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
    /// Returns whether this node has sold the router's contract to one of these nodes.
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
                cx.emit(Effect::Remove { contract: route.front });
                cx.emit(Effect::Remove { contract: route.back });
            }
        }
    }
}

/// A virtual router, for tables and the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouterView {
    /// The router's contract; at a relay, the contract that this node sold.
    pub contract: ContractId,
    /// At a relay: the contract under which streams are forwarded.
    pub backed_by: Option<ContractId>,
    /// The next node towards the borrower; `None` if this node is the borrower (shown as `here`).
    pub towards_borrower: Option<NodeId>,
    /// The next node towards the provider; `None` if this node is the provider (shown as `here`).
    pub towards_provider: Option<NodeId>,
    /// Open streams.
    pub streams: u32,
    /// Maximum number of open streams at this node.
    pub max_streams: u32,
    /// Bytes sent towards the provider since the router was deployed.
    pub bytes_up: u64,
    /// Bytes sent towards the borrower since the router was deployed.
    pub bytes_down: u64,
}

/// The channels of the contracts that this node has sold.
pub struct Sales<'a> {
    routers: &'a BTreeMap<ContractId, Router>,
    suspended: &'a BTreeSet<NodeId>,
}

impl Sales<'_> {
    /// Returns this node's secret key for the channel of a contract; `None` if it has ended, or its buyer is suspended.
    pub fn secret(&self, contract: &ContractId) -> Option<[u8; 32]> {
        let destination = &self.routers.get(contract)?.destination;
        let Destination::Local(route) = destination else { return None };
        if route.side != Side::Provider || destination.is_sold_to(self.suspended) {
            return None;
        }
        Some(route.secret)
    }
}

impl Manager {
    /// Returns the networks, together with the table of this manager that they read.
    pub const fn networks_and_sales(&mut self) -> (&mut Networks, Sales<'_>) {
        (&mut self.networks, Sales { routers: &self.routers, suspended: &self.suspended })
    }

    /// Returns the other end's public key for the channel of a contract that ends at this node.
    pub fn remote_key(&self, contract: &ContractId) -> Option<[u8; 32]> {
        Some(self.local_route(contract)?.remote_key)
    }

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
            let (backed_by, towards_borrower, towards_provider) = match destination {
                Destination::Local(Route { side: Side::Consumer, peer, .. }) => (None, None, Some(peer.node)),
                Destination::Local(Route { side: Side::Provider, peer, .. }) => (None, Some(peer.node), None),
                Destination::Forward(RelayRoute { back, buyer, seller, .. }) => {
                    (Some(*back), Some(buyer.node), Some(seller.node))
                }
            };
            RouterView {
                contract: *contract,
                backed_by,
                towards_borrower,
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
        let contract = route.contract;
        // A contract has only one router, so remove any router that joins this contract to another.
        if self.local_route(&contract).is_none() {
            self.remove(cx, contract);
        }

        let action = match route.side {
            Side::Consumer => Action::BuyerRouterDeployed,
            Side::Provider => Action::SellerRouterDeployed,
        };
        self.put(cx, contract, Destination::Local(route), action, trace);
    }

    /// Deploys a router that joins two contracts.
    fn join(&mut self, cx: &mut Context<'_>, route: RelayRoute, trace: Trace) {
        let RelayRoute { front, back, .. } = route;
        // A contract that backs itself would forward its streams in a loop.
        if front == back {
            return;
        }

        // A contract has only one router, so replace any other router under either contract.
        if self.fronts.get(&back) != Some(&front) {
            self.remove(cx, front);
            self.remove(cx, back);
            self.fronts.insert(back, front);
        }
        self.put(cx, front, Destination::Forward(route), Action::SellerRouterDeployed, trace);
    }

    /// Adds or updates a router. The tunnel is only told if the router is new or has changed, for example because a
    /// peer has new addresses.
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

        // The router of a suspended partner stays closed until `follow_suspensions` opens it.
        if !destination.is_sold_to(&self.suspended) {
            destination.open(cx);
        }
    }

    /// Removes the router of a contract. At a relay, this may be either the front or the back contract.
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
            let was_suspended = destination.is_sold_to(&self.suspended);
            let is_suspended = destination.is_sold_to(&suspended);
            match (was_suspended, is_suspended) {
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
            ToNetwork::Closed { .. } if Bug::KeepRouter.is_active() => {}
            ToNetwork::Closed { contract } => self.remove(cx, contract),
            ToNetwork::Partners(partners) => self.follow_suspensions(cx, &partners),
            ToNetwork::Send { id, contract, message, deadline } => {
                if self.local_route(&contract).is_some() {
                    cx.emit(Effect::SendRequest { id, contract, message, deadline });
                } else {
                    cx.emit(Effect::Response { id, response: Err(no_router(contract)) });
                }
            }
            ToNetwork::SendComponent { id, contract, digest } => {
                if self.local_route(&contract).is_some() {
                    cx.emit(Effect::SendComponent { id, contract, digest });
                } else {
                    cx.emit(Effect::Response { id, response: Err(no_router(contract)) });
                }
            }
        }
    }

    /// Passes a request from the remote party of a contract to the Virtual Fabric, or refuses it.
    fn handle_peer_request(
        &self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        contract: ContractId,
        message: Box<FabricRequestMessage>,
        trace: Trace,
    ) {
        let Some(route) = self.local_route(&contract) else {
            cx.emit(Effect::Refuse { ticket, refusal: no_router(contract) });
            return;
        };

        // A suspended partner's request can still arrive, because a stream that was open at the suspension takes a
        // moment to close. Refuse it as a timeout, after which the sender tries again.
        if route.side == Side::Provider && self.suspended.contains(&route.peer.node) {
            let refusal = Refusal::new(Code::Timeout, "the provider has suspended your access");
            cx.emit(Effect::Refuse { ticket, refusal });
            return;
        }

        cx.emit(Effect::Vfabric(ToVfabric::Received { ticket, contract, peer: route.peer.node, message, trace }));
    }

    /// Handles the tunnel's report of the traffic through a contract's router.
    fn handle_traffic(&mut self, cx: &mut Context<'_>, contract: ContractId, up: u64, down: u64, streams: u32) {
        // A router's last report may arrive after its removal.
        let Some(router) = self.routers.get_mut(&contract) else { return };
        let is_first_exchange = router.add_traffic(up, down, streams);

        // At its two ends, a contract becomes active when the peering opens. A relay can't read the channel, so it
        // counts the first traffic in both directions as the activation.
        if is_first_exchange && matches!(router.destination, Destination::Forward(_)) {
            cx.emit(Effect::Contract(ToContract::Activated { contract }));
        }
    }
}

impl Router {
    /// Adds a traffic report. Returns whether traffic has now gone in both directions for the first time.
    fn add_traffic(&mut self, up: u64, down: u64, streams: u32) -> bool {
        let had_two_way_traffic = self.has_two_way_traffic();
        self.up = self.up.saturating_add(up);
        self.down = self.down.saturating_add(down);
        self.streams = streams;
        !had_two_way_traffic && self.has_two_way_traffic()
    }

    const fn has_two_way_traffic(&self) -> bool {
        self.up > 0 && self.down > 0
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
            Input::PeerRequest { ticket, contract, message, trace } => {
                self.handle_peer_request(cx, ticket, contract, message, trace);
            }
            Input::PeerResponse { id, response } => cx.emit(Effect::Response { id, response }),
            Input::Metered { contract, up, down, streams } => self.handle_traffic(cx, contract, up, down, streams),
        }
    }

    fn next_wake(&self) -> Option<Wake> {
        self.networks.next_wake()
    }

    /// Does nothing. Only the networks have timers, and the agent wakes those with [`Networks::wake`].
    fn wake(&mut self, _now: Time, _out: &mut Vec<Effect>) {}

    fn clock_set(&mut self, set: &ClockCorrection, _out: &mut Vec<Effect>) {
        self.networks.clock_set(set);
    }
}
