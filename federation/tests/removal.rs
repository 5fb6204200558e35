//! Removal of nodes, and which issuer list and description are valid if there are several.

use crate::common::*;
use federation::{Config, messages::FederationRequest};
use kernel::{NodeId, Span};
use proptest::prelude::*;
use rear_proto::{
    Code, Signed,
    membership::{Credentials, Descriptor, IssuerList, Revocation, Role},
    message::Hello,
};

#[test]
fn removal_spreads_within_a_second() {
    let mut net = Net::domain(5);
    // A chain 1 - 2 - 3 - 5, and node 4, which is connected to all and will be removed.
    for (a, b) in [(1, 3), (1, 5), (2, 5)] {
        net.disconnect(a, b);
    }
    net.advance(Span::secs(1));
    net.events.clear();
    net.remove(1, 4).unwrap();
    net.advance(Span::secs(1));
    for n in [1, 2, 3, 5] {
        assert_eq!(net.take_events(n), ["gone 4 removed"], "at {n}");
        assert!(!net.live(n).contains(&4));
    }
    net.remove(1, 4).unwrap();
    assert!(net.events.iter().all(|(n, _)| *n == 4), "a repeated removal must change nothing: {:?}", net.events);
    // Its HELLO contains a certificate that is otherwise still valid.
    let hello = net.hello_of(4);
    net.send(4, 3, FederationRequest::Hello(Box::new(hello)));
    assert!(!net.live(3).contains(&4));
    for n in [1, 3] {
        net.restart(n);
        assert!(!net.live(n).contains(&4), "the removal is known after a restart");
        assert!(net.take_events(n).contains(&"gone 4 removed".to_owned()), "the transport must be told again");
    }
}

#[test]
fn disconnected_member_learns_of_removal_later() {
    let mut net = Net::domain(3);
    net.drop_connections(3);
    net.remove(1, 2).unwrap();
    net.events.clear();
    assert_eq!(net.live(3), [1, 2]);
    net.connect(3, 1);
    assert_eq!(net.live(3), [1]);
    assert!(net.take_events(3).contains(&"gone 2 removed".to_owned()));
}

#[test]
fn removed_node_shows_a_warning_and_can_not_rejoin() {
    let mut net = Net::domain(3);
    net.advance(DAY.times(10));
    net.remove(1, 2).unwrap();
    let token = net.invite(1, Role::Node, DAY).unwrap();
    assert_eq!(net.try_join(2, 1, &token), Err(Code::NotAMember.into()));
    net.connect(1, 2);
    assert!(net.warning(2).unwrap().contains("removed"));
    assert_eq!(net.live(1), [3]);
    // The removal is remembered until every certificate that the node may have has expired.
    net.advance(DAY.times(29));
    assert!(net.nodes[&1].rows.keys().any(|(_, key)| key.starts_with(b"revoked/")));
    net.advance(DAY);
    assert!(net.nodes[&1].manager.members().all(|view| !view.revoked));
    assert!(!net.nodes[&1].rows.keys().any(|(_, key)| key.starts_with(b"revoked/")));
}

#[test]
fn only_issuers_remove_known_members() {
    let mut net = Net::domain(3);
    for (n, node, code) in [(2, 3, Code::NotAMember), (1, 1, Code::Malformed), (1, 9, Code::NotFound)] {
        assert_eq!(net.remove(n, node).unwrap_err().code(), code, "node {n} removes node {node}");
    }
    assert_eq!((net.live(1), net.live(2)), (vec![2, 3], vec![1, 3]));
}

fn list(number: u64, issuers: &[u8]) -> Signed<IssuerList> {
    let key = kernel::DomainKey(domain_signer("alpha").id().0);
    let list = IssuerList {
        domain: rear_proto::flavour::Domain { key, name: "alpha".to_owned() },
        number,
        issuers: issuers.iter().map(|n| id(*n)).collect(),
        expires: START + DAY.times(3650),
    };
    Signed::new(list, &domain_signer("alpha"))
}

fn descriptor(by: u8, list: u64, sequence: u64, revoked: &[(u8, u64)]) -> Signed<Descriptor> {
    let descriptor = Descriptor {
        domain: kernel::DomainKey(domain_signer("alpha").id().0),
        list,
        sequence,
        issuer: id(by),
        supernodes: Vec::new(),
        revoked: revoked.iter().map(|(n, days)| Revocation { node: id(*n), until: START + DAY.times(*days) }).collect(),
        expires: START + DAY.times(30),
    };
    Signed::new(descriptor, &signer(by))
}

/// Sends an issuer list to a node.
fn send_issuer_list(net: &mut Net, n: u8, list: Signed<IssuerList>) {
    let own = net.nodes[&n].manager.own_domain().credentials().unwrap();
    let credentials = Some(Credentials { list, certificate: own.certificate });
    let hello = Hello { credentials, now: net.now, ..Hello::default() };
    net.send(99, n, FederationRequest::Hello(Box::new(recoded(&hello))));
}

/// Sends a description to a node, with the proof of membership of any node.
fn described(net: &mut Net, n: u8, from: u8, proof: Option<u8>, descriptor: Signed<Descriptor>) {
    let credentials = proof.and_then(|n| net.nodes[&n].manager.own_domain().credentials());
    let descriptor = Some(descriptor);
    let hello = Hello { credentials, descriptor, now: net.now, ..Hello::default() };
    net.send(from, n, FederationRequest::Hello(Box::new(recoded(&hello))));
}

