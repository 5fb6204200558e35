//! The data of replicas: persistent volumes, accounts at services, and results of jobs. Their provider keeps it for a while after
//! the contract, and a replica with data starts again only there.
//!
//! ```text
//!  running ── its place ends ──► waits for its data ──┬─ the provider is back ──► running, with the data
//!     │                                  │            └─ the data is gone ──► waits for its owner
//!     │                                  └─ the owner gives the data up ──► running elsewhere, empty
//!     └─ it ends, or is removed or deleted ──► its data is idle
//! ```
//! A replica also tries to return to a result, to its containers' files, and to its own copy of an image's volume, but it
//! [moves](super::left_behind) rather than wait for these, except after a [preemption](crate::replica::losses::preemption).

use kernel::{
    NodeId, Span, Time,
    planted::{self, Bug},
};
use manager_messages::{DataPlace, DataTerms, Outlook};
use rear_proto::{
    Code, Refusal,
    data::{DataOptions, VolumeState},
    workload::{Cause, Reason, Status},
};

use super::keep::Stop;
use crate::{
    context::{Context, TimerKind},
    intent::Intent,
    replica::{
        backoff::{backoff, search_pause},
        list::Replicas,
        placer::Placer,
        reasons::{DATA_GONE, EMPTY_START, Why},
        set::ReplicaSet,
        state::{NOWHERE, Provider, RESULT_RETRIES, Replica, ReplicaData, Run, State, Trouble, Volumes},
    },
    view::{Obstacle, Phase, Tie},
};

const LOAN_ENDED: &str = "the loan has ended. Unless the provider has deleted the data, you can still download it with `tombolo volume export`";

impl Replica {
    /// Returns whether it has persistent volumes: it declares some, or its provider has reported those of its image.
    pub(crate) fn has_volumes(&self) -> bool {
        !self.is_slot() && (self.data.is_some_and(|data| data.volumes != Volumes::None) || self.workload.keeps_data())
    }

    pub(crate) fn has_only_image_volumes(&self) -> bool {
        self.policy.data.keeps_files() && self.has_volumes() && !self.workload.keeps_data()
    }

    /// Returns the data that the replica looks for before it runs again.
    pub(crate) fn needed_data(&self) -> Option<&ReplicaData> {
        self.data.as_ref().filter(|data| data.is_written && !planted::is(Bug::MoveData))
    }

    /// Returns that data if it includes volumes, or an account of its own. The seller of a shared account keeps none.
    pub(crate) fn own_data(&self) -> Option<&ReplicaData> {
        self.needed_data()
            .filter(|data| data.volumes != Volumes::None || self.is_service() && data.kept_for > Span::ZERO)
    }

    /// Returns whether it has no place until the provider responds that has its data.
    pub(crate) fn awaits_data(&self) -> bool {
        self.needed_data().is_some() && self.on().is_none() && self.exit.is_none()
    }

    /// Returns whether it has data without which it doesn't start.
    pub(crate) fn has_data_to_find(&self) -> bool {
        self.own_data().is_some() && !(self.has_siblings && self.has_only_image_volumes())
    }

    /// Returns whether it waits for its provider for as long as that has its data.
    pub(in crate::replica) fn is_tied(&self) -> bool {
        self.has_data_to_find() || self.waits_for_files()
    }

    /// Returns whether it may start although its provider has no data for it. One that was stopped before its volumes were
    /// created has none to miss.
    fn can_start_empty(&self) -> bool {
        let was_unstarted = self.data.is_some_and(|data| data.may_be_absent);
        (was_unstarted || !self.has_data_to_find()) && !self.policy.runs_once()
    }

    /// Returns whether its provider may have a result that it can't get again.
    pub(in crate::replica) fn awaits_result(&self) -> bool {
        self.policy.runs_once() && self.exit.is_none() && self.needed_data().is_some_and(|data| !data.is_claimed)
    }

    pub(in crate::replica) fn tie(&self) -> Option<Tie> {
        if self.lacks_data() {
            return Some(Tie::MissingData);
        }
        let data = self.needed_data().filter(|_| self.awaits_data())?;
        if self.is_tied() {
            let at = if self.has_data_to_find() { Tie::Data } else { Tie::Files };
            Some(if data.is_gone { Tie::MissingData } else { at(data.node) })
        } else {
            self.awaits_result().then_some(Tie::Result(data.node))
        }
    }

