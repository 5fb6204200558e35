//! Moves the [line](crate::queue::line) on, and decides when jobs give up slots for an intent that finds no place.
//!
//! A *turn* is a period in which other intents, the *donors*, give up places for one waiting intent. A node has at most
//! one turn at a time. A *site* is a machine, as far as a borrower can tell machines apart.
//!
//! | the waiting intent | gets |
//! |---|---|
//! | has a higher priority than a job | the job's slots, one after the other |
//! | has no place, and the priority of a job with several slots | one of these slots, so that a short test doesn't wait for a long batch |
//! | belongs to a user who holds less than the job's user | the job's slots, until the users' [shares](crate::queue::shares) are even |
//! | can only run where its data is | as many slots on that machine as it needs |
//! | has found no place for ten minutes | all places that later jobs have on one machine, which the intents behind it avoid |
//!
//! A turn interrupts no task, and the waiting intent holds no contract meanwhile.

use std::collections::BTreeMap;

use kernel::{IntentId, RequestId, Resources, Span, Time};
use manager_messages::Site;

use super::Manager;
use crate::{
    batch::turns::{is_retiring, keep_slots, working_slots},
    intent::Constraints,
    intent_state::IntentState,
    messages::Effect,
    queue::{
        demand::{Lack, lacking, passing_places, placed, rank, rank_when_running},
        line::{Claim, Turn},
    },
};

/// How long smaller intents may overtake an intent that finds no place, before a machine is cleared for it.
const PATIENCE: Span = Span::secs(600);
/// The longest duration of a turn, and the pause before an intent gets another turn after one that didn't help.
const TURN: Span = Span::secs(3600);
/// The pause after an unsuccessful turn for a replica that can only run where its data is. It is short because the
/// provider may merely have paused lending.
const SHORT_RETRY_PAUSE: Span = Span::secs(120);
/// If a donor belonged to another user, the pause after an unsuccessful turn is the intent's wait so far divided by
/// this, up to [`SHORT_RETRY_PAUSE`]. The first turns often fail because another borrower has taken the place, or
/// because the provider was slow to clear it.
const WAIT_PER_PAUSE: u64 = 8;
/// A turn ends once its intent has been refused this often after the donors gave up their places. One refusal isn't
/// enough, since news of the free places takes a moment to arrive.
const MAX_MISSES: u32 = 3;
/// The most intents that get to search first when the pause of an intent behind them is over.
const MAX_AHEAD: usize = 8;

/// The indices of the slots that each donor gives up. The list is empty for a donor without slots, which frees its
/// place by ending.
type Donors = BTreeMap<IntentId, Vec<usize>>;

/// Returns whether a provider that offers `runtime` probably offers the `other` runtime, too. Nearly all providers run
/// WebAssembly components.
fn also_runs(runtime: &str, other: &str) -> bool {
    runtime == other || other == "wasm"
}

/// Slots of one job that are on the same machine.
struct SlotGroup {
    /// The machine, if it is known.
    site: Option<Site>,
    slots: Vec<usize>,
    /// The resources of all these slots together.
    resources: Resources,
}

/// Returns the fewest slots of a job that cover a need on one machine.
fn slots_covering(job: &IntentState, runtime: &str, need: &Resources) -> Option<SlotGroup> {
    let mut by_machine = BTreeMap::<_, (Vec<usize>, Resources)>::new();
    for (slot, node) in working_slots(&job.set) {
        let workload = job.set[slot].workload();
        let site = job.set[slot].site();
        let (slots, sum) = by_machine.entry((node, site)).or_default();
        slots.push(slot);
        *sum = job.set.size_of_places(slots.iter().map(|slot| &job.set[*slot]));

        if also_runs(workload.runtime(), runtime) && sum.holds(need).is_ok() {
            return Some(SlotGroup { site, slots: slots.clone(), resources: *sum });
        }
    }
    None
}

