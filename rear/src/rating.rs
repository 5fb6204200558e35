//! Ratings and Metrics: a score for each peer's reliability, which decays towards "unknown".
//!
//! ```text
//! score = (1 + good) ÷ (2 + good + bad)          an unknown peer has ½; 0 and 1 are never quite reached
//!
//! a contract kept    good + 1        a contract failed   bad + 2      (trust is lost faster than won)
//! a response         good + 1/32     a timeout           bad + 1/4
//! each hour          good and bad lose 1/35 of their value: half is left after a day
//! ```
//! This is the mean of the Beta distribution over good and bad, starting with one of each (Jøsang and Ismail, *The Beta
//! Reputation System*, 2002). All values are whole millionths, so that all machines get the same results. The
//! round-trip time is smoothed as in RFC 6298, by an eighth of each measurement.

use std::collections::BTreeMap;

use kernel::{ClockCorrection, NodeId, Rebase, Span, Time, Timers};
use manager_messages::PeerOutcome;
use rear_proto::{Record, Row, Table};
use serde::{Deserialize, Serialize};

use crate::{
    config::Config,
    messages::{Context, Effect},
};

/// One unit of evidence.
const EVIDENCE_UNIT: u64 = 1_000_000;
/// Interval of the decay, in milliseconds.
const DECAY_INTERVAL: u64 = Span::secs(3600).0;
/// Each step of the decay divides the evidence into this many parts, and removes one. (34/35)²⁴ is just under a half.
const DECAY_DIVISOR: u64 = 35;
/// After this many steps, no possible amount of evidence is left.
const DECAY_STEPS_TO_ZERO: u64 = 2000;
/// A peer that has not responded for this long is taken to be gone, since connected peers answer pings.
const LONG_SILENCE: Span = Span::secs(3600);

/// The rating of one peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rating {
    /// Number of contracts with the peer, as buyer or seller.
    pub contracts: u64,
    /// Number of contracts that the peer has failed.
    pub failures: u64,
    /// Smoothed round-trip time in microseconds, if measured.
    round_trip_us: Option<u64>,
    /// When the peer last responded.
    pub last_heard: Time,
    /// The evidence for the peer's reliability, in millionths.
    good: u64,
    /// The evidence against the peer's reliability, in millionths.
    bad: u64,
    /// The time up to which the decay has been applied.
    faded_at: Time,
}

impl Rebase for Rating {
    fn rebase(&mut self, set: &ClockCorrection) {
        self.last_heard.rebase(set);
        self.faded_at.rebase(set);
        // The decay advances `faded_at` in whole hours. If the clock was ahead, `faded_at` can therefore be in the
        // future, and yet before the moment at which the clock went wrong. A correction only moves later times.
        self.faded_at = self.faded_at.min(set.after);
    }
}

impl Record for Rating {}

impl Rating {
    const fn new(now: Time) -> Self {
        Self { contracts: 0, failures: 0, round_trip_us: None, last_heard: Time(0), good: 0, bad: 0, faded_at: now }
    }

    /// Returns the score in thousandths, from 0 to 1000.
    pub const fn score_millis(&self) -> u32 {
        // Fewer than 2^32 units of evidence fit between two steps of the decay, so this stays far below 2^64.
        ((EVIDENCE_UNIT + self.good) * 1000 / (2 * EVIDENCE_UNIT + self.good + self.bad)) as u32
    }

    /// Returns the score, from 0 to 1.
    pub fn score(&self) -> f64 {
        f64::from(self.score_millis()) / 1000.0
    }

    /// Returns the smoothed round-trip time in milliseconds, rounded up, if measured.
    pub fn round_trip_ms(&self) -> Option<u32> {
        self.round_trip_us.map(|us| u32::try_from(us.div_ceil(1000)).unwrap_or(u32::MAX))
    }

