//! Governance of several domains. They act at the same time, lose connections, restart and contradict themselves, and
//! still derive the same state.

mod storm;
mod world;

use std::collections::BTreeSet;

use federation::governance::{GRACE, GovernanceState, State};
use kernel::{Digest, FederationId, Span};
use rear_proto::{
    Code, Signed,
    flavour::Domain,
    governance::{Change, ConflictingVotes, GovernanceMessage, Outcome, Policy, Proposal, Vote},
};

use world::{DomainNode, World, statute};

const DAY: Span = Span::secs(86_400);

#[test]
fn creation_is_pending_until_unanimous_or_refused() {
    let mut world = World::new(3);
    let id = FederationId(world.propose(0, None, world.founding(Policy::Majority, 3)).unwrap().0);
    world.sync_all();
    assert_eq!(world.state(2, id), Some(State::Pending));
    world.vote(1, Digest(id.0), true).unwrap();
    world.sync_all();
    assert_eq!(world.state(2, id), Some(State::Pending));
    world.vote(2, Digest(id.0), false).unwrap();
    world.sync_all();
    assert!((0..3).all(|n| world.state(n, id) == Some(State::Failed)));
    let closed = world.vote(2, Digest(id.0), true).unwrap_err();
    assert_eq!((closed.code(), closed.text()), (Code::Closed, "already decided: Failed".to_owned()));
}

#[test]
fn silence_and_timely_votes_count_after_deadline() {
    for (policy, comes_to) in
        [(Policy::OneVoteVeto, Outcome::Passed), (Policy::All, Outcome::Expired), (Policy::Majority, Outcome::Expired)]
    {
        let mut world = World::new(4);
        let id = world.federation(policy, 4);
        let proposal = world.propose(1, Some(id), Change::DissolveFederation).unwrap();
        world.sync_all();
        world.advance(DAY.minus(Span::secs(1)));
        world.vote(2, proposal, true).unwrap();
        world.advance(Span::secs(1));
        world.sync_all();
        assert_eq!(world.outcome(1, id, proposal), None, "votes may still arrive");
        world.advance(GRACE);
        world.sync_all();
        assert!((0..4).all(|n| world.outcome(n, id, proposal) == Some(comes_to)), "{policy:?}");
        let late = world.vote(3, proposal, true).unwrap_err();
        assert_eq!(late.code(), Code::Closed);
    }
}

#[test]
fn late_vote_is_refused_locally() {
    let mut world = World::new(3);
    let id = world.federation(Policy::All, 3);
    let proposal = world.propose(0, Some(id), Change::DissolveFederation).unwrap();
    world.sync_all();
    world.advance(DAY);
    assert_eq!(world.vote(1, proposal, true).unwrap_err().code(), Code::Expired);
}

#[test]
fn votes_survive_restart() {
    let mut world = World::new(5);
    let id = world.federation(Policy::Majority, 5);
    let proposal = world.propose(0, Some(id), Change::DissolveFederation).unwrap();
    world.sync_all();
    world.vote(1, proposal, true).unwrap();
    world.sync_all();
    (0..5).for_each(|n| world.restart(n));
    assert_eq!(
        world.vote(1, proposal, false).unwrap_err().code(),
        Code::Closed,
        "the vote must be known after a restart"
    );
    world.vote(2, proposal, true).unwrap();
    world.sync_all();
    assert!((0..5).all(|n| world.outcome(n, id, proposal) == Some(Outcome::Passed)));
    (0..5).for_each(|n| world.restart(n));
    assert!((0..5).all(|n| world.state(n, id) == Some(State::Dissolved)));
}

