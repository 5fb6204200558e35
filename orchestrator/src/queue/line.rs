//! The line of intents that wait for capacity: their order, and which of them may search.
//!
//! The line has one queue for each *need*, a hash of an intent's requirements and its user. Only the first intent of a
//! queue, its *head*, searches: the others would find nothing either. Intents with other needs may overtake the head,
//! until it gets a [`Turn`].
//!
//! Each user has separate queues, and the queues of the user with the smallest [share](super::shares) go first.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use kernel::{ClockCorrection, IntentId, Key, Rebase, RequestId, Span, Time, planted::Bug};
use manager_messages::Site;
use rear_proto::{Refusal, user::UserName};

use super::shares::Shares;
use crate::{intent::Priority, view::Position};

/// Smooths the mean interval between two starts from a queue: the latest interval has a weight of one in this many.
const SMOOTHING: u64 = 8;

/// The position of an intent among the intents of its user. A lower rank is further ahead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) priority: Reverse<Priority>,
    pub(crate) claim: Claim,
    /// The number of the intent's submission; 0 for intents that earlier releases have stored.
    pub(crate) number: u64,
    pub(crate) intent: IntentId,
    pub(crate) user: Option<UserName>,
}

impl Rank {
    /// Returns the priority that counts against other users. A user can give way to other users with a low priority,
    /// but can't push ahead of them with a high one.
    pub(crate) fn public_priority(self) -> Priority {
        if self.user.is_some() { self.priority.0.min(Priority::Normal) } else { self.priority.0 }
    }
}

/// The reason for which an intent waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Claim {
    /// The intent has run, and has lost its place.
    Replacement,
    /// The intent has not run yet.
    FirstPlace,
    /// The intent is a running job that has tasks for more slots.
    MoreSlots,
}

/// A period in which jobs give up slots for one waiting intent.
#[derive(Debug)]
pub(crate) struct Turn {
    /// The rank of the waiting intent.
    pub(crate) rank: Rank,
    /// The number of the waiting intent's replicas that had a place when the turn began.
    pub(crate) placed: usize,
    /// The intents that give up places.
    pub(crate) donors: BTreeSet<IntentId>,
    /// The machine that the donors, and all intents behind the waiting intent, must avoid. If this is `None`, the
    /// donors open no slots at all.
    pub(crate) site: Option<Site>,
    pub(crate) until: Time,
    /// How often the waiting intent has been refused since the donors gave up their places.
    pub(crate) misses: u32,
}

/// The intents with one need.
#[derive(Debug, Default)]
struct Queue {
    ranks: BTreeSet<Rank>,
    /// The latest refusal of this need.
    refusal: Option<Refusal>,
    /// The latest time at which an intent of this queue got a place.
    last_start: Option<Time>,
    /// The mean time between two such starts.
    interval: Option<Span>,
}

/// The line of a node.
#[derive(Debug, Default)]
pub(crate) struct Line {
    /// The rank and the need of each waiting intent.
    entries: BTreeMap<IntentId, (Rank, Key)>,
    /// The queue of each need.
    queues: BTreeMap<Key, Queue>,
    /// The needs whose first intent should search now.
    due: BTreeSet<Key>,
    pub(crate) turn: Option<Turn>,
    /// The intents that have freed capacity only to order it again. Waiting intents must not take that capacity.
    pub(crate) swapping: BTreeSet<IntentId>,
    pub(crate) shares: Shares,
    /// The requests that a user's limit forbids. They fail as soon as the current event has been handled.
    pub(crate) over_limit: Vec<(RequestId, Refusal)>,
}

impl Rebase for Line {
    fn rebase(&mut self, correction: &ClockCorrection) {
        for queue in self.queues.values_mut() {
            queue.last_start.rebase(correction);
        }
        if let Some(turn) = &mut self.turn {
            turn.until.rebase(correction);
        }
        self.shares.rebase(correction);
    }
}

impl Line {
    /// Returns a key that sorts the intents of all users.
    pub(crate) fn order(&self, rank: Rank) -> impl Ord + use<> {
        (Reverse(rank.public_priority()), self.shares.order(rank.user), rank)
    }

    /// Checks whether an intent must wait without searching. Returns `None` if it may search, and otherwise the latest
    /// refusal of its need, if there has been one.
    pub(crate) fn holds(&self, rank: Rank, need: Key) -> Option<Option<&Refusal>> {
        let queue = self.queues.get(&need);
        let first_other = queue.and_then(|queue| queue.ranks.iter().find(|other| other.intent != rank.intent));
        let is_behind = first_other.is_some_and(|other| *other < rank) && !Bug::JumpLine.is_active();
        // During a turn that reserves no particular machine, the donors must not open slots anywhere.
        let gives_way = self.turn.as_ref().is_some_and(|turn| {
            turn.site.is_none() && turn.rank.intent != rank.intent && turn.donors.contains(&rank.intent)
        });

        if !is_behind && !gives_way {
            return None;
        }
        Some(queue.and_then(|queue| queue.refusal.as_ref()))
    }

