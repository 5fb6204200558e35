//! Tests of ADVERTISE, REFRESH and WITHDRAW between a supernode and its domain's nodes, over unreliable connections.
#![allow(clippy::indexing_slicing)]

use crate::net::{Delivery, Net, domain, offer};
use discovery::{Config, Input};
use kernel::{FlavourId, NodeId, Span};
use manager_messages::ToDiscovery;
use proptest::prelude::*;
use rear_proto::{Request, Response, membership::Role, message::FeedAck};

pub(super) const SECOND: Span = Span::secs(1);

/// Creates a supernode (0) and a plain node (1) of one domain, connected.
pub(super) fn pair() -> Net {
    let mut net = Net::new();
    net.node(domain(1), Role::Supernode, Config::default());
    net.node(domain(1), Role::Node, Config::default());
    net.connect(0, 1);
    net.pass(SECOND);
    net.log.clear();
    net
}

/// Returns the candidates that the supernode should have if node 1 offers these, given as ids and changes.
pub(super) fn offers(net: &Net, offered: &[(u16, u64)]) -> Vec<(NodeId, FlavourId, u64)> {
    let node = &net.nodes[1];
    let mut view: Vec<_> = offered.iter().map(|(id, changes)| (node.id, offer(node, *id, 8, 1).id, *changes)).collect();
    view.sort();
    view
}

pub(super) fn own(net: &mut Net, id: u16, changes: u64) {
    let flavour = offer(&net.nodes[1], id, 8, changes);
    net.own(1, flavour);
}

pub(super) fn gone(net: &mut Net, id: u16) {
    let id = offer(&net.nodes[1], id, 8, 1).id;
    net.handle(1, Input::Manager(ToDiscovery::OwnGone(id)));
}

#[test]
fn supernode_receives_new_changed_and_withdrawn_offers() {
    let mut net = pair();
    own(&mut net, 1, 1);
    own(&mut net, 2, 1);
    net.pass(SECOND);
    assert_eq!(net.view(0), offers(&net, &[(1, 1), (2, 1)]));
    own(&mut net, 1, 2);
    gone(&mut net, 2);
    net.pass(SECOND);
    assert_eq!(net.view(0), offers(&net, &[(1, 2)]));
    assert_eq!(net.sent(1, 0), ["REFRESH", "REFRESH", "WITHDRAW"]);
}

#[test]
fn existing_offers_are_sent_on_connect() {
    let mut net = Net::new();
    net.node(domain(1), Role::Supernode, Config::default());
    net.node(domain(1), Role::Node, Config::default());
    own(&mut net, 1, 1);
    net.connect(0, 1);
    net.pass(Span::ZERO);
    assert_eq!(net.view(0), offers(&net, &[(1, 1)]));
    assert_eq!(net.sent(1, 0), ["ADVERTISE"]);
}

#[test]
fn plain_nodes_receive_no_feeds() {
    let mut net = Net::new();
    net.node(domain(1), Role::Supernode, Config::default());
    net.node(domain(1), Role::Node, Config::default());
    net.node(domain(1), Role::Node, Config::default());
    net.connect(0, 1);
    net.connect(1, 2);
    for n in 0..3 {
        let flavour = offer(&net.nodes[n], 1, 8, 1);
        net.own(n, flavour);
    }
    net.pass(Span::secs(300));
    assert!(net.log.iter().all(|(from, to, _)| (*from, *to) == (1, 0)), "{:?}", net.log);
}

#[test]
fn supernode_sends_only_its_own_offers_to_another() {
    let mut net = pair();
    net.node(domain(1), Role::Supernode, Config::default());
    own(&mut net, 1, 1);
    let flavour = offer(&net.nodes[0], 9, 8, 1);
    net.own(0, flavour.clone());
    net.connect(0, 2);
    net.pass(SECOND);
    assert_eq!(net.view(2), [(net.nodes[0].id, flavour.id, 1)]);
}

#[test]
fn a_thousand_changes_in_a_second_are_one_message() {
    let mut net = pair();
    for changes in 1..=1000 {
        own(&mut net, 1, changes);
        net.pass(Span::ZERO);
    }
    net.pass(SECOND);
    assert_eq!(net.sent(1, 0), ["REFRESH"]);
    assert_eq!(net.view(0), offers(&net, &[(1, 1000)]));
}