    pub(in crate::replica) const fn lacks_data(&self) -> bool {
        matches!(self.state, State::Deployed { run: Run { lacks_data: true, .. }, .. })
    }

    /// Returns whether its data is missing or out of reach. One that is only on its way to claimed data doesn't count.
    pub(crate) fn is_cut_off(&self) -> bool {
        let waits = |data: &ReplicaData| {
            self.on().is_none() && (!data.is_claimed || data.is_gone || self.losses > 0 || self.searches > 0)
        };
        let data = self.own_data().or_else(|| self.needed_data().filter(|_| self.waits_for_files()));
        self.lacks_data() || data.is_some_and(|data| waits(data) || self.silence.is_some())
    }

    /// Takes the burstable containers from its intent, and returns whether they have changed.
    pub(in crate::replica) fn update_burstable(&mut self, intent: &Intent) -> bool {
        let wanted = intent.component(&self.component).map(|it| it.burstable_containers()).unwrap_or_default();
        std::mem::replace(&mut self.course.burstable, wanted) != wanted
    }

    /// Returns the options of its Deploy.
    pub(in crate::replica) fn options(&self, intent: &Intent) -> DataOptions {
        let mut options = self.policy.data.options();
        options.expects_data = self.own_data().is_some_and(|data| data.volumes == Volumes::Certain);
        options.allowance = options.allowance.saturating_add(self.course.unmounted_bytes);
        options.stop_order = self.course.stop_order;
        options.burstable = self.course.burstable;
        options.application = intent.name.parse().ok();
        options.renews_images = self.renews_images;
        options.wants_sudo = intent.component(&self.component).is_some_and(|it| it.workload.is_plain_image());
        options
    }

    /// Forgets that it has written anything in its place.
    pub(in crate::replica) fn forget_written(&mut self) {
        if let Some(data) = &mut self.data {
            data.is_written = false;
            data.volumes = Volumes::None;
            data.until = None;
            data.began_in_image = false;
        }
    }

    fn note_terms(&mut self, cx: &mut Context<'_>, terms: Option<DataTerms>) {
        let Some(data) = self.data.as_mut().filter(|data| data.place != NOWHERE) else { return };
        let terms = match (data.place, terms) {
            (DataPlace::Local(_), _) => (cx.config.keep_data, cx.config.becomes_overdue),
            (DataPlace::Remote(_), Some(terms)) => (terms.kept_for, terms.becomes_overdue),
            (DataPlace::Remote(_), None) => return,
        };
        cx.is_dirty |= (data.kept_for, data.becomes_overdue) != terms;
        (data.kept_for, data.becomes_overdue) = terms;
    }

    /// Handles the terms on which a replica is being deployed.
    pub(crate) fn terms_reported(
        &mut self,
        cx: &mut Context<'_>,
        terms: Option<DataTerms>,
        longest_grace: Option<Span>,
    ) {
        self.note_terms(cx, terms);
        let provider = longest_grace.map_or(Provider::Outdated, |longest_grace| Provider::Current { longest_grace });
        cx.changed |= std::mem::replace(&mut self.provider, provider) != provider;
        // A pod that never becomes ready writes, too.
        if provider == Provider::Outdated && self.has_volumes() {
            self.note_written(cx, Volumes::Likely);
        }
    }

    /// Handles a provider's report on the volumes of a replica.
    pub(super) fn volumes_reported(&mut self, cx: &mut Context<'_>, state: VolumeState) {
        let are_persistent = self.has_volumes() || self.policy.data.keeps_files();
        let State::Deployed { run, .. } = &mut self.state else { return };
        if state == VolumeState::Possible {
            self.data.iter_mut().for_each(|data| data.has_writable_files = true);
            cx.is_dirty = true;
        } else if are_persistent {
            run.lacks_data = state == VolumeState::Missing;
            cx.changed = true;
            self.update_data(cx, Volumes::Certain);
        }
    }

    /// Notes that a replica has run or may have run, if it leaves anything that it would miss elsewhere.
    pub(in crate::replica) fn note_written(&mut self, cx: &mut Context<'_>, certainty: Volumes) {
        if self.has_volumes() {
            self.update_data(cx, certainty);
        } else if self.data.is_some_and(|data| data.kept_for > Span::ZERO) && (self.is_service() || has_results(self)) {
            self.update_data(cx, Volumes::None);
        }
    }

