//! Decision logs: voting rights, the count of votes, and that all members derive the same state from the same
//! decisions.

use std::collections::BTreeSet;

use federation::governance::{AddOutcome, DecisionLog, FederationStatus, GovernanceError};
use kernel::{Digest, DomainKey, FederationId, Span, Time};
use proptest::{collection::vec, prelude::*};
use rear_proto::{
    Signed, Signer,
    flavour::Domain,
    governance::{Change, Decision, FederationRules, Outcome, Policy, Proposal, Vote},
    membership::IssuerList,
};

const START: Time = Time(1_000_000);
const DAY: Span = Span::secs(86_400);

/// The signer of a domain, which has one issuer.
fn domain(n: u8) -> Signer {
    Signer::from_secret(&[n; 32])
}

fn issuer(n: u8) -> Signer {
    Signer::from_secret(&[n + 100; 32])
}

fn key(n: u8) -> DomainKey {
    DomainKey(domain(n).id().0)
}

fn called(n: u8) -> Domain {
    Domain { key: key(n), name: format!("domain-{n}") }
}

fn list(n: u8) -> Signed<IssuerList> {
    let list =
        IssuerList { domain: called(n), number: 1, issuers: vec![issuer(n).id()], expires: START + DAY.times(365) };
    Signed::new(list, &domain(n))
}

fn statute(policy: Policy) -> FederationRules {
    FederationRules { policy, closed: false, least_term: Span::ZERO, pool: false }
}

fn founding(policy: Policy, members: &[u8]) -> Proposal {
    let mut members: Vec<Domain> = members.iter().map(|n| called(*n)).collect();
    members.sort_by_key(|domain| domain.key);
    let purpose = Change::CreateFederation {
        name: "archipelago".to_owned(),
        description: "islands that share".to_owned(),
        statute: statute(policy),
        members,
    };
    Proposal { federation: None, parents: Vec::new(), ..proposal(1, purpose, None) }
}

fn proposal(by: u8, purpose: Change, on: Option<&DecisionLog>) -> Proposal {
    Proposal {
        federation: on.map(DecisionLog::id),
        parents: on.map(DecisionLog::heads).unwrap_or_default(),
        purpose,
        initiator: key(by),
        teller: issuer(by).id(),
        opened: START,
        ends: START + DAY,
        nonce: [0; 16],
        absent: false,
    }
}

fn vote(n: u8, on: &Signed<Proposal>, decision: bool) -> Vote {
    Vote {
        proposal: on.digest(),
        elector: key(n),
        by: issuer(n).id(),
        decision,
        at: START + Span::secs(60),
        remark: String::new(),
    }
}

/// Signs a decision on a proposal with these votes, by the issuer of `by`.
fn decide(by: u8, proposal: &Proposal, votes: &[(u8, bool)], outcome: Outcome, at: Time) -> Signed<Decision> {
    let proposal = Signed::new(proposal.clone(), &issuer(by));
    let mut cast: Vec<_> = votes.iter().map(|(n, yes)| (*n, vote(*n, &proposal, *yes))).collect();
    cast.sort_by_key(|(_, vote)| vote.elector);
    let who: BTreeSet<u8> = votes.iter().map(|(n, _)| *n).chain([by]).collect();
    let decision = Decision {
        votes: cast.into_iter().map(|(n, vote)| Signed::new(vote, &issuer(n))).collect(),
        lists: who.into_iter().map(list).collect(),
        proposal,
        outcome,
        at,
    };
    Signed::new(decision, &issuer(by))
}

fn yes(who: &[u8]) -> Vec<(u8, bool)> {
    who.iter().map(|n| (*n, true)).collect()
}

fn at_once() -> Time {
    START + Span::secs(100)
}

fn federation(policy: Policy, members: &[u8]) -> DecisionLog {
    let created = decide(1, &founding(policy, members), &yes(members), Outcome::Passed, at_once());
    DecisionLog::begin(&created).unwrap()
}

fn members(log: &DecisionLog) -> BTreeSet<DomainKey> {
    log.membership().members.keys().copied().collect()
}

fn keys(who: &[u8]) -> BTreeSet<DomainKey> {
    who.iter().map(|n| key(*n)).collect()
}

