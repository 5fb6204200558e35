//! Moves the [line](crate::queue::line) on, and decides when jobs give up slots for an intent that finds no place.
//!
//! | the intent | gets |
//! |---|---|
//! | has a higher priority than a job | its slots, one after the other |
//! | has no place, and the priority of a job with several slots | one of them, so that a short test doesn't wait for a long batch |
//! | belongs to a user who holds less than the job's user | its slots, until their [shares](crate::queue::shares) are even |
//! | can only run where its data is | as many slots on that machine as it needs |
//! | has found no place for ten minutes | all places that later jobs have on one machine, which the intents behind it avoid |
//!
//! No task is interrupted for it, and it holds no contract meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{IntentId, RequestId, Resources, Span, Time};
use manager_messages::Site;

use super::Manager;
use crate::{
    batch::turns::{is_retiring, keep_slots, working_slots},
    intent::Constraints,
    intent_state::IntentState,
    messages::Effect,
    queue::{
        demand::{lacking, passing_places, placed, rank, rank_when_running},
        line::{Claim, Turn},
    },
};

/// How long smaller intents may pass one that finds no place.
const PATIENCE: Span = Span::secs(600);
/// The longest turn, and the pause after one that didn't help.
const TURN: Span = Span::secs(3600);
/// That pause for a replica that can only run where its data is, since the lender may merely have paused.
const SHORT_RETRY_PAUSE: Span = Span::secs(120);
/// Between users, the pause is the intent's wait so far divided by this, up to the short pause. The first turns often fail
/// because another borrower has taken the place, or because the provider was slow to clear it.
const WAIT_PER_PAUSE: u64 = 8;
/// A turn ends after this many refusals for the places that were given up. News of them takes a moment to arrive.
const MAX_MISSES: u32 = 3;
/// The most intents that search first, when the pause of a later one is over.
const MAX_AHEAD: usize = 8;

/// The slots that each job gives up; none for an intent that ends by itself.
type Donors = BTreeMap<IntentId, Vec<usize>>;

/// Returns whether the provider of a place for one runtime probably has another. Nearly all run components.
fn also_runs(runtime: &str, other: &str) -> bool {
    runtime == other || other == "wasm"
}

/// Returns the fewest slots of a job that cover a need on one machine, with that machine and their resources.
fn slots_covering(job: &IntentState, runtime: &str, need: &Resources) -> Option<(Option<Site>, Vec<usize>, Resources)> {
    let mut sites = BTreeMap::<_, (Vec<usize>, Resources)>::new();
    working_slots(&job.set).find_map(|(slot, node)| {
        let workload = job.set[slot].workload();
        let site = job.set[slot].site();
        let (slots, sum) = sites.entry((node, site)).or_default();
        slots.push(slot);
        *sum = sum.saturating_add(&workload.resources);
        (also_runs(workload.runtime(), runtime) && sum.holds(need).is_ok()).then(|| (site, slots.clone(), *sum))
    })
}

impl Manager {
    /// Ends a turn that is over, and lets the intents search that have become the first with their need.
    pub(super) fn move_line(&mut self, cx: &mut kernel::Context<'_, Effect>) {
        if let Some(Turn { rank, placed: before, until, site, .. }) = self.line.turn {
            let has_place = self.intents.get(&rank.intent).is_some_and(|state| placed(&state.set) > before);
            if has_place || !self.may_have_turn(rank.intent) || cx.now >= until {
                self.end_turn(cx, !has_place && site.is_some() && cx.now >= until);
            }
        }
        loop {
            let due = self.line.take_due();
            if due.is_empty() {
                return;
            }
            due.into_iter().for_each(|id| self.with(cx, id, |state, cx| state.placer.search_now(cx, &mut state.set)));
        }
    }

    /// Lets the intents ahead of one search before it does, so that it takes no place from them.
    pub(super) fn search_ahead_of(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId) {
        if !self.line.is_head(id) {
            return;
        }
        for ahead in self.line.heads().into_iter().take_while(|head| *head != id).take(MAX_AHEAD) {
            self.with(cx, ahead, |state, cx| state.placer.retry_if_rested(cx, &mut state.set));
        }
    }

