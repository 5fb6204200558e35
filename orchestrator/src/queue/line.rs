//! The line of intents that wait for capacity: their order, and the ones that may search.
//!
//! Of the intents with the same need, only the first one searches: its equals would find nothing either. Intents with other needs
//! may pass it, until it gets a [`Turn`].
//!
//! Each user has separate queues, and those of the user with the smallest [share](super::shares) go first.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use kernel::{
    ClockCorrection, IntentId, Key, Rebase, RequestId, Span, Time,
    planted::{self, Bug},
};
use manager_messages::Site;
use rear_proto::{Refusal, user::UserName};

use super::shares::Shares;
use crate::{intent::Priority, view::Position};

/// The weight of the latest interval between two starts in their mean is one in this many.
const SMOOTHING: u64 = 8;

/// The place of an intent among those of its user; lower ones are ahead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) priority: Reverse<Priority>,
    pub(crate) claim: Claim,
    /// The number of its submission; 0 for intents of earlier versions.
    pub(crate) number: u64,
    pub(crate) intent: IntentId,
    pub(crate) user: Option<UserName>,
}

impl Rank {
    /// Returns the priority that counts against other users. A user can give way to them, but can't push ahead.
    pub(crate) fn public_priority(self) -> Priority {
        if self.user.is_some() { self.priority.0.min(Priority::Normal) } else { self.priority.0 }
    }
}

/// The reason for which an intent waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Claim {
    /// It has run, and lost its place.
    Replacement,
    /// It has not run yet.
    FirstPlace,
    /// It is a job that runs, and has tasks for more slots.
    MoreSlots,
}

/// The time in which jobs give up slots for one intent.
#[derive(Debug)]
pub(crate) struct Turn {
    pub(crate) rank: Rank,
    /// The number of its replicas that had a place at the start.
    pub(crate) placed: usize,
    /// The intents that give up places.
    pub(crate) donors: BTreeSet<IntentId>,
    /// The machine that they and all intents behind it must avoid. Without one, the donors open no slots at all.
    pub(crate) site: Option<Site>,
    pub(crate) until: Time,
    /// Its refusals since the donors have given up their places.
    pub(crate) misses: u32,
}

/// The intents with one need.
#[derive(Debug, Default)]
struct Queue {
    ranks: BTreeSet<Rank>,
    /// The latest refusal of this need.
    refusal: Option<Refusal>,
    /// When one of them has got a place last.
    last_start: Option<Time>,
    /// The mean time between two such starts.
    interval: Option<Span>,
}

/// The line of a node.
#[derive(Debug, Default)]
pub(crate) struct Line {
    entries: BTreeMap<IntentId, (Rank, Key)>,
    queues: BTreeMap<Key, Queue>,
    /// The needs whose first intent should search now.
    due: BTreeSet<Key>,
    pub(crate) turn: Option<Turn>,
    /// The intents that have freed capacity only to order it again. The line must not take it.
    pub(crate) swapping: BTreeSet<IntentId>,
    pub(crate) shares: Shares,
    /// The requests that a user's limit forbids. They fail as soon as the current event has been handled.
    pub(crate) over_limit: Vec<(RequestId, Refusal)>,
}

impl Rebase for Line {
    fn rebase(&mut self, set: &ClockCorrection) {
        self.queues.values_mut().for_each(|queue| queue.last_start.rebase(set));
        self.turn.iter_mut().for_each(|turn| turn.until.rebase(set));
        self.shares.rebase(set);
    }
}

impl Line {
    /// Returns a key that sorts the intents of all users.
    pub(crate) fn order(&self, rank: Rank) -> impl Ord + use<> {
        (Reverse(rank.public_priority()), self.shares.order(rank.user), rank)
    }

    /// Returns the refusal for which an intent must wait without a search, if it must.
    pub(crate) fn holds(&self, rank: Rank, need: Key) -> Option<Option<&Refusal>> {
        let queue = self.queues.get(&need);
        let first = queue.and_then(|queue| queue.ranks.iter().find(|other| other.intent != rank.intent));
        let is_behind = first.is_some_and(|first| *first < rank);
        let gives_way = self.turn.as_ref().is_some_and(|turn| {
            turn.site.is_none() && turn.rank.intent != rank.intent && turn.donors.contains(&rank.intent)
        });
        let is_held = is_behind && !planted::is(Bug::JumpLine) || gives_way;
        is_held.then(|| queue.and_then(|queue| queue.refusal.as_ref()))
    }

    /// Returns the machine that an intent must leave to another one, unless it would fail meanwhile, at `end_of_wait`.
    pub(crate) fn reserved_site(&self, rank: Rank, end_of_wait: Time) -> Option<Site> {
        let turn = self.turn.as_ref().filter(|turn| turn.rank.intent != rank.intent)?;
        let is_behind = self.order(turn.rank) < self.order(rank);
        turn.site.filter(|_| turn.donors.contains(&rank.intent) || is_behind && turn.until < end_of_wait)
    }

