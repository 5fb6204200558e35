//! The mutation check: a shipped scenario must find each planted bug within a number of seeds, and the same runs must
//! pass without the bug.
//!
//! It needs the feature `planted`, and should run in a release build:
//!
//! ```text
//! cargo test --release -p simulations --features planted --test mutations -- --nocapture
//! ```
//! `TOMBOLO_BUGS=drop-tasks,jump-line` searches only for these.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

use kernel::planted::Bug;
use simulations::{
    planted::{BugSearch, FoundBug, without},
    search::processors,
};

/// Each bug with the scenario that must find it, and the most seeds for that.
const HUNTS: &[BugSearch] = &[
    hunt(Bug::SkipHoldCheck, "bad-day", 4),
    hunt(Bug::StaleEpoch, "resellers", 4),
    hunt(Bug::IgnoreCeiling, "price-war", 4),
    hunt(Bug::FreeEarly, "bad-day", 4),
    hunt(Bug::RepeatKeys, "bad-day", 4),
    hunt(Bug::KeepVirtualNode, "bad-day", 4),
    hunt(Bug::ForgetRepeats, "bad-day", 4),
    hunt(Bug::KeepLapsedHold, "bad-day", 4),
    hunt(Bug::NeverLapse, "bad-day", 4),
    hunt(Bug::EndlessLease, "supernode-lost", 4),
    hunt(Bug::IgnoreDead, "supernode-lost", 4),
    hunt(Bug::RenewTwice, "resellers", 4),
    hunt(Bug::RenewBeatsRelease, "bad-day", 4),
    hunt(Bug::TellForEver, "churn", 4),
    hunt(Bug::ForgetHolds, "bad-day", 4),
    hunt(Bug::ForgetRenewals, "bad-day", 4),
    hunt(Bug::PromiseWhenFull, "disk-loss", 4),
    hunt(Bug::TradeWithRemoved, "expelled", 4),
    hunt(Bug::KeepFrontOnly, "resellers", 4),
    hunt(Bug::KeepBack, "resellers", 4),
    hunt(Bug::OutlastBack, "resellers", 4),
    hunt(Bug::IgnoreLoop, "resellers", 4),
    hunt(Bug::ShowHidden, "resellers", 4),
    hunt(Bug::HideOffers, "full-house", 4),
    hunt(Bug::ExceedQuota, "zones", 4),
    hunt(Bug::KeepStake, "zones", 4),
    hunt(Bug::ShowUnregistered, "zones", 4),
    hunt(Bug::BelieveHeard, "zones", 4),
    hunt(Bug::MissMinutes, "moot", 4),
    hunt(Bug::LeaveLost, "bad-day", 4),
    hunt(Bug::KeepRouter, "bad-day", 4),
    hunt(Bug::SayGoneEarly, "bad-day", 4),
    hunt(Bug::IgnoreRemovals, "expelled", 4),
    hunt(Bug::SpeakEarly, "resellers", 4),
    hunt(Bug::DropAtEnd, "sleepers", 4),
    hunt(Bug::SellKept, "sleepers", 4),
    hunt(Bug::ForgetKept, "sleepers", 4),
    hunt(Bug::MoveData, "sleepers", 4),
    hunt(Bug::RunAgain, "sleepers", 4),
    hunt(Bug::EndlessAway, "sleepers", 4),
    hunt(Bug::OutlastAway, "sleepers", 4),
    hunt(Bug::OverlapRuns, "routines", 4),
    hunt(Bug::FetchOnce, "routines", 4),
    hunt(Bug::StopFollowing, "routines", 4),
    hunt(Bug::NotifyOnce, "routines", 4),
    hunt(Bug::DropTasks, "batches", 4),
    hunt(Bug::ForgetTasks, "batches", 4),
    hunt(Bug::JumpLine, "batches", 4),
    hunt(Bug::DeleteOnFullDisk, "lenders", 4),
    hunt(Bug::DeleteOnSuccess, "lenders", 4),
    hunt(Bug::DeleteAtLoanEnd, "lenders", 4),
    hunt(Bug::DeleteUnknown, "lenders", 4),
    hunt(Bug::SellKeptRoom, "owners", 4),
    hunt(Bug::NoticePerRepeat, "owners", 4),
    // Most guests leave early in their notice, so few crashes happen during one.
    hunt(Bug::ForgetDeadline, "owners", 12),
    hunt(Bug::ShortNotice, "owners", 4),
    hunt(Bug::SellPaused, "turns", 4),
    hunt(Bug::GrantWhileLeaving, "owners", 4),
    hunt(Bug::DropAtNotice, "owners", 4),
    hunt(Bug::KeepStandby, "owners", 4),
    hunt(Bug::CountInterruption, "turns", 4),
    hunt(Bug::SignalledSucceeds, "turns", 4),
    hunt(Bug::NewestStandbyWins, "turns", 4),
    hunt(Bug::CountTwice, "midnight", 4),
    hunt(Bug::ApproveFormer, "small-pool", 4),
];

