//! The data that *ties* a replica to its provider: persistent volumes, accounts at services, and results of jobs. The
//! provider keeps the data for a while after the contract, and a replica with data starts again only there.
//!
//! ```text
//!  running ── its place ends ──► waits for its data ──┬─ the provider is back ──► running, with the data
//!     │                                  │            └─ the data is gone ──► waits for its owner
//!     │                                  └─ the owner gives the data up ──► running elsewhere, empty
//!     └─ it ends, or is removed or deleted ──► its data is idle
//! ```
//!
//! A replica also tries to return to a result, to its containers' files, and to its own copy of an image's volume.
//! However, it [moves](super::left_behind) rather than wait for these, except after a
//! [preemption](crate::replica::losses::preemption).

use kernel::{ContractId, NodeId, Span, Time, planted::Bug};
use manager_messages::{DataPlace, DataTerms, Outlook};
use rear_proto::{
    Code, Refusal,
    data::{DataOptions, VolumeState},
    local::Placement,
    workload::{Cause, Reason, Status},
};

use super::keep::Stop;
use crate::{
    context::{Context, TimerKind},
    intent::Intent,
    replica::{
        backoff::search_pause,
        list::Replicas,
        log_history::LogHistories,
        placer::Placer,
        reasons::{DATA_GONE, EMPTY_START, Why},
        set::ReplicaSet,
        state::{RESULT_RETRIES, Replica, ReplicaData, Run, State, Trouble, UNKNOWN_PLACE, Volumes},
    },
    view::{Obstacle, Phase, Tie},
};

const LOAN_ENDED: &str = "the loan has ended. Unless the provider has deleted the data, you can still download it with `tombolo volume export`";

impl Replica {
    /// Returns whether the replica has persistent volumes: it declares some, or its provider has reported the
    /// volumes of its image.
    pub(crate) fn has_volumes(&self) -> bool {
        !self.is_slot() && (self.data.is_some_and(|data| data.volumes != Volumes::None) || self.workload.keeps_data())
    }

    /// Returns whether the replica has persistent volumes although it declares none.
    pub(crate) fn has_only_image_volumes(&self) -> bool {
        self.policy.data.keeps_files() && self.has_volumes() && !self.workload.keeps_data()
    }

    /// Returns the data that the replica looks for before it runs again.
    pub(crate) fn needed_data(&self) -> Option<&ReplicaData> {
        self.data.as_ref().filter(|data| data.is_written && !Bug::MoveData.is_active())
    }

    /// Returns the needed data if it includes volumes, or an account that belongs to this replica alone.
    pub(crate) fn own_data(&self) -> Option<&ReplicaData> {
        let data = self.needed_data()?;
        // The seller of a shared account keeps no data for it.
        let has_own_account = self.is_service() && data.kept_for > Span::ZERO;
        if data.volumes != Volumes::None || has_own_account { Some(data) } else { None }
    }

    /// Returns whether the replica has no place, and is asking the provider that has its data for one.
    pub(crate) fn awaits_data(&self) -> bool {
        self.needed_data().is_some() && self.on().is_none() && self.exit.is_none()
    }

    /// Returns whether the replica has data without which it doesn't start. Replicas with siblings are interchangeable,
    /// so they can do without their copies of an image's volume.
    pub(crate) fn has_data_to_find(&self) -> bool {
        self.own_data().is_some() && !(self.has_siblings && self.has_only_image_volumes())
    }

    /// Returns whether the replica waits for its provider for as long as the provider has its data.
    pub(in crate::replica) fn is_tied(&self) -> bool {
        self.has_data_to_find() || self.waits_for_files()
    }

    /// Returns whether the replica may start although its provider has no data for it.
    fn can_start_empty(&self) -> bool {
        // A replica that was stopped before its volumes were created has none to miss.
        let was_unstarted = self.data.is_some_and(|data| data.may_be_absent);
        (was_unstarted || !self.has_data_to_find()) && !self.policy.runs_once()
    }

    /// Returns whether the provider may have a result that can't be produced again, because the replica runs only once.
    pub(in crate::replica) fn awaits_result(&self) -> bool {
        self.policy.runs_once() && self.exit.is_none() && self.needed_data().is_some_and(|data| !data.is_claimed)
    }

    /// Returns what keeps the replica from starting anywhere else, for views.
    pub(in crate::replica) fn tie(&self) -> Option<Tie> {
        if self.lacks_data() {
            return Some(Tie::MissingData);
        }
        let data = self.needed_data()?;
        if !self.awaits_data() {
            return None;
        }

        if !self.is_tied() {
            return if self.awaits_result() { Some(Tie::Result(data.node)) } else { None };
        }
        if data.is_gone {
            Some(Tie::MissingData)
        } else if self.has_data_to_find() {
            Some(Tie::Data(data.node))
        } else {
            Some(Tie::Files(data.node))
        }
    }