    fn decay(&mut self, now: Time) {
        let steps = now.since(self.faded_at).0 / DECAY_INTERVAL;
        if steps >= DECAY_STEPS_TO_ZERO {
            self.good = 0;
            self.bad = 0;
        } else {
            for _ in 0..steps {
                self.good -= self.good.div_ceil(DECAY_DIVISOR);
                self.bad -= self.bad.div_ceil(DECAY_DIVISOR);
            }
        }
        self.faded_at = self.faded_at + Span(steps * DECAY_INTERVAL);
    }
}

/// All ratings, and which of them have changed since they were stored.
#[derive(Debug)]
pub(crate) struct Ratings {
    /// Boxed, since a map allocates room for eleven entries at once, and most nodes rate only a few peers.
    ratings: BTreeMap<NodeId, Box<Rating>>,
    /// When to store each changed rating.
    unsaved: Timers<NodeId>,
    /// When each rating was last stored.
    saved_at: BTreeMap<NodeId, Time>,
    /// The oldest `last_heard` of any peer, as of the last search for it. This saves searching at every round trip.
    all_heard: Time,
    /// The most peers that are rated.
    most: usize,
    save_every: Span,
}

impl Ratings {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            ratings: BTreeMap::new(),
            unsaved: Timers::default(),
            saved_at: BTreeMap::new(),
            all_heard: Time::default(),
            most: config.peers_rated.max(1),
            save_every: config.rating_kept_every,
        }
    }

    pub(crate) fn restore(&mut self, peer: NodeId, rating: Rating) {
        self.ratings.insert(peer, Box::new(rating));
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (NodeId, &Rating)> {
        self.ratings.iter().map(|(peer, rating)| (*peer, rating.as_ref()))
    }

    pub(crate) fn of(&self, peer: &NodeId) -> Option<&Rating> {
        self.ratings.get(peer).map(Box::as_ref)
    }

    pub(crate) fn note_outcome(&mut self, cx: &mut Context<'_>, peer: NodeId, outcome: PeerOutcome) {
        let now = cx.now;
        self.change(cx, peer, |rating| match outcome {
            PeerOutcome::Kept => {
                rating.good += EVIDENCE_UNIT;
                rating.last_heard = now;
            }
            PeerOutcome::Failed => {
                rating.bad += 2 * EVIDENCE_UNIT;
                rating.failures += 1;
            }
            PeerOutcome::Answered => {
                rating.good += EVIDENCE_UNIT / 32;
                rating.last_heard = now;
            }
            PeerOutcome::Silent => rating.bad += EVIDENCE_UNIT / 4,
        });
    }

    pub(crate) fn note_contract(&mut self, cx: &mut Context<'_>, peer: NodeId) {
        self.change(cx, peer, |rating| rating.contracts += 1);
    }

    /// Notes a measured round trip.
    pub(crate) fn note_round_trip(&mut self, cx: &mut Context<'_>, peer: NodeId, span: Span) {
        // If the table is full, a new peer only displaces a peer that has long been silent. A supernode measures all
        // its members again and again, so each measurement would otherwise delete one row and store another.
        if self.lacks_room_for(&peer) && !self.has_long_silent(cx.now) {
            return;
        }

        let now = cx.now;
        let measured = span.0.saturating_mul(1000);
        self.change(cx, peer, |rating| {
            rating.last_heard = now;
            rating.round_trip_us = Some(match rating.round_trip_us {
                Some(old) => old - old / 8 + measured / 8,
                None => measured,
            });
        });
    }

    /// Adjusts all times after a clock change, and stores the ratings that this changes.
    pub(crate) fn rebase_times(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        self.unsaved.rebase(set);
        self.saved_at.rebase(set);
        self.all_heard = Time::default();
        for (peer, rating) in &mut self.ratings {
            if set.rebase_changes(rating) {
                cx.emit(Effect::Keep(Row::put(Table::Ratings, peer.as_bytes(), rating.as_ref())));
            }
        }
    }

    fn lacks_room_for(&self, peer: &NodeId) -> bool {
        self.ratings.len() >= self.most && !self.ratings.contains_key(peer)
    }

    /// Returns whether any rated peer has been silent for at least [`LONG_SILENCE`].
    fn has_long_silent(&mut self, now: Time) -> bool {
        if now.since(self.all_heard) >= LONG_SILENCE {
            self.all_heard = self.ratings.values().map(|rating| rating.last_heard).min().unwrap_or(now);
        }
        now.since(self.all_heard) >= LONG_SILENCE
    }

    /// Changes a peer's rating, and stores it at once, or later if it was stored recently.
    fn change(&mut self, cx: &mut Context<'_>, peer: NodeId, change: impl FnOnce(&mut Rating)) {
        let now = cx.now;
        if self.lacks_room_for(&peer) {
            self.drop_oldest(cx);
        }
        let rating = self.ratings.entry(peer).or_insert_with(|| Box::new(Rating::new(now)));
        rating.decay(now);
        change(rating);

        let due = self.saved_at.get(&peer).map_or(now, |at| *at + self.save_every).max(now);
        if due > now {
            // If an earlier write is already scheduled, that write covers this change too.
            self.unsaved.set_earlier(peer, due);
        } else {
            self.save(cx, peer);
        }
    }

    fn save(&mut self, cx: &mut Context<'_>, peer: NodeId) {
        self.unsaved.cancel(&peer);
        if let Some(rating) = self.ratings.get(&peer) {
            cx.emit(Effect::Keep(Row::put(Table::Ratings, peer.as_bytes(), rating.as_ref())));
            self.saved_at.insert(peer, cx.now);
        }
    }

    fn drop_oldest(&mut self, cx: &mut Context<'_>) {
        let oldest = self.ratings.iter().min_by_key(|(peer, rating)| (rating.last_heard, **peer));
        if let Some(peer) = oldest.map(|(peer, _)| *peer) {
            self.ratings.remove(&peer);
            self.saved_at.remove(&peer);
            self.unsaved.cancel(&peer);
            cx.emit(Effect::Keep(Row::drop(Table::Ratings, peer.as_bytes())));
        }
    }

    pub(crate) fn next_wake(&self) -> Option<Time> {
        self.unsaved.first().map(|(due, _)| due)
    }

    pub(crate) fn wake(&mut self, cx: &mut Context<'_>) {
        while let Some(peer) = self.unsaved.due(cx.now) {
            self.save(cx, peer);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const NOW: Time = Time(1_700_000_000_000);
    const PEER: NodeId = NodeId([7; 32]);

    fn after(outcomes: &[PeerOutcome]) -> Ratings {
        let mut ratings = Ratings::new(&Config::default());
        for outcome in outcomes {
            ratings.note_outcome(&mut Context::new(NOW, &mut Vec::new()), PEER, *outcome);
        }
        ratings
    }

    #[track_caller]
    fn check(outcomes: &[PeerOutcome], score: u32) {
        assert_eq!(after(outcomes).of(&PEER).unwrap().score_millis(), score);
    }

    #[test]
    fn score_falls_faster_than_it_rises() {
        check(&[PeerOutcome::Kept], 666);
        check(&[PeerOutcome::Kept; 8], 900);
        check(&[PeerOutcome::Failed], 250);
        check(&[PeerOutcome::Kept, PeerOutcome::Failed], 400);
        check(&[PeerOutcome::Answered; 32], 666);
        check(&[PeerOutcome::Silent; 4], 333);
    }

    #[test]
    fn evidence_halves_in_a_day_and_ends_at_zero() {
        let mut rating = after(&[PeerOutcome::Failed; 10]).of(&PEER).unwrap().clone();
        rating.decay(NOW + Span::secs(86_400));
        assert!((9_900_000..10_000_000).contains(&rating.bad), "{}", rating.bad);
        rating.decay(NOW + Span::secs(86_400 * 200));
        assert_eq!(rating.score_millis(), 500);
    }

    #[test]
    fn decay_does_not_depend_on_its_steps() {
        let mut often = after(&[PeerOutcome::Kept; 9]).of(&PEER).unwrap().clone();
        let mut once = often.clone();
        for minute in 0..600 {
            often.decay(NOW + Span::secs(60 * minute));
        }
        once.decay(NOW + Span::secs(60 * 599));
        assert_eq!(often, once);
    }

    #[test]
    fn decay_continues_after_a_clock_correction() {
        let ahead = Span::secs(5 * 86_400);
        let minute = |minutes: u64| NOW + Span::secs(60 * minutes);
        let mut ratings = after(&[]);
        let note = |ratings: &mut Ratings, at| {
            ratings.note_outcome(&mut Context::new(at, &mut Vec::new()), PEER, PeerOutcome::Failed)
        };
        note(&mut ratings, NOW);
        note(&mut ratings, minute(10) + ahead);
        let set = ClockCorrection { since: minute(5) + ahead, before: minute(15) + ahead, after: minute(15) };
        ratings.rebase_times(&mut Context::new(set.after, &mut Vec::new()), &set);
        assert!(ratings.of(&PEER).unwrap().faded_at <= minute(15));
        note(&mut ratings, minute(15));
        let bad = ratings.of(&PEER).unwrap().bad;
        note(&mut ratings, minute(15) + Span::secs(86_400));
        assert!(ratings.of(&PEER).unwrap().bad < bad / 2 + 2 * EVIDENCE_UNIT + EVIDENCE_UNIT / 100);
    }

    #[test]
    fn round_trips_are_smoothed() {
        let mut ratings = after(&[]);
        let mut note = |ms| ratings.note_round_trip(&mut Context::new(NOW, &mut Vec::new()), PEER, Span::millis(ms));
        note(8);
        note(16);
        assert_eq!(ratings.of(&PEER).unwrap().round_trip_ms(), Some(9));
    }

    #[test]
    fn rating_is_stored_at_most_once_a_minute() {
        let mut ratings = after(&[]);
        let mut out = Vec::new();
        for second in 0..60 {
            ratings.note_round_trip(&mut Context::new(NOW + Span::secs(second), &mut out), PEER, Span::millis(5));
        }
        assert_eq!(out.len(), 1);
        assert_eq!(ratings.next_wake(), Some(NOW + Span::secs(60)));
        ratings.wake(&mut Context::new(NOW + Span::secs(59), &mut out));
        assert_eq!(out.len(), 1);
        ratings.wake(&mut Context::new(NOW + Span::secs(60), &mut out));
        assert_eq!((out.len(), ratings.next_wake()), (2, None));
    }

    #[test]
    fn longest_silent_peer_is_dropped_over_the_limit() {
        let mut ratings = Ratings::new(&Config { peers_rated: 2, ..Config::default() });
        let mut out = Vec::new();
        for (peer, second) in [(1, 5), (2, 1), (3, 9)] {
            let cx = &mut Context::new(NOW + Span::secs(second), &mut out);
            ratings.note_outcome(cx, NodeId([peer; 32]), PeerOutcome::Answered);
        }
        assert_eq!(ratings.all().map(|(peer, _)| peer.0[0]).collect::<Vec<_>>(), [1, 3]);
        assert!(out.iter().any(|effect| matches!(effect, Effect::Keep(row) if row.value.is_none())));
    }

    #[test]
    fn round_trips_displace_only_peers_that_have_long_been_silent() {
        let mut ratings = Ratings::new(&Config { peers_rated: 2, ..Config::default() });
        let mut out = Vec::new();
        for peer in [1, 2, 3, 4, 1, 2, 3, 4] {
            ratings.note_round_trip(&mut Context::new(NOW, &mut out), NodeId([peer; 32]), Span::millis(1));
        }
        assert_eq!(ratings.all().map(|(peer, _)| peer.0[0]).collect::<Vec<_>>(), [1, 2]);
        assert_eq!(out.len(), 2);
        for peer in [2, 3, 4] {
            let cx = &mut Context::new(NOW + LONG_SILENCE, &mut out);
            ratings.note_round_trip(cx, NodeId([peer; 32]), Span::millis(1));
        }
        assert_eq!(ratings.all().map(|(peer, _)| peer.0[0]).collect::<Vec<_>>(), [2, 3]);
    }
}
