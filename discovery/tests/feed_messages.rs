//! Tests of single feed messages: their order, their limits, and offers that the sender may not send.

use crate::{
    feeds::{SECOND, offers, own, pair},
    net::{Net, domain, offer},
};
use discovery::Config;
use kernel::Span;
use rear_proto::{
    Code, Flavour, Request, Response,
    membership::Role,
    message::{Advertise, FeedAck, FeedOffer, Refresh, Withdraw, Withdrawn},
};

fn advertise(feed: u64, number: u64, offers: Vec<Flavour>, more: bool) -> Request {
    let offers = offers.into_iter().map(|flavour| FeedOffer::Direct(Box::new(flavour))).collect();
    Request::Advertise(Advertise { feed, number, offers, more })
}

fn refresh(feed: u64, number: u64, offers: Vec<Flavour>) -> Request {
    let offers = offers.into_iter().map(|flavour| FeedOffer::Direct(Box::new(flavour))).collect();
    Request::Refresh(Refresh { feed, number, offers })
}

fn next(answer: &Response) -> u64 {
    match answer {
        Response::Taken(FeedAck { next }) => *next,
        other => panic!("{other:?}"),
    }
}

#[test]
fn invalid_offers_are_rejected_and_their_sender_is_rated() {
    let mut net = pair();
    net.node(domain(2), Role::Node, Config::default());
    let mine = offer(&net.nodes[1], 1, 8, 1);
    let others = offer(&net.nodes[0], 2, 8, 1);
    let abroad = Flavour { domain: offer(&net.nodes[2], 3, 8, 1).domain, ..offer(&net.nodes[1], 3, 8, 1) };
    let too_much = Flavour { available: offer(&net.nodes[1], 4, 9, 1).available, ..offer(&net.nodes[1], 4, 8, 1) };
    let answer = net.send_request(1, 0, advertise(u64::MAX, 0, vec![mine.clone(), others, abroad, too_much], false));
    assert_eq!(next(&answer), 1);
    assert_eq!(net.view(0), [(net.nodes[1].id, mine.id, 1)]);
    assert_eq!(net.nodes[0].failed, [net.nodes[1].id]);
}

#[test]
fn node_can_not_withdraw_offers_of_others() {
    let mut net = pair();
    net.node(domain(1), Role::Node, Config::default());
    net.connect(0, 2);
    own(&mut net, 1, 1);
    net.pass(SECOND);
    let name = Withdrawn { viewer: None, flavour: offer(&net.nodes[1], 1, 8, 1).id };
    net.send_request(2, 0, advertise(u64::MAX, 0, Vec::new(), false));
    let withdraw = Withdraw { feed: u64::MAX, number: 1, offers: vec![name] };
    assert_eq!(next(&net.send_request(2, 0, Request::Withdraw(withdraw))), 2);
    assert_eq!(net.view(0), offers(&net, &[(1, 1)]));
}

#[test]
fn only_the_expected_message_is_processed() {
    let mut net = pair();
    let [a, b, c] = [1, 2, 3].map(|id| offer(&net.nodes[1], id, 8, 1));
    let feed = u64::MAX - 5;
    // A feed must begin with a snapshot.
    assert_eq!(next(&net.send_request(1, 0, refresh(feed, 0, vec![a.clone()]))), 0);
    assert_eq!(next(&net.send_request(1, 0, advertise(feed, 1, vec![a.clone()], false))), 0);
    assert_eq!(net.view(0), []);
    assert_eq!(next(&net.send_request(1, 0, advertise(feed, 0, vec![a.clone()], true))), 1);
    // A snapshot must be complete before any other message.
    assert_eq!(next(&net.send_request(1, 0, refresh(feed, 1, vec![c.clone()]))), 1);
    assert_eq!(next(&net.send_request(1, 0, advertise(feed, 1, vec![b.clone()], false))), 2);
    assert_eq!(net.view(0).len(), 2);
    // A message after a gap, and a repeat of an earlier number.
    assert_eq!(next(&net.send_request(1, 0, refresh(feed, 3, vec![c.clone()]))), 2);
    assert_eq!(next(&net.send_request(1, 0, advertise(feed, 0, vec![c.clone()], false))), 2);
    assert_eq!(net.view(0).len(), 2);
    // A later feed, and then a message of the one before it.
    assert_eq!(next(&net.send_request(1, 0, advertise(feed + 1, 0, vec![c.clone()], false))), 1);
    assert_eq!(next(&net.send_request(1, 0, refresh(feed, 2, vec![a]))), 0);
    assert_eq!(net.view(0), [(net.nodes[1].id, c.id, 1)]);
}

#[test]
fn new_connection_accepts_any_feed_id() {
    let mut net = pair();
    let flavour = offer(&net.nodes[1], 1, 8, 1);
    net.send_request(1, 0, advertise(u64::MAX, 0, Vec::new(), false));
    assert_eq!(next(&net.send_request(1, 0, advertise(7, 0, vec![flavour.clone()], false))), 0);
    net.reconnect(0, 1);
    assert_eq!(next(&net.send_request(1, 0, advertise(7, 0, vec![flavour], false))), 1);
    assert_eq!(net.view(0), offers(&net, &[(1, 1)]));
}

#[test]
fn offers_per_node_are_limited() {
    let mut net = Net::new();
    net.node(domain(1), Role::Supernode, Config { candidates_per_provider: 10, ..Config::default() });
    net.node(domain(1), Role::Node, Config::default());
    for id in 0..50 {
        own(&mut net, id, 1);
    }
    net.connect(0, 1);
    net.pass(Span::secs(30));
    assert_eq!(net.view(0).len(), 10);
}

#[test]
fn feed_without_a_subscription_is_refused() {
    let mut net = pair();
    net.node(domain(2), Role::Supernode, Config::default());
    let refused = |answer: Response| matches!(answer, Response::Refused(refusal) if refusal.code() == Code::NotShared);
    let flavour = offer(&net.nodes[2], 1, 8, 1);
    // A partner that this supernode has not subscribed to, and a supernode that advertises to a plain node.
    assert!(refused(net.send_request(2, 0, advertise(1, 0, vec![flavour], false))));
    let flavour = offer(&net.nodes[0], 1, 8, 1);
    assert!(refused(net.send_request(0, 1, advertise(1, 0, vec![flavour], false))));
    assert_eq!((net.view(0), net.view(1)), (Vec::new(), Vec::new()));
}
