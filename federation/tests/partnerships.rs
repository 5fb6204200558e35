//! Partnerships by token: both sides may start, each message may be lost or repeated, and nodes may restart between any
//! two steps.

use crate::common::*;
use federation::{Config, Input, messages::FederationRequest};
use kernel::Span;
use rear_proto::{
    Code, Refusal, Request, Response, Table,
    membership::Role,
    message::Accept,
    partner::{PartnerState, PartnerToken},
};

fn uniform() -> Response {
    Response::Refused(Refusal::from(Code::NotAMember))
}

#[track_caller]
fn are_partners(net: &Net) {
    assert_eq!(net.views(1), ["beta On theirs on: 11*"]);
    assert_eq!(net.views(11), ["alpha On theirs on: 1*"]);
    for (n, domain, other) in [(1, "beta", 11), (11, "alpha", 1)] {
        let partners = &net.nodes[&n].partners;
        assert_eq!(partners.len(), 1, "at {n}");
        assert_eq!((partners[0].domain.key, partners[0].name.as_str(), partners[0].on), (key(domain), domain, true));
        assert_eq!(partners[0].supernodes, [id(other)]);
    }
}

#[test]
fn two_domains_become_partners_by_a_token() {
    let mut net = Net::two();
    let token = net.partner_invite(1, "beta", DAY).unwrap();
    assert_eq!((token.inviter.clone(), token.domain.key, token.expires), (party(1), key("alpha"), net.now + DAY));
    net.connect(1, 11);
    net.events.clear();
    let view = net.partner_accept(11, &token, "alpha").unwrap();
    assert_eq!((view.name.as_str(), view.state, view.domain.key), ("alpha", PartnerState::On, key("alpha")));
    assert_eq!(view.supernodes, [(party(1), true)]);
    assert!(view.last_heard == Some(net.now));
    net.advance(Span::secs(1));
    are_partners(&net);
    // Each node reports the other once, and keeps the connection.
    assert_eq!(net.take_events(1), ["keep 11", "up 11 supernode of beta"]);
    assert_eq!(net.take_events(11), ["keep 1", "up 1 supernode of alpha"]);
    let stored: Vec<u8> = net.nodes[&1].rows.values().flatten().copied().collect();
    assert!(!stored.windows(16).any(|bytes| bytes == token.secret), "the secret must not be stored");
    net.disconnect(1, 11);
    assert_eq!((net.take_events(1), net.take_events(11)), (vec!["down 11".to_owned()], vec!["down 1".to_owned()]));
    net.connect(1, 11);
    assert_eq!(net.take_events(1), ["up 11 supernode of beta"], "a known partner is accepted at once");
}

#[test]
fn two_domains_may_invite_each_other_at_once() {
    let mut net = Net::two();
    let from_alpha = net.partner_invite(1, "beta", DAY).unwrap();
    let from_beta = net.partner_invite(11, "alpha", DAY).unwrap();
    net.connect(1, 11);
    net.partner_accept(11, &from_alpha, "alpha").unwrap();
    net.partner_accept(1, &from_beta, "beta").unwrap();
    net.advance(Span::secs(1));
    are_partners(&net);
}

#[test]
fn accept_can_be_repeated_after_message_loss() {
    let mut net = Net::two();
    let token = net.partner_invite(1, "beta", DAY).unwrap();
    // First there is no connection, then the request is lost, then the response.
    let refusal = net.partner_accept(11, &token, "alpha").unwrap_err();
    assert!(refusal.text().contains("cannot reach alpha"), "{refusal}");
    net.connect(1, 11);
    net.cut.insert((1, 11));
    assert_eq!(net.partner_accept(11, &token, "alpha").unwrap_err().code(), Code::Timeout);
    assert_eq!((net.views(1), net.views(11)), (vec![], vec![]));
    net.cut.clear();
    net.mute.insert((1, 11));
    assert_eq!(net.partner_accept(11, &token, "alpha").unwrap_err().code(), Code::Timeout);
    assert_eq!((net.views(1).len(), net.views(11).len()), (1, 0), "only the inviting side has a partner");
    net.mute.clear();
    for _ in 0..2 {
        net.partner_accept(11, &token, "alpha").unwrap();
    }
    net.advance(Span::secs(60));
    are_partners(&net);
}

