//! Repairs of a relationship: new addresses, an inviter that can't be reached, a new key, and an expired certificate.

use federation::{Config, TokenKind, commands::OperatorCommand, messages::FederationRequest};
use kernel::{Digest, NodeId, Span};
use rear_proto::{Code, Response, limits::MAX_ROSTER, membership::Role, message::Join, partner::PartnerToken};

use crate::{
    common::{ALPHA, BETA, DAY, Net, id, is_partner, key},
    loans::{end, granted, join, lend},
    relationships::zone_id,
};

const GAMMA: u8 = 21;

/// Beta lends four cores to alpha, as "mira". Gamma is a stranger.
fn lent() -> Net {
    let mut net = Net::two();
    net.found_as(GAMMA, "gamma", Role::Supernode, Config::default());
    let token = lend(&mut net, Some("mira"), Some(4)).unwrap().unwrap();
    join(&mut net, ALPHA, &token).unwrap();
    net
}

fn reply(net: &mut Net, token: &PartnerToken) -> PartnerToken {
    net.lend(ALPHA, OperatorCommand::Reply(Box::new(token.clone()), "beta".to_owned())).unwrap().unwrap()
}

fn replace(net: &mut Net) -> PartnerToken {
    net.done(BETA, OperatorCommand::ReplaceBorrower { zone: zone_id(1), name: "mira".to_owned() });
    lend(net, Some("mira"), None).unwrap().unwrap()
}

#[test]
fn a_reconnection_token_only_works_for_its_partner_and_grants_nothing() {
    let mut net = lent();
    let token = net.nodes[&BETA].manager.reconnection("mira", net.now + DAY).unwrap();
    assert_eq!(net.nodes[&ALPHA].manager.token_kind(&token), TokenKind::Reconnection);
    assert_eq!(join(&mut net, GAMMA, &token).unwrap_err().code(), Code::NotAMember);
    net.operate(BETA, end(None)).unwrap();
    join(&mut net, ALPHA, &token).unwrap();
    assert_eq!(granted(&net, ALPHA), None);
    net.partner_leave(BETA, "mira").unwrap();
    assert_eq!(join(&mut net, ALPHA, &token).unwrap_err().code(), Code::NotAMember);
}

#[test]
fn a_provider_that_cannot_be_reached_joins_by_the_reply() {
    let mut net = Net::two();
    let token = lend(&mut net, None, Some(4)).unwrap().unwrap();
    let text = net.partner_accept(ALPHA, &token, "beta").unwrap_err().text();
    assert!(text.starts_with("cannot reach beta at 10.0.0.11:4001: "), "{text}");
    assert!(text.ends_with("try again"), "{text}");

    let reply = reply(&mut net, &token);
    net.restart(ALPHA);
    net.restart(BETA);
    assert_eq!(net.nodes[&BETA].manager.token_kind(&reply), TokenKind::Reply);
    net.found_as(GAMMA, "gamma", Role::Supernode, Config::default());
    net.connect(GAMMA, ALPHA);
    assert_eq!(net.partner_accept(GAMMA, &reply, "alpha").unwrap_err().code(), Code::NotAMember);
    net.connect(BETA, ALPHA);
    assert_eq!(net.partner_accept(BETA, &reply, "ignored").unwrap().name, "alpha");
    net.advance(Span::secs(2));
    assert_eq!(granted(&net, ALPHA), Some(4));
    assert_eq!(join(&mut net, GAMMA, &token).unwrap_err().code(), Code::NotAMember, "the invitation is used");
}

#[test]
fn the_reply_to_a_withdrawn_invitation_is_refused() {
    let mut net = Net::two();
    let token = lend(&mut net, Some("mira"), Some(4)).unwrap().unwrap();
    let reply = reply(&mut net, &token);
    net.operate(BETA, end(None)).unwrap();
    net.connect(BETA, ALPHA);
    assert!(net.partner_accept(BETA, &reply, "alpha").unwrap_err().text().contains("withdrawn"));
    assert!(!is_partner(&net, BETA, ALPHA));
}

#[test]
fn a_loan_moves_to_a_new_key_and_the_old_one_loses_everything() {
    let mut net = lent();
    let lost = replace(&mut net);
    assert!(!is_partner(&net, BETA, ALPHA), "before anybody has joined");
    assert!(net.take_events(BETA).contains(&format!("gone {ALPHA}")), "its contracts end");
    net.advance(DAY.times(2));
    net.restart(BETA);
    assert_eq!(join(&mut net, GAMMA, &lost).unwrap_err().code(), Code::Expired);

    let token = replace(&mut net);
    assert_eq!(join(&mut net, ALPHA, &token).unwrap_err().code(), Code::Closed);
    join(&mut net, GAMMA, &token).unwrap();
    assert_eq!(granted(&net, GAMMA), Some(4));
    net.lineages.clear();
    net.restart(BETA);
    assert_eq!(net.lineages[&BETA][&key("gamma")], key("alpha"));
    let spare = lend(&mut net, Some("spare"), None).unwrap().unwrap();
    assert_eq!(join(&mut net, ALPHA, &spare).unwrap_err().code(), Code::Closed, "it would reach the heir's data");
    assert_eq!(net.nodes[&BETA].manager.predecessors("mira"), [key("alpha")].into());
}

