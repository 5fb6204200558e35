//! Tests of publishing at a catalogue: its responses to each domain, and the offers that readers accept.
#![allow(clippy::indexing_slicing)]

use crate::net::{self, Delivery, Net, domain, everything, list, offer};
use discovery::{Config, Input, config::Expose};
use kernel::Span;
use manager_messages::ToDiscovery;
use proptest::prelude::*;
use rear_proto::{Flavour, Request, Response, membership::Role, message::PublishedFlavours, published::Published};

const SECOND: Span = Span::secs(1);
/// The nodes: beta's supernode, a plain node of beta, a catalogue of gamma, and alpha's supernode.
const SP: usize = 0;
const P: usize = 1;
const K: usize = 2;
const SC: usize = 3;

fn world_with(sp: Config, k: Config, sc: Config) -> Net {
    let mut net = Net::new();
    net.node(domain(2), Role::Supernode, sp);
    net.node(domain(2), Role::Node, Config::default());
    net.node(domain(3), Role::Catalogue, k);
    net.node(domain(1), Role::Supernode, sc);
    net.partners();
    net.connect(SP, P);
    net.connect(SP, K);
    net.connect(SC, K);
    net.pass(SECOND);
    net.log.clear();
    net
}

fn world() -> Net {
    world_with(everything(), Config::default(), Config::default())
}

fn own(net: &mut Net, n: usize, id: u16, changes: u64) {
    let flavour = offer(&net.nodes[n], id, 8, changes);
    net.own(n, flavour);
}

/// Waits until a node's offers have reached its supernode and then the catalogue.
fn settle(net: &mut Net) {
    net.pass(Span::secs(3));
}

fn published(answer: Response) -> PublishedFlavours {
    match answer {
        Response::Published(published) => published,
        other => panic!("{other:?}"),
    }
}

/// Returns the catalogue's offers for a node's domain.
fn listed(net: &mut Net, n: usize) -> Vec<Published> {
    let answer = net.send_request(n, K, Request::List(list(1, "", 256)));
    published(answer).offers.iter().map(|offer| offer.claimed().cloned().unwrap()).collect()
}

fn changes(listed: &[Published]) -> Vec<u64> {
    let mut changes: Vec<u64> = listed.iter().map(|offer| offer.flavour.epoch.changes).collect();
    changes.sort_unstable();
    changes
}

#[test]
fn exposed_offers_are_signed_and_published_for_each_partner() {
    let mut net = world();
    net.node(domain(3), Role::Supernode, Config::default());
    net.partners();
    own(&mut net, SP, 1, 1);
    own(&mut net, P, 2, 1);
    settle(&mut net);
    let sp = net.nodes[SP].id;
    for viewer in [SC, 4] {
        let answer = net.send_request(viewer, K, Request::List(list(1, "", 256)));
        let offers = published(answer).offers;
        assert_eq!(offers.len(), 2);
        for signed in offers {
            let offer = signed.open(&sp).unwrap();
            assert_eq!((offer.by, offer.viewer), (sp, net.nodes[viewer].domain));
            let flavour = &offer.flavour;
            assert_eq!((flavour.provider.node, flavour.owner, flavour.domain.key), (sp, sp, domain(2)));
            assert!(flavour.id != net::offer(&net.nodes[P], 2, 8, 1).id, "an internal id must not cross the border");
        }
    }
}

#[test]
fn offers_for_partners_have_only_the_outer_addresses() {
    let mut net = world();
    let outer = vec!["/dns/edge.example/tcp/7401".to_owned()];
    net.handle(SP, Input::OuterAddresses(outer.clone()));
    own(&mut net, SP, 1, 1);
    own(&mut net, P, 2, 1);
    settle(&mut net);
    let addresses: Vec<_> = listed(&mut net, SC).into_iter().map(|offer| offer.flavour.provider.addresses).collect();
    assert_eq!(addresses, [outer.clone(), outer]);
}

#[test]
fn only_offers_exposed_by_a_rule_are_published() {
    let mut net = world_with(Config::default(), Config::default(), Config::default());
    own(&mut net, SP, 1, 1);
    settle(&mut net);
    assert!(listed(&mut net, SC).is_empty());
    assert_eq!(net.nodes[K].manager.catalogued(), 0);

    let rule = Expose { partners: vec!["alpha".to_owned()], what: "cpu>=8".parse().unwrap(), resale: false };
    let mut net = world_with(Config { expose: vec![rule], ..Config::default() }, Config::default(), Config::default());
    net.node(domain(3), Role::Supernode, Config::default());
    net.partners();
    own(&mut net, SP, 1, 1);
    let small = Flavour { base: offer(&net.nodes[SP], 2, 4, 1).available, ..offer(&net.nodes[SP], 2, 4, 1) };
    net.own(SP, small);
    settle(&mut net);
    assert_eq!(listed(&mut net, SC).len(), 1);
    assert!(listed(&mut net, 4).is_empty(), "a partner without a rule must see nothing");
}