    /// Returns the machine that an intent must leave to the intent whose turn it is. `end_of_wait` is the time at
    /// which the asking intent fails for lack of a place.
    pub(crate) fn reserved_site(&self, rank: Rank, end_of_wait: Time) -> Option<Site> {
        let turn = self.turn.as_ref()?;
        if turn.rank.intent == rank.intent {
            return None;
        }

        let is_donor = turn.donors.contains(&rank.intent);
        let is_behind = self.order(turn.rank) < self.order(rank);
        // An intent that would fail before the turn ends may still use the machine.
        let can_wait = turn.until < end_of_wait;
        if is_donor || (is_behind && can_wait) { turn.site } else { None }
    }

    /// Returns the user and the need of each head that belongs to another user, is ahead of `rank`, and is searching.
    pub(crate) fn searches_ahead_of(&self, rank: Rank) -> impl Iterator<Item = (Option<UserName>, Key)> {
        self.queues.iter().filter_map(move |(need, queue)| {
            let head = queue.ranks.first()?;
            let is_rival =
                head.user != rank.user && self.shares.is_searching(head.intent) && self.order(*head) < self.order(rank);
            is_rival.then_some((head.user, *need))
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Adds an intent to the line with a rank and a need, or moves it there; `None` removes the intent.
    pub(crate) fn set(&mut self, intent: IntentId, entry: Option<(Rank, Key)>) {
        let old_entry = match entry {
            Some(entry) => self.entries.insert(intent, entry),
            None => self.entries.remove(&intent),
        };
        if old_entry == entry {
            return;
        }

        if let Some((rank, need)) = entry {
            let ranks = &mut self.queues.entry(need).or_default().ranks;
            // An intent that has waited behind others may have no retry timer, so it must search when it moves to the
            // front.
            let becomes_head = ranks.first().is_none_or(|head| rank < *head);
            if old_entry.is_some() && becomes_head {
                self.due.insert(need);
            }
            ranks.insert(rank);
        }

        let Some((old_rank, old_need)) = old_entry else { return };
        let Some(queue) = self.queues.get_mut(&old_need) else { return };
        // When the head leaves, the next intent may search.
        if queue.ranks.first() == Some(&old_rank) {
            self.due.insert(old_need);
        }
        queue.ranks.remove(&old_rank);
        if queue.ranks.is_empty() {
            self.queues.remove(&old_need);
        }
    }

    /// Notes the reason for which a need has found no place.
    pub(crate) fn note_refusal(&mut self, need: Key, refusal: Refusal) {
        self.queues.entry(need).or_default().refusal = Some(refusal);
    }

    /// Notes that a waiting intent has got a place, in order to estimate when the rest of its queue will start.
    pub(crate) fn note_start(&mut self, intent: IntentId, now: Time) {
        let Some((_, need)) = self.entries.get(&intent) else { return };
        let Some(queue) = self.queues.get_mut(need) else { return };
        let Some(previous_start) = queue.last_start.replace(now) else { return };

        let latest = now.since(previous_start);
        queue.interval = Some(match queue.interval {
            Some(mean) => mean.times(SMOOTHING - 1).plus(latest).divided(SMOOTHING),
            None => latest,
        });
    }

    /// Makes the first intent with this need search at the end of the current event.
    pub(crate) fn nudge(&mut self, need: Key) {
        self.due.insert(need);
    }

    /// Makes the first intent of each need search at the end of the current event.
    pub(crate) fn nudge_all(&mut self) {
        self.due.extend(self.queues.keys());
    }

    /// Returns the intents that should search now, in their order.
    pub(crate) fn take_due(&mut self) -> Vec<IntentId> {
        let due = std::mem::take(&mut self.due);
        self.sorted_heads(due.iter().filter_map(|need| self.queues.get(need)))
    }

    /// Returns the first intent of each need, in their order.
    pub(crate) fn heads(&self) -> Vec<IntentId> {
        self.sorted_heads(self.queues.values())
    }

    fn sorted_heads<'a>(&self, queues: impl Iterator<Item = &'a Queue>) -> Vec<IntentId> {
        let mut ranks: Vec<_> = queues.filter_map(|queue| queue.ranks.first()).collect();
        ranks.sort_by_cached_key(|rank| self.order(**rank));
        ranks.into_iter().map(|rank| rank.intent).collect()
    }

    /// Returns all intents in the same queue as `intent`, including itself, in their order.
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
        // Estimate each intent's start from the pace of its queue. Jobs that only want more slots already run.
        let mut estimates = BTreeMap::new();
        for queue in self.queues.values() {
            let waiting = queue.ranks.iter().filter(|rank| rank.claim != Claim::MoreSlots);
            let pace = queue.last_start.zip(queue.interval);
            for (rank, number) in waiting.zip(1..) {
                let starts = pace.map(|(last_start, interval)| last_start + interval.times(number));
                estimates.insert(*rank, starts);
            }
        }

        // Users take turns, so everyone's first intent comes before anyone's second.
        let mut rounds = BTreeMap::<_, u32>::new();
        let mut interleaved = BTreeMap::new();
        for (rank, starts) in estimates {
            let round = *rounds.entry(rank.user).and_modify(|round| *round += 1).or_default();
            interleaved.insert((Reverse(rank.public_priority()), round, self.order(rank)), (rank.intent, starts));
        }

        let numbered = interleaved.into_values().zip(1..);
        numbered.map(|((intent, starts), number)| (intent, Position { number, starts })).collect()
    }
}