    fn update_data(&mut self, cx: &mut Context<'_>, volumes: Volumes) {
        let Self { data: Some(data), workload, .. } = self else { return };
        let began_in_image = data.began_in_image || volumes != Volumes::None && !workload.keeps_data();
        let written = ReplicaData {
            began_in_image,
            is_written: true,
            until: None,
            is_gone: false,
            may_be_absent: false,
            volumes: volumes.max(data.volumes),
            ..*data
        };
        cx.is_dirty |= std::mem::replace(data, written) != written;
    }

    /// Notes that a replica has lost its place: from now on, its provider keeps the data for a limited time.
    pub(in crate::replica) fn note_custody(&mut self, cx: &mut Context<'_>) {
        if let Some(data) = self.data.as_mut().filter(|data| data.is_written && data.until.is_none()) {
            data.until = Some(cx.now + data.kept_for);
            cx.is_dirty = true;
        }
    }

    /// Returns whether it begins again under a new contract, because that lacks data that it can do without.
    pub(crate) fn starts_afresh(&self, terms: Option<DataTerms>) -> bool {
        let is_missing = self.needed_data().is_some() && !terms.is_some_and(|terms| terms.is_there);
        is_missing
            && matches!(self.state, State::Acquiring { .. } | State::Buying { .. })
            && self.can_start_empty()
            && (terms.is_some() || !self.has_data_to_find())
    }
}

impl Replicas {
    pub(crate) fn is_cut_off(&self) -> bool {
        self.iter().any(Replica::is_cut_off)
    }
}

impl ReplicaSet {
    /// Notes where the data of a replica will be. `terms` are those of another node.
    pub(in crate::replica) fn note_place(
        &mut self,
        cx: &mut Context<'_>,
        index: usize,
        node: NodeId,
        place: Option<DataPlace>,
        terms: Option<DataTerms>,
    ) {
        let replica = &mut self.replicas[index];
        replica.searches = 0;
        replica.provider = Provider::Unknown;
        let is_bound = replica.own_data().is_some() || replica.needed_data().is_some() && has_results(replica);
        if let Some(data) = replica.data.as_mut().filter(|_| is_bound) {
            data.is_gone = false;
            replica.course.is_preempted |= std::mem::take(&mut data.is_preempted);
        } else if let Some(place) = place {
            let is_in_engine = self.contract.is_none() && replica.workload.needs_compose();
            replica.data = Some(ReplicaData { is_in_engine, ..ReplicaData::new(place, node, Span::ZERO) });
        }
        let cluster = replica.found_cluster();
        replica.data.iter_mut().for_each(|data| data.cluster = cluster.or(data.cluster));
        self.replicas[index].note_terms(cx, terms);
    }

    /// Lets a replica whose contract has lapsed try its provider first. That may have its containers' files, or volumes of which
    /// this node has not heard yet.
    pub(in crate::replica) fn note_lapse(&mut self, index: usize) {
        let may_fail_over = self.replicas.away(&self.intent, index) == Span::ZERO;
        let replica = &mut self.replicas[index];
        let keeps_files = replica.policy.data.keeps_files() && replica.provider != Provider::Outdated;
        let was_deployed =
            matches!(replica.state, State::Deployed { .. } | State::Restarting { .. } | State::Reclaiming { .. });
        if (replica.has_volumes() || keeps_files && !may_fail_over)
            && was_deployed
            && self.was_placed
            && !replica.awaits_others
            && replica.silence.is_none()
            && let Some(data) = replica.data.as_mut().filter(|data| data.kept_for > Span::ZERO)
        {
            data.is_written = true;
            replica.result_retries = RESULT_RETRIES;
        }
    }

    /// Leaves a replica without a place until its owner decides.
    fn rest(&mut self, cx: &mut Context<'_>, index: usize) {
        cx.cancel_timer(TimerKind::Replica(index));
        self.replicas[index].state = State::Waiting { until: Time::MAX };
        cx.mark_changed();
    }

    fn search_later(&mut self, cx: &mut Context<'_>, index: usize) {
        let searches = self.replicas[index].searches;
        self.replicas[index].searches = searches.saturating_add(1);
        self.wait(cx, index, search_pause(searches));
    }
}

