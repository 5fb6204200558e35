//! Federations over complete message exchanges: proposals, votes and decisions spread, and change trading permissions.

use std::collections::BTreeSet;

use crate::common::{self, DAY, Net, key, net};
use federation::{
    commands::FederationAction,
    governance::{Membership, State},
};
use kernel::{Digest, FederationId, Span};
use rear_proto::{
    flavour::Domain,
    governance::{Change, FederationRules, Policy},
    local::Caller,
    membership::Role,
};

const NAMES: [&str; 5] = ["alpha", "beta", "gamma", "delta", "epsilon"];

/// The supernode of a domain.
pub(crate) fn at(domain: usize) -> u8 {
    u8::try_from(domain * 10 + 1).unwrap()
}

pub(crate) fn domain(number: usize) -> Domain {
    Domain { key: key(NAMES[number]), name: NAMES[number].to_owned() }
}

/// Creates domains in a chain, each a partner of the next: messages between the ends pass through the others.
pub(crate) fn row(count: usize) -> Net {
    let mut net = net();
    for (number, name) in NAMES.iter().enumerate().take(count) {
        net.found_as(at(number), name, Role::Supernode, Default::default());
    }
    for number in 1..count {
        partners(&mut net, number - 1, number);
    }
    net.advance(Span::secs(2));
    net
}

pub(crate) fn partners(net: &mut Net, one: usize, other: usize) {
    let token = net.partner_invite(at(one), NAMES[other], DAY).unwrap();
    net.connect(at(one), at(other));
    net.partner_accept(at(other), &token, NAMES[one]).unwrap();
}

pub(crate) const fn statute(policy: Policy) -> FederationRules {
    FederationRules { policy, closed: false, least_term: Span::ZERO, pool: false }
}

fn creation(members: &[usize], statute: FederationRules) -> Change {
    let mut members: Vec<Domain> = members.iter().map(|number| domain(*number)).collect();
    members.sort_by_key(|member| member.key);
    Change::CreateFederation { name: "islands".to_owned(), description: String::new(), statute, members }
}

pub(crate) fn propose(net: &mut Net, by: usize, federation: Option<FederationId>, purpose: Change) -> Digest {
    let digest =
        net.govern(at(by), FederationAction::Propose { federation, purpose, lasts: Span::secs(3600) }).unwrap();
    net.advance(Span::secs(2));
    digest
}

pub(crate) fn vote(net: &mut Net, by: usize, proposal: Digest, decision: bool) {
    net.govern(at(by), FederationAction::Vote { proposal, decision, remark: String::new() }).unwrap();
    net.advance(Span::secs(2));
}

pub(crate) fn membership(net: &Net, number: usize, id: FederationId) -> &Membership {
    net.nodes[&at(number)].manager.governance().unwrap().chronicle(&id).unwrap().membership()
}

/// Creates a federation of the first `count` domains.
pub(crate) fn founded(net: &mut Net, count: usize, statute: FederationRules) -> FederationId {
    let members: Vec<usize> = (0..count).collect();
    let proposal = propose(net, 0, None, creation(&members, statute));
    (1..count).for_each(|number| vote(net, number, proposal, true));
    let id = FederationId(proposal.0);
    let epochs: BTreeSet<Digest> = members.iter().map(|number| membership(net, *number, id).epoch).collect();
    assert_eq!(epochs.len(), 1, "all members must be in the same epoch");
    id
}

#[test]
fn indirect_partners_can_found_a_federation() {
    let mut net = row(4);
    let id = founded(&mut net, 4, statute(Policy::Majority));
    assert!(membership(&net, 3, id).members.contains_key(&key("alpha")));
    // Domains that are not invited learn nothing.
    let mut net = row(4);
    let proposal = propose(&mut net, 0, None, creation(&[0, 1], statute(Policy::All)));
    vote(&mut net, 1, proposal, true);
    for number in [2, 3] {
        assert_eq!(net.nodes[&at(number)].manager.governance().unwrap().federations().count(), 0);
    }
}

#[test]
fn votes_survive_restarts_and_silence_is_counted() {
    let mut net = row(3);
    let id = founded(&mut net, 3, statute(Policy::OneVoteVeto));
    let statute = FederationRules { policy: Policy::All, ..statute(Policy::All) };
    let proposal = propose(&mut net, 1, Some(id), Change::ChangePolicy { statute });
    vote(&mut net, 0, proposal, true);
    for number in [0, 1, 2] {
        net.restart(at(number));
    }
    net.connect(at(0), at(1));
    net.connect(at(1), at(2));
    net.advance(Span::secs(5));
    assert_eq!(net.nodes[&at(2)].manager.governance().unwrap().open(&id).count(), 1, "the proposal must still be open");
    // The result needs no further message or request.
    net.advance(Span::secs(3700));
    for number in [0, 1, 2] {
        assert_eq!(membership(&net, number, id).statute.policy, Policy::All);
    }
}

