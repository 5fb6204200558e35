//! Tests of the Network Manager through its inputs and effects.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ContractId, Digest, DomainKey, Key, Manager as _, NodeId, Span, Ticket, Time};
use manager_messages::{Partner, ToContract, ToNetwork, ToVfabric};
use network::{
    Config, Effect, Input, Manager, RouterView,
    messages::{RelayRoute, Route},
};
use proptest::prelude::*;
use rear_proto::{
    Action, Code, Refusal, Signer, Trace,
    fabric::{FabricRequest, FabricRequestMessage, FabricResponse, FabricResponseMessage},
    flavour::{Domain, Party},
    local::Side,
    tunnel,
};

const CONTRACT: ContractId = ContractId([1; 16]);
const OTHER: ContractId = ContractId([2; 16]);
const PEER: NodeId = NodeId([9; 32]);
const KEY: Key = Key([5; 16]);

fn signer() -> Signer {
    Signer::from_secret(&[7; 32])
}

fn deploy(contract: ContractId, side: Side, addresses: &[&str]) -> Input {
    let peer = Party { node: PEER, addresses: addresses.iter().map(|&text| text.to_owned()).collect() };
    Input::Manager(ToNetwork::Deploy { contract, side, peer, key: KEY, remote_key: [3; 32], trace: Trace::Own(1) })
}

fn message() -> Box<FabricRequestMessage> {
    Box::new(FabricRequestMessage { request: FabricRequest::Close, tell: false, version: None })
}

fn response() -> FabricResponseMessage {
    FabricResponseMessage { answer: FabricResponse::Done, steps: Vec::new(), version: None }
}

/// A short text for each effect, enough to tell them apart.
fn describe(effect: &Effect) -> String {
    match effect {
        Effect::Install(Route { peer, .. }) => format!("install {}", peer.addresses.join(",")),
        Effect::Join(RelayRoute { buyer, seller, .. }) => {
            format!("join {} {}", buyer.addresses.join(","), seller.addresses.join(","))
        }
        Effect::Contract(ToContract::Activated { contract }) => format!("activated {}", contract.0[0]),
        Effect::Remove { contract } => format!("remove {}", contract.0[0]),
        Effect::SendRequest { id, .. } => format!("send request {id}"),
        Effect::SendComponent { id, .. } => format!("send component {id}"),
        Effect::Vfabric(ToVfabric::Received { ticket, peer, .. }) => {
            format!("received {} from {}", ticket.0, peer.short())
        }
        Effect::Response { id, response: Ok(_) } => format!("answered {id}"),
        Effect::Response { id, response: Err(refusal) } => format!("answered {id} {}", refusal.code()),
        Effect::Refuse { ticket, refusal } => format!("refuse {} {}", ticket.0, refusal.code()),
        Effect::StepDone(Trace::Own(1), action) => format!("{action:?}"),
        Effect::StepDone(trace, action) => format!("{action:?} in {trace:?}"),
        other => panic!("message for another manager: {other:?}"),
    }
}

fn check(story: &[(Input, &[&str])]) -> Manager {
    let mut manager = Manager::new(Config::default(), signer());
    for (input, expected) in story {
        let mut out = Vec::new();
        manager.handle(Time(0), input.clone(), &mut out);
        assert_eq!(out.iter().map(describe).collect::<Vec<_>>(), *expected, "after {input:?}");
    }
    manager
}

fn send(id: u64, contract: ContractId) -> Input {
    Input::Manager(ToNetwork::Send { id, contract, message: message(), deadline: Span::secs(1) })
}

fn send_component(id: u64, contract: ContractId) -> Input {
    Input::Manager(ToNetwork::SendComponent { id, contract, digest: Digest([0; 32]) })
}

fn peer_request(ticket: u64, contract: ContractId) -> Input {
    Input::PeerRequest { ticket: Ticket(ticket), contract, message: message(), trace: Trace::Served(ticket) }
}

#[test]
fn each_side_reports_its_step_once() {
    check(&[
        (deploy(CONTRACT, Side::Consumer, &[]), &["BuyerRouterDeployed", "install "]),
        (deploy(CONTRACT, Side::Consumer, &[]), &[]),
    ]);
    check(&[
        (deploy(CONTRACT, Side::Provider, &[]), &["SellerRouterDeployed", "install "]),
        (deploy(CONTRACT, Side::Provider, &[]), &[]),
    ]);
}

