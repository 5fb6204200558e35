//! Replicas for which a full provider is making room. REAR places their standby orders, and each search repeats them.

use kernel::{RequestId, Resources, Span, Time};
use manager_messages::{DataPlace, Outlook, SearchOptions, Site, ToRear};
use rear_proto::{Code, Refusal};

use crate::{
    context::Context,
    messages::Effect,
    queue::entry::behind_earlier_intent,
    replica::{
        identity::{data_label, workload_key},
        list::Replicas,
        placer::Placer,
        set::ReplicaSet,
        state::{Replica, State, Trouble},
    },
};

impl Replicas {
    /// Returns the latest search that has found its lender closed.
    pub(crate) fn closure(&self) -> Option<(RequestId, Outlook)> {
        self.iter().filter_map(|it| it.course.outlook).find(|(_, it)| matches!(it, Outlook::Closed { .. }))
    }
}

impl ReplicaSet {
    /// Returns the machine and the need of a replica that can only start where its data is, and has no room coming.
    pub(crate) fn stranded(&self) -> Option<(Site, Resources)> {
        let seeks = |it: &&Replica| {
            it.awaits_data() && it.is_tied() && !it.is_slot() && !it.is_preempting() && !it.course.is_barred
        };
        let replica = self.replicas.iter().find(seeks).filter(|_| self.is_live())?;
        let site = match replica.needed_data().filter(|data| !data.is_gone)?.place {
            DataPlace::Local(_) => Site::Local,
            DataPlace::Remote(data) => Site::Remote(data.origin),
        };
        Some((site, Resources { storage: Default::default(), ..replica.workload.resources }))
    }

    /// Returns whether a notice would stop a replica for a long time or permanently, or cost it its files.
    pub(in crate::replica) fn needs_firm_contract(&self, replica: &Replica) -> bool {
        replica.has_volumes()
            || replica.policy.data.keeps_files()
            || !replica.policy.may_repeat()
            || self.buys_capacity()
    }
}

impl Placer {
    pub(super) fn search_options(&self, cx: &Context<'_>, set: &ReplicaSet, index: usize) -> SearchOptions {
        let starts_with = |it: &&Replica| {
            !set.was_placed
                && it.origin != set[index].origin
                && !it.is_slot()
                && it.needs_place()
                && !it.is_preempting()
        };
        let siblings = set.replicas.iter().filter(starts_with);
        let can_wait = set.timeline.has_run() || set.intent.wait != Some(Span::ZERO);
        SearchOptions {
            user: cx.line.shares.node_user.or(set.intent.user),
            is_slot: set[index].is_slot() && !set[index].is_collector(),
            prefers_firm: set.needs_firm_contract(&set[index]),
            only_collects: set[index].is_collector(),
            workload: (!set[index].is_collector()).then(|| workload_key(&set.intent, &set[index].component)),
            data_label: data_label(&set.intent, &set[index].workload.name, true)
                .filter(|_| !set[index].is_slot() && !set[index].is_service()),
            stands_by: can_wait && !set.buys_capacity() && !set[index].is_service() && self.queue.may_stand_by(cx.now),
            siblings: siblings.fold(Resources::default(), |sum, it| sum.saturating_add(&it.workload.resources)),
            together: self.together(set, index),
            reservation: self.queue.reservation(cx, set, index),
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
        let eviction = set[index].eviction_behind(refusal, cx.now);
        let refusal = eviction.as_ref().unwrap_or(refusal);
        let request = set[index].request();
        set[index].course.is_barred = refusal.is_eviction();
        set[index].course.outlook.take_if(|(of, _)| Some(*of) != request);
        let repeat = refusal.retry_after.filter(|_| set[index].stands_by());
        let may_pass = refusal.retry_after.is_some() || matches!(refusal.code(), Code::Timeout | Code::Overloaded);
        if let Some(Outlook::Closed { left: Some(left) }) = set[index].outlook() {
            self.queue.await_lender(cx, set, left);
        }
        if repeat.is_some() {
            self.standby_orders.insert(set[index].origin);
            self.queue.extend_wait(cx, set);
        } else if !may_pass && !set.was_placed && set.replicas.iter().any(Replica::is_preempting) {
            // The others can't start without this one, so their guests have left in vain.
            set.replicas.iter_mut().for_each(|it| it.course.outlook = None);
            self.queue.postpone_standby(cx.now);
        }
        let is_unexplained = refusal.code() == Code::Unavailable
            && !refusal.is_eviction()
            && !may_pass
            && set[index].outlook().is_none();
        let behind = self.queue.reservation(cx, set, index).filter(|_| is_unexplained).map(|_| behind_earlier_intent());
        self.refused(cx, set, index, behind.as_ref().unwrap_or(refusal));
        let Some(pause) = repeat else { return };
        for index in if set.was_placed { index..index + 1 } else { 0..set.replicas.len() } {
            if matches!(set[index].state, State::Waiting { until } if until > cx.now + pause && until != Time::MAX) {
                set.wait(cx, index, pause);
            }
        }
    }

    /// Tells a queued intent what the one ahead of it has found: a closed lender, or no longer one.
    pub(crate) fn share_closure(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        closure: Option<(RequestId, Outlook)>,
        refusal: &Refusal,
    ) {
        for index in 0..set.replicas.len() {
            if set[index].is_held() {
                set[index].course.outlook = closure;
                self.note_trouble(set, cx.now, index, Trouble::Refused(refusal.clone()));
                cx.changed = true;
            }
        }
        if let Some((_, Outlook::Closed { left: Some(left) })) = closure {
            self.queue.await_lender(cx, set, left);
        }
    }

    /// Withdraws the standby orders of the replicas that have stopped searching.
    pub(crate) fn withdraw_standbys(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        let is_over = |origin: &_| !set.replicas.iter().any(|it| it.origin == *origin && it.stands_by());
        for origin in self.standby_orders.extract_if(.., is_over) {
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
