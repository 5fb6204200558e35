//! Pull subscriptions: queries to partners that this node repeats, and the changes that each run finds.
//!
//! ```text
//!  manual ──────────── trigger ──┐
//!  once   ── not run yet ────────┼──► run ──► complete response ──► new, changed, vanished
//!  every  ── interval over ──────┘       └──► failure: reported as a chain of the steps that led to it
//! ```
//! Partners are not informed of these subscriptions; they receive ordinary queries. An offer that is missing in a
//! complete response has vanished; an incomplete response says nothing about offers that are missing.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ClockCorrection, Digest, DomainKey, FlavourId, Rebase as _, Span, Time};
use rear_proto::{Epoch, Flavour, Selector, wire::codec};
use serde::{Deserialize, Serialize};

/// Maximum number of subscriptions of a node.
pub const MOST: usize = 1024;
/// Shortest interval between runs. Faster updates need a subscription with a feed (ADVERTISE).
pub const SHORTEST: Span = Span::secs(1);
/// Delay before a subscription that should run once is tried again, after a run that got no response.
const RETRY_PAUSE: Span = Span::secs(60);
/// Maximum number of offers that a subscription remembers although they are missing from the latest response.
const SEEN: usize = 8192;

/// Id of a subscription, assigned at its creation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PullId(pub u64);

/// One run of a subscription; responses to earlier runs are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Run {
    /// The subscription.
    pub id: PullId,
    number: u64,
}

/// When a subscription runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Interval {
    /// Only when triggered.
    Manual,
    /// Once, as soon as possible.
    Once,
    /// Periodically; the interval counts from the start of one run to the start of the next.
    Every(Span),
}

impl Interval {
    /// Returns whether the interval is shorter than [`SHORTEST`].
    pub fn is_too_short(self) -> bool {
        matches!(self, Self::Every(span) if span < SHORTEST)
    }
}

/// The amount of data stored about found offers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Detail {
    /// Only ids and epochs.
    Names,
    /// Complete offers.
    Offers,
}

/// The query of a subscription.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Pull {
    /// The partner to query.
    pub partner: DomainKey,
    /// Filter for the offers.
    pub selector: Selector,
    /// When to run.
    pub interval: Interval,
    /// The amount of data to store.
    pub detail: Detail,
    /// The only offer to query; `None` for all that match.
    pub flavour: Option<FlavourId>,
}

/// A hash of an offer's content. It leaves out the free capacity, so that subscribers don't see each sale as a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Terms(Digest);

impl Terms {
    /// Returns the terms of an offer.
    pub fn of(flavour: &Flavour) -> Self {
        let mut terms = flavour.clone();
        terms.available = terms.base;
        terms.epoch = Epoch::default();
        terms.expires_in = Span::ZERO;
        // A node that moves to another address still makes the same offer.
        terms.provider.addresses.clear();
        Self(Digest::of(&codec::encode(&terms)))
    }
}

/// The changes that a run found.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Changes {
    /// Offers that did not exist before.
    pub new: BTreeSet<FlavourId>,
    /// Offers with new terms.
    pub changed: BTreeSet<FlavourId>,
    /// Offers that no longer exist.
    pub vanished: BTreeSet<FlavourId>,
}

/// The steps that led to a failure, outermost first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure(pub Vec<String>);

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.join(": "))
    }
}

/// A subscription with its state.
#[derive(Debug, Clone, PartialEq)]
pub struct PullState {
    /// The query.
    pub pull: Pull,
    /// Start of the last finished run.
    pub processed: Option<Time>,
    /// Start of the last run that got a response; this is stored for restarts.
    pub answered: Option<Time>,
    /// Result of the last finished run.
    pub last: Option<Result<Changes, Failure>>,
    /// Known offers, according to the responses so far.
    pub seen: BTreeMap<FlavourId, Terms>,
    /// Number and start of the current run.
    running: Option<(u64, Time)>,
    /// Whether to run now, regardless of the interval.
    triggered: bool,
}