#[test]
fn conflicting_votes_become_evidence_and_first_counts() {
    let mut world = World::new(3);
    let id = world.federation(Policy::All, 3);
    let proposal = world.propose(0, Some(id), Change::DissolveFederation).unwrap();
    world.sync_all();
    world.vote(2, proposal, true).unwrap();
    world.sync_all();
    // Another issuer of the domain, or another program with its key, votes no.
    let DomainNode { issuer, domain, list, .. } = &world.domains[2];
    let vote =
        Vote { proposal, elector: domain.key, by: issuer.id(), decision: false, at: world.now, remark: String::new() };
    let other = GovernanceMessage::Voted { vote: Signed::new(vote, issuer), list: list.clone() };
    for n in [0, 1] {
        let twice = vec![other.clone(), other.clone()];
        world
            .apply(n, |governance, now, _, changed| {
                governance.add_messages(now, twice, changed);
                Ok(())
            })
            .unwrap();
    }
    world.sync_all();
    for domain_node in &world.domains {
        let evidence: Vec<_> = domain_node.governance.conflicting_votes(&id).collect();
        assert_eq!(evidence.len(), 1);
        assert_ne!(evidence[0].first.claimed().unwrap().decision, evidence[0].second.claimed().unwrap().decision);
    }
    world.vote(1, proposal, true).unwrap();
    world.sync_all();
    assert!((0..3).all(|n| world.outcome(n, id, proposal) == Some(Outcome::Passed)));
}

#[test]
fn removed_member_sees_nothing_after_its_removal() {
    let mut world = World::new(4);
    let id = world.federation(Policy::Majority, 4);
    let expel = world.propose(0, Some(id), world.remove(3)).unwrap();
    world.sync_all();
    assert_eq!(world.vote(3, expel, false).unwrap_err().code(), Code::NotAMember);
    (1..3).for_each(|n| world.agree(n, id));
    world.sync_all();
    assert_eq!(world.members(3, id), world.members(0, id));
    let next = world.propose(1, Some(id), Change::ChangePolicy { statute: statute(Policy::All) }).unwrap();
    world.sync_all();
    (0..3).for_each(|n| world.agree(n, id));
    world.sync_all();
    assert_eq!((world.outcome(0, id, next), world.outcome(3, id, next)), (Some(Outcome::Passed), None));
    assert_eq!(world.propose(3, Some(id), world.add(3)).unwrap_err().code(), Code::NotAMember);
}

#[test]
fn invited_domain_sees_all_and_stranger_nothing() {
    let mut world = World::new(4);
    let id = world.federation(Policy::Majority, 3);
    assert_eq!(world.state(3, id), None);
    world.propose(0, Some(id), world.add(3)).unwrap();
    world.sync_all();
    (1..4).for_each(|n| world.agree(n, id));
    world.sync_all();
    assert_eq!(world.members(3, id).len(), 4);
    assert!(world.domains[0].governance.share_federation(&world.key(0), &world.key(3)));
}

#[test]
fn log_can_be_synced_in_small_parts() {
    let mut world = World::new(3);
    let id = world.federation(Policy::Majority, 3);
    for n in 0..12 {
        let statute = statute(Policy::ALL[n % 2]);
        world.propose(n % 2, Some(id), Change::ChangePolicy { statute }).unwrap();
        world.sync_all();
        (0..3).for_each(|n| world.agree(n, id));
        world.advance(DAY.plus(GRACE));
        world.sync_all();
    }
    let decided = |world: &World, n: usize| {
        world.domains[n].governance.chronicle(&id).map(|chronicle| chronicle.decisions().count()).unwrap_or(0)
    };
    assert_eq!(decided(&world, 0), 13);
    world.domains[2].governance = GovernanceState::new(world.key(2));
    for _ in 0..13 {
        let have = world.domains[2].governance.message_ids(&id, &world.key(0));
        let piece = world.domains[0].governance.missing_messages(&id, &world.key(2), &have, 1);
        assert_eq!(piece.len(), 1);
        world.receive(2, piece);
    }
    assert_eq!(decided(&world, 2), 13);
}