    /// Returns whether the replica is deployed, but its provider doesn't start it because a volume is missing.
    pub(in crate::replica) const fn lacks_data(&self) -> bool {
        matches!(self.state, State::Deployed { run: Run { lacks_data: true, .. }, .. })
    }

    /// Returns whether the replica's data is missing or out of reach.
    pub(crate) fn is_cut_off(&self) -> bool {
        if self.lacks_data() {
            return true;
        }
        let data = if self.waits_for_files() { self.needed_data() } else { self.own_data() };
        let Some(data) = data else { return false };

        // A replica that has claimed data isn't cut off from it until a search has failed.
        let is_on_its_way = data.is_claimed && !data.is_gone && self.losses == 0 && self.searches == 0;
        let is_waiting = self.on().is_none() && !is_on_its_way;
        is_waiting || self.silence.is_some()
    }

    /// Takes the set of burstable containers from the intent, and returns whether it has changed.
    pub(in crate::replica) fn update_burstable(&mut self, intent: &Intent) -> bool {
        let wanted =
            intent.component(&self.component).map(|component| component.burstable_containers()).unwrap_or_default();
        std::mem::replace(&mut self.course.burstable, wanted) != wanted
    }

    /// Returns the options with which the replica is deployed.
    pub(in crate::replica) fn options(&self, intent: &Intent, logs: &LogHistories) -> DataOptions {
        let mut options = self.policy.data.options();
        options.expects_data = self.own_data().is_some_and(|data| data.volumes == Volumes::Certain);
        options.allowance = options.allowance.saturating_add(self.course.unmounted_bytes);
        options.stop_order = self.course.stop_order;
        options.burstable = self.course.burstable;
        options.cannot_move = self.course.cannot_move;
        options.application = intent.name.parse().ok();
        options.has_earlier_log = logs.has_last_run(self);
        options.renews_images = self.renews_images;
        options.wants_sudo =
            intent.component(&self.component).is_some_and(|component| component.workload.is_plain_image());
        options
    }

    /// Forgets that the replica has written anything in its place, so that nothing ties it to that place.
    pub(in crate::replica) fn forget_written(&mut self) {
        if let Some(data) = &mut self.data {
            data.is_written = false;
            data.volumes = Volumes::None;
            data.until = None;
            data.began_in_image = false;
        }
    }

    /// Records how long the provider keeps the replica's data. `terms` are those of another node: for data on this
    /// node, the configuration applies.
    fn note_terms(&mut self, cx: &mut Context<'_>, terms: Option<DataTerms>) {
        // The replica couldn't return to data whose place an earlier version didn't store. `kept_for` therefore stays
        // zero, as if the data ended with the contract.
        let Some(data) = self.data.as_mut().filter(|data| data.place != UNKNOWN_PLACE) else { return };
        let (kept_for, becomes_overdue) = match (data.place, terms) {
            (DataPlace::Local(_), _) => (cx.config.keep_data, cx.config.becomes_overdue),
            (DataPlace::Remote(_), Some(terms)) => (terms.kept_for, terms.becomes_overdue),
            // The provider keeps no data. The terms known so far stay, which for a new place means that nothing is kept.
            (DataPlace::Remote(_), None) => return,
        };

        if data.kept_for != kept_for || data.becomes_overdue != becomes_overdue {
            data.kept_for = kept_for;
            data.becomes_overdue = becomes_overdue;
            cx.is_dirty = true;
        }
    }

    /// Notes when the contract of a restored replica ends if its provider stays out of reach.
    pub(crate) fn restore_contract_end(&mut self, end_of: impl Fn(&ContractId) -> Option<Time>) {
        if let Some(Placement::Remote(contract)) = self.on()
            && let Some(data) = &mut self.data
        {
            data.contract_end = end_of(&contract);
        }
    }

    /// Handles the terms on which the replica is being deployed.
    pub(crate) fn terms_reported(&mut self, cx: &mut Context<'_>, terms: Option<DataTerms>, longest_grace: Span) {
        self.note_terms(cx, terms);
        if let Some(data) = &mut self.data {
            data.contract_end = None;
        }

        if self.longest_grace != Some(longest_grace) {
            self.longest_grace = Some(longest_grace);
            cx.changed = true;
        }
    }

