//! Keeps one user from using up the node's list of intents, or the disk for results.
//!
//! The *room* of either is what the others leave. A user may have four fifths of it, so each user leaves some for the next. The node's
//! owner has no share, and may use everything.

use std::collections::BTreeSet;

use kernel::{IntentId, planted::Bug, readable_size};
use rear_proto::{Code, Refusal, user::UserName};

use super::Manager;
use crate::{
    intent::Intent,
    intent_state::IntentState,
    messages::{Effect, ResultSizes},
};

/// A user leaves one part in so many of the room, as in the library by default.
const PARTS: u64 = 5;
/// The least share of the disk. A user with fewer results hasn't filled it, so that user's jobs wait for space instead of stopping.
const LEAST_RESULTS: u64 = 64 << 20;

/// What a user keeps at this node that doesn't expire.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Stored {
    /// The intents that wait, run, or have data or unfetched results.
    pub jobs: usize,
    /// The bytes of their results and checkpoints.
    pub results: u64,
}

impl Manager {
    /// Returns what counts towards a user's shares.
    pub fn stored_by(&self, user: UserName) -> Stored {
        let needed = || self.intents_of(user).filter(|state| !state.is_dispensable());
        Stored { jobs: needed().count(), results: needed().map(results_size).sum() }
    }

    /// Refuses a new intent of a user who has used up a share.
    pub(super) fn check_shares(&self, intent: &Intent) -> Result<(), Refusal> {
        let Some(user) = intent.user else { return Ok(()) };
        let own = self.stored_by(user).jobs;
        let others = self.intents.values().filter(|state| state.intent().user != Some(user) && !state.is_dispensable());
        let room = self.config.intents.saturating_sub(others.count());
        if own as u64 >= share_of(room as u64) && !Bug::FillList.is_active() {
            let text = format!(
                "you have {own} workloads that run or have unfetched results, which is your share of this node's list: \
                 fetch or delete some, or ask its operator to raise orchestrator.intents"
            );
            return Err(Refusal::new(Code::QuotaExceeded, text));
        }
        if intent.job().is_some() { self.check_results_share(user, 0) } else { Ok(()) }
    }

    /// Refuses to retry a job if its results, which then count again, would exceed its user's share.
    pub(super) fn check_share_for_retry(&self, job: &IntentState) -> Result<(), Refusal> {
        let Some(user) = job.intent().user else { return Ok(()) };
        self.check_results_share(user, if job.is_dispensable() { results_size(job) } else { 0 })
    }

    /// Refuses further tasks of a user whose needed results, with `added` bytes, exceed the user's share of the disk.
    fn check_results_share(&self, user: UserName, added: u64) -> Result<(), Refusal> {
        let needed = self.stored_by(user).results.saturating_add(added);
        let share = self.results_share(user);
        if needed <= share {
            return Ok(());
        }
        let text = format!(
            "the results of your unfinished and unfetched jobs take {}, but the disk that stores them only has {} for \
             you: fetch or delete your other jobs, or ask the operator to free some space",
            readable_size(needed),
            readable_size(share)
        );
        Err(Refusal::new(Code::QuotaExceeded, text))
    }

    /// Takes a measurement. A job that grows beyond its user's share first displaces that user's fetched jobs, and then stops.
    pub(super) fn note_result_sizes(&mut self, cx: &mut kernel::Context<'_, Effect>, sizes: ResultSizes) {
        self.free_for_results = Some(sizes.free);
        let mut grown = Vec::new();
        for (id, bytes) in sizes.jobs {
            let Some(known) = self.intents.get(&id).filter(|known| results_size(known) != bytes) else { continue };
            if let Some(user) = known.intent().user.filter(|_| bytes > results_size(known)) {
                grown.push((user, id));
            }
            self.with(cx, id, |state, cx| {
                if let Some(batch) = &mut state.batch {
                    batch.results_size = bytes;
                    cx.changed = true;
                }
            });
        }

        for user in BTreeSet::from_iter(grown.iter().map(|(user, _)| *user)) {
            let refusal = self.check_results_share(user, 0).err();
            for id in self.fetched_beyond_share(user) {
                self.with(cx, id, |state, cx| state.delete(cx, false));
            }
            let Some(refusal) = refusal else { continue };
            for (_, id) in grown.iter().filter(|(owner, _)| *owner == user) {
                self.with(cx, *id, |state, cx| {
                    if let Ok((batch, set, _)) = state.job_parts() {
                        batch.begin_stop(cx, set, refusal.text().into());
                    }
                });
            }
        }
    }

    /// Returns the oldest fetched jobs of a user, as many as have to go for the user's results to fit into the share.
    fn fetched_beyond_share(&self, user: UserName) -> Vec<IntentId> {
        let total: u64 = self.intents_of(user).map(results_size).sum();
        let mut excess = total.saturating_sub(self.results_share(user));
        let mut fetched: Vec<_> = self.intents_of(user).filter(|state| state.is_dispensable()).collect();
        fetched.sort_by_key(|state| state.set.number());

        let mut displaced = Vec::new();
        for state in fetched.into_iter().filter(|state| results_size(state) > 0) {
            if excess == 0 {
                break;
            }
            excess = excess.saturating_sub(results_size(state));
            displaced.push(state.set.id());
        }
        displaced
    }

    /// Returns the most bytes that a user's results may take.
    fn results_share(&self, user: UserName) -> u64 {
        let own: u64 = self.intents_of(user).map(results_size).sum();
        self.free_for_results.map_or(u64::MAX, |free| share_of(free.saturating_add(own)).max(LEAST_RESULTS))
    }

    fn intents_of(&self, user: UserName) -> impl Iterator<Item = &IntentState> {
        // On the node that was invited for a user, that user's intents carry no name.
        let unnamed = self.line.shares.node_user;
        self.intents.values().filter(move |state| state.intent().user.or(unnamed) == Some(user))
    }
}

const fn share_of(room: u64) -> u64 {
    room - room.div_ceil(PARTS)
}

fn results_size(state: &IntentState) -> u64 {
    state.batch.as_ref().map_or(0, |batch| batch.results_size)
}