#[test]
fn constant_changes_send_one_message_a_second() {
    let mut net = pair();
    for changes in 1..=1000 {
        own(&mut net, 1, changes);
        net.pass(Span::millis(10));
    }
    let sent = net.sent(1, 0).len();
    assert!((9..=11).contains(&sent), "{sent} messages in ten seconds");
}

#[test]
fn short_lived_offer_sends_no_message() {
    let mut net = pair();
    own(&mut net, 1, 1);
    gone(&mut net, 1);
    net.pass(Span::secs(5));
    assert!(net.sent(1, 0).is_empty(), "{:?}", net.log);
}

#[test]
fn unchanged_offers_are_confirmed_and_stay() {
    let mut net = pair();
    own(&mut net, 1, 1);
    for _ in 0..100 {
        net.pass(Span::secs(6));
        assert_eq!(net.view(0), offers(&net, &[(1, 1)]));
    }
    let sent = net.sent(1, 0).len();
    // One message in twenty seconds, since the offer is valid for sixty.
    assert!((29..=32).contains(&sent), "{sent} messages in ten minutes");
    assert!(
        net.log[1..]
            .iter()
            .all(|(_, _, request)| matches!(request, Request::Refresh(refresh) if refresh.offers.is_empty())),
        "unchanged offers must not be sent again"
    );
}

#[test]
fn unconfirmed_offers_expire() {
    let mut net = pair();
    own(&mut net, 1, 1);
    net.pass(SECOND);
    net.cut(0, 1);
    net.pass(Span::secs(58));
    assert_eq!(net.view(0), offers(&net, &[(1, 1)]), "a short disconnection must not remove offers");
    net.pass(Span::secs(3));
    assert_eq!(net.view(0), []);
}

#[test]
fn offers_that_expire_while_their_feed_goes_on_come_back() {
    for lifetime in [Span::secs(60), Span::secs(86_400)] {
        let mut net = pair();
        own(&mut net, 1, 1);
        net.own(1, rear_proto::Flavour { expires_in: lifetime, ..offer(&net.nodes[1], 2, 8, 1) });
        net.pass(SECOND);
        // The supernode's clock jumps ahead, and its timers fire before the next confirmation.
        net.now = net.now + Span::secs(7200);
        net.wake_and_hold(0);
        assert!(net.view(0).len() < 2);
        net.pass(Span::secs(21));
        assert_eq!(net.view(0), offers(&net, &[(1, 1), (2, 1)]), "{lifetime}");
    }
}

#[test]
fn an_offer_with_a_longer_life_than_its_receiver_allows_is_confirmed_in_time() {
    let mut net = pair();
    net.own(1, rear_proto::Flavour { expires_in: Span::secs(86_400), ..offer(&net.nodes[1], 1, 8, 1) });
    for _ in 0..60 {
        net.pass(Span::secs(60));
        assert_eq!(net.view(0), offers(&net, &[(1, 1)]));
    }
}

#[test]
fn node_without_offers_sends_one_empty_snapshot() {
    let mut net = Net::new();
    net.node(domain(1), Role::Supernode, Config::default());
    net.node(domain(1), Role::Node, Config::default());
    net.connect(0, 1);
    net.pass(Span::secs(3600));
    assert_eq!(net.sent(1, 0), ["ADVERTISE"]);
}

#[test]
fn lost_message_is_repaired_by_a_snapshot() {
    for fate in [Delivery::Lose, Delivery::LoseAnswer, Delivery::Delay, Delivery::Repeat] {
        let mut net = pair();
        own(&mut net, 1, 1);
        own(&mut net, 2, 1);
        net.pass(SECOND);
        own(&mut net, 1, 2);
        gone(&mut net, 2);
        let mut first = true;
        net.pass_over(Span::secs(2), |_| if std::mem::take(&mut first) { fate } else { Delivery::Arrive });
        net.pass(Span::secs(30));
        assert_eq!(net.view(0), offers(&net, &[(1, 2)]), "{fate:?}");
        net.release();
        net.pass(Span::secs(30));
        assert_eq!(net.view(0), offers(&net, &[(1, 2)]), "{fate:?}, after the late delivery");
    }
}