#[test]
fn creation_needs_all_future_members() {
    let proposal = founding(Policy::Majority, &[1, 2, 3]);
    let created = decide(1, &proposal, &yes(&[1, 2, 3]), Outcome::Passed, at_once());
    let log = DecisionLog::begin(&created).unwrap();
    let membership = log.membership();
    assert_eq!((members(&log), membership.standing), (keys(&[1, 2, 3]), FederationStatus::Activated));
    assert!(membership.members[&key(1)].initiator);
    assert!(!membership.members[&key(2)].initiator);
    assert_eq!(membership.members[&key(2)].joined_at, at_once());
    // Every future member must agree, under any policy of the federation.
    let without = decide(1, &proposal, &yes(&[1, 2]), Outcome::Passed, START + DAY);
    assert_eq!(DecisionLog::begin(&without).unwrap_err(), GovernanceError::Miscounted(Outcome::Passed));
    let refused = decide(1, &proposal, &[(1, true), (2, true), (3, false)], Outcome::Failed, at_once());
    assert!(DecisionLog::begin(&refused).is_err());
    let outside = decide(
        4,
        &Proposal { teller: issuer(4).id(), initiator: key(4), ..proposal },
        &yes(&[1, 2, 3]),
        Outcome::Passed,
        at_once(),
    );
    assert_eq!(DecisionLog::begin(&outside).unwrap_err(), GovernanceError::InitiatorNotMember);
}

#[test]
fn votes_follow_the_policy_of_the_federation() {
    let mut log = federation(Policy::All, &[1, 2, 3]);
    let add = proposal(1, Change::AddMember { member: called(4) }, Some(&log));
    let some = decide(1, &add, &yes(&[1, 2, 4]), Outcome::Passed, at_once());
    assert_eq!(log.append(&some), Err(GovernanceError::Miscounted(Outcome::Passed)));
    let all = decide(1, &add, &yes(&[1, 2, 3, 4]), Outcome::Passed, at_once());
    assert_eq!(log.append(&all), Ok(AddOutcome::New));
    assert_eq!((log.append(&all), members(&log)), (Ok(AddOutcome::Known), keys(&[1, 2, 3, 4])));
    let majority = proposal(2, Change::ChangePolicy { statute: statute(Policy::Majority) }, Some(&log));
    log.append(&decide(2, &majority, &yes(&[1, 2, 3, 4]), Outcome::Passed, at_once())).unwrap();
    let add = proposal(1, Change::AddMember { member: called(5) }, Some(&log));
    assert_eq!(log.append(&decide(1, &add, &yes(&[1, 2, 5]), Outcome::Passed, at_once())), Ok(AddOutcome::New));
}

#[test]
fn candidate_must_agree_and_removed_member_has_no_vote() {
    let mut log = federation(Policy::Majority, &[1, 2, 3]);
    let add = proposal(1, Change::AddMember { member: called(4) }, Some(&log));
    assert_eq!(log.ballot(&add).unwrap().electorate, keys(&[1, 2, 3, 4]));
    let unasked = decide(1, &add, &yes(&[1, 2, 3]), Outcome::Passed, START + DAY);
    assert_eq!(log.append(&unasked), Err(GovernanceError::Miscounted(Outcome::Passed)));
    let expel = |at_once| Change::RemoveMember { member: key(3), at_once };
    let remove = proposal(1, expel(true), Some(&log));
    let with = decide(1, &remove, &[(1, true), (3, false)], Outcome::Failed, at_once());
    assert_eq!(log.append(&with), Err(GovernanceError::NoElector(key(3))));
    log.append(&decide(1, &remove, &yes(&[1, 2]), Outcome::Passed, at_once())).unwrap();
    let parting = log.membership().former_members[&key(3)];
    assert_eq!((members(&log), parting.at_once), (keys(&[1, 2]), true));
    // A former member can't make proposals.
    let back = proposal(3, Change::AddMember { member: called(3) }, Some(&log));
    assert_eq!(log.ballot(&back), Err(GovernanceError::NoMember(key(3))));
}

#[test]
fn members_leave_alone_and_the_last_dissolves_the_federation() {
    let mut log = federation(Policy::All, &[1, 2]);
    for n in [2, 1] {
        let leave = Change::RemoveMember { member: key(n), at_once: false };
        let leave = proposal(n, leave, Some(&log));
        log.append(&decide(n, &leave, &yes(&[n]), Outcome::Passed, at_once())).unwrap();
        assert!(!log.is_member(&key(n)));
    }
    assert_eq!(log.membership().standing, FederationStatus::Dissolved);
    let add = proposal(1, Change::AddMember { member: called(3) }, Some(&log));
    assert_eq!(log.ballot(&add), Err(GovernanceError::Dissolved));
}