#[test]
fn partnership_survives_restart_at_any_step() {
    for at in 0..4 {
        for who in [1, 11] {
            let mut net = Net::two();
            let restart = |net: &mut Net, step: u8| {
                if step == at {
                    net.restart(who);
                    net.connect(1, 11);
                    net.advance(Span::secs(1));
                }
            };
            net.connect(1, 11);
            let token = net.partner_invite(1, "beta", DAY).unwrap();
            restart(&mut net, 0);
            net.mute.insert((1, 11));
            net.partner_accept(11, &token, "alpha").unwrap_err();
            net.mute.clear();
            restart(&mut net, 1);
            net.partner_accept(11, &token, "alpha").unwrap();
            restart(&mut net, 2);
            net.partner_accept(11, &token, "alpha").unwrap();
            restart(&mut net, 3);
            net.advance(Span::secs(60));
            are_partners(&net);
        }
    }
}

#[test]
fn partner_connections_are_restored_after_restart() {
    let mut net = Net::partners();
    for (n, other) in [(1, 11), (11, 1)] {
        net.events.clear();
        net.restart(n);
        assert!(net.take_events(n).contains(&format!("keep {other}")), "at {n}");
        assert_eq!(net.nodes[&n].partners.len(), 1, "the other managers must be told at {n}");
    }
    net.connect(1, 11);
    net.advance(Span::secs(1));
    are_partners(&net);
}

#[test]
fn unauthorised_accepts_get_the_same_refusal() {
    let mut net = Net::two();
    net.found_as(21, "gamma", Role::Supernode, Config::default());
    net.join(12, 11, Role::Node, Config::default());
    net.join(2, 1, Role::Supernode, Config::default());
    let token = net.partner_invite(1, "beta", Span::secs(60)).unwrap();
    assert_eq!(net.accept_with(11, 1, [7; 16]), uniform(), "a wrong secret");
    assert_eq!(net.accept_with(11, 1, [0; 16]), uniform(), "no secret");
    assert_eq!(net.accept_with(11, 2, token.secret), uniform(), "at another supernode of the domain");
    assert_eq!(net.accept_with(12, 1, token.secret), uniform(), "a plain node");
    let accept = Accept {
        secret: token.secret,
        credentials: net.nodes[&11].manager.own_domain().credentials().unwrap(),
        descriptor: None,
        addresses: Vec::new(),
        message: String::new(),
        pool: None,
    };
    assert_eq!(net.send(21, 1, FederationRequest::Accept(Box::new(accept))), uniform(), "somebody else's credentials");
    assert!(net.views(1).is_empty());
    let Response::Refused(refusal) = net.accept_with(2, 1, token.secret) else {
        panic!("the own domain must be refused")
    };
    assert_eq!(refusal.code(), Code::Malformed);
    assert!(
        matches!(net.accept_with(11, 1, token.secret), Response::Accepted(_)),
        "refused attempts must not use up the token"
    );
    assert!(matches!(net.accept_with(11, 1, token.secret), Response::Accepted(_)), "the same domain again");
    assert_eq!(net.accept_with(21, 1, token.secret), uniform(), "another domain");
    net.restart(1);
    assert_eq!(net.accept_with(21, 1, token.secret), uniform(), "another domain, after a restart");
    assert!(matches!(net.accept_with(11, 1, token.secret), Response::Accepted(_)));
    let late = net.partner_invite(1, "gamma", Span::secs(60)).unwrap();
    net.now = late.expires;
    assert_eq!(net.accept_with(21, 1, late.secret), uniform(), "an expired invitation that is still stored");
    net.advance(Span::ZERO);
    assert!(!net.nodes[&1].rows.keys().any(|(_, key)| key.starts_with(b"invite/")));
    net.join(3, 1, Role::Node, Config::default());
    assert_eq!(net.accept_with(21, 3, late.secret), uniform(), "at a plain node");
}