/// Returns the indices of a job's working slots on one machine.
fn working_slots_at(job: &IntentState, site: Site) -> impl Iterator<Item = usize> {
    working_slots(&job.set).map(|(slot, _)| slot).filter(move |slot| job.set[*slot].site() == Some(site))
}

/// Returns whether a donor has yet to free its places: a job with tasks by closing slots, any other intent by ending.
fn is_still_giving(donor: &IntentState) -> bool {
    is_retiring(&donor.set) || (donor.intent().job().is_none() && placed(&donor.set) > 0)
}

impl Manager {
    /// Ends the current turn if it is over, and starts the searches that are due, such as that of an intent that has
    /// reached the front of its queue.
    pub(super) fn move_line(&mut self, cx: &mut kernel::Context<'_, Effect>) {
        if let Some(Turn { rank, placed: placed_before, until, site, .. }) = self.line.turn {
            let has_new_place = self.intents.get(&rank.intent).is_some_and(|state| placed(&state.set) > placed_before);
            let has_expired = cx.now >= until;
            if has_new_place || !self.may_have_turn(rank.intent) || has_expired {
                let was_in_vain = !has_new_place && site.is_some() && has_expired;
                self.end_turn(cx, was_in_vain);
            }
        }

        // A search can change the line, and so make further searches due.
        loop {
            let due = self.line.take_due();
            if due.is_empty() {
                return;
            }
            for id in due {
                self.with(cx, id, |state, cx| state.placer.search_now(cx, &mut state.set));
            }
        }
    }

    /// Lets the intents that are ahead of intent `id` search first, so that `id` takes no place from them.
    pub(super) fn search_ahead_of(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId) {
        if !self.line.is_head(id) {
            return;
        }
        for ahead in self.line.heads().into_iter().take_while(|head| *head != id).take(MAX_AHEAD) {
            self.with(cx, ahead, |state, cx| state.placer.retry_if_rested(cx, &mut state.set));
        }
    }

    /// Returns whether an intent is the first of its queue, or has a replica that can only start where its data is.
    fn may_have_turn(&self, id: IntentId) -> bool {
        self.line.is_head(id) || self.intents.get(&id).is_some_and(|state| state.set.stranded().is_some())
    }

    /// Ends the current turn. If it `was_in_vain`, its intent has to wait before it gets another one.
    fn end_turn(&mut self, cx: &mut kernel::Context<'_, Effect>, was_in_vain: bool) {
        let Some(turn) = self.line.turn.take() else { return };
        for donor in &turn.donors {
            self.with(cx, *donor, |state, _| {
                keep_slots(&mut state.set);
                // The donor's long wait for more slots must not entitle it to take the donated slots back at once.
                if state.intent().user != turn.rank.user {
                    state.placer.queue.reset_search_time();
                }
            });
        }

        if was_in_vain {
            let mut donors = turn.donors.iter().filter_map(|id| self.intents.get(id));
            let is_between_users = donors.any(|donor| donor.intent().user != turn.rank.user);
            self.with(cx, turn.rank.intent, |state, cx| {
                let pause = if is_between_users {
                    state.placer.queue.searched_for(cx.now).divided(WAIT_PER_PAUSE).min(SHORT_RETRY_PAUSE)
                } else if state.set.stranded().is_some() {
                    SHORT_RETRY_PAUSE
                } else {
                    TURN
                };
                state.placer.queue.postpone_turn(cx.now + pause);
            });
        }

        self.line.nudge_all();
    }