#[test]
fn wrongly_signed_or_late_votes_are_invalid() {
    let mut log = federation(Policy::Majority, &[1, 2, 3]);
    let good = proposal(1, Change::DissolveFederation, Some(&log));
    let signed = Signed::new(good.clone(), &issuer(1));
    let decision = |votes: Vec<Signed<Vote>>, lists: &[u8]| Decision {
        proposal: signed.clone(),
        votes,
        lists: lists.iter().map(|n| list(*n)).collect(),
        outcome: Outcome::Passed,
        at: at_once(),
    };
    let by = |n: u8| Signed::new(vote(n, &signed, true), &issuer(n));
    let mut learn = |decision: Decision, n: u8| log.append(&Signed::new(decision, &issuer(n)));
    // Signed by another node than the teller.
    assert_eq!(learn(decision(vec![by(1), by(2)], &[1, 2]), 2), Err(GovernanceError::Signature("decision")));
    // Without the issuer list of a signer; with a vote signed by another domain, or by a domain that is not a member.
    assert_eq!(
        learn(decision(vec![by(1), by(2)], &[1]), 1),
        Err(GovernanceError::NoIssuer { domain: key(2), by: issuer(2).id() })
    );
    let forged = Signed::new(vote(2, &signed, true), &issuer(3));
    assert_eq!(learn(decision(vec![by(1), forged], &[1, 2]), 1), Err(GovernanceError::Signature("vote")));
    let own = Signed::new(Vote { by: issuer(1).id(), ..vote(2, &signed, true) }, &issuer(1));
    assert_eq!(
        learn(decision(vec![by(1), own], &[1, 2]), 1),
        Err(GovernanceError::NoIssuer { domain: key(2), by: issuer(1).id() })
    );
    assert_eq!(learn(decision(vec![by(1), by(4)], &[1, 4]), 1), Err(GovernanceError::NoElector(key(4))));
    // A vote cast twice, late, early, or on another proposal.
    assert_eq!(learn(decision(vec![by(1), by(1)], &[1]), 1), Err(GovernanceError::Vote(key(1))));
    for at in [good.ends, Time(START.0 - 1)] {
        let late = Signed::new(Vote { at, ..vote(2, &signed, true) }, &issuer(2));
        assert_eq!(learn(decision(vec![by(1), late], &[1, 2]), 1), Err(GovernanceError::Vote(key(2))));
    }
    let other = Signed::new(Vote { proposal: Digest([9; 32]), ..vote(2, &signed, true) }, &issuer(2));
    assert_eq!(learn(decision(vec![by(1), other], &[1, 2]), 1), Err(GovernanceError::Vote(key(2))));
    assert_eq!(learn(decision(vec![by(1), by(2)], &[1, 2]), 1), Ok(AddOutcome::New));
}

#[test]
fn silence_counts_only_after_the_deadline() {
    for (policy, comes_to) in [(Policy::OneVoteVeto, Outcome::Passed), (Policy::All, Outcome::Expired)] {
        let mut log = federation(policy, &[1, 2, 3]);
        let alone = proposal(1, Change::DissolveFederation, Some(&log));
        let decision = decide(1, &alone, &yes(&[1]), Outcome::Passed, alone.ends);
        assert_eq!(
            log.append(&decision),
            Err(GovernanceError::Miscounted(Outcome::Passed)),
            "missing votes must not count as consent"
        );
        let dissolve = proposal(1, Change::DissolveFederation, Some(&log));
        let ends = dissolve.ends;
        let early = decide(1, &dissolve, &yes(&[1, 2]), comes_to, Time(ends.0 - 1));
        assert_eq!(log.append(&early), Err(GovernanceError::Miscounted(comes_to)));
        assert_eq!(log.append(&decide(1, &dissolve, &yes(&[1, 2]), comes_to, ends)), Ok(AddOutcome::New));
        assert_eq!(log.is_member(&key(1)), comes_to == Outcome::Expired);
    }
}

#[test]
fn contradicting_decisions_are_kept_and_resolved_alike() {
    let begin = federation(Policy::Majority, &[1, 2, 3]);
    let remove = proposal(1, Change::RemoveMember { member: key(3), at_once: false }, Some(&begin));
    let passed = decide(1, &remove, &yes(&[1, 2]), Outcome::Passed, at_once());
    let expired = decide(1, &remove, &yes(&[1]), Outcome::Expired, START + DAY);
    let learnt = [[&passed, &expired], [&expired, &passed]].map(|order| {
        let mut log = begin.clone();
        assert_eq!(log.append(order[0]), Ok(AddOutcome::New));
        assert_eq!(log.append(order[1]), Ok(AddOutcome::Contradicts));
        assert_eq!(order.map(|one| log.append(one)), [Ok(AddOutcome::Known), Ok(AddOutcome::Known)]);
        assert_eq!(log.contradictions().count(), 1);
        (members(&log), log.membership().epoch)
    });
    assert_eq!(learnt[0], learnt[1]);
    assert_eq!(learnt[0].0, keys(&[1, 2]));
}

