//! Tests of what a supernode remembers about its members.
#![allow(clippy::indexing_slicing)]

use discovery::{Input, MemberRecord};
use kernel::Span;
use manager_messages::ToDiscovery;

use crate::{
    feeds::{SECOND, gone, own, pair},
    net::Net,
};

fn remembered(net: &Net) -> Option<MemberRecord> {
    net.nodes[0].manager.member(&net.nodes[1].id)
}

#[test]
fn absent_server_is_remembered_after_its_offers_expire_and_the_supernode_restarts() {
    let mut net = pair();
    own(&mut net, 1, 1);
    net.pass(SECOND);
    net.cut(0, 1);
    net.pass(Span::secs(3600));
    net.restart_with_rows(0);
    assert_eq!(remembered(&net), Some(MemberRecord { has_offered: true, is_away: true }));

    net.connect(0, 1);
    net.pass(SECOND);
    assert_eq!(remembered(&net), Some(MemberRecord { has_offered: true, is_away: false }));
}

#[test]
fn member_offers_nothing_once_it_connects_without_offers() {
    let mut net = pair();
    assert!(!remembered(&net).unwrap().has_offered);
    own(&mut net, 1, 1);
    net.pass(SECOND);
    gone(&mut net, 1);
    net.pass(SECOND);
    assert!(remembered(&net).unwrap().has_offered);

    net.cut(0, 1);
    net.connect(0, 1);
    net.pass(SECOND);
    assert!(!remembered(&net).unwrap().has_offered);
}

#[test]
fn removed_member_is_forgotten() {
    let mut net = pair();
    net.cut(0, 1);
    let node = net.nodes[1].id;
    net.handle(0, Input::Manager(ToDiscovery::EndpointGone { node }));
    net.restart_with_rows(0);
    assert_eq!(remembered(&net), None);
}
