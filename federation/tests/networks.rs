//! Networks of a federation: the votes on them, and the rights in them.

use crate::{
    common::{Net, id, key},
    federations::{at, domain, founded, membership, partners, propose, row, statute, vote},
};
use federation::{NetworkAccess, NetworkCaller, commands::FederationAction, governance::FederationStatus};
use kernel::{Digest, FederationId, Span};
use rear_proto::{
    Code, Refusal,
    governance::{Change, Policy},
};

const ALPHA: usize = 0;
const BETA: usize = 1;
const GAMMA: usize = 2;

/// Creates a federation of three domains that are all partners of each other.
fn islands(policy: Policy) -> (Net, FederationId) {
    let mut net = row(3);
    partners(&mut net, ALPHA, GAMMA);
    let federation = founded(&mut net, 3, statute(policy));
    (net, federation)
}

fn creation(members: &[usize]) -> Change {
    let mut members: Vec<_> = members.iter().map(|number| domain(*number).key).collect();
    members.sort();
    Change::CreateNetwork { name: "lab".to_owned(), members }
}

/// Creates the network `lab`.
fn lab(net: &mut Net, federation: FederationId, members: &[usize]) -> Digest {
    let network = propose(net, members[0], Some(federation), creation(members));
    members[1..].iter().for_each(|member| vote(net, *member, network, true));
    network
}

fn refusal(net: &mut Net, by: usize, federation: FederationId, purpose: Change) -> Refusal {
    let action = FederationAction::Propose { federation: Some(federation), purpose, lasts: Span::secs(60) };
    net.govern(at(by), action).unwrap_err()
}

fn has_access(net: &Net, from: usize, to: usize) -> bool {
    net.nodes[&at(to)].manager.network_access(net.now, &id(at(from)), "lab").is_ok()
}

#[test]
fn only_members_of_a_network_vote_on_it_and_use_it() {
    let (mut net, federation) = islands(Policy::Majority);
    assert_eq!(refusal(&mut net, GAMMA, federation, creation(&[ALPHA, BETA])).code(), Code::NotAMember);
    let network = propose(&mut net, ALPHA, Some(federation), creation(&[ALPHA, BETA]));
    let yes = FederationAction::Vote { proposal: network, decision: true, remark: String::new() };
    assert_eq!(net.govern(at(GAMMA), yes).unwrap_err().code(), Code::NotAMember);
    assert!(!has_access(&net, BETA, ALPHA), "the network needs the vote of each member");
    vote(&mut net, BETA, network, true);
    net.restart(at(ALPHA));
    net.connect(at(ALPHA), at(BETA));
    net.connect(at(ALPHA), at(GAMMA));
    net.advance(Span::secs(5));
    assert_eq!(membership(&net, GAMMA, federation).networks[&network].members, [key("alpha"), key("beta")].into());
    assert_eq!([ALPHA, BETA, GAMMA].map(|from| has_access(&net, from, ALPHA)), [true, true, false]);
    assert!(!has_access(&net, GAMMA, GAMMA));
    let access = |from| net.nodes[&at(ALPHA)].manager.network_access(net.now, &id(at(from)), "lab").unwrap();
    let others = [("beta".to_owned(), vec![id(at(BETA))])].into();
    assert_eq!(access(ALPHA), NetworkAccess::OwnNode { own_suffix: "alpha".to_owned(), others });
    assert_eq!(access(BETA), NetworkAccess::Partner, "a supernode must not forward between partners");
    net.partner_switch(at(ALPHA), "beta", false).unwrap();
    assert!(!has_access(&net, BETA, ALPHA), "a suspended partner has no access");
    assert_eq!(refusal(&mut net, GAMMA, federation, Change::DissolveNetwork { network }).code(), Code::NotAMember);
    assert!(refusal(&mut net, GAMMA, federation, creation(&[BETA, GAMMA])).text().contains("another name"));
}

#[test]
fn only_own_nodes_and_active_partners_may_send_requests_about_networks() {
    let mut net = row(3);
    let caller = |net: &Net, from| net.nodes[&at(ALPHA)].manager.network_caller(net.now, &id(at(from)));
    assert_eq!(
        [ALPHA, BETA, GAMMA].map(|from| caller(&net, from)),
        [Some(NetworkCaller::OwnNode), Some(NetworkCaller::Partner), None]
    );
    net.partner_switch(at(ALPHA), "beta", false).unwrap();
    assert_eq!(caller(&net, BETA), None);
}