#[test]
fn decision_needs_its_parents_and_its_federation() {
    let begin = federation(Policy::Majority, &[1, 2, 3]);
    let mut here = begin.clone();
    let mut there = begin.clone();
    let add = decide(
        1,
        &proposal(1, Change::AddMember { member: called(4) }, Some(&here)),
        &yes(&[1, 2, 4]),
        Outcome::Passed,
        at_once(),
    );
    here.append(&add).unwrap();
    let next = proposal(4, Change::AddMember { member: called(5) }, Some(&here));
    let next = decide(4, &next, &yes(&[1, 4, 5]), Outcome::Passed, at_once());
    let parent = add.claimed().unwrap().proposal.digest();
    assert_eq!(there.append(&next), Err(GovernanceError::UnknownParent(parent)));
    assert_eq!((there.append(&add), there.append(&next)), (Ok(AddOutcome::New), Ok(AddOutcome::New)));
    // A decision and one that it builds on can't both be parents.
    let crooked = Proposal {
        parents: BTreeSet::from([parent, Digest(here.id().0)]).into_iter().collect(),
        ..proposal(1, Change::DissolveFederation, Some(&here))
    };
    assert_eq!(there.ballot(&crooked), Err(GovernanceError::Parents));
    let foreign =
        Proposal { federation: Some(FederationId([7; 32])), ..proposal(1, Change::DissolveFederation, Some(&here)) };
    assert_eq!(there.ballot(&foreign), Err(GovernanceError::OtherFederation));
}

#[test]
fn contradicting_decisions_converge_in_any_order() {
    let begin = federation(Policy::Majority, &[1, 2, 3]);
    let remove = proposal(1, Change::RemoveMember { member: key(3), at_once: false }, Some(&begin));
    let decisions = [
        decide(1, &remove, &yes(&[1, 2]), Outcome::Passed, at_once()),
        decide(1, &remove, &[(1, true), (2, false)], Outcome::Failed, at_once()),
        decide(1, &remove, &yes(&[1]), Outcome::Expired, START + DAY),
        decide(1, &remove, &yes(&[1]), Outcome::Expired, START + DAY.times(2)),
    ];
    let mut seen = BTreeSet::new();
    for order in 0..24 {
        let mut left: Vec<_> = decisions.iter().collect();
        let mut log = begin.clone();
        for n in [order % 4, order / 4 % 3, order / 12, 0] {
            log.append(left.remove(n)).unwrap();
        }
        assert_eq!(members(&log), keys(&[1, 2]), "order {order}");
        let contradictions: Vec<_> = log.contradictions().map(|(one, other)| (one.digest(), other.digest())).collect();
        seen.insert(contradictions);
    }
    assert_eq!(seen.len(), 1);
}

#[test]
fn teller_can_not_change_past_electorates() {
    let begin = federation(Policy::Majority, &[1, 2, 3]);
    let policy = |by, policy, opened| {
        let purpose = Change::ChangePolicy { statute: statute(policy) };
        Proposal { opened, ..proposal(by, purpose, Some(&begin)) }
    };
    let all = policy(1, Policy::All, START);
    let majority = policy(2, Policy::Majority, START + Span::secs(1));
    let at = |seconds| START + Span::secs(seconds);
    let before = decide(1, &all, &yes(&[1, 2]), Outcome::Passed, at(100));
    let other = decide(2, &majority, &yes(&[1, 2]), Outcome::Passed, at(200));
    // The teller signs the same decision again with a later time, and with a digest that takes precedence.
    let later = (300..).map(|seconds| decide(1, &all, &yes(&[1, 2]), Outcome::Passed, at(seconds)));
    let later = later.into_iter().find(|later| later.digest() < before.digest()).unwrap();
    let mut here = begin.clone();
    here.append(&before).unwrap();
    here.append(&other).unwrap();
    let next = proposal(3, Change::DissolveFederation, Some(&here));
    let next = decide(3, &next, &yes(&[1, 3]), Outcome::Passed, at(400));
    assert_eq!(here.append(&next), Ok(AddOutcome::New));
    assert_eq!(here.append(&later), Ok(AddOutcome::Contradicts));
    let mut there = begin.clone();
    for decision in [&later, &other, &next, &before] {
        there.append(decision).unwrap();
    }
    assert_eq!(here.membership(), there.membership());
}