#[test]
fn offers_for_one_domain_are_shown_to_no_other() {
    let mut net = world();
    net.node(domain(3), Role::Supernode, Config::default());
    own(&mut net, SP, 1, 1);
    settle(&mut net);
    // Gamma's supernode queries the catalogue: nothing was published for gamma, which is not a partner yet.
    assert!(listed(&mut net, 4).is_empty());
    // There is nothing for beta itself, either.
    assert!(listed(&mut net, SP).is_empty());
    assert_eq!(listed(&mut net, SC).len(), 1);
    let answer = net.send_request(4, K, subscribe("", 600));
    assert!(matches!(answer, Response::Snapshot(snapshot) if snapshot.offers.is_empty()));
    own(&mut net, SP, 1, 2);
    settle(&mut net);
    assert!(net.sent(K, 4).is_empty(), "{:?}", net.sent(K, 4));
}

#[test]
fn changed_offers_are_republished_and_ended_ones_withdrawn() {
    let mut net = world();
    own(&mut net, P, 1, 1);
    own(&mut net, P, 2, 1);
    settle(&mut net);
    own(&mut net, P, 1, 2);
    let id = offer(&net.nodes[P], 2, 8, 1).id;
    net.handle(P, Input::Manager(ToDiscovery::OwnGone(id)));
    settle(&mut net);
    assert_eq!(changes(&listed(&mut net, SC)), [2]);
    // The node fails: its offers expire at its supernode, which withdraws them from the catalogue.
    net.cut(SP, P);
    net.pass(Span::secs(65));
    assert!(listed(&mut net, SC).is_empty());
}

#[test]
fn suspended_partner_sees_no_published_offers() {
    let mut net = world();
    net.node(domain(3), Role::Supernode, Config::default());
    net.partners();
    own(&mut net, SP, 1, 1);
    settle(&mut net);
    net.off.insert((domain(2), domain(1)));
    net.partners();
    settle(&mut net);
    assert!(listed(&mut net, SC).is_empty());
    assert_eq!(listed(&mut net, 4).len(), 1, "other partners must still see the offer");
    net.off.clear();
    net.partners();
    settle(&mut net);
    assert_eq!(listed(&mut net, SC).len(), 1);
}

#[test]
fn signatures_are_renewed_once_per_half_lifetime() {
    let mut net = world();
    for id in 0..20 {
        own(&mut net, SP, id, 1);
    }
    settle(&mut net);
    assert_eq!(net.nodes[SP].manager.signatures(), 20);
    for _ in 0..60 {
        net.pass(Span::secs(10));
        assert_eq!(listed(&mut net, SC).len(), 20);
        net.discover(SC, "");
        assert_eq!(net.view(SC).len(), 20, "the catalogue's offers must be fresh enough to be accepted");
    }
    let made = net.nodes[SP].manager.signatures();
    // Each signature is valid for a minute and renewed after half of it.
    assert!((350..=440).contains(&made), "{made} signatures in ten minutes");
}

#[test]
fn an_offer_is_signed_once_for_several_catalogues() {
    let mut net = world();
    net.node(domain(3), Role::Catalogue, Config::default());
    net.connect(SP, 4);
    for id in 0..20 {
        own(&mut net, SP, id, 1);
    }
    settle(&mut net);
    assert_eq!((net.nodes[K].manager.catalogued(), net.nodes[4].manager.catalogued()), (20, 20));
    assert_eq!(net.nodes[SP].manager.signatures(), 20);
}

#[test]
fn a_thousand_changes_in_a_second_cost_one_signature_and_one_message() {
    let mut net = world();
    own(&mut net, SP, 1, 1);
    settle(&mut net);
    net.log.clear();
    for n in 0..1000 {
        own(&mut net, SP, 1, 2 + n);
        net.pass(Span::ZERO);
    }
    net.pass(SECOND);
    assert_eq!(net.sent(SP, K), ["REFRESH"]);
    assert_eq!(net.nodes[SP].manager.signatures(), 2);
}