    /// Handles a refusal of a waiting intent: counts it against the current turn, or starts a turn for the intent.
    pub(super) fn consider_turn(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId) {
        let Some(state) = self.intents.get(&id) else { return };
        if !self.may_have_turn(id) {
            return;
        }

        if let Some(turn) = &mut self.line.turn {
            // Most repeats of a standby order don't look for the freed places, so their refusals don't count.
            let has_searched = !state.set.replicas.iter().any(|replica| replica.stands_by());
            if turn.rank.intent == id && has_searched {
                let donors_are_done = !turn.donors.iter().filter_map(|id| self.intents.get(id)).any(is_still_giving);
                if donors_are_done {
                    turn.misses += 1;
                }
            }
            if turn.misses >= MAX_MISSES {
                // The turn `was_in_vain`, so the intent has to wait before it gets another.
                self.end_turn(cx, true);
            }
            return;
        }

        if !state.placer.queue.may_take_turn(cx.now) {
            return;
        }
        let Some((donors, site)) = self.find_donors(state, cx.now) else { return };
        self.line.turn = Some(Turn {
            rank: rank(&state.set),
            placed: placed(&state.set),
            donors: donors.keys().copied().collect(),
            site,
            until: cx.now + TURN,
            misses: 0,
        });
        for (donor, slots) in donors {
            self.retire(cx, donor, &slots);
        }
    }

    /// Finds the intents that should give up places for a waiting intent, and the machine to reserve for it, if any.
    fn find_donors(&self, state: &IntentState, now: Time) -> Option<(Donors, Option<Site>)> {
        if let Some((donors, site)) = self.slots_at_data(state) {
            return Some((donors, Some(site)));
        }
        if let Some((donors, site)) = self.slots_of_other_user(state, now) {
            return Some((donors, site));
        }
        if let Some(donors) = self.slot_of_same_user(state) {
            return Some((donors, None));
        }
        let site = self.site_to_clear(state, now)?;
        Some((self.donors_at(state, site), Some(site)))
    }

    /// Closes a slot on this node after its current task, to make room for another member of the domain.
    pub(super) fn give_way(&mut self, cx: &mut kernel::Context<'_, Effect>, request: RequestId) {
        let Some(owner) = self.requests.owner(request) else { return };
        let Some(job) = self.intents.get(&owner.intent) else { return };
        if job.set.replicas.is_current(owner.replica, request)
            && working_slots(&job.set).any(|(slot, _)| slot == owner.replica)
        {
            self.retire(cx, owner.intent, &[owner.replica]);
        }
    }

    /// Closes slots of a job after their current tasks.
    pub(super) fn retire(&mut self, cx: &mut kernel::Context<'_, Effect>, job: IntentId, slots: &[usize]) {
        self.with(cx, job, |state, cx| {
            if let Some(batch) = &mut state.batch {
                batch.retire(cx, &mut state.set, slots);
            }
        });
    }

    /// Returns whether a waiting intent may get the places of the `other` intent.
    fn is_ahead(&self, state: &IntentState, other: &IntentState) -> bool {
        // The places of other users don't help an intent that waits because of its own user's limit.
        let would_help = state.intent().user == other.intent().user || !state.set.replicas.is_over_limit();
        would_help && self.line.order(rank(&state.set)) < self.line.order(rank_when_running(&other.set))
    }

    /// Finds enough slots on one machine that another user should give up, preferring the user who holds the most.
    fn slots_of_other_user(&self, state: &IntentState, now: Time) -> Option<(Donors, Option<Site>)> {
        let Lack { runtime, total, .. } = lacking(&state.set)?;
        let need = Resources { storage: Default::default(), ..total };
        let ours = rank(&state.set);

        let mut candidates = Vec::new();
        for (id, job) in self.behind(state) {
            let Some(batch) = &job.batch else { continue };
            // A job without a backlog closes each slot after its task anyway.
            if job.intent().user == ours.user || !batch.has_backlog(&job.set) {
                continue;
            }
            let theirs = rank(&job.set);
            let Some(group) = slots_covering(job, runtime, &need) else { continue };
            let gives_way = theirs.public_priority() < ours.public_priority()
                || self.line.shares.gives_way((theirs.user, group.resources), (ours.user, need), now);
            if gives_way {
                candidates.push((self.line.order(theirs), Donors::from([(id, group.slots)]), group.site));
            }
        }

        let (_, donors, site) = candidates.into_iter().max()?;
        Some((donors, site))
    }

