//! Invitations for any number of temporary members.

use crate::common::*;
use federation::{Config, commands::OperatorCommand, genesis};
use kernel::Span;
use rear_proto::membership::Token;

/// Returns a domain of the nodes 1 and 2, which 3 and 4 have joined with one invitation.
fn with_temporary_members() -> (Net, Token) {
    let mut net = Net::domain(2);
    let token = net.invite_with(1, OperatorCommand::InviteTemporary(None, DAY));
    for n in [3, 4] {
        let joined = net.try_join(n, 1, &token).unwrap();
        net.add(n, genesis::joined(&token, id(n), &joined, net.now).unwrap(), Config::default());
        net.connect(n, 1);
    }
    net.advance(Span::secs(2));
    (net, token)
}

fn known(net: &Net, n: u8) -> Vec<u8> {
    let mut members: Vec<_> = net.nodes[&n].manager.members().map(|view| net.number(view.node)).collect();
    members.retain(|member| *member != n);
    members.sort_unstable();
    members
}

#[test]
fn a_member_that_stays_away_is_forgotten_without_a_trace() {
    let (mut net, _) = with_temporary_members();
    assert_eq!(net.live(1), [2, 3, 4]);
    net.drop_connections(2);
    net.drop_connections(3);
    net.restart(1);
    net.connect(4, 1);
    net.advance(Span::secs(150));
    net.restart(1);
    assert_eq!(known(&net, 1), [2]);
}

#[test]
fn a_forgotten_member_can_return() {
    let (mut net, _) = with_temporary_members();
    net.drop_connections(3);
    net.advance(Span::secs(150));
    net.connect(3, 1);
    assert!(net.live(1).contains(&3));
}

#[test]
fn revoking_removes_the_members_and_admits_no_more() {
    let (mut net, token) = with_temporary_members();
    net.refused(1, OperatorCommand::RevokeTemporary(Some("other".parse().unwrap())));
    assert_eq!(net.live(1), [2, 3, 4]);

    net.done(1, OperatorCommand::RevokeTemporary(None));
    net.advance(Span::secs(1));
    assert_eq!(net.live(1), [2]);
    assert!(net.try_join(5, 1, &token).is_err());
}

#[test]
fn removing_a_user_ends_only_that_users_members_and_invitations() {
    let (mut net, shared) = with_temporary_members();
    let ana = "ana".parse().unwrap();
    let temporary = net.invite_with(1, OperatorCommand::InviteTemporary(Some(ana), DAY));
    let used = net.invite_with(1, OperatorCommand::InviteUser(ana, DAY));
    let open = net.invite_with(1, OperatorCommand::InviteUser(ana, DAY));
    net.try_join(5, 1, &temporary).unwrap();
    net.try_join(6, 1, &used).unwrap();
    assert_eq!(net.nodes[&1].manager.nodes_of(ana).len(), 2);
    assert_eq!(net.nodes[&1].manager.open_invitations_of(ana, net.now), 2);

    net.done(1, OperatorCommand::RemoveUser(ana));
    net.restart(1);
    assert!(net.nodes[&1].manager.nodes_of(ana).is_empty());
    assert!(net.try_join(7, 1, &temporary).is_err());
    assert!(net.try_join(8, 1, &open).is_err());
    assert!(net.try_join(9, 1, &shared).is_ok());
}