#[test]
fn accepts_are_rate_limited() {
    let mut net = Net::two();
    let token = net.partner_invite(1, "beta", DAY).unwrap();
    for _ in 0..10 {
        assert_eq!(net.accept_with(11, 1, [7; 16]), uniform());
    }
    let Response::Refused(refusal) = net.accept_with(11, 1, token.secret) else { panic!("accepted") };
    assert_eq!((refusal.code(), refusal.retry_after), (Code::Overloaded, Some(Span::secs(10))));
}

#[test]
fn every_refused_invitation_has_a_reason() {
    let mut net = Net::two();
    net.join(2, 1, Role::Node, Config::default());
    net.join(3, 1, Role::Catalogue, Config::default());
    for (n, name, ttl, code, expected) in [
        (2, "beta", DAY, Code::NotAMember, "isn't a supernode of domain alpha"),
        (3, "beta", DAY, Code::NotAMember, "isn't a supernode of domain alpha"),
        (1, "Beta", DAY, Code::Malformed, "'Beta'"),
        (1, "", DAY, Code::Malformed, "lower-case letters"),
        (1, "-beta", DAY, Code::Malformed, "hyphens"),
        (1, "beta.org", DAY, Code::Malformed, "lower-case letters"),
        (1, &"x".repeat(64), DAY, Code::Malformed, "up to 63"),
        (1, "alpha", DAY, Code::Malformed, "itself"),
        (1, "beta", Span::ZERO, Code::Malformed, "0s"),
        (1, "beta", DAY.times(31), Code::Malformed, "30d"),
    ] {
        let refusal = net.partner_invite(n, name, ttl).unwrap_err();
        assert_eq!(refusal.code(), code, "{name}");
        assert!(refusal.text().contains(expected), "{refusal}");
    }
    net.input(1, Input::Addresses(Vec::new()));
    assert!(net.partner_invite(1, "beta", DAY).unwrap_err().text().contains("--listen"));
}

#[test]
fn a_new_invitation_replaces_one_that_was_lost() {
    let mut net = Net::two();
    let lost = net.partner_invite(1, "beta", DAY).unwrap();
    net.restart(1);
    let token = net.partner_invite(1, "beta", DAY).unwrap();
    assert_eq!(net.accept_with(11, 1, lost.secret), uniform());
    assert!(matches!(net.accept_with(11, 1, token.secret), Response::Accepted(_)));
}

#[test]
fn every_failure_to_accept_has_a_reason() {
    let mut net = Net::partners();
    net.join(12, 11, Role::Node, Config::default());
    net.found_as(21, "gamma", Role::Supernode, Config::default());
    net.connect(21, 11);
    let token = net.partner_invite(21, "beta", Span::secs(600)).unwrap();
    let of_beta = net.partner_invite(11, "delta", DAY).unwrap();
    let of_alpha = net.partner_invite(1, "other", DAY).unwrap();
    let expired = PartnerToken { expires: net.now, ..token.clone() };
    let wrong = PartnerToken { secret: [7; 16], ..token.clone() };
    let elsewhere = PartnerToken { domain: of_alpha.domain.clone(), ..token.clone() };
    for (n, token, name, code, expected) in [
        (12, &token, "gamma", Code::NotAMember, "isn't a supernode of domain beta"),
        (11, &expired, "gamma", Code::Expired, "gamma"),
        (11, &of_beta, "delta", Code::Malformed, "its own partner"),
        (11, &of_alpha, "other", Code::Malformed, "named 'alpha'"),
        (11, &token, "alpha", Code::Malformed, "already a partner 'alpha'"),
        (11, &token, "beta", Code::Malformed, "itself"),
        (11, &token, "Gamma", Code::Malformed, "lower-case letters"),
        (11, &wrong, "gamma", Code::NotAMember, "does not accept this token"),
        (11, &elsewhere, "gamma", Code::Malformed, "named 'alpha'"),
    ] {
        let refusal = net.partner_accept(n, token, name).unwrap_err();
        assert_eq!(refusal.code(), code, "{refusal}");
        assert!(refusal.text().contains(expected), "{refusal}");
    }
    assert_eq!(net.views(11), ["alpha On theirs on: 1*"]);
    assert!(net.partner_accept(11, &token, "gamma").is_ok(), "refused attempts must not use up the token");
}