#[test]
fn catalogue_recovers_from_lost_messages() {
    for fate in [Delivery::Lose, Delivery::LoseAnswer, Delivery::Delay, Delivery::Repeat] {
        let mut net = world();
        own(&mut net, SP, 1, 1);
        own(&mut net, SP, 2, 1);
        settle(&mut net);
        own(&mut net, SP, 1, 2);
        let id = offer(&net.nodes[SP], 2, 8, 1).id;
        net.handle(SP, Input::Manager(ToDiscovery::OwnGone(id)));
        let mut first = true;
        net.pass_over(Span::secs(2), |_| if std::mem::take(&mut first) { fate } else { Delivery::Arrive });
        net.pass(Span::secs(30));
        net.release();
        assert_eq!(changes(&listed(&mut net, SC)), [2], "{fate:?}");
    }
}

#[test]
fn catalogue_is_updated_after_restarts_of_either_side() {
    let mut net = world();
    own(&mut net, SP, 1, 1);
    own(&mut net, SP, 2, 1);
    settle(&mut net);
    net.restart(K);
    assert_eq!(net.nodes[K].manager.catalogued(), 0);
    settle(&mut net);
    assert_eq!(listed(&mut net, SC).len(), 2);

    net.restart(SP);
    net.partners();
    own(&mut net, SP, 1, 9);
    settle(&mut net);
    assert_eq!(changes(&listed(&mut net, SC)), [9]);
}

#[test]
fn offers_of_a_silent_publisher_expire() {
    let mut net = world();
    own(&mut net, SP, 1, 1);
    settle(&mut net);
    net.cut(SP, K);
    net.pass(Span::secs(95));
    assert!(listed(&mut net, SC).is_empty());
    assert_eq!(net.nodes[K].manager.catalogued(), 0);
}

#[test]
fn list_applies_selector_limit_and_exclusions() {
    let mut net = world();
    for id in 0..10 {
        let flavour = offer(&net.nodes[SP], id, u64::from(id % 8) + 1, 1);
        net.own(SP, flavour);
    }
    settle(&mut net);
    let answer = net.send_request(SC, K, Request::List(list(1, "cpu>=7", 256)));
    assert_eq!(published(answer).offers.len(), 2);
    let answer = published(net.send_request(SC, K, Request::List(list(2, "", 3))));
    assert_eq!((answer.offers.len(), answer.partial), (3, true));
    let mut but = list(3, "", 256);
    but.exclude = listed(&mut net, SC).iter().take(4).map(|offer| offer.flavour.id).collect();
    assert_eq!(published(net.send_request(SC, K, Request::List(but))).offers.len(), 6);
}

#[test]
fn catalogue_never_queries_other_nodes() {
    let mut net = world();
    own(&mut net, SP, 1, 1);
    settle(&mut net);
    net.log.clear();
    net.send_request(SC, K, Request::List(list(1, "cpu>=1000", 256)));
    net.pass(Span::secs(5));
    assert!(net.log.iter().all(|(from, ..)| *from != K), "{:?}", net.log);
    assert_eq!(net.view(K), []);
}

#[test]
fn late_refresh_restores_an_expired_offer() {
    let mut net = world();
    own(&mut net, P, 1, 1);
    settle(&mut net);
    // All messages of the node are lost for a while; the next one arrives just after its offers have expired.
    let id = net.nodes[P].id;
    let lapse = net.nodes[SP].manager.candidates(net.now).find(|seen| seen.flavour.owner == id).unwrap().expires_in;
    net.pass_over(
        lapse.plus(Span::millis(500)),
        |packet| if packet.from == P { Delivery::Lose } else { Delivery::Arrive },
    );
    net.reconnect(SP, P);
    settle(&mut net);
    assert_eq!(changes(&listed(&mut net, SC)), [1]);
}

fn subscribe(text: &str, within: u64) -> Request {
    let selector = text.parse().unwrap();
    let within = Span::secs(within);
    Request::Subscribe(rear_proto::message::Subscribe { selector, within })
}

// -- the reader's side ----------------------------------------------------------------------------------------

#[test]
fn reader_accepts_offers_signed_by_partners() {
    let mut net = world();
    own(&mut net, SP, 1, 1);
    settle(&mut net);
    net.discover(SC, "");
    let view = net.view(SC);
    assert_eq!(view.iter().map(|(via, ..)| *via).collect::<Vec<_>>(), [net.nodes[K].id]);
}

#[test]
fn reader_rejects_offers_of_former_partners() {
    let mut net = world();
    own(&mut net, SP, 1, 1);
    settle(&mut net);
    // Alpha has no partners any more; the catalogue still returns the offer.
    net.handle(SC, Input::Manager(ToDiscovery::Partners([].into())));
    net.discover(SC, "");
    assert_eq!(net.view(SC), []);
}

