//! The path to an offer of the domain: directly, or through a supernode.

use crate::common::*;
use discovery::{Config, Effect, Input};
use kernel::{FlavourId, RequestId, Span, Ticket};
use manager_messages::{OfferQuery, OrderRoute, ToDiscovery, ToRear};
use rear_proto::{
    Code, Flavour, Request, Trace,
    flavour::Party,
    local::{PathNews, Realm},
    membership::Role,
    message::{Advertise, FeedOffer},
};

const PROVIDER: u8 = 2;
/// The node that `shown_to_member` asks for.
const READER: u8 = 5;
const SUPERNODE: u8 = 9;

fn address(ip: &str) -> String {
    format!("/ip{}/{ip}/tcp/7401", if ip.contains(':') { 6 } else { 4 })
}

fn tell(world: &mut World, n: u8, news: PathNews) {
    world.handle(Input::Manager(ToDiscovery::Path { node: node(n), news }));
}

// -- at the supernode -------------------------------------------------------------------------------------

/// Lets the provider advertise its offer with these addresses, in a new feed.
fn advertise(world: &mut World, feed: u64, ips: &[&str]) {
    let provider = Party { node: node(PROVIDER), addresses: ips.iter().map(|ip| address(ip)).collect() };
    let offers = vec![FeedOffer::Direct(Box::new(Flavour { provider, ..at_epoch(offer(PROVIDER, 2, 4, 8), feed) }))];
    let message = Advertise { feed, number: 0, offers, more: false };
    let request = Box::new(Request::Advertise(message));
    let from = node(PROVIDER);
    world.handle(Input::PeerRequest { ticket: Ticket(feed), from, caller: MEMBER, request, trace: Trace::None });
}

/// Returns a supernode to which the reader and the provider are connected from these addresses.
fn connected(reader: &str, provider: &str, named: &[&str]) -> World {
    let mut world = supernode(Config::default());
    for (n, ip) in [(READER, reader), (PROVIDER, provider)] {
        tell(&mut world, n, PathNews::Connected { from: address(ip) });
        world.up(n);
    }
    advertise(&mut world, 1, named);
    world
}

fn shown_seller(world: &mut World, query: u8) -> u8 {
    number(&world.shown_to_member(query, "cpu>=1")[0].provider.node)
}

/// Lets the time pass, and returns the addresses of the tests that begin.
fn tests(world: &mut World, span: Span) -> Vec<Vec<String>> {
    let test = |effect| if let Effect::TestAddresses(party) = effect { Some(party.addresses) } else { None };
    world.pass(span).into_iter().filter_map(test).collect()
}

#[test]
fn a_supernode_sells_the_offers_of_providers_whose_addresses_lead_nowhere_from_the_reader() {
    let home = &["127.0.0.1", "192.168.1.12"][..];
    for (case, reader, provider, named, seller) in [
        ("two homes", "198.51.100.1", "198.51.100.2", home, ME),
        ("one home", "198.51.100.2", "198.51.100.2", home, PROVIDER),
        ("one home with IPv6", "2001:db8::1", "2001:db8::2", home, PROVIDER),
        ("two homes with IPv6", "2001:db8:1::1", "2001:db8::2", home, ME),
        ("all in one office", "192.168.1.11", "192.168.1.12", home, PROVIDER),
        ("the supernode in the provider's office", "198.51.100.1", "192.168.1.12", home, ME),
        ("the supernode in the reader's office", "192.168.1.11", "198.51.100.2", home, ME),
        ("a public provider", "198.51.100.1", "198.51.100.2", &["198.51.100.2"], PROVIDER),
        ("one machine", "127.0.0.1", "::1", &["127.0.0.1"], PROVIDER),
        ("a provider on the supernode's loopback", "192.168.1.11", "127.0.0.1", &["127.0.0.1"], ME),
    ] {
        assert_eq!(shown_seller(&mut connected(reader, provider, named), 1), seller, "{case}");
    }
}

#[test]
fn a_public_address_counts_until_its_test_fails_and_again_when_a_later_one_passes() {
    let public = vec![address("198.51.100.2")];
    let mut world = connected("198.51.100.1", "198.51.100.2", &["192.168.1.12", "198.51.100.2"]);
    assert_eq!(tests(&mut world, Span::secs(1)), std::slice::from_ref(&public), "no private address is dialled");
    assert_eq!(shown_seller(&mut world, 1), PROVIDER);
    tell(&mut world, PROVIDER, PathNews::Tested { failed: public.clone() });
    assert_eq!(shown_seller(&mut world, 2), ME);
    assert!(tests(&mut world, Span::secs(599)).is_empty());
    assert_eq!(tests(&mut world, Span::secs(1)), [public]);
    tell(&mut world, PROVIDER, PathNews::Tested { failed: Vec::new() });
    advertise(&mut world, 3, &["192.168.1.12", "198.51.100.2"]);
    assert_eq!(shown_seller(&mut world, 3), PROVIDER);
}