#[test]
fn removed_member_loses_access_and_optionally_contracts() {
    for at_once in [false, true] {
        let mut net = row(3);
        partners(&mut net, 0, 2);
        let id = founded(&mut net, 3, statute(Policy::Majority));
        let caller = |net: &Net, here: usize, there: usize| {
            let hello = rear_proto::Request::Hello(net.hello_of(at(there)));
            net.nodes[&at(here)].manager.authorise(net.now, &common::id(at(there)), &hello).unwrap()
        };
        let beta = |on| Caller::Partner { domain: key("beta"), on };
        assert_eq!(caller(&net, 0, 1), beta(true));
        net.events.clear();
        let proposal = propose(&mut net, 0, Some(id), Change::RemoveMember { member: key("beta"), at_once });
        assert!(
            net.govern(at(1), FederationAction::Vote { proposal, decision: false, remark: String::new() }).is_err(),
            "the domain to remove has no vote"
        );
        vote(&mut net, 2, proposal, true);
        for number in [0, 1, 2] {
            assert!(!membership(&net, number, id).members.contains_key(&key("beta")), "{number}");
        }
        assert_eq!(caller(&net, 0, 1), beta(false));
        assert_eq!(caller(&net, 1, 0), Caller::Partner { domain: key("alpha"), on: false });
        assert_eq!(
            caller(&net, 2, 0),
            Caller::Partner { domain: key("alpha"), on: true },
            "the other members still trade"
        );
        let estranged: BTreeSet<_> = net.events.iter().filter(|(_, event)| event.starts_with("estranged")).collect();
        assert_eq!(estranged.len(), if at_once { 4 } else { 0 }, "{estranged:?}");
        // As a member again, it has access again.
        let proposal = propose(&mut net, 0, Some(id), Change::AddMember { member: domain(1) });
        vote(&mut net, 1, proposal, true);
        assert_eq!(caller(&net, 0, 1), beta(true));
    }
}

#[test]
fn closed_federation_bars_outside_partners() {
    let mut net = row(3);
    let open = founded(&mut net, 2, statute(Policy::Majority));
    let gamma =
        |net: &Net| net.nodes[&at(1)].partners.iter().find(|partner| partner.name == "gamma").map(|partner| partner.on);
    assert_eq!(gamma(&net), Some(true));
    let closed = FederationRules { closed: true, least_term: Span::secs(60), ..statute(Policy::Majority) };
    let proposal = propose(&mut net, 0, Some(open), Change::ChangePolicy { statute: closed });
    vote(&mut net, 1, proposal, true);
    assert_eq!(gamma(&net), Some(false));
    assert!(net.nodes[&at(1)].manager.partners(net.now).any(|partner| partner.ban_reason.is_some()));
    let proposal = propose(&mut net, 0, Some(open), Change::DissolveFederation);
    vote(&mut net, 1, proposal, true);
    assert_eq!(gamma(&net), Some(true));
    let governance = net.nodes[&at(0)].manager.governance().unwrap();
    assert!(governance.federations().any(|(_, state)| state == State::Dissolved));
}

/// A domain casts two different votes at two supernodes that are not connected.
#[test]
fn two_different_votes_of_one_domain_are_kept_as_evidence() {
    let mut net = row(3);
    let id = founded(&mut net, 3, statute(Policy::All));
    let proposal = propose(&mut net, 0, Some(id), Change::DissolveFederation);
    // A copy of beta's supernode continues with the state from before its vote.
    let twin = net.nodes[&at(1)].rows.clone();
    net.disconnect(at(1), at(2));
    vote(&mut net, 1, proposal, true);
    net.disconnect(at(0), at(1));
    net.nodes.get_mut(&at(1)).unwrap().rows = twin;
    net.restart(at(1));
    vote(&mut net, 1, proposal, false);
    net.connect(at(1), at(2));
    net.connect(at(0), at(1));
    net.advance(Span::secs(10));
    for number in [0, 1, 2] {
        assert_eq!(net.nodes[&at(number)].manager.governance().unwrap().conflicting_votes(&id).count(), 1, "{number}");
    }
}

#[test]
fn deleted_federation_does_not_come_back() {
    let mut net = row(3);
    let id = founded(&mut net, 3, statute(Policy::Majority));
    let delete =
        |net: &mut Net, by: usize| net.govern(at(by), FederationAction::Delete(id)).map_err(|refusal| refusal.text());
    let state = |net: &Net, number: usize| {
        let mut all = net.nodes[&at(number)].manager.governance().unwrap().federations();
        all.find(|(known, _)| *known == id).map(|(_, state)| state)
    };
    assert!(delete(&mut net, 0).unwrap_err().contains("dissolve it first"));
    let proposal = propose(&mut net, 0, Some(id), Change::DissolveFederation);
    vote(&mut net, 1, proposal, true);
    assert!(delete(&mut net, 1).unwrap_err().contains("only the domain that initiated"));
    // One member is disconnected during the deletion, and reports the federation when it is back.
    net.disconnect(at(0), at(1));
    assert_eq!(delete(&mut net, 0), Ok(Digest(id.0)));
    assert_eq!([0, 1, 2].map(|number| state(&net, number)), [None, Some(State::Dissolved), Some(State::Dissolved)]);
    net.restart(at(0));
    net.connect(at(0), at(1));
    net.advance(Span::secs(20));
    assert_eq!([0, 1].map(|number| state(&net, number)), [None, None]);
    // A node that has not heard of the deletion from the initiator can't bring the federation back.
    net.restart(at(1));
    net.connect(at(0), at(1));
    net.connect(at(1), at(2));
    net.advance(Span::secs(20));
    assert_eq!([0, 1].map(|number| state(&net, number)), [None, None]);
    assert!(delete(&mut net, 0).unwrap_err().contains("no such federation"));
}