impl Placer {
    /// Leaves a place that was bought for the data of a replica and does not have it; returns whether that is so.
    pub(in crate::replica) fn left_without_data(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        terms: Option<DataTerms>,
    ) -> bool {
        let replica = &set[index];
        let Some(data) = replica.needed_data().copied().filter(|_| !terms.is_some_and(|terms| terms.is_there)) else {
            return false;
        };
        set.release(cx, index);
        if terms.is_some() || data.kept_for == Span::ZERO {
            self.lose_data(cx, set, index);
        } else {
            // A relay of an earlier version doesn't pass on the key to the data.
            let why = format!(
                "waiting for its data on node {}: the node could not be reached. {EMPTY_START}",
                data.node.short()
            );
            set.reasons.explain(set.about(index, &why));
            self.note_trouble(
                set,
                cx.now,
                index,
                Trouble::Data("is waiting for its data: the provider could not be reached".to_owned()),
            );
            set.search_later(cx, index);
        }
        true
    }

    /// Handles the news that a provider no longer has the data of a replica.
    pub(in crate::replica) fn lose_data(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        let replica = &mut set.replicas[index];
        let Some(data) = &mut replica.data else { return };
        data.is_gone = true;
        let node = data.node;
        let data = *data;
        if replica.can_start_empty() {
            set.forget_data(cx, index);
            // Other slots run the tasks of a slot again.
            if !set[index].is_slot() {
                self.start_attempt(cx, set, index);
            }
            cx.mark_changed();
            return;
        }
        if replica.awaits_result() {
            let text = format!("node {node} lost the job's result, and 'restart: never' prevents running it again");
            let reason = Reason::new(Cause::Lost, text);
            return self.finish(cx, set, index, Status::Failed { reason }, Vec::new());
        }
        self.note_trouble(set, cx.now, index, Trouble::Data(format!("{DATA_GONE}. {EMPTY_START}")));
        let why = format!("node {node} no longer has the workload's data. {EMPTY_START}");
        set.reasons.explain(set.about(index, &why));
        if data.place == NOWHERE {
            set.rest(cx, index)
        } else {
            set.search_later(cx, index)
        }
        cx.mark_changed();
    }

