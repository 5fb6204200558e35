//! An intent in the [line](crate::line): its rank and its need, and when it searches.

use std::cmp::Reverse;

use kernel::{Key, NodeId, Resources, Span, Time};
use rear_proto::{Code, Refusal};

use super::{
    IntentState, TargetState, Why,
    replica::{Replica, State},
};
use crate::{
    context::{Context, TimerKind},
    line::{Claim, Rank},
    view::Obstacle,
};

/// The state of an intent that has found no place, or waits behind one.
#[derive(Debug)]
pub(super) struct InLine {
    need: Key,
    /// When it has found no place for the first time.
    since: Option<Time>,
}

kernel::rebase!(InLine: since);

impl Replica {
    /// Returns whether it needs a place anywhere, and has none.
    fn needs_place(&self) -> bool {
        self.on().is_none() && self.exit.is_none() && !self.is_closed_slot() && self.needed_data().is_none()
    }

    /// Returns whether it waits for the intents ahead, without a search of its own.
    pub(super) fn is_held(&self) -> bool {
        matches!(self.state, State::Waiting { until: Time::MAX }) && self.needs_place()
    }
}

impl IntentState {
    pub(crate) fn rank(&self) -> Rank {
        let others_lack = self.replicas.iter().any(|replica| replica.slot.is_none() && replica.needs_place());
        let claim = if self.placed_slots() > 0 && !others_lack {
            Claim::MoreSlots
        } else if self.has_run {
            Claim::Replacement
        } else {
            Claim::FirstPlace
        };
        Rank { priority: Reverse(self.intent.priority), claim, number: self.number, intent: self.id }
    }

    /// Returns the rank by which an intent that has places gives them up. For a single job, only its age counts.
    pub(crate) fn rank_when_running(&self) -> Rank {
        let claim = if self.placed_slots() > 0 { Claim::MoreSlots } else { Claim::FirstPlace };
        Rank { claim, ..self.rank() }
    }

    pub(crate) const fn number(&self) -> u64 {
        self.number
    }

    /// Returns a key that is the same for intents that the same places suit. Before their first start, all replicas count.
    fn need(&self, index: usize) -> Key {
        let of = |index: usize| {
            let selector = self.intent.selector(&self.replicas[index].component, &self.replicas[index].workload);
            let pinned = self.local_build(index).map(|build| build.name).unwrap_or_default();
            format!("{selector}; {:?}; {};{pinned}", self.ceiling(index), self.intent.term)
        };
        let together = (0..self.replicas.len()).filter(|other| self.replicas[*other].slot.is_none());
        let text: String = if self.was_placed { of(index) } else { together.map(of).collect() };
        Key::derive("need", &[text.as_bytes()])
    }

    /// Returns whether other places than those of the line decide about a replica.
    fn is_exempt(&self, index: usize) -> bool {
        self.intent.within.is_some() || self.contract.is_some() || self.replicas[index].needed_data().is_some()
    }

    /// Lets a replica wait instead of searching, if an intent ahead of it needs the same; returns whether it waits.
    pub(super) fn wait_in_line(&mut self, context: &mut Context<'_>, index: usize) -> bool {
        let is_slot = self.replicas[index].slot.is_some();
        // Something that has run gets a new place at once, a single try can't wait, and replicas search together.
        let is_urgent = self.has_run && !is_slot || self.intent.wait == Some(Span::ZERO);
        let has_begun = !self.was_placed && self.replicas.iter().any(Replica::may_get_capacity);
        if context.line.is_empty() || self.is_exempt(index) || is_urgent || has_begun {
            return false;
        }
        let known = self.in_line.as_ref().map(|in_line| in_line.need).filter(|_| !self.was_placed);
        let (rank, need) = (self.rank(), known.unwrap_or_else(|| self.need(index)));
        let end_of_wait = if self.has_run { Time::MAX } else { self.end_of_wait() };
        let Some(refusal) = context.line.holds(rank, need, end_of_wait).map(Option::<&Refusal>::cloned) else {
            return false;
        };
        if self.in_line.is_none() && rank.claim == Claim::FirstPlace {
            // The refusal may be out of date.
            context.line.nudge(need);
        }
        self.in_line = Some(InLine { need, since: None });
        context.timers.cancel(&self.timer(TimerKind::Replica(index)));
        self.replicas[index].state = State::Waiting { until: Time::MAX };
        if rank.claim != Claim::MoreSlots {
            let refusal = refusal
                .unwrap_or_else(|| Refusal::new(Code::Unavailable, "an earlier intent is ahead of it in the queue"));
            let obstacle = Some(Obstacle::Refused(refusal.code()));
            self.reason = Some(Why { text: self.about(index, &refusal), obstacle });
            self.note_trouble(context.now, index, super::standing::Trouble::Refused(refusal));
            self.changed = true;
        }
        if !self.has_run {
            self.set_wait_timer(context);
        }
        true
    }

