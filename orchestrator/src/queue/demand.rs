//! The capacity that an intent needs or will free, and its rank in the queue.

use std::cmp::Reverse;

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

pub(crate) fn rank(set: &ReplicaSet) -> Rank {
    let others_lack = set.replicas.iter().any(|replica| !replica.is_slot() && replica.needs_place());
    let claim = if set.replicas.placed_slots() > 0 && !others_lack {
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

/// Returns the rank by which an intent that has places gives them up. For a single job, only its age counts.
pub(crate) fn rank_when_running(set: &ReplicaSet) -> Rank {
    let claim = if set.replicas.placed_slots() > 0 { Claim::MoreSlots } else { Claim::FirstPlace };
    Rank { claim, ..rank(set) }
}

/// Returns a key that is the same for a user's intents that the same places suit. Before their first start, all replicas count.
pub(super) fn need(set: &ReplicaSet, index: usize) -> Key {
    need_as(set, index, set.intent().user)
}

/// Returns whether another user who is ahead is searching for the same as a replica. Chance would decide a race between them.
pub(crate) fn has_rival(line: &Line, set: &ReplicaSet, index: usize) -> bool {
    line.searches_ahead_of(rank(set)).any(|(user, need)| need == need_as(set, index, user))
}

fn need_as(set: &ReplicaSet, index: usize, user: Option<UserName>) -> Key {
    let of = |index: usize| {
        let selector = set.intent().selector(set[index].component(), set[index].workload());
        let pinned = set.local_build(index).map(|build| build.name).unwrap_or_default();
        let ceiling = set.ceiling(index).map(|rate| rate.to_string()).unwrap_or_default();
        format!("{selector}; {ceiling}; {};{pinned}", set.intent().term)
    };
    let together = (0..set.replicas.len()).filter(|other| !set[*other].is_slot());
    let text: String = if set.was_placed() { of(index) } else { together.map(of).collect() };
    let user = user.as_ref().map_or("", |user| user.as_str());
    Key::derive("need", &[text.as_bytes(), user.as_bytes()])
}

/// Returns whether other places than those of the queue decide about a replica.
pub(super) fn is_exempt(set: &ReplicaSet, index: usize) -> bool {
    set.intent().within.is_some()
        || set.contract().is_some()
        || set[index].needed_data().is_some()
        || set[index].is_preempting()
}

/// Returns whether a replica skips the queue: something that has run gets a new place at once, and a single try can't wait.
pub(super) fn is_urgent(set: &ReplicaSet, index: usize) -> bool {
    set.timeline.has_run() && !set[index].is_slot() || set.intent().wait == Some(Span::ZERO)
}

/// Returns the runtime and the resources of the largest replica that needs a place, and the resources of all of them.
pub(crate) fn lacking(set: &ReplicaSet) -> Option<(&'static str, Resources, Resources)> {
    let lacking = || set.replicas.iter().filter(|replica| replica.needs_place()).map(|replica| replica.workload());
    let largest = lacking().max_by_key(|it| (it.resources.gpu, it.resources.cpu, it.resources.memory))?;
    let all = lacking().fold(Resources::default(), |all, workload| all.saturating_add(&workload.resources));
    Some((largest.runtime(), largest.resources, all))
}

/// Returns the number of replicas that have a place.
pub(crate) fn placed(set: &ReplicaSet) -> usize {
    set.replicas.iter().filter(|replica| replica.on().is_some()).count()
}

/// Returns the places that it will give up by itself, those of slots and jobs: each with its machine, runtime and resources.
pub(crate) fn passing_places(set: &ReplicaSet) -> impl Iterator<Item = (Option<Site>, &'static str, Resources)> {
    let passing = set.replicas.iter().filter(|it| it.policy().ends_by_itself() && it.place().is_some());
    passing.map(|it| (it.site(), it.workload().runtime(), it.workload().resources))
}

/// Returns the resources of some of its replicas. The capacity of another intent counts for that intent.
pub(crate) fn sum(set: &ReplicaSet, counts: impl Fn(&Replica) -> bool) -> Resources {
    let counted = set.replicas.iter().filter(|it| set.intent().within.is_none() && !it.is_service() && counts(it));
    counted.fold(Resources::default(), |sum, it| sum.saturating_add(&it.workload().resources))
}

pub(crate) fn held(set: &ReplicaSet) -> Held {
    Held { placed: sum(set, |it| it.on().is_some()), claimed: sum(set, Replica::may_get_capacity) }
}

/// Describes the user's limit, if it keeps a replica from searching. Before their first start, all replicas must fit.
pub(crate) fn exceeded_limit(shares: &Shares, set: &ReplicaSet, index: usize) -> Option<String> {
    let user = set.intent().user;
    shares.node_user.or(user)?;
    let is_wanted = |it: &Replica| it.origin() == set[index].origin() || !set.was_placed() && !it.is_slot();
    let held = shares.beside(set.id(), user).saturating_add(&sum(set, |it| it.may_get_capacity() && !is_wanted(it)));
    shares.exceeded(user, &held, &sum(set, |it| is_wanted(it) && !it.is_collector()))
}