impl kernel::Rebase for PullState {
    fn rebase(&mut self, set: &kernel::ClockCorrection) {
        self.processed.rebase(set);
        self.answered.rebase(set);
        if let Some((_, began)) = &mut self.running {
            began.rebase(set);
        }
    }
}

/// All pull subscriptions of a node.
#[derive(Debug, Default)]
pub struct Pulls {
    pulls: BTreeMap<PullId, PullState>,
    /// Number of runs started.
    runs: u64,
}

impl Pulls {
    /// Creates or replaces a subscription; known offers are kept if the query is the same. Returns `false` if there are
    /// too many subscriptions, or if the interval is too short.
    pub fn put(&mut self, id: PullId, pull: Pull) -> bool {
        if pull.interval.is_too_short() {
            return false;
        }

        if let Some(known) = self.pulls.get_mut(&id) {
            let is_same_query = known.pull.partner == pull.partner
                && known.pull.selector == pull.selector
                && known.pull.flavour == pull.flavour;
            if !is_same_query {
                known.processed = None;
                known.answered = None;
                known.last = None;
                known.running = None;
                known.seen.clear();
            }
            known.pull = pull;
            return true;
        }

        if self.pulls.len() >= MOST {
            return false;
        }
        let state = PullState {
            pull,
            processed: None,
            answered: None,
            last: None,
            seen: BTreeMap::new(),
            running: None,
            triggered: false,
        };
        self.pulls.insert(id, state);
        true
    }

    /// Restores the time of the last run that got a response, after a restart.
    pub fn restored(&mut self, id: PullId, answered: Option<Time>) {
        if let Some(known) = self.pulls.get_mut(&id) {
            known.processed = answered;
            known.answered = answered;
        }
    }

    /// Adjusts all times after a clock change; returns the subscriptions whose stored time has changed.
    pub(crate) fn follow_clock(&mut self, set: &ClockCorrection) -> Vec<(PullId, &PullState)> {
        let mut changed = Vec::new();
        for (id, known) in &mut self.pulls {
            let answered_before = known.answered;
            known.rebase(set);
            if known.answered != answered_before {
                changed.push((*id, &*known));
            }
        }
        changed
    }

    /// Removes a subscription; the result of a current run is ignored.
    pub fn remove(&mut self, id: PullId) -> Option<Pull> {
        self.pulls.remove(&id).map(|known| known.pull)
    }

    /// Returns a subscription.
    pub fn get(&self, id: PullId) -> Option<&PullState> {
        self.pulls.get(&id)
    }