#[test]
fn removed_member_gains_no_access_by_proposing() {
    let mut world = World::new(5);
    let id = world.federation(Policy::Majority, 4);
    world.side[3] = 1;
    let own = world.propose(3, Some(id), world.add(4)).unwrap();
    world.propose(0, Some(id), world.remove(3)).unwrap();
    world.sync_all();
    (1..3).for_each(|n| world.agree(n, id));
    world.side = vec![0; 5];
    world.sync_all();
    assert!(world.domains[0].governance.open(&id).any(|(digest, ..)| digest == own));
    let next = world.propose(1, Some(id), Change::ChangePolicy { statute: statute(Policy::All) }).unwrap();
    world.sync_all();
    assert!([3, 4].iter().all(|n| world.domains[*n].governance.open(&id).all(|(digest, ..)| digest != next)));
    (0..3).for_each(|n| world.agree(n, id));
    world.sync_all();
    let seen = |world: &World, n| world.outcome(n, id, next);
    assert_eq!((seen(&world, 0), seen(&world, 3), seen(&world, 4)), (Some(Outcome::Passed), None, None));
    // Its own open proposal is decided nevertheless.
    world.advance(DAY.plus(GRACE));
    world.sync_all();
    assert!((0..4).all(|n| world.domains[n].governance.open(&id).count() == 0));
    assert_eq!(world.members(0, id).len(), 3);
}

#[test]
fn non_electors_create_no_evidence() {
    let mut world = World::new(3);
    let id = world.federation(Policy::Majority, 2);
    let real = world.propose(0, Some(id), Change::DissolveFederation).unwrap();
    let real = world.proposed(0, id, real);
    let DomainNode { issuer, domain, .. } = &world.domains[2];
    let made_up = Proposal { initiator: domain.key, teller: issuer.id(), ..real.claimed().unwrap().clone() };
    for proposal in [Signed::new(made_up, issuer), real] {
        let digest = proposal.digest();
        let mut votes = [true, false].map(|yes| world.forge(2, digest, yes, ""));
        votes.sort_by_key(Signed::digest);
        let [first, second] = votes;
        let list = world.domains[2].list.clone();
        world.receive(
            0,
            vec![GovernanceMessage::Contradicted(Box::new(ConflictingVotes { proposal, first, second, list }))],
        );
        assert_eq!(world.domains[0].governance.conflicting_votes(&id).count(), 0);
    }
}

#[test]
fn equal_votes_of_one_domain_are_merged() {
    let mut world = World::new(4);
    let id = world.federation(Policy::All, 3);
    let proposal = world.propose(0, Some(id), Change::DissolveFederation).unwrap();
    world.sync_all();
    for (n, remark) in [(0, "as I said"), (1, "as I have always said")] {
        let vote = world.forged(2, proposal, true, remark);
        assert_eq!(world.receive(n, vec![vote]), 1);
    }
    world.sync_all();
    for (from, to) in [(0, 1), (1, 0), (2, 0), (0, 2)] {
        let have = world.domains[to].governance.message_ids(&id, &world.key(from));
        assert_eq!(world.domains[from].governance.missing_messages(&id, &world.key(to), &have, usize::MAX), []);
    }
    (0..3).for_each(|n| world.restart(n));
    world.sync_all();
    world.vote(1, proposal, true).unwrap();
    world.sync_all();
    assert!((0..3).all(|n| world.outcome(n, id, proposal) == Some(Outcome::Passed)));
}

#[test]
fn conflicting_creation_failures_converge() {
    let mut world = World::new(3);
    let digest = world.propose(0, None, world.founding(Policy::Majority, 3)).unwrap();
    let id = FederationId(digest.0);
    let proposal = world.proposed(0, id, digest);
    let votes = ["no", "never"].map(|remark| {
        world.decide(0, proposal.clone(), &[world.forge(1, digest, false, remark)], Outcome::Failed, world.now)
    });
    for (n, order) in [(1, [0, 1]), (2, [1, 0])] {
        world.receive(n, order.map(|at| votes[at].clone()).to_vec());
        assert_eq!(world.state(n, id), Some(State::Failed));
        assert_eq!(
            world.receive(n, [votes.clone(), votes.clone()].concat()),
            0,
            "repeated messages must not count as new"
        );
    }
    let have = [1, 2].map(|n| world.domains[n].governance.message_ids(&id, &world.key(1)));
    assert_eq!(have[0], have[1]);
}

/// Lets the last domain propose to dissolve a federation after a short time for votes.
fn soon(world: &mut World, id: FederationId) -> Digest {
    let purpose = Change::DissolveFederation;
    let lasts = Span::secs(20);
    world
        .apply(3, |governance, now, by, changed| {
            governance.propose(now, by, Some(id), purpose, lasts, [1; 16], changed)
        })
        .unwrap()
}