#[test]
fn a_failed_acceptance_names_a_remedy_or_the_inviters_reason() {
    for (code, reason, expected) in [
        (
            Code::Unavailable,
            "/ip4/10.0.0.1/udp/4001/quic-v1/p2p/12D3: Timeout",
            "at 10.0.0.1:4001: check that it is running",
        ),
        (Code::Overloaded, "too many streams", "too many streams"),
    ] {
        let mut net = Net::two();
        let token = net.partner_invite(1, "beta", DAY).unwrap();
        let ticket = kernel::Ticket(900);
        let now = net.now;
        let manager = &mut net.nodes.get_mut(&11).unwrap().manager;
        let mut out = Vec::new();
        let accept = Input::PartnerAccept { ticket, token: Box::new(token), name: "alpha".to_owned() };
        kernel::Manager::handle(manager, now, accept, &mut out);
        let [federation::Effect::SendRequest { request_id, .. }] = out.as_slice() else { panic!("{out:?}") };
        let response =
            Input::PeerResponse { request_id: *request_id, from: id(1), answer: Err(Refusal::new(code, reason)) };
        out.clear();
        kernel::Manager::handle(manager, now, response, &mut out);
        let [federation::Effect::Respond { result: Err(refusal), .. }] = out.as_slice() else { panic!("{out:?}") };
        let text = refusal.text();
        assert!(refusal.code() == code, "{text}");
        assert!(text.contains(expected), "{text}");
        assert!(!text.contains("/p2p/"), "{text}");
        assert!(!text.contains("has refused"), "{text}");
    }
}

#[test]
fn inviter_must_prove_its_domain() {
    let mut net = Net::two();
    net.found_as(21, "gamma", Role::Supernode, Config::default());
    net.connect(11, 21);
    // The token claims that node 21 belongs to alpha, and node 21 knows the secret.
    let real = net.partner_invite(21, "beta", DAY).unwrap();
    let domain = rear_proto::flavour::Domain { key: key("alpha"), name: "alpha".to_owned() };
    let forged = PartnerToken { domain, ..real };
    let refusal = net.partner_accept(11, &forged, "alpha").unwrap_err();
    assert!(refusal.text().contains("not proved"), "{refusal}");
    assert!(net.views(11).is_empty());
    assert!(!net.nodes[&11].rows.keys().any(|(table, _)| *table == Table::Partners));
}

#[test]
fn suspension_is_one_sided_and_ends_no_contract() {
    let mut net = Net::partners();
    let view = net.partner_switch(1, "beta", false).unwrap();
    assert_eq!((view.state, view.grants_access), (PartnerState::Suspended, Some(true)));
    net.advance(Span::secs(1));
    assert_eq!(net.views(1), ["beta Suspended theirs on: 11*"]);
    assert_eq!(net.views(11), ["alpha On theirs off: 1*"], "the partner learns of it, and stays active itself");
    assert!(!net.nodes[&1].partners[0].on);
    assert!(net.nodes[&11].partners[0].on);
    assert_eq!((net.take_events(1), net.take_events(11)), (vec![], vec![]), "no supernode is reported as gone");
    net.restart(1);
    net.connect(1, 11);
    net.advance(Span::secs(1));
    assert_eq!(net.views(1), ["beta Suspended theirs on: 11*"], "the partner is suspended after a restart");
    net.partner_switch(1, "beta", true).unwrap();
    net.advance(Span::secs(1));
    are_partners(&net);
    let rows = net.nodes[&1].rows.clone();
    net.advance(Span::secs(1));
    net.partner_switch(1, "beta", true).unwrap();
    assert_eq!(net.nodes[&1].rows, rows, "repeating the command changes nothing");
    assert_eq!(
        net.partner_switch(1, &key("beta").to_string(), false).unwrap().name,
        "beta",
        "a partner is found by its key"
    );
    for (n, name, code) in [(1, "gamma", Code::NotFound), (11, "beta", Code::NotFound)] {
        assert_eq!(net.partner_switch(n, name, true).unwrap_err().code(), code);
        assert_eq!(net.partner_remove(n, name).unwrap_err().code(), code);
    }
    net.join(2, 1, Role::Node, Config::default());
    net.connect(1, 2);
    assert_eq!(
        net.partner_switch(2, "beta", true).unwrap_err().code(),
        Code::NotAMember,
        "only supernodes manage partners"
    );
}