const fn hunt(bug: Bug, scenario: &'static str, seeds: u64) -> BugSearch {
    BugSearch { bug, scenario, seeds }
}

/// Bugs that no shipped scenario can find, with the reason.
const OUT_OF_REACH: &[(Bug, &str)] = &[
    (Bug::LinkAnyPeer, "scenarios carry no streams, so the test `agents::networks::links` finds it"),
    (Bug::FollowFailure, "the users of scenarios never retry a job, so a test in `agents::tasks` finds it"),
    (Bug::TakeLateList, "scenarios make no calls to the API, so a test in `agents::handover` finds it"),
    (Bug::DropLostJob, "scenarios make no calls to the API, so a test in `agents::handover` finds it"),
    (Bug::ExceedShare, "scenarios upload no files, so a test in `agents::shares` finds it"),
    (Bug::FillList, "scenarios stay far below the limit of intents, so a test in `agents::shares` finds it"),
];

/// Calls `make` for each item on all processors; the results are in the order of the items.
fn each<A: Sync, B: Send>(of: &[A], make: impl Fn(&A) -> B + Sync) -> Vec<B> {
    let next = AtomicUsize::new(0);
    let results = Mutex::new(BTreeMap::new());
    thread::scope(|scope| {
        for _ in 0..processors() {
            scope.spawn(|| {
                loop {
                    let at = next.fetch_add(1, Ordering::Relaxed);
                    let Some(one) = of.get(at) else { break };
                    let one = make(one);
                    results.lock().unwrap().insert(at, one);
                }
            });
        }
    });
    results.into_inner().unwrap().into_values().collect()
}

#[test]
fn all_bugs_are_listed() {
    let hunted = HUNTS.iter().map(|hunt| hunt.bug);
    let mut named: Vec<Bug> = hunted.chain(OUT_OF_REACH.iter().map(|(bug, _)| *bug)).collect();
    named.sort_unstable();
    assert_eq!(named, Bug::ALL);
}

#[test]
fn scenarios_find_all_planted_bugs() {
    let chosen = std::env::var("TOMBOLO_BUGS").ok();
    let is_chosen =
        |hunt: &BugSearch| chosen.as_ref().is_none_or(|names| names.split(',').any(|name| name == hunt.bug.name()));
    let hunts: Vec<_> = HUNTS.iter().copied().filter(is_chosen).collect();
    assert!(!hunts.is_empty(), "TOMBOLO_BUGS must name a bug");
    let caught: Vec<Option<FoundBug>> = each(&hunts, |hunt| hunt.run().unwrap());
    println!("| bug | effect | scenario | seeds needed | of at most | violation |");
    println!("|---|---|---|---|---|---|");
    for (BugSearch { bug, scenario, seeds }, caught) in hunts.iter().zip(&caught) {
        let (needed, held) = match caught {
            Some(FoundBug { seed, violation }) => (seed.to_string(), violation.what.as_str()),
            None => ("not found".to_owned(), ""),
        };
        println!("| {} | {} | {scenario} | {needed} | {seeds} | {held} |", bug.name(), bug.what());
    }
    for (bug, reason) in OUT_OF_REACH {
        println!("| {} | {} | | | | out of reach: {reason} |", bug.name(), bug.what());
    }
    let missed: Vec<&str> =
        hunts.iter().zip(&caught).filter(|(_, caught)| caught.is_none()).map(|(hunt, _)| hunt.bug.name()).collect();
    assert!(missed.is_empty(), "these bugs must be found within their seeds: {missed:?}");

    let runs: BTreeSet<(&str, u64)> =
        hunts.iter().zip(caught.iter().flatten()).map(|(hunt, caught)| (hunt.scenario, caught.seed)).collect();
    let runs: Vec<_> = runs.into_iter().collect();
    let sound = each(&runs, |(scenario, seed)| without(scenario, *seed).unwrap());
    for ((scenario, seed), found) in runs.iter().zip(sound) {
        assert_eq!(found, None, "this run must pass without a bug: tombolo sim {scenario} --seed {seed}");
    }
}