#[test]
fn domain_joining_dissolved_federation_learns_of_its_end() {
    let mut world = World::new(5);
    let id = world.federation(Policy::Majority, 4);
    for (by, who) in [(1, 2), (1, 3), (3, 1)] {
        world.propose(by, Some(id), world.remove(who)).unwrap();
        world.sync(by, 0);
    }
    // One member leaves without telling anybody, but its votes on earlier proposals count.
    world.side = vec![1, 0, 0, 0, 0];
    world.propose(0, Some(id), world.remove(0)).unwrap();
    world.advance(Span::secs(1));
    let add = world.propose(1, Some(id), world.add(4)).unwrap();
    for n in [2, 4] {
        world.sync(1, n);
        world.vote(n, add, true).unwrap();
    }
    world.sync(2, 1);
    world.sync(4, 1);
    world.sync(1, 4);
    assert_eq!(world.members(4, id).len(), 5);
    world.agree(0, id);
    world.side = vec![0; 5];
    world.sync_all();
    assert!((0..5).all(|n| !world.members(n, id).contains(&world.key(4))));
}

#[test]
fn silence_counts_only_if_domain_could_object() {
    let outcome = |prepare: fn(&mut World, FederationId) -> Digest| {
        let mut world = World::new(4);
        let id = world.federation(Policy::OneVoteVeto, 4);
        let proposal = prepare(&mut world, id);
        world.sync_all();
        for _ in 0..3 {
            world.advance(Span::secs(30));
            world.sync_all();
        }
        world.outcome(0, id, proposal)
    };
    assert_eq!(outcome(soon), Some(Outcome::Passed));
    let late = |world: &mut World, id: FederationId| {
        let proposal = soon(world, id);
        world.advance(Span::secs(11));
        proposal
    };
    assert_eq!(outcome(late), Some(Outcome::Expired));
    // A removed member makes a proposal on the basis of older decisions.
    let expelled = |world: &mut World, id: FederationId| {
        world.side[3] = 1;
        world.propose(0, Some(id), world.remove(3)).unwrap();
        world.sync_all();
        (1..3).for_each(|n| world.agree(n, id));
        world.sync_all();
        assert_eq!(world.members(0, id).len(), 3);
        let proposal = soon(world, id);
        world.side[3] = 0;
        proposal
    };
    assert_ne!(outcome(expelled), Some(Outcome::Passed));
}

#[test]
fn early_decision_on_silence_is_refused() {
    let mut world = World::new(3);
    let id = world.federation(Policy::OneVoteVeto, 3);
    let proposal = world.propose(0, Some(id), world.remove(2)).unwrap();
    world.sync_all();
    let signed = world.proposed(0, id, proposal);
    let ends = signed.claimed().unwrap().ends;
    let early = world.decide(0, signed, &[], Outcome::Passed, ends);
    world.receive(1, vec![early.clone()]);
    assert_eq!((world.outcome(1, id, proposal), world.members(1, id).len()), (None, 3));
    world.vote(1, proposal, false).unwrap();
    // Not even when the time is over: the silent domains must sign their consent themselves.
    world.now = ends;
    world.receive(1, vec![early]);
    assert_eq!(world.outcome(1, id, proposal), None);
}

