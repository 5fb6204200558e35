//! The rule that turns votes into an outcome.

use std::collections::{BTreeMap, BTreeSet};

use kernel::DomainKey;

use super::{Outcome, Policy};

/// The electorate of a proposal and the policy that applies, both fixed when the proposal was made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ballot {
    /// The policy.
    pub policy: Policy,
    /// The domains that may vote.
    pub electorate: BTreeSet<DomainKey>,
    /// Electors that the proposal is about, such as a new member. Under every policy, it passes only if each of them
    /// votes yes; a missing vote is no consent.
    pub consents: BTreeSet<DomainKey>,
}

/// Returns the outcome of the votes, or `None` while further votes could change it.
///
/// `has_ended` is `true` once the voting time has ended. Votes of domains outside the electorate are ignored.
pub fn tally(ballot: &Ballot, votes: &BTreeMap<DomainKey, bool>, has_ended: bool) -> Option<Outcome> {
    let Ballot { policy, electorate, consents } = ballot;
    let of = |elector: &DomainKey| electorate.contains(elector).then(|| votes.get(elector).copied()).flatten();
    let all = electorate.len();
    let yes = electorate.iter().filter(|elector| of(elector) == Some(true)).count();
    let no = electorate.iter().filter(|elector| of(elector) == Some(false)).count();
    if consents.iter().any(|domain| of(domain) == Some(false)) {
        return Some(Outcome::Failed);
    }
    let by_rule = match policy {
        Policy::OneVoteVeto | Policy::All if no > 0 => Some(Outcome::Failed),
        // Requires yes votes of more than half even at the deadline: otherwise the teller could claim that all the
        // others had not voted.
        Policy::OneVoteVeto if yes == all || has_ended && yes * 2 > all => Some(Outcome::Passed),
        Policy::All if yes == all => Some(Outcome::Passed),
        Policy::Majority if yes * 2 > all => Some(Outcome::Passed),
        // Not even yes votes of all the others would be enough.
        Policy::Majority if (all - no) * 2 <= all => Some(Outcome::Failed),
        Policy::OneVoteVeto | Policy::Majority | Policy::All => None,
    };
    let have_all_consented = consents.iter().all(|domain| of(domain) == Some(true));
    match by_rule {
        Some(Outcome::Passed) if !have_all_consented => has_ended.then_some(Outcome::Expired),
        Some(outcome) => Some(outcome),
        None => has_ended.then_some(Outcome::Expired),
    }
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*, sample::select};

    use super::*;

    fn key(n: usize) -> DomainKey {
        DomainKey([n as u8 + 1; 32])
    }

    /// `votes` has a letter for each elector: `y`, `n`, or `-` for a missing vote. `consents` lists the electors that
    /// must vote yes.
    fn count(policy: Policy, votes: &str, consents: &[usize], has_ended: bool) -> Option<Outcome> {
        let electorate = (0..votes.len()).map(key).collect();
        let consents = consents.iter().map(|n| key(*n)).collect();
        let cast = votes.chars().enumerate().filter(|(_, c)| *c != '-').map(|(n, c)| (key(n), c == 'y')).collect();
        tally(&Ballot { policy, electorate, consents }, &cast, has_ended)
    }

    /// Columns: policy, votes, outcome before the deadline, outcome at the deadline.
    #[test]
    fn the_truth_table_of_the_policies() {
        use Outcome::{Expired as E, Failed as F, Passed as P};
        use Policy::{All, Majority, OneVoteVeto};
        let table = [
            (OneVoteVeto, "yyy", Some(P), P),
            (OneVoteVeto, "yy-", None, P),
            (OneVoteVeto, "y--", None, E),
            (OneVoteVeto, "yy--", None, E),
            (OneVoteVeto, "---", None, E),
            (OneVoteVeto, "yyn", Some(F), F),
            (OneVoteVeto, "n--", Some(F), F),
            (Majority, "yy-", Some(P), P),
            (Majority, "yyn", Some(P), P),
            (Majority, "y--", None, E),
            (Majority, "yn-", None, E),
            (Majority, "nn-", Some(F), F),
            (Majority, "---", None, E),
            // A tie is no majority: with two of four votes against, the two yes votes can't become three.
            (Majority, "yynn", Some(F), F),
            (Majority, "yy--", None, E),
            (Majority, "yyy-", Some(P), P),
            (Majority, "--nn", Some(F), F),
            (Majority, "yn", Some(F), F),
            (Majority, "y-", None, E),
            (Majority, "yy", Some(P), P),
            (Majority, "y", Some(P), P),
            (All, "yyy", Some(P), P),
            (All, "yy-", None, E),
            (All, "yyn", Some(F), F),
            (All, "-n-", Some(F), F),
            (All, "---", None, E),
        ];
        for (policy, votes, before, after) in table {
            let came_to = (count(policy, votes, &[], false), count(policy, votes, &[], true));
            assert_eq!(came_to, (before, Some(after)), "{policy:?} {votes}");
        }
    }

    #[test]
    fn domains_that_a_proposal_is_about_must_vote_yes_under_every_policy() {
        for policy in Policy::ALL {
            assert_eq!(count(policy, "yyy-", &[3], false), None, "{policy:?}");
            assert_eq!(count(policy, "yyy-", &[3], true), Some(Outcome::Expired), "{policy:?}");
            assert_eq!(count(policy, "yyyn", &[3], false), Some(Outcome::Failed), "{policy:?}");
            assert_eq!(count(policy, "yyyy", &[3], false), Some(Outcome::Passed), "{policy:?}");
        }
    }

    #[test]
    fn votes_from_outside_the_electorate_are_ignored() {
        let ballot = Ballot { policy: Policy::Majority, electorate: [key(0), key(1)].into(), consents: [].into() };
        let votes = [(key(0), true), (key(7), true), (key(8), true)].into();
        assert_eq!(tally(&ballot, &votes, true), Some(Outcome::Expired));
        let votes = [(key(0), true), (key(1), true), (key(7), false)].into();
        assert_eq!(tally(&ballot, &votes, false), Some(Outcome::Passed));
    }

    proptest! {
        #[test]
        fn later_votes_never_change_an_outcome(
            policy in select(Policy::ALL.to_vec()),
            votes in vec(prop::option::of(any::<bool>()), 1..9),
            consents in vec(0..9_usize, 0..3),
            order in any::<u64>(),
        ) {
            let electorate: BTreeSet<_> = (0..votes.len()).map(key).collect();
            let consents = consents.into_iter().map(key).filter(|domain| electorate.contains(domain)).collect();
            let ballot = Ballot { policy, electorate, consents };
            let mut cast: Vec<(DomainKey, bool)> =
                votes.iter().enumerate().filter_map(|(n, vote)| vote.map(|vote| (key(n), vote))).collect();
            cast.sort_by_key(|(domain, _)| order.rotate_left(u32::from(domain.0[0])));
            let mut so_far = BTreeMap::new();
            let mut decided = tally(&ballot, &BTreeMap::new(), false);
            for (domain, vote) in cast {
                so_far.insert(domain, vote);
                let now = tally(&ballot, &so_far, false);
                prop_assert!(decided.is_none() || now == decided, "{decided:?} became {now:?}");
                decided = now;
            }
            // There is an outcome at the deadline, and it equals any earlier one.
            let last = tally(&ballot, &so_far, true);
            prop_assert!(last.is_some());
            prop_assert!(decided.is_none() || decided == last);
        }
    }
}
