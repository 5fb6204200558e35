//! The capacity that an intent needs or will free, and its rank in the queue.
//!
//! A *need* is a hash of an intent's requirements and its user. Intents with the same need wait in the same queue.

use std::{cmp::Reverse, collections::BTreeSet};

use kernel::{Key, Resources, Span};
use manager_messages::Site;
use rear_proto::user::UserName;

use crate::{
    queue::{
        line::{Claim, Line, Rank},
        shares::{Held, Shares},
    },
    replica::{set::ReplicaSet, state::Replica},
};

/// The capacity that the replicas without a place need.
pub(crate) struct Lack {
    /// The runtime of the largest of these replicas.
    pub(crate) runtime: &'static str,
    /// The resources of the largest of these replicas.
    pub(crate) largest: Resources,
    /// The resources of all these replicas together.
    pub(crate) total: Resources,
}

/// A place that its intent will give up by itself, because a slot or a job occupies it.
pub(crate) struct PassingPlace {
    /// The machine, if it is known.
    pub(crate) site: Option<Site>,
    pub(crate) runtime: &'static str,
    pub(crate) resources: Resources,
}

/// Returns the rank with which an intent waits for places.
pub(crate) fn rank(set: &ReplicaSet) -> Rank {
    let lacks_more_than_slots = set.replicas.iter().any(|replica| !replica.is_slot() && replica.needs_place());
    let claim = if set.replicas.placed_slots() > 0 && !lacks_more_than_slots {
        Claim::MoreSlots
    } else if set.timeline.has_run() {
        Claim::Replacement
    } else {
        Claim::FirstPlace
    };
    Rank {
        priority: Reverse(set.intent().priority),
        claim,
        number: set.number(),
        intent: set.id(),
        user: set.intent().user,
    }
}

/// Returns the rank that decides whether an intent gives up its places for a waiting intent. A job without slots gains
/// nothing from having run: among the intents with its priority, only its age counts.
pub(crate) fn rank_when_running(set: &ReplicaSet) -> Rank {
    let claim = if set.replicas.placed_slots() > 0 { Claim::MoreSlots } else { Claim::FirstPlace };
    Rank { claim, ..rank(set) }
}

/// Returns the need of a replica: a key that is the same for all of a user's intents that the same places suit. Until
/// the intent has been placed once, the key covers all its replicas, since they are placed together.
pub(super) fn need(set: &ReplicaSet, index: usize) -> Key {
    need_as(set, index, set.intent().user)
}

/// Returns whether an intent of another user is ahead, and is searching for the same capacity as a replica. If both
/// searched at the same time, chance would decide which gets the capacity.
pub(crate) fn has_rival(line: &Line, set: &ReplicaSet, index: usize) -> bool {
    line.searches_ahead_of(rank(set)).any(|(user, need)| need == need_as(set, index, user))
}

/// Returns the [`need`] that a replica would have if its intent belonged to `user`.
fn need_as(set: &ReplicaSet, index: usize, user: Option<UserName>) -> Key {
    let text: String = if set.was_placed() {
        requirements(set, index)
    } else {
        let placed_together = (0..set.replicas.len()).filter(|other| !set[*other].is_slot());
        placed_together.map(|other| requirements(set, other)).collect()
    };
    let user = user.as_ref().map_or("", |user| user.as_str());
    Key::derive("need", &[text.as_bytes(), user.as_bytes()])
}

/// Returns a text with everything that decides which places suit a replica.
fn requirements(set: &ReplicaSet, index: usize) -> String {
    let selector = set.intent().selector(set[index].component(), set[index].workload());
    let pinned = set.local_build(index).map(|build| build.name).unwrap_or_default();
    let ceiling = set.ceiling(index).map(|rate| rate.to_string()).unwrap_or_default();
    let time = set.intent().task_time().unwrap_or_default();
    format!("{selector}; {ceiling}; {}; {time};{pinned}", set.intent().term)
}