#[test]
fn undecided_proposal_expires_but_late_decision_counts() {
    let mut world = World::new(4);
    let id = world.federation(Policy::Majority, 3);
    let proposal = world.propose(0, Some(id), Change::DissolveFederation).unwrap();
    let other = FederationId(world.propose(3, None, world.founding(Policy::All, 4)).unwrap().0);
    world.sync_all();
    // Both tellers are disconnected.
    (world.side[0], world.side[3]) = (1, 2);
    let mut votes = [1, 2].map(|n| world.forge(n, proposal, true, ""));
    votes.sort_by_key(|vote| vote.claimed().unwrap().elector);
    let late = world.decide(0, world.proposed(0, id, proposal), &votes, Outcome::Passed, world.now);
    let stored = world.domains[1].stored.clone();
    let due = world.domains[1].governance.due(world.now, &world.domains[1].issuer.id()).unwrap();
    world.advance(Span::millis(due.0 - world.now.0 - 1));
    assert_eq!((world.domains[1].governance.open(&id).count(), world.state(1, other)), (1, Some(State::Pending)));
    world.advance(Span::millis(1));
    assert_eq!((world.domains[1].governance.open(&id).count(), world.state(1, other)), (0, None));
    assert!(world.domains[1].stored.iter().all(|message| matches!(message, GovernanceMessage::Decided(_))));
    assert_eq!(world.receive(1, stored), 0);
    assert_eq!(world.receive(1, vec![late]), 1);
    assert_eq!(world.state(1, id), Some(State::Dissolved));
}

#[test]
fn teller_drops_decisions_without_space() {
    let mut world = World::new(2);
    let id = world.federation(Policy::All, 2);
    let teller = world.domains[0].issuer.id();
    for _ in 0..300 {
        world.propose(0, Some(id), Change::DissolveFederation).unwrap();
        if world.domains[0].governance.open(&id).count() == 60 {
            world.advance(DAY.plus(GRACE));
            assert_eq!(world.domains[0].governance.due(world.now, &teller), None);
        }
    }
    assert!(world.domains[0].governance.chronicle(&id).unwrap().decisions().count() < 300);
}

#[test]
fn foreign_federations_do_not_displace_own() {
    let mut world = World::new(200);
    let founders = |world: &World, who: &[usize]| {
        let mut members: Vec<Domain> = who.iter().map(|n| world.domains[*n].domain.clone()).collect();
        members.sort_by_key(|domain| domain.key);
        let name = "archipelago".to_owned();
        let description = String::new();
        Change::CreateFederation { name, description, statute: statute(Policy::Majority), members }
    };
    let own = world.federation(Policy::Majority, 2);
    for n in 2..200 {
        // Some of these federations are decided, and some name the domain whose space is limited.
        let who = if n % 2 == 0 { vec![n] } else { vec![n, 0] };
        let made = world.propose(n, None, founders(&world, &who)).unwrap();
        let id = FederationId(made.0);
        let messages = world.domains[n].governance.missing_messages(&id, &world.key(n), &BTreeSet::new(), usize::MAX);
        world.receive(0, messages);
    }
    assert!(world.domains[0].governance.federations().count() <= 64);
    let made = world.propose(0, None, founders(&world, &[0, 1])).unwrap();
    let known: Vec<_> = world.domains[0].governance.federations().map(|(id, _)| id).collect();
    assert!(known.contains(&own));
    assert!(known.contains(&FederationId(made.0)));
    world.restart(0);
    assert_eq!(world.state(0, own), Some(State::Activated));
    assert_eq!(world.state(0, FederationId(made.0)), Some(State::Pending));
}

#[test]
fn ended_federations_make_space_for_new_ones() {
    let mut world = World::new(2);
    let mut all = Vec::new();
    for _ in 0..70 {
        let id = world.federation(Policy::All, 2);
        world.propose(0, Some(id), Change::DissolveFederation).unwrap();
        world.sync_all();
        world.agree(1, id);
        world.sync_all();
        assert_eq!(world.state(1, id), Some(State::Dissolved));
        world.now = world.now + Span::secs(1);
        all.push(id);
    }
    for domain in &world.domains[..2] {
        let known: BTreeSet<_> = domain.governance.federations().map(|(id, _)| id).collect();
        assert_eq!(known, all[6..].iter().copied().collect(), "the newest federations are kept");
    }
    // Federations that were never created make space like dissolved ones; active ones stay.
    let goes_on = world.federation(Policy::All, 2);
    for _ in 0..70 {
        let proposal = world.propose(0, None, world.founding(Policy::All, 2)).unwrap();
        world.sync_all();
        world.vote(1, proposal, false).unwrap();
        world.sync_all();
    }
    assert_eq!((0..2).map(|n| world.state(n, goes_on)).collect::<Vec<_>>(), [Some(State::Activated); 2]);
}