#[test]
fn delayed_hello_does_not_undo_a_newer_one() {
    let mut net = Net::partners();
    net.partner_switch(1, "beta", false).unwrap();
    net.advance(Span::secs(1));
    let hello = net.hello_of(11);
    let Response::Hello(delayed) = net.send(11, 1, FederationRequest::Hello(Box::new(hello))) else {
        panic!("refused")
    };
    net.partner_switch(1, "beta", true).unwrap();
    net.input(1, Input::Addresses(vec!["/ip4/1.2.3.4/tcp/7".to_owned()]));
    net.advance(Span::secs(1));
    let rows = net.nodes[&11].rows.clone();
    net.send(1, 11, FederationRequest::Hello(Box::new(delayed)));
    assert_eq!(net.views(11), ["alpha On theirs on: 1*"]);
    assert_eq!(net.nodes[&11].rows, rows, "the new addresses are kept");
}

#[test]
fn removed_partner_needs_a_new_invitation() {
    let mut net = Net::partners();
    assert_eq!(net.partner_remove(1, "beta").unwrap().state, PartnerState::Removed);
    assert_eq!(net.take_events(1), ["gone 11"], "the partner's supernode is not blocked");
    assert!(net.views(1).is_empty());
    assert!(net.nodes[&1].partners.is_empty());
    assert!(net.partner_switch(1, "beta", true).is_err());
    net.advance(Span::secs(1));
    // Further HELLOs do not bring it back.
    net.disconnect(1, 11);
    net.connect(1, 11);
    net.restart(1);
    net.connect(1, 11);
    assert!(!net.take_events(1).iter().any(|event| event.starts_with("up") || event.starts_with("keep")));
    // If the other side removes the partner too, a new invitation works, also under another name.
    net.partner_remove(11, "alpha").unwrap();
    let token = net.partner_invite(11, "alfa", DAY).unwrap();
    net.partner_accept(1, &token, "beta").unwrap();
    net.advance(Span::secs(1));
    assert_eq!(net.views(1), ["beta On theirs on: 11*"]);
    assert_eq!(net.views(11), ["alfa On theirs on: 1*"]);
}

#[test]
fn a_used_invitation_does_not_bring_a_removed_partner_back() {
    let mut net = Net::two();
    net.connect(1, 11);
    let token = net.partner_invite(1, "beta", DAY).unwrap();
    net.partner_accept(11, &token, "alpha").unwrap();
    net.partner_remove(1, "beta").unwrap();
    assert_eq!(net.accept_with(11, 1, token.secret), uniform());
    assert!(net.views(1).is_empty());
}

#[test]
fn a_removed_partner_is_forgotten_after_a_month() {
    let mut net = Net::partners();
    net.partner_remove(1, "beta").unwrap();
    let stored = |net: &Net| net.nodes[&1].rows.keys().filter(|(_, key)| key.starts_with(b"partner/")).count();
    net.advance(DAY.times(29));
    net.restart(1);
    assert_eq!(stored(&net), 1);
    net.advance(DAY);
    assert_eq!(stored(&net), 0);
}