    /// Returns all subscriptions.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&PullId, &PullState)> {
        self.pulls.iter()
    }

    /// Schedules an immediate run, regardless of the interval; returns `false` if there is no such subscription.
    pub fn trigger(&mut self, id: PullId) -> bool {
        let Some(known) = self.pulls.get_mut(&id) else { return false };
        known.triggered = true;
        true
    }

    /// Returns when the next run is due.
    pub fn next_wake(&self) -> Option<Time> {
        self.pulls.values().filter_map(PullState::due).min()
    }

    /// Starts a run that is due; returns it with the query.
    pub fn begin(&mut self, now: Time) -> Option<(Run, Pull)> {
        let (id, known) = self.pulls.iter_mut().find(|(_, known)| known.due().is_some_and(|at| at <= now))?;
        self.runs += 1;
        known.running = Some((self.runs, now));
        known.triggered = false;
        Some((Run { id: *id, number: self.runs }, known.pull.clone()))
    }

    /// Ends a run, and returns its subscription and when the run started. Returns `None` if the run isn't
    /// the current one.
    fn end(&mut self, run: Run) -> Option<(&mut PullState, Time)> {
        let known = self.pulls.get_mut(&run.id)?;
        let (_, began) = known.running.take_if(|(number, _)| *number == run.number)?;
        Some((known, began))
    }

    /// Ends a run with the offers that the partner has returned, and reports the changes. `is_whole` says that the
    /// response is complete.
    ///
    /// Returns `None`, and changes nothing, if the run is over or its query has been replaced.
    pub fn found(&mut self, run: Run, offers: &BTreeMap<FlavourId, Terms>, is_whole: bool) -> Option<Changes> {
        let (known, began) = self.end(run)?;

        let mut changes = Changes::default();
        for (id, terms) in offers {
            match known.seen.insert(*id, *terms) {
                None => {
                    changes.new.insert(*id);
                }
                Some(previous) if previous != *terms => {
                    changes.changed.insert(*id);
                }
                Some(_) => {}
            }
        }
        if is_whole {
            changes.vanished = known.seen.keys().filter(|id| !offers.contains_key(id)).copied().collect();
        }

        // A partner that never responds completely may return other offers each time, so limit how many are remembered.
        let remembers_too_many = known.seen.len() > offers.len().saturating_add(SEEN);
        if is_whole || remembers_too_many {
            known.seen.retain(|id, _| offers.contains_key(id));
        }

        known.processed = Some(began);
        known.answered = Some(began);
        known.last = Some(Ok(changes.clone()));
        Some(changes)
    }

    /// Records a failed run; the known offers stay as they are. Returns `false` for runs that are over or whose query
    /// has been replaced.
    pub fn failed(&mut self, run: Run, why: Failure) -> bool {
        let Some((known, began)) = self.end(run) else { return false };
        known.processed = Some(began);
        known.last = Some(Err(why));
        true
    }
}