#[test]
fn late_snapshot_is_ignored() {
    let mut net = Net::new();
    net.node(domain(1), Role::Supernode, Config::default());
    net.node(domain(1), Role::Node, Config::default());
    own(&mut net, 1, 1);
    own(&mut net, 2, 1);
    net.connect(0, 1);
    let mut first = true;
    net.pass_over(SECOND, |_| if std::mem::take(&mut first) { Delivery::Delay } else { Delivery::Arrive });
    gone(&mut net, 2);
    own(&mut net, 3, 1);
    net.pass(Span::secs(15));
    assert_eq!(net.view(0), offers(&net, &[(1, 1), (3, 1)]));
    net.release();
    assert_eq!(net.view(0), offers(&net, &[(1, 1), (3, 1)]));
}

#[test]
fn silent_receiver_is_retried_with_back_off() {
    let mut net = pair();
    own(&mut net, 1, 1);
    net.pass_over(Span::secs(3600), |_| Delivery::Lose);
    let sent = net.sent(1, 0).len();
    assert!((40..=80).contains(&sent), "{sent} tries in an hour");
    net.pass(Span::secs(71));
    assert_eq!(net.view(0), offers(&net, &[(1, 1)]), "a receiver must get the offers once it accepts messages");
}

#[test]
fn permanent_gaps_cause_back_off_between_snapshots() {
    let mut net = Net::new();
    net.node(domain(1), Role::Supernode, Config::default());
    net.node(domain(1), Role::Node, Config::default());
    own(&mut net, 1, 1);
    net.connect(0, 1);
    let mut requests = 0;
    let end = net.now + Span::secs(600);
    while let Some(asked) = net.answer_all(1, net.now.until(end), &Response::Taken(FeedAck { next: 77 })) {
        requests += asked;
    }
    assert!(requests < 30, "{requests} messages within ten minutes");
}

#[test]
fn restart_of_either_side_is_repaired_at_once() {
    let mut net = pair();
    own(&mut net, 1, 1);
    own(&mut net, 2, 1);
    net.pass(SECOND);
    net.restart(0);
    assert_eq!(net.view(0), []);
    net.pass(Span::ZERO);
    assert_eq!(net.view(0), offers(&net, &[(1, 1), (2, 1)]));

    net.restart(1);
    own(&mut net, 2, 5);
    net.pass(SECOND);
    assert_eq!(net.view(0), offers(&net, &[(2, 5)]), "offers from before the restart must be gone");
}

#[test]
fn quick_restart_of_a_supernode_is_repaired_at_once() {
    let mut net = pair();
    own(&mut net, 1, 1);
    net.pass(SECOND);
    net.nodes[0].rows.clear();
    net.restart_unnoticed(0);
    assert_eq!(net.view(0), []);
    net.pass(Span::ZERO);
    assert_eq!(net.view(0), offers(&net, &[(1, 1)]));
}

#[test]
fn message_to_a_supernode_before_its_quick_restart_delays_nothing() {
    let mut net = pair();
    own(&mut net, 1, 1);
    net.pass_over(SECOND, |_| Delivery::Lose);
    net.restart_unnoticed(0);
    net.pass(Span::ZERO);
    assert_eq!(net.view(0), offers(&net, &[(1, 1)]));
}

#[test]
fn snapshot_replaces_offers_from_before_a_restart() {
    let mut net = pair();
    own(&mut net, 1, 1);
    own(&mut net, 2, 1);
    net.pass(Span::secs(3));
    gone(&mut net, 2);
    net.restart_with_rows(0);
    assert_eq!(net.view(0), offers(&net, &[(1, 1), (2, 1)]), "candidates must survive the restart");
    net.pass(SECOND);
    assert_eq!(net.view(0), offers(&net, &[(1, 1)]));
}