#[test]
fn new_peer_addresses_update_tunnel_without_new_step() {
    check(&[
        (deploy(CONTRACT, Side::Consumer, &["a"]), &["BuyerRouterDeployed", "install a"]),
        (deploy(CONTRACT, Side::Consumer, &["b"]), &["install b"]),
    ]);
}

#[test]
fn the_route_has_the_secret_that_the_order_endorses() {
    let mut manager = Manager::new(Config::default(), signer());
    let mut out = Vec::new();
    manager.handle(Time(0), deploy(CONTRACT, Side::Consumer, &[]), &mut out);
    let [Effect::StepDone(_, Action::BuyerRouterDeployed), Effect::Install(route)] = &out[..] else {
        panic!("{out:?}")
    };
    assert_eq!(route.secret, tunnel::secret(&signer(), &KEY));
    assert!(!format!("{route:?}").contains("secret"), "a secret must not be printed: {route:?}");
}

#[test]
fn router_is_required_for_messages() {
    check(&[
        (send(1, CONTRACT), &["answered 1 Closed"]),
        (send_component(2, CONTRACT), &["answered 2 Closed"]),
        (peer_request(3, CONTRACT), &["refuse 3 Closed"]),
        (Input::Manager(ToNetwork::Closed { contract: CONTRACT }), &[]),
        (deploy(CONTRACT, Side::Consumer, &[]), &["BuyerRouterDeployed", "install "]),
        (send(4, CONTRACT), &["send request 4"]),
        (send_component(5, CONTRACT), &["send component 5"]),
        (peer_request(6, CONTRACT), &[&format!("received 6 from {}", PEER.short())]),
        (send(7, OTHER), &["answered 7 Closed"]),
        (peer_request(8, OTHER), &["refuse 8 Closed"]),
        (Input::Manager(ToNetwork::Closed { contract: CONTRACT }), &["remove 1"]),
        (Input::Manager(ToNetwork::Closed { contract: CONTRACT }), &[]),
        (send(9, CONTRACT), &["answered 9 Closed"]),
    ]);
}

#[test]
fn responses_pass_without_router() {
    let silence = Err(Refusal::from(Code::Timeout));
    check(&[
        (Input::PeerResponse { id: 1, response: Ok(response()) }, &["answered 1"]),
        (Input::PeerResponse { id: 2, response: silence }, &["answered 2 Timeout"]),
    ]);
}

#[test]
fn view_shows_neighbours_and_traffic() {
    let metered = |contract, up, down| Input::Metered { contract, up, down, streams: 2 };
    let manager = check(&[
        (deploy(CONTRACT, Side::Consumer, &[]), &["BuyerRouterDeployed", "install "]),
        (deploy(OTHER, Side::Provider, &[]), &["SellerRouterDeployed", "install "]),
        (metered(CONTRACT, 10, 20), &[]),
        (metered(CONTRACT, 1, u64::MAX), &[]),
        (metered(ContractId([3; 16]), 1, 1), &[]),
    ]);
    let row = |contract, towards_borrower, towards_provider, streams, bytes_up, bytes_down| RouterView {
        contract,
        backed_by: None,
        towards_borrower,
        towards_provider,
        streams,
        max_streams: 1024,
        bytes_up,
        bytes_down,
    };
    assert_eq!(
        manager.routers().collect::<Vec<_>>(),
        [row(CONTRACT, None, Some(PEER), 2, 11, u64::MAX), row(OTHER, Some(PEER), None, 0, 0, 0)]
    );
}

const SELLER: NodeId = NodeId([8; 32]);
const THIRD: ContractId = ContractId([3; 16]);

fn join(front: ContractId, back: ContractId, addresses: [&str; 2]) -> Input {
    let party = |node, address: &str| Party { node, addresses: vec![address.to_owned()] };
    let [buyer, seller] = addresses;
    Input::Manager(ToNetwork::Join {
        front,
        buyer: party(PEER, buyer),
        back,
        seller: party(SELLER, seller),
        trace: Trace::Own(1),
    })
}

