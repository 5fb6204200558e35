//! Replicas for which a full provider is making room. REAR places their standby orders, and each search repeats them.

use kernel::{Resources, Span, Time};
use manager_messages::{Outlook, SearchOptions, ToRear};
use rear_proto::Refusal;

use super::{
    placer::Placer,
    set::ReplicaSet,
    state::{Replica, State},
};
use crate::{context::Context, messages::Effect};

impl ReplicaSet {
    /// Returns whether a notice would stop a replica for a long time or permanently.
    pub(super) fn needs_firm_contract(&self, replica: &Replica) -> bool {
        replica.has_volumes() || !replica.policy.may_repeat() || self.buys_capacity()
    }
}

impl Placer {
    pub(super) fn search_options(&self, set: &ReplicaSet, index: usize, now: Time) -> SearchOptions {
        let starts_with = |it: &&Replica| {
            !set.was_placed
                && it.origin != set[index].origin
                && !it.is_slot()
                && it.needs_place()
                && !it.is_preempting()
        };
        let siblings = set.replicas.iter().filter(starts_with);
        let can_wait = set.has_run || set.intent.wait != Some(Span::ZERO);
        SearchOptions {
            prefers_firm: set.needs_firm_contract(&set[index]),
            stands_by: can_wait && !set.buys_capacity() && !set[index].is_service() && self.queue.may_stand_by(now),
            only_collects: set[index].is_collector(),
            siblings: siblings.fold(Resources::default(), |sum, it| sum.saturating_add(&it.workload.resources)),
        }
    }

    /// Handles the end of a search that has found no room yet.
    pub(super) fn search_failed(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        refusal: &Refusal,
    ) {
        let request = set[index].request();
        set[index].course.outlook.take_if(|(of, _)| Some(*of) != request);
        let repeat = refusal.retry_after.filter(|_| set[index].stands_by());
        if repeat.is_some() {
            self.standing_by.insert(set[index].origin);
            self.queue.extend_wait(cx, set);
        } else if refusal.retry_after.is_none() && !set.was_placed && set.replicas.iter().any(Replica::is_preempting) {
            // The others can't start without this one, so their guests have left in vain.
            set.replicas.iter_mut().for_each(|it| it.course.outlook = None);
            self.queue.postpone_standby(cx.now);
        }
        self.refused(cx, set, index, refusal);
        let Some(pause) = repeat else { return };
        for index in if set.was_placed { index..index + 1 } else { 0..set.replicas.len() } {
            if matches!(set[index].state, State::Waiting { until } if until > cx.now + pause && until != Time::MAX) {
                set.wait(cx, index, pause);
            }
        }
    }

    /// Withdraws the standby orders of the replicas that have stopped searching.
    pub(crate) fn withdraw_standbys(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        let is_over = |origin: &_| !set.replicas.iter().any(|it| it.origin == *origin && it.stands_by());
        for origin in self.standing_by.extract_if(.., is_over) {
            cx.emit(Effect::Rear(ToRear::EndStandby { origin }));
        }
    }
}

impl Replica {
    pub(crate) fn note_outlook(&mut self, outlook: Outlook) {
        self.course.outlook = self.request().map(|request| (request, outlook));
    }

    /// Returns what its latest search has promised, as long as it keeps searching.
    pub(crate) fn outlook(&self) -> Option<Outlook> {
        let rests = matches!(self.state, State::Empty | State::Waiting { until: Time::MAX });
        self.course.outlook.filter(|_| !rests).map(|(_, outlook)| outlook)
    }

    /// Returns whether guests are leaving a machine of this domain for it.
    pub(crate) fn is_preempting(&self) -> bool {
        self.outlook() == Some(Outlook::Preempting)
    }

    pub(crate) fn stands_by(&self) -> bool {
        matches!(self.outlook(), Some(Outlook::Preempting | Outlook::NextInLine))
    }
}