    /// Handles a refusal for a replica that needs its data: the replica waits for it.
    pub(in crate::replica) fn refused_at_data(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        refusal: &Refusal,
    ) -> bool {
        let Some(&data) = set[index].needed_data() else { return false };
        let ReplicaData { place, node, until, .. } = data;
        let is_behind = set.replicas.is_behind_collector(index);
        let replica = &mut set.replicas[index];
        replica.note_lenders_refusal(refusal);
        let has_own_data = replica.has_data_to_find();
        if !replica.is_tied() && !replica.policy.runs_once() {
            if is_behind {
                replica.result_retries = RESULT_RETRIES;
            } else if replica.result_retries == 0 && !replica.insists_on_results(cx.now, refusal) {
                set.leave_data(cx, index);
                return false;
            }
            replica.result_retries = replica.result_retries.saturating_sub(1);
            set[index].only_collect();
        }
        if let Some(request) = set[index].request() {
            cx.requests.close(request);
            set[index].state = State::Empty;
        }
        // A provider that was off still has the data after its time, which is worth the wait. A result alone is not.
        let is_over = set[index].policy.runs_once() && !has_own_data && until.is_some_and(|until| until <= cx.now);
        if is_over || matches!(place, DataPlace::Local(_)) && refusal.code() == Code::NotFound {
            self.lose_data(cx, set, index);
            return true;
        }
        let left = until.map(|until| cx.now.until(until)).filter(|left| *left > Span::ZERO);
        let left = left.map_or_else(String::new, |left| {
            format!(", which keeps it for {} unless the node's administrator deletes it", left.rounded())
        });
        let left = if data.is_overdue(cx.now) {
            ", which may now delete it because the retention period has ended".to_owned()
        } else {
            left
        };
        let text = refusal.text();
        let is_explained = set[index].course.outlook.is_some() || refusal.is_eviction();
        let (cause, obstacle) = match refusal.code() {
            _ if is_explained => (&*text, text.clone()),
            Code::Timeout => (Code::Timeout.sentence(), "the node is not responding".to_owned()),
            Code::Unavailable => {
                ("the provider is offline, drained or full, or its loan has ended or is suspended", refusal.to_string())
            }
            Code::NotFound => (
                "the provider's offer is no longer available, for example because a loan has ended",
                refusal.to_string(),
            ),
            Code::NotShared => (LOAN_ENDED, refusal.text()),
            code => (code.sentence(), refusal.to_string()),
        };
        let replica = &set[index];
        let awaited = if has_own_data
            || replica.policy.data.keeps_files() && !replica.policy.runs_once()
            || !has_results(replica)
        {
            "data"
        } else {
            "result"
        };
        let mut waits = format!("is waiting for the provider that has its {awaited}: {cause}");
        let mut why = format!("waiting for its {awaited} on node {}{left}: {obstacle}", node.short());
        if data.is_overdue(cx.now) {
            waits += ". The data's retention period has ended, so the provider may delete it";
        }
        let is_closed = matches!(replica.course.outlook, Some((_, Outlook::Closed { .. })));
        if has_own_data && is_explained && (is_closed || !data.is_claimed) {
            why += &format!(". To run it elsewhere, use `tombolo move {} --to DOMAIN`", set.intent.full_name());
        } else if has_own_data && data.is_claimed && refusal.code() != Code::NotShared {
            let remedy = format!(
                ". The workload starts as soon as there is room. To start it sooner, submit it with fewer resources, undo a `volume \
                 resize`, or run `tombolo move {} --to DOMAIN`",
                set.intent.full_name()
            );
            waits += &remedy;
            why += &remedy;
        }
        if replica.waits_for_files() {
            // --delete-data would also hit the volumes of other services that wait for this lender.
            let key = replica.ephemeral_key();
            let remedy =
                format!(". To start the workload elsewhere without its files, submit it with {key} and --replace");
            waits += &remedy;
            why += &remedy;
        }
        if has_own_data && !is_explained {
            let remedy = format!("{EMPTY_START}, which deletes the data");
            why = format!("{why}. {remedy}");
            if replica.has_only_image_volumes() {
                waits = format!("{waits}. The data is in a volume that the workload's image declares. {remedy}");
            }
        }
        self.note_trouble(set, cx.now, index, Trouble::Data(waits));
        set.reasons.explain(Why { text: set.about(index, &why), obstacle: Some(Obstacle::Refused(refusal.code())) });
        let losses = &mut set.replicas[index].losses;
        *losses = losses.saturating_add(1);
        let delay = backoff(cx.config, *losses, set[index].origin.0[0]);
        let requested = refusal.retry_after.unwrap_or(Span::ZERO).min(cx.config.longest_retry);
        set.wait(cx, index, delay.max(requested));
        cx.mark_changed();
        true
    }

    /// Deletes data at its owner's command: all of an ended intent, or that from which replicas of a live one are cut off. These
    /// start empty. A provider deletes the data as soon as it responds.
    ///
    /// # Errors
    /// If there is no such data.
    pub(crate) fn abandon_data(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        phase: Phase,
    ) -> Result<(), Refusal> {
        if (set.is_deleting() || phase.has_ended()) && set.custody.has_idle_data() {
            set.give_up_idle(cx, Stop::DeleteData);
            return Ok(());
        }
        let cut_off: Vec<_> = (0..set.replicas.len()).filter(|index| set[*index].is_cut_off()).collect();
        if cut_off.is_empty() {
            let text = format!("workload '{}' isn't waiting for data at any provider", set.intent.name);
            return Err(Refusal::new(Code::NotFound, text));
        }
        for index in cut_off {
            if let Some(data) = set[index].data {
                set.inventory.mark_emptied(data.place, cx.now);
            }
            let replica = &mut set.replicas[index];
            replica.losses = 0;
            replica.course.trouble = None;
            if replica.silence.take().is_none() && replica.lacks_data() {
                replica.forget_written();
                set.stop_in_place(cx, index, Stop::DeleteData);
            } else {
                set.stop_for_good(cx, index, Stop::DeleteData);
                self.start_attempt(cx, set, index);
            }
        }
        set.reasons.update_restart(&set.replicas);
        cx.mark_changed();
        Ok(())
    }
}

/// Returns whether a replica may end with a result while its owner is away.
fn has_results(replica: &Replica) -> bool {
    // Only a slot with a worker has a volume.
    if replica.is_slot() {
        replica.workload.keeps_data()
    } else {
        replica.policy.runs_once() || replica.policy.ends_by_itself()
    }
}