// -- domains without a supernode ------------------------------------------------------------------------------

#[test]
fn nodes_without_a_supernode_find_offers_at_their_catalogue() {
    let mut net = Net::new();
    for role in [Role::Catalogue, Role::Node, Role::Node] {
        net.node(domain(1), role, Config::default());
    }
    // The two nodes are not connected to each other.
    net.connect(0, 1);
    net.connect(0, 2);
    own(&mut net, 1, 1, 1);
    settle(&mut net);
    net.discover(2, "cpu>=8");
    let id = offer(&net.nodes[1], 1, 8, 1).id;
    assert_eq!(net.view(2), [(net.nodes[0].id, id, 1)]);

    net.node(domain(1), Role::Supernode, Config::default());
    net.connect(3, 1);
    net.connect(3, 2);
    settle(&mut net);
    net.log.clear();
    own(&mut net, 1, 1, 2);
    settle(&mut net);
    net.discover(2, "cpu>=8");
    assert!(net.sent(1, 0).is_empty(), "a supernode makes the catalogue unnecessary");
    assert!(net.sent(2, 0).is_empty(), "a supernode makes the catalogue unnecessary");

    net.cut(3, 1);
    net.cut(3, 2);
    settle(&mut net);
    net.discover(2, "cpu>=8");
    assert_eq!(
        net.view(2).iter().map(|(via, _, changes)| (*via, *changes)).collect::<Vec<_>>(),
        [(net.nodes[0].id, 2)]
    );
}

// -- random events --------------------------------------------------------------------------------------------

#[derive(Debug, Clone)]
enum Event {
    Offer(bool, u16),
    Gone(bool, u16),
    Pass(u64, Vec<u8>),
    Late,
    Switch,
    Restart(usize),
    Cut(bool),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => (any::<bool>(), 0..5u16).prop_map(|(at, id)| Event::Offer(at, id)),
        2 => (any::<bool>(), 0..5u16).prop_map(|(at, id)| Event::Gone(at, id)),
        6 => (0..30_000u64, proptest::collection::vec(0..5u8, 8)).prop_map(|(span, fates)| Event::Pass(span, fates)),
        1 => Just(Event::Late),
        1 => Just(Event::Switch),
        1 => (0..3usize).prop_map(Event::Restart),
        1 => any::<bool>().prop_map(Event::Cut),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, ..ProptestConfig::default() })]

    #[test]
    fn catalogue_converges_after_lost_and_late_messages(
        events in proptest::collection::vec(event(), 1..30)
    ) {
        let mut net = world();
        let mut expected = std::collections::BTreeMap::new();
        let mut changes_made = 1;
        for event in events {
            match event {
                Event::Offer(at, id) => {
                    changes_made += 1;
                    // The two nodes use different ids.
                    let (n, id) = if at { (SP, id) } else { (P, id + 100) };
                    expected.insert((n, id), changes_made);
                    own(&mut net, n, id, changes_made);
                }
                Event::Gone(at, id) => {
                    let (n, id) = if at { (SP, id) } else { (P, id + 100) };
                    expected.remove(&(n, id));
                    let id = offer(&net.nodes[n], id, 8, 1).id;
                    net.handle(n, Input::Manager(ToDiscovery::OwnGone(id)));
                }
                Event::Pass(span, fates) => {
                    let mut fates = fates.into_iter();
                    net.pass_over(Span::millis(span), |_| match fates.next() {
                        Some(0) => Delivery::Lose,
                        Some(1) => Delivery::LoseAnswer,
                        Some(2) => Delivery::Repeat,
                        Some(3) => Delivery::Delay,
                        Some(_) | None => Delivery::Arrive,
                    });
                }
                Event::Late => net.release(),
                Event::Switch => {
                    let relation = (domain(2), domain(1));
                    if !net.off.remove(&relation) {
                        net.off.insert(relation);
                    }
                    net.partners();
                }
                Event::Restart(n) => {
                    net.delayed.clear();
                    net.restart(n);
                    net.partners();
                    for ((at, id), changes) in expected.clone() {
                        if at == n {
                            own(&mut net, n, id, changes);
                        }
                    }
                }
                Event::Cut(inner) => {
                    net.delayed.clear();
                    net.reconnect(SP, if inner { P } else { K });
                }
            }
        }
        net.release();
        net.pass(Span::secs(75));
        let mut expected: Vec<u64> = expected.into_values().collect();
        expected.sort_unstable();
        if net.off.contains(&(domain(2), domain(1))) {
            expected.clear();
        }
        prop_assert_eq!(changes(&listed(&mut net, SC)), expected);
    }
}