    /// Puts the intent into the line, since a replica has found no place.
    pub(super) fn enter_line(&mut self, context: &mut Context<'_>, index: usize, refusal: &Refusal) {
        if self.is_exempt(index) || self.target != TargetState::Live {
            return;
        }
        let since = self.in_line.as_ref().and_then(|in_line| in_line.since).or(Some(context.now));
        let need = self.need(index);
        self.in_line = Some(InLine { need, since });
        context.line.set(self.id, Some((self.rank(), need)));
        context.line.note_refusal(need, refusal);
    }

    /// Puts an intent that has not run into the line after a restart, before its search has ended: its equals must not search, too.
    pub(crate) fn rejoin_line(&mut self) {
        let seeks = |index: &usize| self.replicas[*index].needs_place() && !self.is_exempt(*index);
        let index = (0..self.replicas.len()).find(seeks).filter(|_| self.in_line.is_none() && !self.has_run);
        if let Some(index) = index {
            self.in_line = Some(InLine { need: self.need(index), since: None });
        }
    }

    pub(super) const fn is_in_line(&self) -> bool {
        self.in_line.is_some()
    }

    /// Returns whether it is a job that waits in the queue without any slot.
    pub(crate) fn is_queued_job(&self) -> bool {
        self.is_in_line()
            && self.was_placed
            && self.placed_slots() == 0
            && self.slots().any(|index| self.replicas[index].needs_place())
    }

    /// Removes the intent from the line once no replica needs a place.
    pub(super) fn leave_line(&mut self) {
        if self.in_line.is_some()
            && (self.target != TargetState::Live || !self.replicas.iter().any(Replica::needs_place))
        {
            self.in_line = None;
        }
    }

    /// Brings the entry of the intent up to date.
    pub(super) fn update_line(&mut self, context: &mut Context<'_>) {
        self.leave_line();
        self.track_queued_job(context);
        context.line.set(self.id, self.in_line.as_ref().map(|in_line| (self.rank(), in_line.need)));
    }

    /// Searches now, since it is the intent's turn, or capacity has become free.
    pub(crate) fn search_now(&mut self, context: &mut Context<'_>) {
        // Without all others, one replica can't start.
        if !self.was_placed && self.replicas.iter().any(Replica::may_get_capacity) {
            return;
        }
        self.search.hurry();
        for index in 0..self.replicas.len() {
            let replica = &mut self.replicas[index];
            if replica.is_held() {
                self.request_capacity(context, index);
            } else if matches!(replica.state, State::Waiting { .. }) && replica.needs_place() && !replica.is_trial {
                replica.losses = if replica.slot.is_some() { replica.losses.min(1) } else { replica.losses };
                self.wait(context, index, Span::ZERO);
                self.retry(context, index);
            }
        }
    }

    /// Returns for how long it has searched in vain.
    pub(crate) fn searched_for(&self, now: Time) -> Span {
        self.in_line.as_ref().and_then(|in_line| in_line.since).map_or(Span::ZERO, |since| now.since(since))
    }

    /// Returns the runtime and the resources of the largest replica that needs a place, and the resources of all of them.
    pub(crate) fn lacking(&self) -> Option<(&'static str, Resources, Resources)> {
        let lacking = || self.replicas.iter().filter(|replica| replica.needs_place()).map(|replica| &replica.workload);
        let largest = lacking().max_by_key(|it| (it.resources.gpu, it.resources.cpu, it.resources.memory))?;
        let all = lacking().fold(Resources::default(), |all, workload| all.saturating_add(&workload.resources));
        Some((largest.image.runtime(), largest.resources, all))
    }

    /// Returns the number of replicas that have a place.
    pub(crate) fn placed(&self) -> usize {
        self.replicas.iter().filter(|replica| replica.on().is_some()).count()
    }

    /// Returns the places that it will give up by itself, those of slots and jobs: each with its provider, runtime and resources.
    pub(crate) fn passing_places(&self) -> impl Iterator<Item = (NodeId, &'static str, Resources)> {
        let passing = self.replicas.iter().filter(|it| it.policy.ends_by_itself());
        passing.filter_map(|it| Some((it.place()?.node, it.workload.image.runtime(), it.workload.resources)))
    }
}