#[test]
fn a_provider_that_keeps_naming_other_addresses_gets_one_test_at_a_time() {
    let mut world = connected("198.51.100.1", "198.51.100.2", &["198.51.100.2"]);
    assert_eq!(tests(&mut world, Span::secs(1)).len(), 1);
    tell(&mut world, PROVIDER, PathNews::Disconnected);
    tell(&mut world, PROVIDER, PathNews::Connected { from: address("198.51.100.3") });
    advertise(&mut world, 2, &["198.51.100.3"]);
    assert!(tests(&mut world, Span::secs(1)).is_empty());
    tell(&mut world, PROVIDER, PathNews::Tested { failed: Vec::new() });
    advertise(&mut world, 3, &["0.0.0.0", "224.0.0.1", "198.51.100.4"]);
    assert!(tests(&mut world, Span::secs(9)).is_empty());
    assert_eq!(tests(&mut world, Span::secs(1)), [[address("198.51.100.4")]]);
}

#[test]
fn a_supernode_passes_on_orders_of_members_while_it_reaches_the_provider() {
    let mut world = connected("198.51.100.1", "198.51.100.2", &["198.51.100.2"]);
    let Ok(OrderRoute::Onward(next)) = world.resolve(FlavourId([2; 16]), MEMBER) else { panic!("not passed on") };
    assert_eq!(number(&next.seller.node), PROVIDER);
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(PROVIDER) }));
    assert_eq!(world.resolve(FlavourId([2; 16]), MEMBER).unwrap_err().code(), Code::NotFound);
}

// -- at the borrower --------------------------------------------------------------------------------------

/// Returns a node that has got the provider's offer from its supernode, with this seller.
fn borrower(seller: u8) -> World {
    let mut world = world();
    world.up_as(SUPERNODE, Role::Supernode, Realm::Own);
    world.receive_offers(SUPERNODE, vec![Flavour { provider: party(seller), ..offer(PROVIDER, 2, 4, 8) }]);
    world
}

fn sellers(world: &mut World) -> Vec<u8> {
    let pick = OfferQuery::Matching(selector("cpu>=1"));
    let max_age = Span::secs(3600);
    match &world.handle(Input::Manager(ToDiscovery::Find { request: RequestId(1), pick, k: 8, max_age }))[..] {
        [Effect::Rear(ToRear::Found { candidates, .. })] => {
            candidates.iter().map(|candidate| number(&candidate.flavour.provider.node)).collect()
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_borrower_prefers_the_supernode_after_a_failure_until_the_provider_connects() {
    let mut world = borrower(PROVIDER);
    assert_eq!(sellers(&mut world), [PROVIDER, SUPERNODE]);
    tell(&mut world, PROVIDER, PathNews::Unreachable);
    assert_eq!(sellers(&mut world), [SUPERNODE, PROVIDER]);
    world.up(PROVIDER);
    assert_eq!(sellers(&mut world), [PROVIDER, SUPERNODE]);
}

#[test]
fn a_failure_is_forgotten_after_ten_minutes() {
    let mut world = borrower(PROVIDER);
    tell(&mut world, PROVIDER, PathNews::Unreachable);
    world.pass(Span::secs(600));
    world.receive_offers(SUPERNODE, vec![offer(PROVIDER, 2, 4, 8)]);
    assert_eq!(sellers(&mut world), [PROVIDER, SUPERNODE]);
}

#[test]
fn a_borrower_prefers_a_provider_that_is_connected_without_nat_to_the_supernode() {
    for (from, expected) in [("198.51.100.2", &[SUPERNODE][..]), ("127.0.0.1", &[PROVIDER, SUPERNODE])] {
        let mut world = borrower(SUPERNODE);
        assert_eq!(sellers(&mut world), [SUPERNODE]);
        tell(&mut world, PROVIDER, PathNews::Connected { from: address(from) });
        world.up(PROVIDER);
        assert_eq!(sellers(&mut world), expected, "{from}");
        world.add_advertised(offer(PROVIDER, 2, 4, 8));
        assert_eq!(sellers(&mut world), [PROVIDER, SUPERNODE], "each path once");
    }
}

#[test]
fn a_borrower_takes_a_hole_for_an_offer_that_it_knows_from_the_supernode() {
    let mut world = borrower(SUPERNODE);
    let connected = PathNews::Connected { from: address("198.51.100.2") };
    tell(&mut world, PROVIDER, connected.clone());
    tell(&mut world, PROVIDER, PathNews::Punched);
    world.up(PROVIDER);
    assert_eq!(sellers(&mut world), [PROVIDER, SUPERNODE]);
    tell(&mut world, PROVIDER, PathNews::Disconnected);
    tell(&mut world, PROVIDER, connected);
    assert_eq!(sellers(&mut world), [SUPERNODE], "the next connection is no hole");
}

#[test]
fn a_disconnected_provider_counts_again_when_the_supernode_reports_it() {
    let mut world = borrower(PROVIDER);
    world.up(PROVIDER);
    world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(PROVIDER) }));
    assert!(sellers(&mut world).is_empty());
    world.pass(Span::secs(1));
    world.receive_offers(SUPERNODE, vec![offer(PROVIDER, 2, 4, 8)]);
    assert_eq!(sellers(&mut world), [PROVIDER, SUPERNODE]);
}

#[test]
fn a_supernode_uses_the_offers_of_connected_members_for_their_whole_lifetime() {
    let mut world = connected("192.168.1.11", "192.168.1.12", &["192.168.1.12"]);
    world.pass(Span::secs(45));
    assert_eq!(world.find_fresh("cpu>=1", 8, Span::secs(30)), [2]);
}