    fn may_have_turn(&self, id: IntentId) -> bool {
        self.line.is_head(id) || self.intents.get(&id).is_some_and(|state| state.set.stranded().is_some())
    }

    fn end_turn(&mut self, cx: &mut kernel::Context<'_, Effect>, was_in_vain: bool) {
        let Some(turn) = self.line.turn.take() else { return };
        for donor in &turn.donors {
            self.with(cx, *donor, |state, _| {
                keep_slots(&mut state.set);
                // Its long wait for more slots must not entitle it to take these back at once.
                if state.intent().user != turn.rank.user {
                    state.placer.queue.reset_search_time();
                }
            });
        }
        if was_in_vain {
            let is_between_users =
                turn.donors.iter().filter_map(|id| self.intents.get(id)).any(|it| it.intent().user != turn.rank.user);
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

    /// Handles the refusal of an intent in the queue.
    pub(super) fn consider_turn(&mut self, cx: &mut kernel::Context<'_, Effect>, id: IntentId) {
        let Some(state) = self.intents.get(&id).filter(|_| self.may_have_turn(id)) else { return };
        if let Some(turn) = &mut self.line.turn {
            let is_giving = |donor: &IntentId| {
                self.intents.get(donor).is_some_and(|donor| {
                    is_retiring(&donor.set) || donor.intent().job().is_none() && placed(&donor.set) > 0
                })
            };
            // Most repeats of a standby order don't look for the freed places.
            let has_searched = !state.set.replicas.iter().any(|it| it.stands_by());
            turn.misses += u32::from(turn.rank.intent == id && has_searched && !turn.donors.iter().any(is_giving));
            if turn.misses >= MAX_MISSES {
                self.end_turn(cx, true);
            }
            return;
        }
        if !state.placer.queue.may_take_turn(cx.now) {
            return;
        }
        let at_data = self.slots_at_data(state).map(|(donors, site)| (donors, Some(site)));
        let lent = || self.slot_for(state).map(|donors| (donors, None));
        let cleared = || self.site_for(state, cx.now).map(|site| (self.donors_at(state, site), Some(site)));
        let Some((donors, site)) =
            at_data.or_else(|| self.slots_of_other_user(state, cx.now)).or_else(lent).or_else(cleared)
        else {
            return;
        };
        let (rank, placed, until) = (rank(&state.set), placed(&state.set), cx.now + TURN);
        let named: BTreeSet<_> = donors.keys().copied().collect();
        self.line.turn = Some(Turn { rank, placed, donors: named, site, until, misses: 0 });
        for (donor, slots) in donors {
            self.retire(cx, donor, &slots);
        }
    }

    /// Closes a slot on this node after its task, for another member of the domain.
    pub(super) fn give_way(&mut self, cx: &mut kernel::Context<'_, Effect>, request: RequestId) {
        let Some(owner) = self.requests.owner(request) else { return };
        let Some(job) = self.intents.get(&owner.intent) else { return };
        if job.set.replicas.is_current(owner.replica, request)
            && working_slots(&job.set).any(|(slot, _)| slot == owner.replica)
        {
            self.retire(cx, owner.intent, &[owner.replica]);
        }
    }

    /// Closes slots of a job after their tasks.
    pub(super) fn retire(&mut self, cx: &mut kernel::Context<'_, Effect>, job: IntentId, slots: &[usize]) {
        self.with(cx, job, |state, cx| {
            if let Some(batch) = &mut state.batch {
                batch.retire(cx, &mut state.set, slots);
            }
        });
    }

    /// Returns whether an intent may get the places of another one. Those of other users don't help against a limit.
    fn is_ahead(&self, state: &IntentState, other: &IntentState) -> bool {
        (state.intent().user == other.intent().user || !state.set.replicas.is_over_limit())
            && self.line.order(rank(&state.set)) < self.line.order(rank_when_running(&other.set))
    }

    /// Finds enough slots on one machine that another user should give up, preferring the user who holds the most.
    fn slots_of_other_user(&self, state: &IntentState, now: Time) -> Option<(Donors, Option<Site>)> {
        let (runtime, _, need) = lacking(&state.set)?;
        let need = Resources { storage: Default::default(), ..need };
        let ours = rank(&state.set);
        let offer = |(id, job): (IntentId, &IntentState)| {
            job.batch.as_ref().filter(|batch| job.intent().user != ours.user && batch.has_backlog(&job.set))?;
            let theirs = rank(&job.set);
            let (site, slots, part) = slots_covering(job, runtime, &need)?;
            let gives = theirs.public_priority() < ours.public_priority()
                || self.line.shares.gives_way((theirs.user, part), (ours.user, need), now);
            gives.then(|| (self.line.order(theirs), Donors::from([(id, slots)]), site))
        };
        self.behind(state).filter_map(offer).max().map(|(_, donors, site)| (donors, site))
    }

    /// Returns the intents behind one whose places may suit it.
    fn behind<'a>(&'a self, state: &'a IntentState) -> impl Iterator<Item = (IntentId, &'a IntentState)> {
        let place = &state.intent().place;
        let suits = move |other: &IntentState| *place == Constraints::default() || *place == other.intent().place;
        self.known().filter(move |(_, other)| placed(&other.set) > 0 && suits(other) && self.is_ahead(state, other))
    }

    /// Finds the slots that keep a replica from its data. A lender can't help, since they belong to the same borrower.
    fn slots_at_data(&self, state: &IntentState) -> Option<(Donors, Site)> {
        let (site, mut lack) = state.set.stranded()?;
        let mut donors = Donors::new();
        for (id, job) in self.known().filter(|(_, job)| self.is_ahead(state, job)) {
            for (slot, _) in working_slots(&job.set).filter(|(slot, _)| job.set[*slot].site() == Some(site)) {
                let size = job.set[slot].workload().resources;
                if !size.min(&lack).is_zero() {
                    lack = lack.saturating_sub(&size);
                    donors.entry(id).or_default().push(slot);
                }
            }
        }
        (!donors.is_empty()).then_some((donors, site))
    }

    /// Finds a slot of the same user that is large enough for an intent.
    fn slot_for(&self, state: &IntentState) -> Option<Donors> {
        let (runtime, _, need) = lacking(&state.set)?;
        let has_none = rank(&state.set).claim != Claim::MoreSlots;
        let gives = |job: &IntentState| {
            job.intent().priority < state.intent().priority
                || has_none && job.batch.as_ref().is_some_and(|batch| batch.can_lend(&job.set))
        };
        let fits = |job: &IntentState| {
            passing_places(&job.set).any(|(_, of, size)| also_runs(of, runtime) && size.holds(&need).is_ok())
        };
        let jobs =
            self.behind(state).filter(|(_, job)| job.intent().user == state.intent().user && gives(job) && fits(job));
        let slots = jobs.filter_map(|(id, job)| Some((rank(&job.set), id, working_slots(&job.set).last()?.0)));
        slots.max().map(|(_, id, slot)| Donors::from([(id, vec![slot])]))
    }

    /// Finds the machine on which later jobs take the most capacity, if that is at least half of an intent's need.
    fn site_for(&self, state: &IntentState, now: Time) -> Option<Site> {
        if state.placer.queue.searched_for(now) < PATIENCE || rank(&state.set).claim == Claim::MoreSlots {
            return None;
        }
        let (runtime, need, _) = lacking(&state.set)?;
        let mut taken = BTreeMap::<Site, Resources>::new();
        let places = self.behind(state).flat_map(|(_, other)| passing_places(&other.set));
        for (site, _, size) in places.filter(|(_, of, _)| also_runs(of, runtime)) {
            let Some(site) = site else { continue };
            let sum = taken.entry(site).or_default();
            *sum = sum.saturating_add(&size);
        }
        let need = Resources { storage: Default::default(), ..need };
        let suitable = taken.into_iter().filter(|(_, sum)| sum.saturating_add(sum).holds(&need).is_ok());
        suitable.max_by_key(|(_, sum)| (sum.cpu, sum.memory)).map(|(site, _)| site)
    }

    fn donors_at(&self, state: &IntentState, site: Site) -> Donors {
        let there = self.behind(state).filter(|(_, other)| passing_places(&other.set).any(|(at, ..)| at == Some(site)));
        let slots = |job: &IntentState| {
            working_slots(&job.set).map(|(slot, _)| slot).filter(|slot| job.set[*slot].site() == Some(site)).collect()
        };
        there.map(|(id, other)| (id, slots(other))).collect()
    }
}