#[test]
fn failed_proposals_of_one_member_are_limited() {
    let mut log = federation(Policy::Majority, &[1, 2, 3]);
    let begin = log.clone();
    let vain = |n: u16| {
        let nonce =
            [n.to_le_bytes(), [0; 2], [0; 2], [0; 2], [0; 2], [0; 2], [0; 2], [0; 2]].concat().try_into().unwrap();
        let made = Proposal { nonce, ..proposal(3, Change::DissolveFederation, Some(&begin)) };
        decide(3, &made, &[], Outcome::Expired, START + DAY)
    };
    let refused = (0..1_000).find_map(|n| log.append(&vain(n)).err());
    assert_eq!(refused, Some(GovernanceError::TooMany));
    let remove = proposal(1, Change::RemoveMember { member: key(3), at_once: true }, Some(&log));
    assert_eq!(log.append(&decide(1, &remove, &yes(&[1, 2]), Outcome::Passed, at_once())), Ok(AddOutcome::New));
}

/// An action of a member on its own copy of the decision log.
#[derive(Debug, Clone, Copy)]
enum Act {
    Add(u8),
    Remove(u8),
    Policy(usize),
    /// Receives all decisions of another member.
    Hear(usize),
}

fn act() -> impl Strategy<Value = (usize, Act)> {
    let act = prop_oneof![
        3 => (1..9_u8).prop_map(Act::Add),
        2 => (1..9_u8).prop_map(Act::Remove),
        1 => (0..3_usize).prop_map(Act::Policy),
        3 => (0..3_usize).prop_map(Act::Hear),
    ];
    (0..3_usize, act)
}

/// Adds decisions until no more can be added.
fn append_all(log: &mut DecisionLog, mut decisions: Vec<Signed<Decision>>) {
    loop {
        let before = decisions.len();
        decisions.retain(|decision| matches!(log.append(decision), Err(GovernanceError::UnknownParent(_))));
        if decisions.len() == before {
            return;
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn equal_decisions_give_equal_memberships(acts in vec(act(), 1..24), order in any::<u64>()) {
        let begin = federation(Policy::Majority, &[1, 2, 3]);
        let mut copies = vec![begin.clone(); 3];
        for (n, (who, act)) in acts.into_iter().enumerate() {
            let copy = &copies[who];
            let Some(by) = (1..9_u8).find(|n| copy.is_member(&key(*n))) else { continue };
            let purpose = match act {
                Act::Add(n) => Change::AddMember { member: called(n) },
                Act::Remove(n) => Change::RemoveMember { member: key(n), at_once: false },
                Act::Policy(n) => Change::ChangePolicy { statute: statute(Policy::ALL[n]) },
                Act::Hear(other) => {
                    let decisions = copies[other].decisions().map(|(_, decision)| decision.clone()).collect();
                    append_all(&mut copies[who], decisions);
                    continue;
                }
            };
            let made = Proposal { nonce: [n as u8; 16], ..proposal(by, purpose, Some(copy)) };
            let Ok(ballot) = copy.ballot(&made) else { continue };
            let all: Vec<u8> = (1..9).filter(|n| ballot.electorate.contains(&key(*n))).collect();
            let decision = decide(by, &made, &yes(&all), Outcome::Passed, START + Span::secs(100 + n as u64 % 3));
            prop_assert_eq!(copies[who].append(&decision), Ok(AddOutcome::New));
        }
        let mut all: Vec<_> =
            copies.iter().flat_map(|copy| copy.decisions().map(|(_, decision)| decision.clone())).collect();
        let mut seen = Vec::new();
        for turn in 0..3_u32 {
            all.sort_by_key(|decision| {
                let digest = decision.digest();
                u64::from_le_bytes(digest.0[..8].try_into().unwrap()).rotate_left(turn * 17) ^ order
            });
            let mut fresh = begin.clone();
            append_all(&mut fresh, all.clone());
            seen.push((fresh.membership().clone(), fresh.heads()));
        }
        append_all(&mut copies[0], all);
        seen.push((copies[0].membership().clone(), copies[0].heads()));
        prop_assert!(seen.iter().all(|one| *one == seen[0]));
    }
}