    /// Handles a provider's report on the volumes of a replica.
    pub(super) fn volumes_reported(&mut self, cx: &mut Context<'_>, state: VolumeState) {
        let are_persistent = self.has_volumes() || self.policy.data.keeps_files();
        let State::Deployed { run, .. } = &mut self.state else { return };
        if state == VolumeState::Possible {
            if let Some(data) = &mut self.data {
                data.has_writable_files = true;
            }
            cx.is_dirty = true;
        } else if are_persistent {
            run.lacks_data = state == VolumeState::Missing;
            cx.changed = true;
            self.update_data(cx, Volumes::Certain);
        }
    }

    /// Notes that the replica has run or may have run, if it leaves anything that it would miss elsewhere: volumes, an
    /// account or a result. `certainty` says how sure it is that the volumes exist.
    pub(in crate::replica) fn note_written(&mut self, cx: &mut Context<'_>, certainty: Volumes) {
        if self.has_volumes() {
            self.update_data(cx, certainty);
        } else if self.data.is_some_and(|data| data.kept_for > Span::ZERO) && (self.is_service() || has_results(self)) {
            self.update_data(cx, Volumes::None);
        }
    }

    /// Marks the replica's data as written and in use. The certainty about its volumes only ever rises.
    fn update_data(&mut self, cx: &mut Context<'_>, volumes: Volumes) {
        let Some(data) = &mut self.data else { return };
        let has_undeclared_volumes = volumes != Volumes::None && !self.workload.keeps_data();
        let written = ReplicaData {
            began_in_image: data.began_in_image || has_undeclared_volumes,
            is_written: true,
            until: None,
            is_gone: false,
            may_be_absent: false,
            volumes: volumes.max(data.volumes),
            ..*data
        };

        if *data != written {
            *data = written;
            cx.is_dirty = true;
        }
    }

    /// Notes that a replica has lost its place: from now on, its provider keeps the data for a limited time.
    pub(in crate::replica) fn note_custody(&mut self, cx: &mut Context<'_>) {
        if let Some(data) = self.data.as_mut().filter(|data| data.is_written && data.until.is_none()) {
            data.until = Some(cx.now + data.kept_for);
            cx.is_dirty = true;
        }
    }

    /// Returns whether the replica starts from scratch under a new contract with these `terms`, because the provider
    /// lacks data that the replica can do without.
    pub(crate) fn starts_afresh(&self, terms: Option<DataTerms>) -> bool {
        let is_missing = self.needed_data().is_some() && !terms.is_some_and(|terms| terms.is_there);
        let is_new_contract = matches!(self.state, State::Acquiring { .. } | State::Buying { .. });
        // Without terms, the data may only be out of reach, so don't give up data that the replica depends on.
        let may_give_up = terms.is_some() || !self.has_data_to_find();
        is_missing && is_new_contract && self.can_start_empty() && may_give_up
    }
}

impl Replicas {
    pub(crate) fn is_cut_off(&self) -> bool {
        self.iter().any(Replica::is_cut_off)
    }
}

impl ReplicaSet {
    /// Notes where the data of a replica will be, now that it has a new place. `terms` are those of another node.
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
        replica.longest_grace = None;

        let returns_to_data = replica.own_data().is_some() || (replica.needed_data().is_some() && has_results(replica));
        if returns_to_data && let Some(data) = &mut replica.data {
            data.is_gone = false;
            data.node = node;
            // The data is within reach again, but the replica counts as preempted until it runs.
            if data.is_preempted {
                data.is_preempted = false;
                replica.course.is_preempted = true;
            }
        } else if let Some(place) = place {
            // A search only finds offers with the runtimes that the workload needs. A contract that the user has named
            // proves no such thing.
            let is_in_engine = self.contract.is_none() && replica.workload.needs_compose();
            replica.data = Some(ReplicaData { is_in_engine, ..ReplicaData::new(place, node, Span::ZERO) });
        }

