//! Tests of SUBSCRIBE, at a partner's supernode and at a catalogue.
#![allow(clippy::indexing_slicing)]

use crate::net::{Delivery, Net, domain, everything, offer};
use discovery::{Config, Input, subscriptions::Subscribe};
use kernel::Span;
use manager_messages::ToDiscovery;
use rear_proto::{
    Code, Request, Response,
    membership::Role,
    message::{self, FeedAck},
};

const SECOND: Span = Span::secs(1);
const SP: usize = 0;
const P: usize = 1;
const SC: usize = 2;

fn wishing(to: &str, selector: &str) -> Config {
    let subscription = Subscribe { to: to.to_owned(), selector: selector.parse().unwrap() };
    Config { subscribe: vec![subscription], ..Config::default() }
}

/// Creates beta's supernode, a plain node of beta, and alpha's supernode, which subscribes to these offers of beta.
fn world(selector: &str) -> Net {
    let mut net = Net::new();
    net.node(domain(2), Role::Supernode, everything());
    net.node(domain(2), Role::Node, Config::default());
    net.node(domain(1), Role::Supernode, wishing("beta", selector));
    net.partners();
    net.connect(SP, P);
    net.connect(SP, SC);
    net.pass(SECOND);
    net.log.clear();
    net
}

fn own(net: &mut Net, n: usize, id: u16, cpu: u64, changes: u64) {
    let flavour = offer(&net.nodes[n], id, cpu, changes);
    net.own(n, flavour);
}

/// Returns the change numbers of the subscriber's candidates.
fn known(net: &Net) -> Vec<u64> {
    let mut known: Vec<u64> = net.view(SC).iter().map(|(.., changes)| *changes).collect();
    known.sort_unstable();
    known
}

fn settle(net: &mut Net) {
    net.pass(Span::secs(3));
}

fn subscribe(text: &str, within: u64) -> Request {
    let selector = text.parse().unwrap();
    let within = Span::secs(within);
    Request::Subscribe(message::Subscribe { selector, within })
}

#[test]
fn subscriber_gets_a_snapshot_and_then_changes() {
    let mut net = world("");
    own(&mut net, SP, 1, 8, 1);
    own(&mut net, P, 2, 8, 2);
    settle(&mut net);
    assert_eq!(known(&net), [1, 2]);
    let sp = net.nodes[SP].id;
    for seen in net.nodes[SC].manager.candidates(net.now) {
        assert_eq!((seen.flavour.provider.node, seen.flavour.owner, seen.seen_via), (sp, sp, sp));
    }
    own(&mut net, P, 2, 4, 3);
    let id = offer(&net.nodes[SP], 1, 8, 1).id;
    net.handle(SP, Input::Manager(ToDiscovery::OwnGone(id)));
    settle(&mut net);
    assert_eq!(known(&net), [3]);
    // The subscription is renewed and stays up to date.
    net.pass(Span::secs(3600));
    assert_eq!(known(&net), [3]);
}

#[test]
fn later_subscriber_gets_a_snapshot_at_once() {
    let mut net = world("");
    own(&mut net, SP, 1, 8, 1);
    settle(&mut net);
    net.reconnect(SP, SC);
    net.log.clear();
    net.pass(Span::ZERO);
    assert_eq!((net.sent(SC, SP), known(&net)), (vec!["SUBSCRIBE"], vec![1]));
}

#[test]
fn subscriber_gets_only_matching_offers() {
    let mut net = world("cpu>=4");
    own(&mut net, SP, 1, 8, 1);
    own(&mut net, SP, 2, 2, 2);
    settle(&mut net);
    assert_eq!(known(&net), [1]);
    own(&mut net, SP, 1, 3, 3);
    own(&mut net, SP, 2, 5, 4);
    settle(&mut net);
    assert_eq!(known(&net), [4]);
}

#[test]
fn hidden_changes_send_no_message() {
    let mut net = world("cpu>=4");
    for changes in 1..100 {
        own(&mut net, SP, 1, 2, changes);
        net.pass(SECOND);
    }
    assert!(net.sent(SP, SC).is_empty(), "{:?}", net.sent(SP, SC));
}

#[test]
fn rest_of_a_large_snapshot_follows() {
    let mut net = world("");
    for id in 0..700 {
        own(&mut net, SP, id, 8, 1);
    }
    net.reconnect(SP, SC);
    settle(&mut net);
    assert_eq!(known(&net).len(), 700);
}

#[test]
fn gap_renews_the_subscription() {
    let mut net = world("");
    own(&mut net, SP, 1, 8, 1);
    settle(&mut net);
    net.log.clear();
    // A change is lost, but its sender gets a response that confirms it.
    own(&mut net, SP, 1, 8, 2);
    let taken = |next| Response::Taken(FeedAck { next });
    assert_eq!(net.answer_all(SP, Span::secs(2), &taken(3)), Some(1));
    assert_eq!(known(&net), [1]);
    own(&mut net, SP, 2, 8, 3);
    settle(&mut net);
    assert!(net.sent(SC, SP).contains(&"SUBSCRIBE"), "{:?}", net.sent(SC, SP));
    assert_eq!(known(&net), [2, 3]);
}