fn metered(contract: ContractId, up: u64, down: u64) -> Input {
    Input::Metered { contract, up, down, streams: 1 }
}

fn closed(contract: ContractId) -> Input {
    Input::Manager(ToNetwork::Closed { contract })
}

#[test]
fn relay_deploys_one_router_for_two_contracts() {
    let manager = check(&[
        (join(CONTRACT, OTHER, ["a", "b"]), &["SellerRouterDeployed", "join a b"]),
        (join(CONTRACT, OTHER, ["a", "b"]), &[]),
        (join(CONTRACT, OTHER, ["a", "c"]), &["join a c"]),
        (join(CONTRACT, OTHER, ["d", "c"]), &["join d c"]),
        (Input::Metered { contract: CONTRACT, up: 10, down: 0, streams: 2 }, &[]),
    ]);
    let row = RouterView {
        contract: CONTRACT,
        backed_by: Some(OTHER),
        towards_borrower: Some(PEER),
        towards_provider: Some(SELLER),
        streams: 2,
        max_streams: 1024,
        bytes_up: 10,
        bytes_down: 0,
    };
    assert_eq!(manager.routers().collect::<Vec<_>>(), [row]);
}

#[test]
fn relay_router_ends_with_either_contract() {
    for first in [CONTRACT, OTHER] {
        let manager = check(&[
            (join(CONTRACT, OTHER, ["a", "b"]), &["SellerRouterDeployed", "join a b"]),
            (closed(first), &["remove 1", "remove 2"]),
            (closed(CONTRACT), &[]),
            (closed(OTHER), &[]),
            (join(CONTRACT, OTHER, ["a", "b"]), &["SellerRouterDeployed", "join a b"]),
        ]);
        assert_eq!(manager.routers().count(), 1);
    }
}

fn partner(is_suspended: bool) -> Input {
    let partner = Partner {
        domain: Domain { key: DomainKey([4; 32]), name: "alpha".to_owned() },
        name: "alpha".to_owned(),
        on: !is_suspended,
        is_suspended,
        is_of_pool: false,
        loan: None,
        supernodes: vec![PEER],
    };
    Input::Manager(ToNetwork::Partners([partner].into()))
}

#[test]
fn suspended_partner_reaches_nothing_that_it_bought() {
    check(&[
        (deploy(THIRD, Side::Provider, &["c"]), &["SellerRouterDeployed", "install c"]),
        (join(CONTRACT, OTHER, ["a", "b"]), &["SellerRouterDeployed", "join a b"]),
        (partner(true), &["remove 1", "remove 2", "remove 3"]),
        (partner(true), &[]),
        (peer_request(1, THIRD), &["refuse 1 Timeout"]),
        // New addresses don't open the router again.
        (deploy(THIRD, Side::Provider, &["d"]), &[]),
        (partner(false), &["join a b", "install d"]),
    ]);
}

#[test]
fn what_we_bought_from_a_suspended_partner_stays_reachable() {
    check(&[(deploy(CONTRACT, Side::Consumer, &["a"]), &["BuyerRouterDeployed", "install a"]), (partner(true), &[])]);
}

#[test]
fn relay_refuses_channel_messages() {
    check(&[
        (join(CONTRACT, OTHER, ["a", "b"]), &["SellerRouterDeployed", "join a b"]),
        (send(1, CONTRACT), &["answered 1 Closed"]),
        (send(2, OTHER), &["answered 2 Closed"]),
        (send_component(3, CONTRACT), &["answered 3 Closed"]),
        (send_component(4, OTHER), &["answered 4 Closed"]),
        (peer_request(5, CONTRACT), &["refuse 5 Closed"]),
        (peer_request(6, OTHER), &["refuse 6 Closed"]),
    ]);
}