        if let Some(cluster) = replica.found_cluster()
            && let Some(data) = &mut replica.data
        {
            data.cluster = Some(cluster);
        }
        replica.note_terms(cx, terms);
    }

    /// Makes a replica whose contract has lapsed try the same provider first. The provider may have the files of the
    /// replica's containers, or volumes of which this node has not heard yet.
    pub(in crate::replica) fn note_lapse(&mut self, index: usize) {
        let may_fail_over = self.replicas.away(&self.intent, index) == Span::ZERO;
        let replica = &mut self.replicas[index];
        let keeps_files = replica.policy.data.keeps_files();
        let is_worth_returning = replica.has_volumes() || (keeps_files && !may_fail_over);

        let was_deployed =
            matches!(replica.state, State::Deployed { .. } | State::Restarting { .. } | State::Reclaiming { .. });
        let may_have_run = was_deployed && self.was_placed && !replica.awaits_others;

        if is_worth_returning
            && may_have_run
            && replica.silence.is_none()
            && let Some(data) = &mut replica.data
            && data.kept_for > Span::ZERO
        {
            data.is_written = true;
            replica.result_retries = RESULT_RETRIES;
        }
    }

    /// Leaves a replica without a place, and without further searches, until its owner decides what to do.
    fn rest(&mut self, cx: &mut Context<'_>, index: usize) {
        cx.cancel_timer(TimerKind::Replica(index));
        self.replicas[index].state = State::Waiting { until: Time::MAX };
        cx.mark_changed();
    }

    /// Plans another search for data that the latest search has missed.
    fn search_later(&mut self, cx: &mut Context<'_>, index: usize) {
        let searches = self.replicas[index].searches;
        self.replicas[index].searches = searches.saturating_add(1);
        self.wait(cx, index, search_pause(searches));
    }
}

impl Placer {
    /// Leaves a place that was bought for a replica's data, if its `terms` don't confirm that the data is there.
    /// Returns whether the replica has left.
    pub(in crate::replica) fn left_without_data(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        terms: Option<DataTerms>,
    ) -> bool {
        let Some(&data) = set[index].needed_data() else { return false };
        if terms.is_some_and(|terms| terms.is_there) {
            return false;
        }

        set.release(cx, index);
        // The data is gone if the provider has stated terms without it, or had never promised to keep it.
        if terms.is_some() || data.kept_for == Span::ZERO {
            self.lose_data(cx, set, index);
            return true;
        }

        // The data may still exist: a provider that has stopped keeping data doesn't say what it has.
        let why =
            format!("waiting for its data on node {}: the node could not be reached. {EMPTY_START}", data.node.short());
        set.reasons.explain(set.about(index, &why));
        let trouble = Trouble::Data("is waiting for its data: the provider could not be reached".to_owned());
        self.note_trouble(set, cx.now, index, trouble);
        set.search_later(cx, index);
        true
    }