    /// Returns the other users who are ahead of an intent and are searching, each with their need.
    pub(crate) fn searches_ahead_of(&self, rank: Rank) -> impl Iterator<Item = (Option<UserName>, Key)> {
        self.queues.iter().filter_map(move |(need, queue)| {
            let first = queue.ranks.first().filter(|first| first.user != rank.user)?;
            (self.shares.is_searching(first.intent) && self.order(*first) < self.order(rank))
                .then_some((first.user, *need))
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Adds or moves an intent; `None` removes it.
    pub(crate) fn set(&mut self, intent: IntentId, entry: Option<(Rank, Key)>) {
        let before = match entry {
            Some(entry) => self.entries.insert(intent, entry),
            None => self.entries.remove(&intent),
        };
        if before == entry {
            return;
        }
        if let Some((rank, need)) = entry {
            let ranks = &mut self.queues.entry(need).or_default().ranks;
            // One that has moved to the front may have no timer.
            self.due.extend((before.is_some() && ranks.first().is_none_or(|first| rank < *first)).then_some(need));
            ranks.insert(rank);
        }
        let Some((rank, need)) = before else { return };
        let Some(queue) = self.queues.get_mut(&need) else { return };
        if queue.ranks.first() == Some(&rank) {
            self.due.insert(need);
        }
        queue.ranks.remove(&rank);
        if queue.ranks.is_empty() {
            self.queues.remove(&need);
        }
    }

    /// Notes the reason for which a need has found no place.
    pub(crate) fn note_refusal(&mut self, need: Key, refusal: Refusal) {
        self.queues.entry(need).or_default().refusal = Some(refusal);
    }

    /// Notes that an intent of the queue has got a place.
    pub(crate) fn note_start(&mut self, intent: IntentId, now: Time) {
        let Some(queue) = self.entries.get(&intent).and_then(|(_, need)| self.queues.get_mut(need)) else { return };
        if let Some(latest) = queue.last_start.replace(now).map(|last| now.since(last)) {
            let mean = |mean: Span| mean.times(SMOOTHING - 1).plus(latest).divided(SMOOTHING);
            queue.interval = Some(queue.interval.map_or(latest, mean));
        }
    }

    /// Has the first intent with this need search now.
    pub(crate) fn nudge(&mut self, need: Key) {
        self.due.insert(need);
    }

    /// Has the first intent of each need search now.
    pub(crate) fn nudge_all(&mut self) {
        self.due.extend(self.queues.keys());
    }

    /// Returns the intents that should search now, in their order.
    pub(crate) fn take_due(&mut self) -> Vec<IntentId> {
        let due = std::mem::take(&mut self.due);
        self.firsts(due.iter().filter_map(|need| self.queues.get(need)))
    }

    /// Returns the first intent of each need, in their order.
    pub(crate) fn heads(&self) -> Vec<IntentId> {
        self.firsts(self.queues.values())
    }

    fn firsts<'a>(&self, queues: impl Iterator<Item = &'a Queue>) -> Vec<IntentId> {
        let mut ranks: Vec<_> = queues.filter_map(|queue| queue.ranks.first()).collect();
        ranks.sort_by_cached_key(|rank| self.order(**rank));
        ranks.into_iter().map(|rank| rank.intent).collect()
    }

    /// Returns the intents with the same need as this one, in their order.
    pub(crate) fn queue_of(&self, intent: IntentId) -> impl Iterator<Item = IntentId> {
        let queue = self.entries.get(&intent).and_then(|(_, need)| self.queues.get(need));
        queue.into_iter().flat_map(|queue| &queue.ranks).map(|rank| rank.intent)
    }

    /// Returns whether an intent is the first with its need.
    pub(crate) fn is_head(&self, intent: IntentId) -> bool {
        let first = self.entries.get(&intent).and_then(|(_, need)| self.queues.get(need)?.ranks.first());
        first.is_some_and(|first| first.intent == intent)
    }

    /// Returns the positions of all intents that wait to run.
    pub(crate) fn positions(&self) -> BTreeMap<IntentId, Position> {
        let mut all = BTreeMap::new();
        for queue in self.queues.values() {
            let waiting = queue.ranks.iter().filter(|rank| rank.claim != Claim::MoreSlots);
            let pace = queue.last_start.zip(queue.interval);
            all.extend(waiting.zip(1..).map(|(rank, at)| (*rank, pace.map(|(last, mean)| last + mean.times(at)))));
        }
        // Users take turns, so everyone's first intent comes before anyone's second.
        let mut counts = BTreeMap::<_, u32>::new();
        let interleaved = |(rank, starts): (Rank, _)| {
            let round = *counts.entry(rank.user).and_modify(|count| *count += 1).or_default();
            ((Reverse(rank.public_priority()), round, self.order(rank)), (rank, starts))
        };
        let all: BTreeMap<_, _> = all.into_iter().map(interleaved).collect();
        all.into_values().zip(1..).map(|((rank, starts), number)| (rank.intent, Position { number, starts })).collect()
    }
}