#[test]
fn subscriber_recovers_from_lost_messages() {
    for fate in [Delivery::Lose, Delivery::LoseAnswer, Delivery::Delay, Delivery::Repeat] {
        for lost in 0..3 {
            let mut net = world("");
            own(&mut net, SP, 1, 8, 1);
            settle(&mut net);
            net.reconnect(SP, SC);
            own(&mut net, SP, 1, 8, 2);
            own(&mut net, SP, 2, 8, 3);
            let mut count = 0;
            net.pass_over(Span::secs(5), |_| {
                count += 1;
                if count == lost + 1 { fate } else { Delivery::Arrive }
            });
            net.pass(Span::secs(75));
            net.release();
            net.pass(Span::secs(75));
            assert_eq!(known(&net), [2, 3], "{fate:?} of message {lost}");
        }
    }
}

#[test]
fn subscription_recovers_from_restarts() {
    let mut net = world("");
    own(&mut net, SP, 1, 8, 1);
    settle(&mut net);
    net.restart(SC);
    net.partners();
    settle(&mut net);
    assert_eq!(known(&net), [1]);
    net.restart(SP);
    net.partners();
    own(&mut net, SP, 1, 8, 7);
    settle(&mut net);
    assert_eq!(known(&net), [7]);
}

#[test]
fn subscription_recovers_from_a_quick_restart_at_once() {
    let mut net = world("");
    own(&mut net, SP, 1, 8, 1);
    settle(&mut net);
    net.restart_unnoticed(SP);
    net.partners();
    own(&mut net, SP, 1, 8, 7);
    settle(&mut net);
    assert_eq!(known(&net), [7]);
}

#[test]
fn suspended_subscriber_sees_no_offers() {
    let mut net = world("");
    own(&mut net, SP, 1, 8, 1);
    settle(&mut net);
    net.off.insert((domain(2), domain(1)));
    net.partners();
    settle(&mut net);
    assert_eq!(known(&net), [0; 0]);
    own(&mut net, SP, 1, 8, 2);
    settle(&mut net);
    assert_eq!(known(&net), [0; 0]);
    let answer = net.send_request(SC, SP, subscribe("", 600));
    assert!(matches!(answer, Response::Refused(refusal) if refusal.code() == Code::NotShared));
}

#[test]
fn suspended_partner_is_not_subscribed_to() {
    let mut net = world("");
    own(&mut net, SP, 1, 8, 1);
    settle(&mut net);
    net.off.insert((domain(1), domain(2)));
    net.partners();
    net.log.clear();
    net.pass(Span::secs(700));
    assert_eq!((known(&net), net.sent(SC, SP)), (vec![], vec![]));
    assert!(net.sent(SP, SC).len() <= 6, "{:?}", net.sent(SP, SC));
    net.off.clear();
    net.partners();
    settle(&mut net);
    assert_eq!(known(&net), [1]);
}

#[test]
fn subscription_expires() {
    let mut net = world("");
    net.node(domain(3), Role::Supernode, Config::default());
    net.partners();
    own(&mut net, SP, 1, 8, 1);
    assert!(
        matches!(net.send_request(3, SP, subscribe("", 30)), Response::Snapshot(snapshot) if snapshot.offers.len() == 1)
    );
    net.pass(Span::secs(40));
    net.log.clear();
    own(&mut net, SP, 1, 8, 2);
    net.pass(Span::secs(600));
    assert!(net.sent(SP, 3).is_empty(), "{:?}", net.sent(SP, 3));
}

#[test]
fn subscription_renewed_too_late_expires() {
    let mut net = Net::new();
    net.node(domain(2), Role::Supernode, everything());
    net.node(domain(2), Role::Node, Config::default());
    // It requests a longer lifetime than the provider grants, and renews too late.
    net.node(domain(1), Role::Supernode, Config { subscribe_within: Span::secs(3 * 3600), ..wishing("beta", "") });
    net.partners();
    net.connect(SP, SC);
    own(&mut net, SP, 1, 8, 1);
    net.pass(Span::secs(3500));
    assert_eq!(known(&net), [1]);
    net.pass(Span::secs(200));
    assert_eq!(known(&net), [0; 0]);
    net.pass(Span::secs(1800));
    assert_eq!(known(&net), [1]);
}

#[test]
fn feed_to_a_refusing_subscriber_ends() {
    let mut net = world("");
    net.node(domain(3), Role::Supernode, Config::default());
    net.partners();
    own(&mut net, SP, 1, 8, 1);
    // Node 3 refuses the feed: its own manager has no such subscription.
    net.send_request(3, SP, subscribe("", 3600));
    net.pass(Span::secs(3000));
    let sent = net.sent(SP, 3).len();
    assert!((1..=5).contains(&sent), "{sent} messages");
}

