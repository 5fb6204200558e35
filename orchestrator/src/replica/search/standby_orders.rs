//! Replicas for which a full provider is making room.
//!
//! A *standby order* asks a full provider to keep the capacity that it frees for this borrower. REAR places the order, and
//! each further search of the replica repeats it. The *outlook* of a search is what it has found to wait for: guests
//! that are leaving, an accepted standby order, or a provider that is *closed*, because it has paused or is outside its
//! lending hours.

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
    /// Returns a replica's latest search, if that has found its provider closed.
    pub(crate) fn closure(&self) -> Option<(RequestId, Outlook)> {
        self.iter()
            .filter_map(|replica| replica.course.outlook)
            .find(|(_, outlook)| matches!(outlook, Outlook::Closed { .. }))
    }
}

impl ReplicaSet {
    /// Finds a replica that can only start where its data is, and for which nobody is making room. Returns the machine
    /// with the data, and the resources that the replica needs there.
    pub(crate) fn stranded(&self) -> Option<(Site, Resources)> {
        if !self.is_live() {
            return None;
        }
        let replica = self.replicas.iter().find(|replica| {
            let needs_its_provider = replica.awaits_data() && replica.is_tied() && !replica.is_slot();
            needs_its_provider && !replica.is_preempting() && !replica.course.is_barred
        })?;

        let data = replica.needed_data().filter(|data| !data.is_gone)?;
        let site = match data.place {
            DataPlace::Local(_) => Site::Local,
            DataPlace::Remote(remote) => Site::Remote(remote.origin),
        };
        Some((site, Resources { storage: Default::default(), ..replica.workload.resources }))
    }

    /// Returns whether a replica needs a contract that its provider can't take back, because a notice would stop the
    /// replica for a long time or permanently, or cost it its files.
    pub(in crate::replica) fn needs_firm_contract(&self, replica: &Replica) -> bool {
        replica.has_volumes()
            || replica.policy.data.keeps_files()
            || !replica.policy.may_repeat()
            || self.buys_capacity()
    }
}

impl Placer {
    /// Returns the options for a replica's next search.
    pub(super) fn search_options(&self, cx: &Context<'_>, set: &ReplicaSet, index: usize) -> SearchOptions {
        let replica = &set[index];

        // Before the first placement, the replica can only start if the others find room too.
        let mut siblings = Resources::default();
        if !set.was_placed {
            for other in set.replicas.iter() {
                if other.origin != replica.origin && !other.is_slot() && other.needs_place() && !other.is_preempting() {
                    siblings = siblings.saturating_add(&other.workload.resources);
                }
            }
        }

        let only_collects = replica.is_collector();
        let workload = if only_collects { None } else { Some(workload_key(&set.intent, &replica.component)) };
        let data_label = if replica.is_slot() || replica.is_service() {
            None
        } else {
            data_label(&set.intent, &replica.workload.name, true)
        };
        let can_wait = set.timeline.has_run() || set.intent.wait != Some(Span::ZERO);

        SearchOptions {
            user: cx.line.shares.node_user.or(set.intent.user),
            is_slot: replica.is_slot() && !only_collects,
            task_time: set.intent.task_time().filter(|_| replica.is_slot()),
            prefers_firm: set.needs_firm_contract(replica),
            only_collects,
            workload,
            data_label,
            stands_by: can_wait && !set.buys_capacity() && !replica.is_service() && self.queue.may_stand_by(cx.now),
            siblings,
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
        set[index].course.is_barred = refusal.code() == Code::Evicted;

        // The outlook of an earlier search no longer applies.
        let request = set[index].request();
        set[index].course.outlook.take_if(|(search, _)| Some(*search) != request);
        if let Some(Outlook::Closed { left: Some(left) }) = set[index].outlook() {
            self.queue.await_provider(cx, set, left);
        }

        let repeat_order_after = if set[index].stands_by() { refusal.retry_after } else { None };
        let is_temporary = refusal.retry_after.is_some() || matches!(refusal.code(), Code::Timeout | Code::Overloaded);
        if repeat_order_after.is_some() {
            self.standby_orders.insert(set[index].origin);
            self.queue.extend_wait(cx, set);
        } else if !is_temporary && !set.was_placed && set.replicas.iter().any(Replica::is_preempting) {
            // The other replicas can't start without this replica, so the guests that they preempt leave in vain.
            for replica in set.replicas.iter_mut() {
                replica.course.outlook = None;
            }
            self.queue.postpone_standby(cx.now);
        }

        // If the search had to leave a machine to an intent ahead in the line, that says more than a plain lack
        // of room.
        let is_unexplained = refusal.code() == Code::Unavailable && !is_temporary && set[index].outlook().is_none();
        if is_unexplained && self.queue.reservation(cx, set, index).is_some() {
            self.refused(cx, set, index, &behind_earlier_intent());
        } else {
            self.refused(cx, set, index, refusal);
        }
        if !is_temporary {
            set.give_up_notice(cx, index);
        }

        // A provider drops a standby order that isn't repeated, so cut the back-off short. Before the first placement,
        // all replicas search together.
        let Some(pause) = repeat_order_after else { return };
        let searching = if set.was_placed { index..index + 1 } else { 0..set.replicas.len() };
        for index in searching {
            if let State::Waiting { until } = set[index].state
                && until > cx.now + pause
                && until != Time::MAX
            {
                set.wait(cx, index, pause);
            }
        }
    }

    /// Tells an intent that waits in the line what the first intent of its queue has found: that the provider is closed
    /// or, if `closure` is `None`, that it no longer is.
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
            self.queue.await_provider(cx, set, left);
        }
    }

    /// Withdraws the standby orders of the replicas that have stopped searching.
    pub(crate) fn withdraw_standbys(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        let ended = self.standby_orders.extract_if(.., |origin| {
            !set.replicas.iter().any(|replica| replica.origin == *origin && replica.stands_by())
        });
        for origin in ended {
            cx.emit(Effect::Rear(ToRear::EndStandby { origin }));
        }
    }
}

impl Replica {
    pub(crate) fn note_outlook(&mut self, outlook: Outlook) {
        self.course.outlook = self.request().map(|request| (request, outlook));
    }

    /// Returns what the latest search has found to wait for; `None` if the replica has stopped searching.
    pub(crate) fn outlook(&self) -> Option<Outlook> {
        if matches!(self.state, State::Empty | State::Waiting { until: Time::MAX }) {
            return None;
        }
        self.course.outlook.map(|(_, outlook)| outlook)
    }

    /// Returns whether guests are leaving a machine of this domain to make room for the replica.
    pub(crate) fn is_preempting(&self) -> bool {
        self.outlook() == Some(Outlook::Preempting)
    }

    /// Returns whether a provider has accepted the replica's standby order.
    pub(crate) fn stands_by(&self) -> bool {
        matches!(self.outlook(), Some(Outlook::Preempting | Outlook::NextInLine))
    }
}
