//! Partnerships by request, which the other operator approves or rejects, and introductions between partners.

use crate::common::{self, ALPHA, BETA, DAY, Net, key, party};
use federation::{
    commands::{CommandResult, OperatorCommand},
    interconnect::{Phase, Role},
};
use kernel::Span;

/// Two domains, of which only the second accepts requests to become partners.
fn open_to_requests() -> Net {
    let mut net = common::net();
    let config = |requests| federation::Config { requests, introductions: true, ..Default::default() };
    net.found_as(ALPHA, "alpha", rear_proto::membership::Role::Supernode, config(false));
    net.found_as(BETA, "beta", rear_proto::membership::Role::Supernode, config(true));
    net.connect(ALPHA, BETA);
    net
}

fn request(at: u8, name: &str) -> OperatorCommand {
    OperatorCommand::Request { name: name.to_owned(), domain: key(name), at: party(at), message: "may we?".to_owned() }
}

#[test]
fn requesting_domain_becomes_partner_after_approval() {
    let mut net = open_to_requests();
    // Alpha does not accept requests, so it ignores this one; beta repeats it in case that changes.
    assert_eq!(net.operate(BETA, request(ALPHA, "alpha")), Ok(CommandResult::Pending));
    assert_eq!(net.nodes[&ALPHA].manager.partner_requests().applications().count(), 0);
    net.done(BETA, OperatorCommand::Delete("alpha".to_owned()));
    assert_eq!(net.operate(ALPHA, request(BETA, "beta")), Ok(CommandResult::Pending));
    let requests: Vec<_> = net.nodes[&BETA].manager.partner_requests().applications().collect();
    assert_eq!((requests.len(), requests[0].domain.key, requests[0].message.as_str()), (1, key("alpha"), "may we?"));
    assert!(net.views(BETA).is_empty());
    assert!(net.views(ALPHA).is_empty());
    // The other domain may forget the request, which is repeated.
    net.restart(BETA);
    net.connect(ALPHA, BETA);
    net.advance(Span::secs(20));
    net.done(BETA, OperatorCommand::Approve { domain: "alpha".to_owned(), name: "alpha".to_owned() });
    net.advance(Span::secs(20));
    assert_eq!(net.views(ALPHA), ["beta On theirs on: 11*"]);
    assert_eq!(net.relationship(ALPHA, "beta").federation(Role::Borrower), Phase::Registered);
    assert!(matches!(net.operate(ALPHA, OperatorCommand::Ping("beta".to_owned())), Ok(CommandResult::Pong(_))));
}

#[test]
fn rejected_domain_retries_rarely_and_can_still_be_approved() {
    let mut net = open_to_requests();
    assert_eq!(net.operate(ALPHA, request(BETA, "beta")), Ok(CommandResult::Pending));
    net.done(BETA, OperatorCommand::Reject("alpha".to_owned()));
    net.advance(Span::secs(20));
    assert!(net.nodes[&ALPHA].manager.partner_requests().turned_down(&key("beta")).is_some());
    let earlier = net.requests.len();
    net.advance(Span::secs(600));
    assert!(net.requests[earlier..].iter().filter(|(.., what)| *what == "ACCEPT").count() <= 4);
    assert!(net.views(BETA).is_empty());
    net.done(BETA, OperatorCommand::Approve { domain: "alpha".to_owned(), name: "alpha".to_owned() });
    net.advance(Span::secs(200));
    assert_eq!(net.views(ALPHA), ["beta On theirs on: 11*"]);
    assert!(net.nodes[&ALPHA].manager.partner_requests().turned_down(&key("beta")).is_none());
}

#[test]
fn consenting_partners_are_introduced() {
    let mut net = open_to_requests();
    let config = federation::Config { introductions: true, ..Default::default() };
    net.found_as(21, "gamma", rear_proto::membership::Role::Supernode, config);
    for (n, name) in [(ALPHA, "alpha"), (21, "gamma")] {
        let token = net.partner_invite(BETA, name, DAY).unwrap();
        net.connect(BETA, n);
        net.partner_accept(n, &token, "beta").unwrap();
    }
    net.advance(Span::secs(2));
    let known = net.nodes[&21].manager.introduced_domains();
    assert_eq!(known.len(), 1);
    assert_eq!((known[0].domain.key, known[0].at.clone(), known[0].via.as_str()), (key("alpha"), party(ALPHA), "beta"));
    net.partner_remove(BETA, "alpha").unwrap();
    net.advance(Span::secs(2));
    assert!(net.nodes[&21].manager.introduced_domains().is_empty());
}

#[test]
fn waiting_requests_are_limited_and_rejected_ones_make_room() {
    let mut net = open_to_requests();
    let ask = |net: &mut Net, n: u8| {
        net.found_as(n, &format!("d{n}"), rear_proto::membership::Role::Supernode, federation::Config::default());
        net.connect(n, BETA);
        let node = party(n).node;
        let address = [192, 0, 2, n / 200].into();
        net.input(BETA, federation::Input::PeerFrom { node, address });
        // A refused request is repeated later, so its result says nothing.
        let _ = net.operate(n, request(BETA, "beta"));
        let waiting: Vec<_> = net.nodes[&BETA]
            .manager
            .partner_requests()
            .applications()
            .map(|application| application.domain.name)
            .collect();
        (waiting.len(), waiting.contains(&format!("d{n}")))
    };
    assert!((100..164).all(|n| ask(&mut net, n).1));
    assert_eq!(ask(&mut net, 164), (64, false));
    net.done(BETA, OperatorCommand::Reject("d100".to_owned()));
    assert_eq!(ask(&mut net, 165), (64, true));
    assert_eq!(ask(&mut net, 200), (64, true), "another address must get a place");
}