#[test]
fn subscribers_are_limited() {
    let mut net = Net::new();
    net.node(domain(2), Role::Supernode, Config { subscribers: 3, ..everything() });
    for _ in 0..5 {
        net.node(domain(1), Role::Supernode, Config::default());
    }
    net.partners();
    let say = |net: &mut Net, n| matches!(net.send_request(n, SP, subscribe("", 30)), Response::Snapshot(_));
    let taken: Vec<bool> = (1..=5).map(|n| say(&mut net, n)).collect();
    assert_eq!(taken, [true, true, true, false, false]);
    assert!(say(&mut net, 2), "a subscriber must be able to renew");
    net.pass(Span::secs(31));
    assert!(say(&mut net, 5), "expired subscriptions must not count");
}

#[test]
fn subscription_needs_a_supernode_and_a_known_domain() {
    let mut net = world("");
    let refused =
        |answer| matches!(answer, Response::Refused(refusal) if rear_proto::Refusal::code(&refusal) == Code::NotShared);
    assert!(refused(net.send_request(SP, P, subscribe("", 30))));
    // A plain node of the domain may subscribe at its supernode.
    assert!(!refused(net.send_request(P, SP, subscribe("", 30))));
}

#[test]
fn subscriber_rejects_offers_that_are_not_the_partners() {
    let mut net = world("");
    let mine = offer(&net.nodes[SP], 1, 8, 1);
    let inner = offer(&net.nodes[P], 2, 8, 2);
    let offers = [mine, inner].map(|flavour| message::FeedOffer::Direct(Box::new(flavour))).to_vec();
    let message = message::Advertise { feed: u64::MAX, number: 0, offers, more: false };
    net.send_request(SP, SC, Request::Advertise(message));
    assert_eq!(known(&net), [1]);
    assert_eq!(net.nodes[SC].failed, [net.nodes[SP].id]);
}

/// Creates alpha's supernode (3) with a subscription at a catalogue (2), where beta (0, 1) publishes.
fn by_catalogue() -> Net {
    let mut net = Net::new();
    net.node(domain(2), Role::Supernode, everything());
    net.node(domain(2), Role::Node, Config::default());
    net.node(domain(3), Role::Catalogue, Config::default());
    net.node(domain(1), Role::Supernode, wishing("catalogues", ""));
    net.partners();
    net.connect(0, 1);
    net.connect(0, 2);
    net.connect(3, 2);
    net.pass(SECOND);
    net
}

fn changes(net: &Net) -> Vec<u64> {
    let mut changes: Vec<u64> = net.view(3).iter().map(|(.., changes)| *changes).collect();
    changes.sort_unstable();
    changes
}

#[test]
fn catalogue_subscriber_gets_published_offers() {
    let mut net = by_catalogue();
    own(&mut net, 0, 1, 8, 1);
    own(&mut net, 1, 2, 8, 2);
    net.pass(Span::secs(5));
    assert_eq!(changes(&net), [1, 2]);
    let sp = net.nodes[0].id;
    let k = net.nodes[2].id;
    for seen in net.nodes[3].manager.candidates(net.now) {
        assert_eq!((seen.flavour.provider.node, seen.seen_via), (sp, k));
    }
    own(&mut net, 0, 1, 4, 3);
    let id = offer(&net.nodes[1], 2, 8, 1).id;
    net.handle(1, Input::Manager(ToDiscovery::OwnGone(id)));
    net.pass(Span::secs(5));
    assert_eq!(changes(&net), [3]);
    for _ in 0..100 {
        net.pass(Span::secs(10));
        assert_eq!(changes(&net), [3]);
    }
    // The publisher disappears: its offers expire as their signatures state.
    net.cut(0, 2);
    net.pass(Span::secs(95));
    assert_eq!(changes(&net), [0; 0]);
}

#[test]
fn forged_offers_of_a_catalogue_are_rejected() {
    let mut net = by_catalogue();
    own(&mut net, 0, 1, 8, 1);
    net.pass(Span::secs(5));
    let flavour = offer(&net.nodes[0], 9, 8, 9);
    let by = net.nodes[0].id;
    let at = net.now;
    let viewer = domain(1);
    let made_up = rear_proto::published::Published { by, viewer, at, flavour };
    let signed = rear_proto::Signed::new(made_up, &net.nodes[2].signer);
    let offers = vec![message::FeedOffer::Signed(Box::new(signed))];
    let message = message::Advertise { feed: u64::MAX, number: 0, offers, more: false };
    net.send_request(2, 3, Request::Advertise(message));
    assert_eq!(changes(&net), [0; 0], "withdrawn and invented offers must not be known");
    assert_eq!(net.nodes[3].failed, [net.nodes[2].id]);
}