impl PullState {
    /// Returns when the next run is due, or `None` if none is planned. `Time(0)` means at once.
    fn due(&self) -> Option<Time> {
        if self.running.is_some() {
            return None;
        }
        if self.triggered {
            return Some(Time(0));
        }
        let pause = match self.pull.interval {
            Interval::Manual => return None,
            // One response is enough, even if a later run that the operator started has failed.
            Interval::Once if self.answered.is_some() => return None,
            Interval::Once => RETRY_PAUSE,
            Interval::Every(span) => span,
        };
        Some(self.processed.map_or(Time(0), |began| began + pause))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const ID: PullId = PullId(1);

    fn pull(interval: Interval) -> Pull {
        let selector = "cpu>=1".parse().unwrap_or_default();
        Pull { partner: DomainKey([1; 32]), selector, interval, detail: Detail::Offers, flavour: None }
    }

    fn offers(of: &[(u8, u64)]) -> BTreeMap<FlavourId, Terms> {
        of.iter().map(|(id, changes)| (FlavourId([*id; 16]), Terms(Digest::of(&changes.to_be_bytes())))).collect()
    }

    /// Starts the run that is due at this second.
    fn begin(pulls: &mut Pulls, second: u64) -> Run {
        let (run, _) = pulls.begin(Time(second * 1000)).unwrap();
        run
    }

    fn ids(of: &[u8]) -> BTreeSet<FlavourId> {
        of.iter().map(|id| FlavourId([*id; 16])).collect()
    }

    /// Runs the subscription when it is due, from second `from` to `until`; returns the seconds of the runs.
    fn runs(pulls: &mut Pulls, from: u64, until: u64) -> Vec<u64> {
        let mut runs = Vec::new();
        for second in from..until {
            while let Some((run, _)) = pulls.begin(Time(second * 1000)) {
                runs.push(second);
                assert!(pulls.found(run, &BTreeMap::new(), true).is_some());
            }
        }
        runs
    }

    #[test]
    fn subscriptions_run_at_their_interval() {
        let mut pulls = Pulls::default();
        // With `Manual` it never runs; with `Once` it runs once, and not again when it is replaced by an equal one.
        assert!(pulls.put(ID, pull(Interval::Manual)));
        assert_eq!(runs(&mut pulls, 0, 100), [0; 0]);
        assert!(pulls.put(ID, pull(Interval::Once)));
        assert_eq!(runs(&mut pulls, 100, 200), [100]);
        assert!(pulls.put(ID, pull(Interval::Once)));
        assert_eq!(runs(&mut pulls, 200, 300), [0; 0]);
        // A later interval counts from the last run; a new interval replaces the old one.
        assert!(pulls.put(ID, pull(Interval::Every(Span::secs(30)))));
        assert_eq!(runs(&mut pulls, 300, 370), [300, 330, 360]);
        assert!(pulls.put(ID, pull(Interval::Every(Span::secs(100)))));
        assert_eq!(runs(&mut pulls, 370, 600), [460, 560]);
        assert_eq!(pulls.next_wake(), Some(Time(660_000)));
        assert!(pulls.remove(ID).is_some());
        assert_eq!((runs(&mut pulls, 600, 900), pulls.next_wake()), (vec![], None));
    }

    #[test]
    fn answered_once_subscription_does_not_run_after_restart() {
        let mut pulls = Pulls::default();
        pulls.put(ID, pull(Interval::Once));
        pulls.restored(ID, Some(Time(5)));
        assert_eq!(runs(&mut pulls, 1, 1000), [0; 0]);
    }

    #[test]
    fn unanswered_once_subscription_runs_after_restart() {
        let mut pulls = Pulls::default();
        pulls.put(ID, pull(Interval::Once));
        let run = begin(&mut pulls, 5);
        pulls.failed(run, Failure(vec!["Timeout".to_owned()]));
        let kept = pulls.get(ID).and_then(|known| known.answered);
        let mut pulls = Pulls::default();
        pulls.put(ID, pull(Interval::Once));
        pulls.restored(ID, kept);
        assert_eq!(runs(&mut pulls, 6, 1000), [6]);
    }

    #[test]
    fn failed_manual_run_does_not_restart_an_answered_once_subscription() {
        let mut pulls = Pulls::default();
        pulls.put(ID, pull(Interval::Once));
        assert_eq!(runs(&mut pulls, 0, 10), [0]);
        assert!(pulls.trigger(ID));
        let run = begin(&mut pulls, 10);
        pulls.failed(run, Failure(vec!["Timeout".to_owned()]));
        assert_eq!((pulls.next_wake(), runs(&mut pulls, 11, 1000)), (None, vec![]));
    }

    #[test]
    fn responses_to_earlier_runs_or_queries_are_ignored() {
        let mut pulls = Pulls::default();
        pulls.put(ID, pull(Interval::Every(Span::secs(10))));
        let first = begin(&mut pulls, 0);
        let other = Pull { partner: DomainKey([2; 32]), ..pull(Interval::Every(Span::secs(10))) };
        pulls.put(ID, other.clone());
        let second = begin(&mut pulls, 1);
        assert_eq!(pulls.found(first, &offers(&[(1, 1)]), true), None);
        pulls.failed(first, Failure(Vec::new()));
        // A response to an earlier subscription with the same id is ignored, too.
        pulls.remove(ID);
        pulls.put(ID, other);
        let third = begin(&mut pulls, 2);
        assert_eq!(pulls.found(second, &offers(&[(1, 1)]), true), None);
        assert_eq!(pulls.found(third, &offers(&[(2, 1)]), true).map(|changes| changes.new), Some(ids(&[2])));
        assert_eq!(pulls.found(third, &offers(&[(3, 1)]), true), None);
    }

    #[test]
    fn remembered_offers_of_incomplete_responses_are_bounded() {
        let mut pulls = Pulls::default();
        pulls.put(ID, pull(Interval::Every(Span::secs(1))));
        for second in 0..100_u64 {
            let run = begin(&mut pulls, second);
            let id = |number: u64| FlavourId((u128::from(second) << 64 | u128::from(number)).to_be_bytes());
            let found = (0..256).map(|number| (id(number), Terms(Digest([1; 32])))).collect();
            assert!(pulls.found(run, &found, false).is_some_and(|changes| changes.vanished.is_empty()));
            let seen = pulls.get(ID).map(|known| &known.seen);
            assert!(seen.is_some_and(|seen| seen.len() <= SEEN + 256 && seen.contains_key(&id(0))));
        }
    }

    #[test]
    fn triggered_subscription_runs_at_once_but_never_twice_in_parallel() {
        let mut pulls = Pulls::default();
        pulls.put(ID, pull(Interval::Manual));
        assert!(pulls.trigger(ID));
        assert!(!pulls.trigger(PullId(2)));
        let run = begin(&mut pulls, 7);
        assert!(run.id == ID);
        assert!(pulls.trigger(ID));
        assert_eq!((pulls.begin(Time(8000)), pulls.next_wake()), (None, None));
        assert!(pulls.found(run, &offers(&[]), true).is_some());
        assert!(pulls.begin(Time(9000)).is_some(), "a trigger during a run must start another run");
    }

    #[test]
    fn run_reports_new_changed_and_vanished_offers() {
        let mut pulls = Pulls::default();
        pulls.put(ID, pull(Interval::Every(Span::secs(1))));
        let mut run = |now: u64, found: &[(u8, u64)], is_whole| {
            let run = begin(&mut pulls, now);
            pulls.found(run, &offers(found), is_whole).unwrap_or_default()
        };
        let changes = |new: &[u8], changed: &[u8], vanished: &[u8]| Changes {
            new: ids(new),
            changed: ids(changed),
            vanished: ids(vanished),
        };
        assert_eq!(run(0, &[(1, 1), (2, 1)], true), changes(&[1, 2], &[], &[]));
        assert_eq!(run(1, &[(1, 1), (2, 2), (3, 1)], true), changes(&[3], &[2], &[]));
        // The response is incomplete: missing offers may still exist.
        assert_eq!(run(2, &[(3, 1)], false), changes(&[], &[], &[]));
        assert_eq!(run(3, &[(3, 2)], true), changes(&[], &[3], &[1, 2]));
        assert_eq!(run(4, &[(1, 1)], true), changes(&[1], &[], &[3]));
    }

    #[test]
    fn failure_reports_its_steps_and_keeps_known_offers() {
        let mut pulls = Pulls::default();
        pulls.put(ID, pull(Interval::Every(Span::secs(10))));
        let run = begin(&mut pulls, 0);
        pulls.found(run, &offers(&[(1, 1)]), true);
        let run = begin(&mut pulls, 10);
        let chain = ["following 'cpu>=1' of beta", "asking supernode 12D3", "Timeout"].map(str::to_owned);
        pulls.failed(run, Failure(chain.into()));
        let known = pulls.get(ID).cloned();
        let text = known.as_ref().and_then(|known| known.last.as_ref()?.as_ref().err()).map(ToString::to_string);
        assert_eq!(text.as_deref(), Some("following 'cpu>=1' of beta: asking supernode 12D3: Timeout"));
        assert_eq!(known.map(|known| known.seen), Some(offers(&[(1, 1)])));
        assert_eq!(pulls.next_wake(), Some(Time(20_000)));
        // A response after the failure belongs to no run.
        assert_eq!(pulls.found(run, &offers(&[]), true), None);
    }

    #[test]
    fn new_query_forgets_known_offers_and_short_interval_is_refused() {
        let mut pulls = Pulls::default();
        pulls.put(ID, pull(Interval::Once));
        let run = begin(&mut pulls, 0);
        pulls.found(run, &offers(&[(1, 1)]), true);
        let other = Pull { partner: DomainKey([2; 32]), ..pull(Interval::Once) };
        assert!(pulls.put(ID, other));
        assert!(pulls.begin(Time(1)).is_some());
        assert!(pulls.get(ID).is_some_and(|known| known.seen.is_empty()));
        assert!(!pulls.put(PullId(2), pull(Interval::Every(Span::millis(1)))));
    }
}
