//! HELLO: the accepted senders, the content for each receiver, and repetitions.

use crate::common;
use crate::common::*;
use federation::{Config, Input, messages::FederationRequest};
use kernel::Span;
use rear_proto::{Code, Response, flavour::Party, membership::Role, message::Hello};

#[test]
fn members_connect_and_are_announced_once() {
    let mut net = net();
    net.found(1, "alpha", Config::default());
    net.join(2, 1, Role::Catalogue, Config::default());
    net.events.clear();
    net.connect(1, 2);
    assert_eq!(net.take_events(1), ["up 2 catalogue somewhere", "up 2 catalogue", "keep 2"]);
    assert_eq!(net.take_events(2), ["up 1 node"], "the issuer was already kept connected at the start");
    // Both nodes may have dialled. The transport does not report the second connection, but if it did, nothing would be
    // repeated.
    let hellos = net.hellos;
    net.input(1, Input::PeerUp { party: party(2) });
    assert_eq!((net.take_events(1), net.hellos), (vec![], hellos));
    net.disconnect(1, 2);
    assert_eq!((net.take_events(1), net.take_events(2)), (vec!["down 2".to_owned()], vec!["down 1".to_owned()]));
    net.connect(1, 2);
    assert_eq!(net.take_events(1), ["up 2 catalogue"], "a known member is accepted at once");
}

#[test]
fn a_member_was_heard_until_its_connection_ended() {
    let mut net = Net::domain(2);
    net.connect(1, 2);
    net.advance(Span::secs(480));
    let now = net.now;
    net.disconnect(1, 2);
    assert_eq!(net.nodes[&1].manager.members().next().unwrap().last_heard, Some(now));
}

#[test]
fn restarted_member_is_announced_again_without_disconnect() {
    let mut net = Net::domain(2);
    net.connect(1, 2);
    let mut say_instance = |instance: u32| {
        let mut hello = net.hello_of(2);
        hello.number = Some(rear_proto::Epoch { starts: instance, changes: 0 });
        net.events.clear();
        net.send(2, 1, FederationRequest::Hello(Box::new(hello)));
        net.take_events(1)
    };
    say_instance(7);
    assert_eq!(say_instance(7), [""; 0], "a restart is announced only once");
    assert_eq!(say_instance(8), ["up 2 node"]);
    assert_eq!(say_instance(8), [""; 0]);
}

#[test]
fn strangers_get_credentials_but_no_addresses() {
    let mut net = Net::domain(2);
    net.found(9, "beta", Config::default());
    let foreign = net.hello_of(9);
    let nobody = Hello { credentials: None, ..net.hello_of(9) };
    for hello in [foreign, nobody] {
        let Response::Hello(answer) = net.send(9, 1, FederationRequest::Hello(Box::new(hello))) else {
            panic!("refused")
        };
        assert!(answer.credentials.is_some());
        assert!(answer.descriptor.is_some());
        assert!(answer.addresses.is_empty());
    }
    let hello = net.hello_of(2);
    let Response::Hello(answer) = net.send(2, 1, FederationRequest::Hello(Box::new(hello))) else { panic!("refused") };
    assert_eq!(answer.addresses, addresses(1));
    net.connect(1, 9);
    assert_eq!((net.live(1), net.live(9)), (vec![2], vec![]));
    assert!(
        !net.events.iter().any(|(_, event)| event.starts_with("up") || event.starts_with("keep")),
        "{:?}",
        net.events
    );
}

#[test]
fn credentials_of_another_node_are_refused() {
    let mut net = Net::domain(2);
    let stolen = net.hello_of(2);
    net.send(3, 1, FederationRequest::Hello(Box::new(stolen)));
    assert_eq!(net.live(1), [2]);
}

#[test]
fn nodes_without_a_domain_answer_hello() {
    let mut net = net();
    net.add(1, Vec::new(), Config::default());
    net.found(2, "alpha", Config::default());
    net.connect(1, 2);
    assert_eq!((net.live(1), net.live(2)), (vec![], vec![]));
    assert!(net.nodes[&1].manager.status(net.now).is_none());
    assert_eq!(net.invite(1, Role::Node, DAY).unwrap_err().code(), Code::NotFound);
}

#[test]
fn unanswered_hello_is_retried_while_connected() {
    let mut net = net();
    net.found(1, "alpha", Config::default());
    net.join(2, 1, Role::Node, Config::default());
    net.cut.insert((1, 2));
    net.connect(1, 2);
    net.advance(Span::secs(31));
    assert_eq!(net.hellos, 2 * 6, "HELLOs go out at 0, 1, 3, 7, 15 and 31 s");
    net.cut.clear();
    net.advance(Span::secs(32));
    assert_eq!((net.hellos, net.live(2)), (2 * 7, vec![1]));
    net.advance(Span::secs(3600));
    assert_eq!(net.hellos, 2 * 7, "no HELLO is repeated after a response");
    net.cut.insert((1, 2));
    net.restart(1);
    net.connect(1, 2);
    net.disconnect(1, 2);
    let hellos = net.hellos;
    net.advance(Span::secs(3600));
    assert_eq!(net.hellos, hellos, "no HELLO goes to a disconnected node");
}