#[test]
fn domain_agrees_to_one_open_network_of_a_name_in_all_federations() {
    let (mut net, federation) = islands(Policy::Majority);
    let second = founded(&mut net, 3, statute(Policy::All));
    let first = propose(&mut net, ALPHA, Some(federation), creation(&[ALPHA, BETA]));
    for federation in [federation, second] {
        assert!(refusal(&mut net, ALPHA, federation, creation(&[ALPHA, GAMMA])).text().contains("already agreed"));
    }
    let other = propose(&mut net, GAMMA, Some(second), creation(&[ALPHA, GAMMA]));
    let yes = FederationAction::Vote { proposal: other, decision: true, remark: String::new() };
    assert!(net.govern(at(ALPHA), yes).unwrap_err().text().contains("already agreed"));
    vote(&mut net, BETA, first, false);
    vote(&mut net, ALPHA, other, true);
    assert_eq!([BETA, GAMMA].map(|from| has_access(&net, from, ALPHA)), [false, true]);
}

#[test]
fn members_leave_a_network_alone_or_with_the_federation() {
    let (mut net, federation) = islands(Policy::Majority);
    let network = lab(&mut net, federation, &[ALPHA, BETA, GAMMA]);
    propose(&mut net, GAMMA, Some(federation), Change::LeaveNetwork { network });
    assert_eq!([BETA, GAMMA].map(|from| has_access(&net, from, ALPHA)), [true, false]);
    propose(&mut net, BETA, Some(federation), Change::RemoveMember { member: key("beta"), at_once: false });
    let admission = propose(&mut net, ALPHA, Some(federation), Change::AddMember { member: domain(BETA) });
    vote(&mut net, BETA, admission, true);
    assert!(membership(&net, ALPHA, federation).members.contains_key(&key("beta")));
    assert!(!has_access(&net, BETA, ALPHA), "a member that returns must stay outside of the network");
    propose(&mut net, ALPHA, Some(federation), Change::LeaveNetwork { network });
    assert!(membership(&net, GAMMA, federation).networks.is_empty(), "a network ends with its last member");
}

#[test]
fn federation_with_a_network_cannot_be_dissolved() {
    let (mut net, federation) = islands(Policy::OneVoteVeto);
    // Gamma proposes it before it hears of the network.
    net.drop_connections(at(GAMMA));
    let network = lab(&mut net, federation, &[ALPHA, BETA]);
    assert!(refusal(&mut net, ALPHA, federation, Change::DissolveFederation).text().contains("network 'lab'"));
    let proposal = propose(&mut net, GAMMA, Some(federation), Change::DissolveFederation);
    net.connect(at(ALPHA), at(GAMMA));
    net.advance(Span::secs(5));
    let yes = FederationAction::Vote { proposal, decision: true, remark: String::new() };
    assert!(net.govern(at(ALPHA), yes).unwrap_err().text().contains("network 'lab'"));
    net.advance(Span::secs(3700));
    assert_eq!(membership(&net, GAMMA, federation).standing, FederationStatus::Activated, "silence is no consent");

    let end = propose(&mut net, ALPHA, Some(federation), Change::DissolveNetwork { network });
    vote(&mut net, BETA, end, true);
    let proposal = propose(&mut net, GAMMA, Some(federation), Change::DissolveFederation);
    assert!(refusal(&mut net, ALPHA, federation, creation(&[ALPHA, BETA])).text().contains("dissolving"));
    [ALPHA, BETA].into_iter().for_each(|member| vote(&mut net, member, proposal, true));
    assert!(refusal(&mut net, ALPHA, federation, creation(&[ALPHA, BETA])).text().contains("was dissolved"));
}

#[test]
fn network_leaves_the_epoch_of_its_federation_unchanged() {
    let (mut net, federation) = islands(Policy::Majority);
    let epoch = membership(&net, ALPHA, federation).epoch;
    lab(&mut net, federation, &[ALPHA, BETA]);
    assert_eq!(membership(&net, ALPHA, federation).epoch, epoch);
}