#[test]
fn newest_issuer_list_is_valid_from_any_sender() {
    let mut net = Net::domain(4);
    // Only node 3 receives the list, which makes node 2 an issuer beside node 1.
    send_issuer_list(&mut net, 3, list(2, &[1, 2]));
    net.advance(Span::secs(1));
    for n in 1..=4 {
        assert_eq!(net.nodes[&n].manager.status(net.now).unwrap().list, 2, "at {n}");
    }
    net.join(5, 2, Role::Node, Config::default());
    net.connect(5, 4);
    assert_eq!(net.live(4), [1, 2, 3, 5]);
    net.remove(2, 3).unwrap();
    assert_eq!(net.live(4), [1, 2, 5]);
    // The next list drops node 1, so the certificates that it has signed are no longer valid.
    net.events.clear();
    send_issuer_list(&mut net, 4, list(3, &[2]));
    assert_eq!(net.live(4), [5]);
    assert!(net.take_events(4).contains(&"gone 2".to_owned()));
    assert!(net.warning(4).unwrap().contains("no longer an issuer"));
    // An older list changes nothing, and neither does a forged or expired one.
    send_issuer_list(&mut net, 4, list(2, &[1, 2]));
    let forged = Signed::new(list(9, &[4]).claimed().cloned().unwrap(), &signer(4));
    send_issuer_list(&mut net, 4, forged);
    let ended = IssuerList { expires: net.now, ..list(9, &[1]).claimed().cloned().unwrap() };
    send_issuer_list(&mut net, 4, Signed::new(ended, &domain_signer("alpha")));
    assert_eq!(net.nodes[&4].manager.status(net.now).unwrap().list, 3);
}

#[test]
fn description_needs_signature_of_listed_issuer() {
    for (what, last_heard, expected) in [
        ("by the issuer", descriptor(1, 1, 9, &[(3, 10)]), vec![1]),
        ("by a member", descriptor(3, 1, 9, &[(1, 10)]), vec![1, 3]),
        ("under an unknown issuer list", descriptor(1, 2, 9, &[(3, 10)]), vec![1, 3]),
        ("older, but with a removal", descriptor(1, 1, 0, &[(3, 10)]), vec![1]),
        ("with an expired removal", descriptor(1, 1, 9, &[(3, 0)]), vec![1, 3]),
        (
            "in the issuer's name",
            { Signed::new(descriptor(1, 1, 9, &[(3, 10)]).claimed().cloned().unwrap(), &signer(3)) },
            vec![1, 3],
        ),
    ] {
        let mut net = Net::domain(3);
        net.disconnect(1, 2);
        described(&mut net, 2, 3, Some(3), last_heard);
        assert_eq!(net.live(2), expected, "{what}");
    }
}

#[test]
fn description_is_accepted_only_from_certified_nodes() {
    for (what, from, proof, expected) in [
        ("a stranger without proof", 99, None, vec![1, 3]),
        ("a stranger with a member's proof", 99, Some(3), vec![1, 3]),
        ("a member without proof", 3, None, vec![1, 3]),
        ("a member", 3, Some(3), vec![3]),
        ("a member that was removed", 1, Some(1), vec![3]),
    ] {
        let mut net = Net::domain(3);
        net.disconnect(1, 2);
        if from == 1 {
            described(&mut net, 2, 3, Some(3), descriptor(1, 1, 0, &[(1, 20)]));
        }
        described(&mut net, 2, from, proof, descriptor(1, 1, 9, &[(1, 10)]));
        assert_eq!(net.live(2), expected, "{what}");
        let sequence = net.nodes[&2].manager.status(net.now).unwrap().sequence;
        assert_eq!(sequence == Some(9), expected == [3], "{what}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    /// Two issuers remove nodes while connections and messages are lost. Once all nodes have exchanged HELLOs again,
    /// they agree.
    #[test]
    fn removals_converge(steps in prop::collection::vec((0..6u8, 1..7u8, 1..7u8), 1..25)) {
        let mut net = net();
        net.found(1, "alpha", Config::default());
        for n in 2..=6 {
            net.join(n, 1, Role::Node, Config::default());
        }
        for a in 1..=6 {
            for b in a + 1..=6 {
                net.connect(a, b);
            }
        }
        send_issuer_list(&mut net, 1, list(2, &[1, 2]));
        net.advance(Span::secs(1));
        for (what, a, b) in steps {
            match what {
                0 => { let _ = net.remove(1, b); }
                1 => { let _ = net.remove(2, b); }
                2 => { net.cut.insert((a.min(b), a.max(b))); }
                3 => net.disconnect(a, b),
                4 => net.connect(a, b),
                _ => net.restart(a),
            }
            net.advance(Span::millis(100));
        }
        net.cut.clear();
        for a in 1..=6 {
            for b in a + 1..=6 {
                net.disconnect(a, b);
                net.connect(a, b);
            }
        }
        net.advance(Span::secs(120));
        let believed = |n: u8| -> Vec<(NodeId, Vec<u8>)> {
            let removals = net.nodes[&n].rows.iter().filter_map(|((_, key), value)| {
                let node = key.strip_prefix(b"revoked/")?.try_into().unwrap();
                Some((NodeId(node), value.clone()))
            });
            removals.collect()
        };
        // Removed nodes receive no news, so only the remaining nodes must agree.
        let removed = believed(1).into_iter().chain(believed(2)).map(|(node, _)| node).collect::<Vec<_>>();
        let left: Vec<u8> = (1..=6).filter(|n| !removed.contains(&id(*n))).collect();
        for n in &left {
            prop_assert_eq!(believed(*n), believed(left[0]));
            let sequences = net.nodes[n].manager.status(net.now).unwrap().sequence;
            prop_assert_eq!(sequences, net.nodes[&left[0]].manager.status(net.now).unwrap().sequence);
            let others: Vec<u8> = left.iter().copied().filter(|m| m != n).collect();
            prop_assert_eq!(net.live(*n), others);
        }
    }
}