#[test]
fn ending_the_loan_undoes_a_replacement_until_a_new_key_has_joined() {
    let mut net = lent();
    replace(&mut net);
    net.operate(BETA, end(Some("mira"))).unwrap();
    let token = lend(&mut net, Some("mira"), None).unwrap().unwrap();
    join(&mut net, ALPHA, &token).unwrap();
    assert_eq!(granted(&net, ALPHA), Some(4));
    assert!(net.nodes[&BETA].manager.predecessors("mira").is_empty());
}

#[test]
fn a_member_that_returns_keeps_its_user() {
    let mut net = Net::domain(1);
    let token = net.invite_user(1, "bob");
    let joined = net.try_join(2, 1, &token).unwrap();
    net.add(2, federation::genesis::joined(&token, id(2), &joined, net.now).unwrap(), Config::default());
    net.advance(DAY.times(40));
    net.join(3, 1, Role::Node, Config::default());
    assert!(net.nodes[&1].manager.rosters().member_users().is_empty());
    net.restart(1);
    net.connect(1, 2);
    let token = net.invite(1, Role::Node, DAY).unwrap();
    net.done(2, OperatorCommand::Rejoin(Box::new(token)));
    assert_eq!(net.nodes[&1].manager.rosters().member_users(), [(id(2), "bob".parse().unwrap())].into());
}

#[test]
fn members_that_return_never_make_the_roster_too_long_to_send() {
    let mut net = Net::domain(1);
    let join = |net: &mut Net, number: usize, secret| {
        let node = NodeId(Digest::of(&number.to_le_bytes()).0);
        let request = FederationRequest::Join(Box::new(Join { secret, node, role: Role::Node }));
        matches!(net.send_as(node, 1, request), Response::Joined(_))
    };
    for number in 0..=MAX_ROSTER {
        let token = net.invite_user(1, "bob");
        assert!(join(&mut net, number, token.secret));
        if number % 100 == 99 || number == MAX_ROSTER {
            net.advance(DAY.times(40));
        }
    }
    net.join(2, 1, Role::Node, Config::default());
    for number in 0..=MAX_ROSTER {
        let token = net.invite(1, Role::Node, DAY).unwrap();
        assert_eq!(join(&mut net, number, token.secret), number < MAX_ROSTER);
    }
    net.connect(1, 2);
    assert_eq!(net.nodes[&2].manager.rosters().member_users().len(), MAX_ROSTER);
}

#[test]
fn only_a_borrower_can_be_replaced() {
    let mut net = lent();
    let token = net.partner_invite(BETA, "carla", DAY).unwrap();
    net.connect(GAMMA, BETA);
    net.partner_accept(GAMMA, &token, "beta").unwrap();
    for name in ["carla", "nobody"] {
        let refusal = net.refused(BETA, OperatorCommand::ReplaceBorrower { zone: zone_id(1), name: name.to_owned() });
        assert_eq!(refusal.code(), Code::NotFound);
    }
    assert!(is_partner(&net, BETA, GAMMA));
}

#[test]
fn a_member_with_an_expired_certificate_returns_with_a_token() {
    let mut net = Net::domain(3);
    net.drop_connections(2);
    net.advance(DAY.times(40));
    net.restart(2);
    net.connect(1, 2);
    net.connect(2, 3);
    assert!(net.warning(2).is_some_and(|warning| warning.contains("expired")));
    assert!(net.live(1) == [3]);

    let rejoin = |net: &mut Net, role| {
        let token = net.invite(1, role, DAY).unwrap();
        net.operate(2, OperatorCommand::Rejoin(Box::new(token)))
    };
    assert!(rejoin(&mut net, Role::Supernode).unwrap_err().text().contains("--role node"));
    rejoin(&mut net, Role::Node).unwrap();
    net.advance(Span::secs(2));
    assert_eq!([net.live(1), net.live(2), net.live(3)], [[2, 3], [1, 3], [1, 2]]);
    net.restart(2);
    assert_eq!(net.warning(2), None);

    net.connect(1, 2);
    net.remove(1, 2).unwrap();
    assert!(rejoin(&mut net, Role::Node).is_err());
    assert!(!net.nodes[&1].manager.own_domain().is_live(net.now, &id(2)));
}