#[test]
fn too_many_hellos_of_one_node_are_refused() {
    let mut net = net();
    net.found(1, "alpha", Config { hellos: 3, ..Config::default() });
    net.found(9, "beta", Config::default());
    let hello = net.hello_of(9);
    for _ in 0..3 {
        assert!(matches!(net.send(9, 1, FederationRequest::Hello(Box::new(hello.clone()))), Response::Hello(_)));
    }
    let Response::Refused(refusal) = net.send(9, 1, FederationRequest::Hello(Box::new(hello.clone()))) else {
        panic!("answered")
    };
    assert_eq!((refusal.code(), refusal.retry_after), (Code::Overloaded, Some(Span::secs(10))));
    assert!(matches!(net.send(8, 1, FederationRequest::Hello(Box::new(hello))), Response::Hello(_)));
}

#[test]
fn new_addresses_reach_members() {
    let mut net = Net::domain(2);
    net.advance(Span::secs(1));
    net.input(2, Input::Addresses(vec!["/ip4/9.9.9.9/udp/1/quic-v1".to_owned()]));
    assert_eq!(net.take_events(1), ["up 2 node somewhere", "keep 2"]);
    let view = net.nodes[&1].manager.members().next().unwrap();
    assert_eq!((view.addresses, view.connected), (vec!["/ip4/9.9.9.9/udp/1/quic-v1".to_owned()], true));
    assert_eq!(view.last_heard, Some(net.now));
}

#[test]
fn addresses_that_a_member_no_longer_announces_are_forgotten() {
    let mut net = Net::domain(3);
    net.restart(2);
    net.input(2, Input::Addresses(Vec::new()));
    net.connect(1, 2);
    // Node 3 still knows the old ones.
    net.restart(3);
    net.connect(1, 3);
    net.restart(1);
    let view = net.nodes[&1].manager.members().find(|view| view.node == id(2)).unwrap();
    assert_eq!(view.addresses, Vec::<String>::new());
}

#[test]
fn members_are_reconnected_after_restart() {
    let mut net = Net::domain(3);
    net.restart(2);
    let mut events = net.take_events(2);
    events.sort();
    assert_eq!(events, ["credentials", "down 1", "down 3", "keep 1", "keep 3"]);
    assert_eq!(net.live(2), [1, 3]);
    net.connect(2, 3);
    assert_eq!(net.take_events(2), ["up 3 node"]);
}

#[test]
fn kept_connections_are_limited() {
    let mut net = net();
    net.found(1, "alpha", Config { keep_connected: 2, ..Config::default() });
    for n in 2..=5 {
        net.join(n, 1, Role::Node, Config::default());
        net.connect(1, n);
    }
    let events = net.take_events(1);
    assert_eq!(events.iter().filter(|event| event.starts_with("keep")).count(), 2);
    assert_eq!(net.live(1), [2, 3, 4, 5]);
}

#[test]
fn known_members_are_limited() {
    let mut net = net();
    net.found(1, "alpha", Config { members: 2, ..Config::default() });
    for n in 2..=3 {
        net.join(n, 1, Role::Node, Config::default());
        net.connect(1, n);
        net.advance(Span::secs(1));
    }
    let token = net.invite(1, Role::Node, DAY).unwrap();
    assert_eq!(net.try_join(4, 1, &token).unwrap_err().code(), Code::Overloaded, "connected members are not replaced");
    net.disconnect(1, 3);
    assert!(net.try_join(4, 1, &token).is_ok(), "a disconnected member is replaced");
    assert_eq!(net.live(1), [2, 4]);
    net.connect(1, 3);
    assert_eq!(net.live(1), [2, 3], "the replaced member is accepted when it returns");
}

#[test]
fn invalid_input_is_ignored() {
    let mut net = Net::domain(2);
    let party = Party { node: id(7), addresses: vec!["x".repeat(10_000); 99] };
    net.input(1, Input::PeerUp { party });
    net.input(1, Input::PeerDown { node: id(8) });
    net.input(1, Input::PeerUp { party: common::party(1) });
    for answer in [Ok(Response::Released), Err(Code::Timeout.into())] {
        net.input(1, Input::PeerResponse { request_id: kernel::OutgoingRequestId(99), from: id(2), answer });
    }
    let mut hello = net.hello_of(2);
    hello.addresses = vec!["y".repeat(300), String::new(), "/ip4/1.1.1.1/tcp/1".to_owned()];
    hello.name = Some("not a name".to_owned());
    net.send(2, 1, FederationRequest::Hello(Box::new(hello)));
    let view = net.nodes[&1].manager.members().next().unwrap();
    assert_eq!(view.addresses, ["/ip4/1.1.1.1/tcp/1"]);
}