/// Returns whether a replica stays out of the queue, because it doesn't compete for the same places as the intents
/// there: it can only use one particular place, or room is already being made for it.
pub(super) fn is_exempt(set: &ReplicaSet, index: usize) -> bool {
    set.intent().within.is_some()
        || set.contract().is_some()
        || set[index].needed_data().is_some()
        || set[index].is_preempting()
        || (set[index].is_slot() && set.free_seats() > 0)
}

/// Returns whether a replica may search without waiting for the intents ahead.
pub(super) fn is_urgent(set: &ReplicaSet, index: usize) -> bool {
    // A workload that has run gets a new place at once, and an intent that tries only once can't wait.
    let is_replacement = set.timeline.has_run() && !set[index].is_slot();
    let tries_once = set.intent().wait == Some(Span::ZERO);
    is_replacement || tries_once
}

/// Returns the capacity that an intent lacks, or `None` if no replica needs a place.
pub(crate) fn lacking(set: &ReplicaSet) -> Option<Lack> {
    let unplaced = || set.replicas.iter().filter(|replica| replica.needs_place());
    let sizes = unplaced().map(|replica| (replica.workload().runtime(), set.size_of_place(replica)));
    let (runtime, largest) = sizes.max_by_key(|(_, size)| (size.gpu, size.cpu, size.memory))?;
    Some(Lack { runtime, largest, total: set.size_of_places(unplaced()) })
}

/// Returns the number of replicas that have a place.
pub(crate) fn placed(set: &ReplicaSet) -> usize {
    set.replicas.iter().filter(|replica| replica.on().is_some()).count()
}

/// Returns the places that an intent will give up by itself.
pub(crate) fn passing_places(set: &ReplicaSet) -> impl Iterator<Item = PassingPlace> {
    let mut seen = BTreeSet::new();
    let mut passing: Vec<_> = set.replicas.iter().filter(|replica| replica.policy().ends_by_itself()).collect();
    passing.retain(|replica| replica.place().is_some_and(|place| set.seats() == 1 || seen.insert(place.on)));
    passing.into_iter().map(|replica| PassingPlace {
        site: replica.site(),
        runtime: replica.workload().runtime(),
        resources: set.size_of_place(replica),
    })
}

/// Returns the total resources of the replicas for which `counts` is true, other than accounts at services.
pub(crate) fn sum(set: &ReplicaSet, counts: impl Fn(&Replica) -> bool) -> Resources {
    // Capacity that another intent has bought is counted for that intent.
    if set.intent().within.is_some() {
        return Resources::default();
    }
    set.size_of_places(set.replicas.iter().filter(|replica| !replica.is_service() && counts(replica)))
}

/// Returns the capacity that an intent adds to its user's share.
pub(crate) fn held(set: &ReplicaSet) -> Held {
    Held { placed: sum(set, |replica| replica.on().is_some()), claimed: sum(set, Replica::may_get_capacity) }
}

/// Describes the user's limit, if it keeps a replica from searching.
pub(crate) fn exceeded_limit(shares: &Shares, set: &ReplicaSet, index: usize) -> Option<String> {
    let user = set.intent().user;
    // Only users have limits.
    if shares.node_user.is_none() && user.is_none() {
        return None;
    }

    let searching = &set[index];
    let held_by_others = shares.beside(set.id(), user);
    let is_sibling = |replica: &Replica| replica.may_get_capacity() && !must_fit_with(set, searching, replica);
    let is_wanted = |replica: &Replica| must_fit_with(set, searching, replica) && !replica.is_collector();
    let held_by_siblings = sum(set, is_sibling);
    // A slot that joins a shared place adds nothing.
    let wanted = sum(set, |replica| is_sibling(replica) || is_wanted(replica)).saturating_sub(&held_by_siblings);
    shares.exceeded(user, &held_by_others.saturating_add(&held_by_siblings), &wanted)
}

/// Returns whether `replica` must fit into the user's limit before the `searching` replica may search. Until an intent
/// has been placed once, all its replicas other than slots must fit, since they are placed together.
fn must_fit_with(set: &ReplicaSet, searching: &Replica, replica: &Replica) -> bool {
    replica.origin() == searching.origin() || (!set.was_placed() && !replica.is_slot())
}