#[test]
fn first_two_way_traffic_is_reported_once() {
    let joined: (Input, &[&str]) = (join(CONTRACT, OTHER, ["a", "b"]), &["SellerRouterDeployed", "join a b"]);
    check(&[
        joined.clone(),
        (metered(CONTRACT, 0, 0), &[]),
        (metered(CONTRACT, 70, 0), &[]),
        (metered(CONTRACT, 70, 0), &[]),
        (metered(OTHER, 0, 48), &[]),
        // The response may be in a later report than the request.
        (metered(CONTRACT, 0, 48), &["activated 1"]),
        (metered(CONTRACT, 5, 5), &[]),
        (join(CONTRACT, OTHER, ["c", "d"]), &["join c d"]),
        (metered(CONTRACT, u64::MAX, u64::MAX), &[]),
        (closed(OTHER), &["remove 1", "remove 2"]),
        (metered(CONTRACT, 5, 5), &[]),
        joined,
        (metered(CONTRACT, 5, 5), &["activated 1"]),
    ]);
    // The router at an end of the contract does not report this: the node there notices the traffic itself.
    check(&[
        (deploy(CONTRACT, Side::Provider, &[]), &["SellerRouterDeployed", "install "]),
        (metered(CONTRACT, 5, 5), &[]),
    ]);
}

#[test]
fn a_contract_has_one_router() {
    check(&[
        (join(CONTRACT, CONTRACT, ["a", "b"]), &[]),
        (join(CONTRACT, OTHER, ["a", "b"]), &["SellerRouterDeployed", "join a b"]),
        (deploy(OTHER, Side::Consumer, &[]), &["remove 1", "remove 2", "BuyerRouterDeployed", "install "]),
        (join(CONTRACT, OTHER, ["a", "b"]), &["remove 2", "SellerRouterDeployed", "join a b"]),
        (join(THIRD, OTHER, ["a", "b"]), &["remove 1", "remove 2", "SellerRouterDeployed", "join a b"]),
        (join(OTHER, CONTRACT, ["a", "b"]), &["remove 3", "remove 2", "SellerRouterDeployed", "join a b"]),
        (join(CONTRACT, OTHER, ["a", "b"]), &["remove 2", "remove 1", "SellerRouterDeployed", "join a b"]),
        (closed(THIRD), &[]),
    ]);
}

proptest! {
    /// The tunnel admits exactly the contracts that have a router, after any inputs, in any order, with repetitions.
    #[test]
    fn tunnel_and_router_table_agree(steps in prop::collection::vec((0u8..7, 0u8..4, 0u8..4), 0..60)) {
        let mut manager = Manager::new(Config::default(), signer());
        let mut admitted = BTreeSet::new();
        let mut joined = BTreeMap::new();
        for (what, which, other) in steps {
            let contract = ContractId([which; 16]);
            let input = match what {
                0 | 1 => deploy(contract, Side::Provider, &[]),
                2 => Input::Manager(ToNetwork::Closed { contract }),
                3 => send(1, contract),
                4 => join(contract, ContractId([other; 16]), ["a", "b"]),
                5 => metered(contract, 1, 1),
                _ => peer_request(1, contract),
            };
            let mut out = Vec::new();
            manager.handle(Time(0), input, &mut out);
            for effect in out {
                match effect {
                    Effect::Install(route) => { admitted.insert(route.contract); }
                    Effect::Join(RelayRoute { front, back, .. }) => { joined.insert(front, back); joined.insert(back, front); }
                    Effect::Remove { contract } => {
                        prop_assert!(admitted.remove(&contract) ^ joined.remove(&contract).is_some());
                    }
                    Effect::Contract(ToContract::Activated { contract }) => prop_assert!(joined.contains_key(&contract)),
                    Effect::SendRequest { contract, .. } | Effect::Vfabric(ToVfabric::Received { contract, .. }) => {
                        prop_assert!(admitted.contains(&contract));
                    }
                    Effect::Response { .. } | Effect::Refuse { .. } => prop_assert!(!admitted.contains(&contract)),
                    Effect::SendComponent { .. } | Effect::StepDone(..) => {}
                    other => panic!("message for another manager: {other:?}"),
                }
            }
            let mut ends = BTreeSet::new();
            let mut relays = BTreeMap::new();
            for RouterView { contract, backed_by, .. } in manager.routers() {
                match backed_by {
                    None => { ends.insert(contract); }
                    Some(back) => { relays.insert(contract, back); relays.insert(back, contract); }
                }
            }
            prop_assert_eq!(&ends, &admitted);
            prop_assert_eq!(&relays, &joined);
        }
    }
}