    /// Handles the news that a provider no longer has the data of a replica.
    pub(in crate::replica) fn lose_data(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        let replica = &mut set.replicas[index];
        let Some(data) = &mut replica.data else { return };
        data.is_gone = true;
        let ReplicaData { node, place, .. } = *data;

        if replica.can_start_empty() {
            set.forget_data(cx, index);
            // A slot needn't search again, because other slots repeat its tasks.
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

        // Only the owner may decide to start with empty volumes.
        self.note_trouble(set, cx.now, index, Trouble::Data(format!("{DATA_GONE}. {EMPTY_START}")));
        let why = format!("node {node} no longer has the workload's data. {EMPTY_START}");
        set.reasons.explain(set.about(index, &why));

        // The provider may yet be restored with its data, so keep searching if there is a place to search for.
        if place == UNKNOWN_PLACE {
            set.rest(cx, index);
        } else {
            set.search_later(cx, index);
        }
        cx.mark_changed();
    }

    /// Handles a refusal from the provider that has a replica's data, usually by making the replica wait for
    /// that provider.
    ///
    /// Returns `false` if the replica needs no data, or has just given it up. The caller then handles the refusal.
    pub(in crate::replica) fn refused_at_data(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        refusal: &Refusal,
    ) -> bool {
        let Some(&data) = set[index].needed_data() else { return false };
        let is_behind_collector = set.replicas.is_behind_collector(index);
        let replica = &mut set.replicas[index];
        replica.note_providers_refusal(refusal);
        let has_own_data = replica.has_data_to_find();

        // A replica that can do without its data only asks for it a limited number of times.
        if !replica.is_tied() && !replica.policy.runs_once() {
            if is_behind_collector {
                // The provider is busy with the results of another slot, so this refusal doesn't count.
                replica.result_retries = RESULT_RETRIES;
            } else if replica.result_retries == 0 && !set.insists_on_results(index, cx.now, refusal) {
                set.leave_data(cx, index);
                return false;
            }
            let replica = &mut set.replicas[index];
            replica.result_retries = replica.result_retries.saturating_sub(1);
            replica.only_collect();
        }

        if let Some(request) = set[index].request() {
            cx.requests.close(request);
            set[index].state = State::Empty;
        }

        // A provider that was switched off still has the data after the promised time. That is worth waiting for,
        // unless the data is only a result. An overdue result isn't worth holding up the later runs of a schedule.
        let has_result_expired = set[index].policy.runs_once()
            && !has_own_data
            && data.until.is_some_and(|until| until <= cx.now)
            && (!data.becomes_overdue || set.intent.run.is_some());
        let is_gone_locally = matches!(data.place, DataPlace::Local(_)) && refusal.code() == Code::NotFound;
        if has_result_expired || is_gone_locally {
            self.lose_data(cx, set, index);
            return true;
        }

        let DataWait { trouble, why } = DataWait::new(&set.intent, &set[index], &data, refusal, cx.now);
        self.note_trouble(set, cx.now, index, Trouble::Data(trouble));
        set.reasons.explain(Why { text: set.about(index, &why), obstacle: Some(Obstacle::Refused(refusal.code())) });

        let replica = &mut set.replicas[index];
        replica.losses = replica.losses.saturating_add(1);
        let delay = replica.backoff(cx.config, replica.losses);
        let requested_delay = refusal.retry_after.unwrap_or(Span::ZERO).min(cx.config.longest_retry);
        set.wait(cx, index, delay.max(requested_delay));
        cx.mark_changed();
        true
    }

    /// Deletes data at its owner's command. A provider deletes the data as soon as it responds.
    ///
    /// If the intent has ended, this concerns all its data. Otherwise it concerns the data from which replicas are cut
    /// off, and these replicas start empty.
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
            let was_silent = replica.silence.take().is_some();

            // If the provider responds and only lacks a volume, the replica can start again under the same contract.
            if !was_silent && replica.lacks_data() {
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

/// The explanations of a replica's wait for the provider that has its data, including what its owner can do.
struct DataWait {
    /// The replica's problem. It continues a sentence that begins with the replica's name.
    trouble: String,
    /// The reason for the intent's phase.
    why: String,
}

impl DataWait {
    fn new(intent: &Intent, replica: &Replica, data: &ReplicaData, refusal: &Refusal, now: Time) -> Self {
        let has_own_data = replica.has_data_to_find();
        let needs_its_files = replica.policy.data.keeps_files() && !replica.policy.runs_once();
        let awaited = if has_own_data || needs_its_files || !has_results(replica) { "data" } else { "result" };

        // The refusal's own text says what the replica is waiting for, if there is an outlook or an eviction.
        let text = refusal.text();
        let is_explained = replica.course.outlook.is_some() || refusal.code() == Code::Evicted;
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

        let retention = retention_clause(data, now);
        let mut trouble = format!("is waiting for the provider that has its {awaited}: {cause}");
        let mut why = format!("waiting for its {awaited} on node {}{retention}: {obstacle}", data.node.short());
        if data.is_overdue(now) {
            trouble += ". The data's retention period has ended, so the provider may delete it";
        }

        let is_closed = matches!(replica.course.outlook, Some((_, Outlook::Closed { .. })));
        if has_own_data && is_explained && (is_closed || !data.is_claimed) {
            why += &format!(". To run it elsewhere, use `tombolo move {} --to DOMAIN`", intent.full_name());
        } else if has_own_data && data.is_claimed && refusal.code() != Code::NotShared {
            let remedy = format!(
                ". The workload starts as soon as there is room. To start it sooner, submit it with fewer resources, undo a `volume \
                 resize`, or run `tombolo move {} --to DOMAIN`",
                intent.full_name()
            );
            trouble += &remedy;
            why += &remedy;
        }

        if replica.waits_for_files() {
            // Don't suggest --delete-data, which would also delete the volumes of other services that wait for this
            // provider.
            let key = replica.ephemeral_key();
            let remedy =
                format!(". To start the workload elsewhere without its files, submit it with {key} and --replace");
            trouble += &remedy;
            why += &remedy;
        }

        if has_own_data && !is_explained {
            let remedy = format!("{EMPTY_START}, which deletes the data");
            why = format!("{why}. {remedy}");
            if replica.has_only_image_volumes() {
                trouble = format!("{trouble}. The data is in a volume that the workload's image declares. {remedy}");
            }
        }
        Self { trouble, why }
    }
}

/// Returns a clause to follow the provider's name, which says how long it keeps the data. The clause may be empty.
fn retention_clause(data: &ReplicaData, now: Time) -> String {
    if data.is_overdue(now) {
        return ", which may now delete it because the retention period has ended".to_owned();
    }
    match data.promised_until().map(|until| now.until(until)) {
        Some(left) if left > Span::ZERO => {
            format!(", which keeps it for {} unless the node's administrator deletes it", left.rounded())
        }
        Some(_) | None => String::new(),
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