    /// Returns the intents that rank behind a waiting intent, and have places that may suit it.
    fn behind<'a>(&'a self, state: &'a IntentState) -> impl Iterator<Item = (IntentId, &'a IntentState)> {
        let constraints = &state.intent().place;
        self.known().filter(move |(_, other)| {
            let may_suit = *constraints == Constraints::default() || *constraints == other.intent().place;
            placed(&other.set) > 0 && may_suit && self.is_ahead(state, other)
        })
    }

    /// Finds the slots that occupy the machine with a replica's data. The provider can't preempt these slots for the
    /// replica, since both belong to the same borrower.
    fn slots_at_data(&self, state: &IntentState) -> Option<(Donors, Site)> {
        let (site, mut lack) = state.set.stranded()?;
        let mut donors = Donors::new();
        for (id, job) in self.known().filter(|(_, job)| self.is_ahead(state, job)) {
            for slot in working_slots_at(job, site) {
                let size = job.set.size_of_place(&job.set[slot]);
                let frees_what_is_lacking = !size.min(&lack).is_zero();
                if frees_what_is_lacking {
                    lack = lack.saturating_sub(&size);
                    donors.entry(id).or_default().push(slot);
                }
            }
        }

        if donors.is_empty() { None } else { Some((donors, site)) }
    }

    /// Finds a slot of the same user that is large enough for a waiting intent, preferring the job that ranks last.
    fn slot_of_same_user(&self, state: &IntentState) -> Option<Donors> {
        let Lack { runtime, total: need, .. } = lacking(&state.set)?;
        let wants_more_slots = rank(&state.set).claim == Claim::MoreSlots;

        let mut candidates = Vec::new();
        for (id, job) in self.behind(state) {
            if job.intent().user != state.intent().user {
                continue;
            }
            let gives_way = job.intent().priority < state.intent().priority
                || (!wants_more_slots && job.batch.as_ref().is_some_and(|batch| batch.can_lend(&job.set)));
            if !gives_way {
                continue;
            }
            let fits = passing_places(&job.set)
                .any(|place| also_runs(place.runtime, runtime) && place.resources.holds(&need).is_ok());
            if fits && let Some((slot, _)) = working_slots(&job.set).last() {
                candidates.push((rank(&job.set), id, slot));
            }
        }

        let (_, id, slot) = candidates.into_iter().max()?;
        Some(Donors::from([(id, vec![slot])]))
    }

    /// Finds the machine on which later jobs take the most capacity, if they take at least half of what the largest
    /// replica of a waiting intent needs.
    fn site_to_clear(&self, state: &IntentState, now: Time) -> Option<Site> {
        if state.placer.queue.searched_for(now) < PATIENCE || rank(&state.set).claim == Claim::MoreSlots {
            return None;
        }
        let Lack { runtime, largest, .. } = lacking(&state.set)?;

        let mut taken = BTreeMap::<Site, Resources>::new();
        for place in self.behind(state).flat_map(|(_, other)| passing_places(&other.set)) {
            if also_runs(place.runtime, runtime)
                && let Some(site) = place.site
            {
                let sum = taken.entry(site).or_default();
                *sum = sum.saturating_add(&place.resources);
            }
        }

        let need = Resources { storage: Default::default(), ..largest };
        let suitable = taken.into_iter().filter(|(_, sum)| sum.saturating_add(sum).holds(&need).is_ok());
        suitable.max_by_key(|(_, sum)| (sum.cpu, sum.memory)).map(|(site, _)| site)
    }

    /// Returns the jobs that rank behind a waiting intent and have places on a machine, each with its slots there.
    fn donors_at(&self, state: &IntentState, site: Site) -> Donors {
        let mut donors = Donors::new();
        for (id, other) in self.behind(state) {
            if passing_places(&other.set).any(|place| place.site == Some(site)) {
                donors.insert(id, working_slots_at(other, site).collect());
            }
        }
        donors
    }
}