#[test]
fn large_snapshot_is_sent_in_parts() {
    let mut net = Net::new();
    net.node(domain(1), Role::Supernode, Config::default());
    net.node(domain(1), Role::Node, Config::default());
    for id in 0..700 {
        own(&mut net, id, 1);
    }
    net.connect(0, 1);
    net.pass(Span::ZERO);
    assert_eq!(net.view(0).len(), 700);
    let sent = net.sent(1, 0);
    assert!(sent.len() >= 3, "{sent:?}");
    assert!(sent.iter().all(|name| *name == "ADVERTISE"), "{sent:?}");
    // Offers that are missing in a later snapshot are dropped once it is complete.
    for id in 100..700 {
        gone(&mut net, id);
    }
    net.reconnect(0, 1);
    net.pass(Span::ZERO);
    assert_eq!(net.view(0).len(), 100);
}

#[test]
fn large_offers_are_split_by_message_size() {
    let mut net = Net::new();
    net.node(domain(1), Role::Supernode, Config::default());
    net.node(domain(1), Role::Node, Config::default());
    for id in 0..40 {
        let mut flavour = offer(&net.nodes[1], id, 8, 1);
        for n in 0..60 {
            flavour.properties.additional.insert(format!("word-{n}"), "x".repeat(200));
        }
        net.own(1, flavour);
    }
    net.connect(0, 1);
    net.pass(Span::ZERO);
    // The simulated connection checks that each message fits its frame.
    assert_eq!(net.view(0).len(), 40);
    assert!(net.sent(1, 0).len() >= 3);
}

#[test]
fn change_during_a_snapshot_is_not_lost() {
    let mut net = Net::new();
    net.node(domain(1), Role::Supernode, Config::default());
    net.node(domain(1), Role::Node, Config::default());
    for id in 0..600 {
        own(&mut net, id, 1);
    }
    net.connect(0, 1);
    // The first part arrives, and its response is delayed.
    net.wake_and_hold(1);
    for id in [3, 599] {
        own(&mut net, id, 2);
    }
    gone(&mut net, 4);
    gone(&mut net, 598);
    net.deliver_held();
    net.pass(Span::secs(2));
    let view = net.view(0);
    assert_eq!(view.len(), 598);
    assert_eq!(view.iter().filter(|(_, _, changes)| *changes == 2).count(), 2);
}

#[test]
fn offers_of_a_removed_member_are_dropped() {
    let mut net = pair();
    own(&mut net, 1, 1);
    net.pass(SECOND);
    let node = net.nodes[1].id;
    net.handle(0, Input::Manager(ToDiscovery::EndpointGone { node }));
    assert_eq!(net.view(0), []);
}

/// Random events at the sender and on the connection.
#[derive(Debug, Clone)]
enum Event {
    Offer(u16),
    Gone(u16),
    Pass(u64, Vec<u8>),
    Late,
    Cut,
    RestartSender,
    RestartReceiver,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => (0..8u16).prop_map(Event::Offer),
        2 => (0..8u16).prop_map(Event::Gone),
        6 => (0..30_000u64, proptest::collection::vec(0..5u8, 8)).prop_map(|(span, fates)| Event::Pass(span, fates)),
        1 => Just(Event::Late),
        1 => Just(Event::Cut),
        1 => Just(Event::RestartSender),
        1 => Just(Event::RestartReceiver),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn receiver_converges_after_lost_and_late_messages(
        events in proptest::collection::vec(event(), 1..40)
    ) {
        let mut net = pair();
        let mut expected = std::collections::BTreeMap::new();
        let mut changes = 1;
        for event in events {
            match event {
                Event::Offer(id) => {
                    changes += 1;
                    expected.insert(id, changes);
                    own(&mut net, id, changes);
                }
                Event::Gone(id) => {
                    expected.remove(&id);
                    gone(&mut net, id);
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
                Event::Cut => {
                    // Messages in flight are lost with the connection.
                    net.delayed.clear();
                    net.reconnect(0, 1);
                }
                Event::RestartSender => {
                    net.delayed.clear();
                    net.restart(1);
                    for (id, changes) in expected.clone() {
                        own(&mut net, id, changes);
                    }
                }
                Event::RestartReceiver => {
                    net.delayed.clear();
                    net.restart(0);
                }
            }
        }
        // From here on the connection is reliable: delayed messages arrive, and the longest back-off passes.
        net.release();
        net.pass(Span::secs(75));
        let expected: Vec<(u16, u64)> = expected.into_iter().collect();
        prop_assert_eq!(net.view(0), offers(&net, &expected));
    }
}