#[test]
fn partners_and_invitations_are_limited() {
    let mut net = net();
    net.found_as(1, "alpha", Role::Supernode, Config { partners: 1, invitations: 3, ..Config::default() });
    net.found_as(11, "beta", Role::Supernode, Config::default());
    net.found_as(21, "gamma", Role::Supernode, Config::default());
    let tokens: Vec<_> = ["beta", "gamma", "more"].map(|name| net.partner_invite(1, name, DAY).unwrap()).into();
    assert_eq!(net.partner_invite(1, "most", DAY).unwrap_err().code(), Code::Overloaded);
    assert!(matches!(net.accept_with(11, 1, tokens[0].secret), Response::Accepted(_)));
    let Response::Refused(refusal) = net.accept_with(21, 1, tokens[1].secret) else { panic!("the limit must apply") };
    assert_eq!(refusal.code(), Code::Overloaded);
    net.partner_remove(1, "beta").unwrap();
    assert!(matches!(net.accept_with(21, 1, tokens[1].secret), Response::Accepted(_)), "a removed partner makes room");
    assert_eq!(net.views(1).len(), 1);
}

#[test]
fn messages_update_last_heard() {
    let mut net = Net::partners();
    net.advance(Span::secs(90));
    let last_heard = |net: &Net| net.nodes[&1].manager.partners(net.now).next().unwrap().last_heard.unwrap();
    assert!(last_heard(&net) < net.now);
    let now = net.now;
    let manager = &mut net.nodes.get_mut(&1).unwrap().manager;
    manager.record_contact(now, &id(99));
    manager.record_contact(now, &id(11));
    assert_eq!(last_heard(&net), now);
}

#[test]
fn accept_request_is_valid() {
    // The recipient must accept the request as valid.
    let mut net = Net::two();
    let ticket = kernel::Ticket(900);
    let token = net.partner_invite(1, "beta", DAY).unwrap();
    let mut out = Vec::new();
    let input = Input::PartnerAccept { ticket, token: Box::new(token), name: "alpha".to_owned() };
    let now = net.now;
    kernel::Manager::handle(&mut net.nodes.get_mut(&11).unwrap().manager, now, input, &mut out);
    let [federation::Effect::SendRequest { to, request: Request::Accept(accept), .. }] = out.as_slice() else {
        panic!("{out:?}")
    };
    assert_eq!((to, &accept.addresses), (&party(1), &addresses(11)));
    assert!(!format!("{out:?}").contains("secret"), "the secret must not be printed");
    let message = rear_proto::RequestMessage { request: Request::Accept(accept.clone()), tell: false };
    message.validate().unwrap();
}

#[test]
fn a_second_invitation_does_not_undo_a_suspension() {
    let mut net = Net::two();
    net.join(2, 1, Role::Supernode, Config::default());
    net.connect(1, 2);
    let first = net.partner_invite(1, "beta", DAY).unwrap();
    let second = net.partner_invite(2, "beta", DAY).unwrap();
    for n in [1, 2] {
        net.connect(n, 11);
    }
    net.partner_accept(11, &first, "alpha").unwrap();
    net.advance(Span::secs(2));
    net.partner_switch(1, "beta", false).unwrap();
    net.advance(Span::secs(2));
    net.partner_accept(11, &second, "alpha").unwrap();
    net.advance(Span::secs(2));
    for n in [1, 2] {
        assert!(net.views(n)[0].starts_with("beta Suspended"), "{:?}", net.views(n));
    }
}

#[test]
fn a_domain_has_more_than_partners_while_it_has_or_expects_a_member() {
    let has_only_partners = |net: &Net| net.nodes[&1].manager.has_only_partners(net.now);
    assert!(!has_only_partners(&Net::two()));
    let mut net = Net::partners();
    assert!(has_only_partners(&net));
    net.invite(1, Role::Node, Span::secs(5)).unwrap();
    assert!(!has_only_partners(&net));
    net.advance(Span::secs(6));
    assert!(has_only_partners(&net));
    net.join(2, 1, Role::Node, Config::default());
    assert!(!has_only_partners(&net));
}
