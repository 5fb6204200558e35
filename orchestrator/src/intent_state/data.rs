//! The data of replicas: persistent volumes, accounts at services, and results of jobs. Their provider keeps it for a while after
//! the contract, and a replica with data starts again only there.
//!
//! ```text
//!  running ── its place ends ──► waits for its data ──┬─ the provider is back ──► running, with the data
//!     │                                  │            └─ the data is gone ──► waits for its owner
//!     │                                  └─ the owner gives the data up ──► running elsewhere, empty
//!     └─ deleted ──► the data stays ──┬─ restored ──► running, with the data
//!                                     ├─ its owner deletes it ──► an order only to delete it
//!                                     └─ its time is over ──► forgotten
//! ```

use kernel::{
    FlavourId, Key, NodeId, RequestId, Span, Time,
    planted::{self, Bug},
};
use manager_messages::{DataPlace, DataTerms, Keep, RemoteData, ToVfabric};
use rear_proto::{
    Code, Refusal,
    local::Placement,
    story::StepNode,
    workload::{Cause, Reason, Restart, Status},
};

use super::{
    IntentState, PendingRelease, TargetState, Why,
    backoff::backoff,
    replica::{Replica, ReplicaData, State},
    silence::is_job,
    standing::Trouble,
};
use crate::{
    context::{Context, TimerKind},
    messages::Effect,
    view::{KeptData, Obstacle},
};

/// Pause between two searches for data that was not where it should be.
const SEARCH_PAUSE: Span = Span::secs(600);
/// Number of further searches for the result of a job: their pauses take a minute, in which a woken machine finds its network.
pub(super) const RESULT_RETRIES: u8 = 8;
/// The same for a slot whose provider has ended the contract: the later ones ask for less.
pub(super) const SLOT_RETRIES: u8 = 3;
/// Tells how to give up the data of a replica that waits.
const EMPTY_START: &str = "To start empty, submit it again with --delete-data";

impl Replica {
    /// Returns the data that the replica must find again before it runs.
    pub(crate) fn needed_data(&self) -> Option<&ReplicaData> {
        self.data.as_ref().filter(|data| data.is_written && self.holds_data(data) && !planted::is(Bug::MoveData))
    }

    /// Returns whether it has no place until the provider responds that has its data.
    pub(crate) fn awaits_data(&self) -> bool {
        self.needed_data().is_some() && self.on().is_none() && self.exit.is_none()
    }

    /// Returns whether its provider has data of it, apart from a result.
    pub(super) fn has_data_to_find(&self) -> bool {
        self.needed_data().is_some_and(|data| self.has_own_data(data))
    }

    /// Returns whether its provider may have a result that it can't get again.
    pub(super) fn awaits_result(&self) -> bool {
        self.runs_once() && self.exit.is_none() && self.needed_data().is_some()
    }

    /// Returns whether it would lose something in another place: data, or the result of a job that has ended meanwhile.
    fn holds_data(&self, data: &ReplicaData) -> bool {
        // Only a slot with a worker has a volume.
        let has_results = if self.slot.is_some() {
            self.workload.image.keeps_data()
        } else {
            self.runs_once() || is_job(&self.workload)
        };
        self.has_own_data(data) || data.kept_for > Span::ZERO && has_results
    }

    /// Returns whether it has volumes, or an account of its own. The seller of a shared account keeps none.
    fn has_own_data(&self, data: &ReplicaData) -> bool {
        self.slot.is_none() && self.workload.image.keeps_data() || self.is_service() && data.kept_for > Span::ZERO
    }

    /// Returns the data that stays after a deletion.
    fn kept_data(&self) -> Option<&ReplicaData> {
        self.needed_data().filter(|data| self.has_own_data(data) && data.kept_for > Span::ZERO && !data.is_gone)
    }

    /// Returns whether it may run only once, so that its result is all that it can still get.
    fn runs_once(&self) -> bool {
        self.workload.restart == Restart::Never && self.slot.is_none()
    }
}

impl IntentState {
    /// Notes where the data of a replica will be. `terms` are those of another node.
    pub(super) fn note_place(
        &mut self,
        context: &Context<'_>,
        index: usize,
        node: NodeId,
        place: Option<DataPlace>,
        terms: Option<DataTerms>,
    ) {
        let replica = &mut self.replicas[index];
        let Some(place) = place.filter(|_| replica.needed_data().is_none()) else { return };
        let kept_for = match place {
            DataPlace::Local(_) => context.config.keep_data,
            DataPlace::Remote(_) => terms.map_or(Span::ZERO, |terms| terms.kept_for),
        };
        replica.data = Some(ReplicaData::new(place, node, kept_for));
    }

    /// Notes the data of replicas that an earlier version has placed, which stored nothing about it.
    pub(super) fn note_earlier_data(&mut self, context: &Context<'_>) {
        if self.intent.within.is_some() || self.contract.is_some() || !self.was_placed {
            return;
        }
        for (index, replica) in self.replicas.iter_mut().enumerate() {
            let Some(on) = replica
                .on()
                .filter(|_| replica.data.is_none() && replica.slot.is_none() && replica.workload.image.keeps_data())
            else {
                continue;
            };
            let data = match on {
                Placement::Local(allocation) => {
                    ReplicaData::new(DataPlace::Local(allocation), context.me, context.config.keep_data)
                }
                // It ends with its contract, so no order will name it.
                Placement::Remote(_) => {
                    let mut steps = self.steps.recorded_steps().iter().rev();
                    let provider = steps.find_map(|step| match step.node {
                        StepNode::Node(node) if usize::from(step.replica) == index && node != context.me => Some(node),
                        StepNode::Node(_) | StepNode::Behind(_) => None,
                    });
                    let nowhere = RemoteData { origin: FlavourId([0; 16]), channel: Key([0; 16]) };
                    ReplicaData::new(DataPlace::Remote(nowhere), provider.unwrap_or(context.me), Span::ZERO)
                }
            };
            replica.data = Some(ReplicaData { is_written: true, ..data });
            self.is_dirty = true;
        }
    }

    /// Leaves a place that was bought for the data of a replica and does not have it; returns whether that is so. A job may begin
    /// again there.
    pub(super) fn left_without_data(
        &mut self,
        context: &mut Context<'_>,
        index: usize,
        terms: Option<DataTerms>,
    ) -> bool {
        let replica = &mut self.replicas[index];
        let Some(data) = replica.needed_data().copied().filter(|_| !terms.is_some_and(|terms| terms.is_there)) else {
            return false;
        };
        if !replica.has_own_data(&data) && !replica.runs_once() {
            replica.data = None;
            self.free_slot(context, index);
            return false;
        }
        self.release(context, index);
        if terms.is_some() {
            self.lose_data(context, index);
        } else {
            // A relay of an earlier version doesn't pass on the key to the data.
            let why = format!("waits for its data on node {}: no path led to it. {EMPTY_START}", data.node);
            self.reason = Some(self.about(index, &why).into());
            self.note_trouble(context.now, index, Trouble::Data("waits for its data: no path led to it".to_owned()));
            self.wait(context, index, SEARCH_PAUSE);
        }
        true
    }

    /// Notes that a replica has run, and may have written data.
    pub(super) fn note_written(&mut self, index: usize) {
        let replica = &self.replicas[index];
        if !replica.data.is_some_and(|data| replica.holds_data(&data)) {
            return;
        }
        if let Some(data) =
            self.replicas[index].data.as_mut().filter(|data| !data.is_written || data.until.is_some() || data.is_gone)
        {
            (data.is_written, data.until, data.is_gone) = (true, None, false);
            self.is_dirty = true;
        }
    }

    /// Notes that a replica has lost its place: from now on, its provider keeps the data for a limited time.
    pub(super) fn note_custody(&mut self, now: Time, index: usize) {
        if let Some(data) = self.replicas[index].data.as_mut().filter(|data| data.is_written && data.until.is_none()) {
            data.until = Some(now + data.kept_for);
            self.is_dirty = true;
        }
    }

    /// Handles the news that a provider no longer has the data of a replica.
    pub(super) fn lose_data(&mut self, context: &mut Context<'_>, index: usize) {
        let replica = &mut self.replicas[index];
        let Some(data) = &mut replica.data else { return };
        data.is_gone = true;
        let (node, data) = (data.node, *data);
        if self.target != TargetState::Live {
            return self.forget_data(context, index);
        }
        if self.replicas[index].slot.is_some() {
            // Other slots run its tasks again.
            return self.forget_data(context, index);
        }
        if self.replicas[index].runs_once() {
            let text = format!("node {node} no longer has its result, and 'restart: never' allows no second run");
            let reason = Reason::new(Cause::Lost, text);
            return self.finish(context, index, Status::Failed { reason }, Vec::new());
        }
        let gone = format!("can't start, because its provider no longer has its data. {EMPTY_START}");
        self.note_trouble(context.now, index, Trouble::Data(gone));
        let why = format!("node {node} no longer has its data. {EMPTY_START}");
        self.reason = Some(self.about(index, &why).into());
        if data.kept_for == Span::ZERO {
            self.rest(context, index)
        } else {
            self.wait(context, index, SEARCH_PAUSE)
        }
        (self.is_dirty, self.changed) = (true, true);
    }

    /// Handles a refusal for a replica that needs its data: the replica waits for it.
    pub(super) fn refused_at_data(&mut self, context: &mut Context<'_>, index: usize, refusal: &Refusal) -> bool {
        let Some(&data) = self.replicas[index].needed_data() else { return false };
        let ReplicaData { place, node, until, .. } = data;
        let replica = &mut self.replicas[index];
        let has_own_data = replica.has_own_data(&data);
        if !has_own_data && !replica.runs_once() {
            let Some(left) = replica.result_retries.checked_sub(1) else {
                replica.data = None;
                return false;
            };
            replica.result_retries = left;
            self.only_collect(index);
        }
        if let Some(request) = self.replicas[index].request() {
            context.requests.close(request);
            self.replicas[index].state = State::Empty;
        }
        // A provider that was off still has the data after its time, which is worth the wait. A result alone is not.
        let is_over =
            self.replicas[index].runs_once() && !has_own_data && until.is_some_and(|until| until <= context.now);
        if is_over || matches!(place, DataPlace::Local(_)) && refusal.code() == Code::NotFound {
            self.lose_data(context, index);
            return true;
        }
        let left = until.map(|until| context.now.until(until)).filter(|left| *left > Span::ZERO);
        let left = left.map_or_else(String::new, |left| format!(", which keeps it for {}", left.rounded()));
        let obstacle = match refusal.code() {
            Code::Timeout => "the node does not respond".to_owned(),
            _ => refusal.to_string(),
        };
        let awaited = if has_own_data { "data" } else { "result" };
        let waits = format!("waits for the provider that has its {awaited}: {}", refusal.code().sentence());
        self.note_trouble(context.now, index, Trouble::Data(waits));
        let why = if has_own_data {
            format!("waits for its data on node {node}{left}: {obstacle}. {EMPTY_START}")
        } else {
            format!("waits for its result on node {node}{left}: {obstacle}")
        };
        self.reason = Some(Why { text: self.about(index, &why), obstacle: Some(Obstacle::Refused(refusal.code())) });
        let losses = &mut self.replicas[index].losses;
        *losses = losses.saturating_add(1);
        let delay = backoff(context.config, *losses, self.replicas[index].origin.0[0]);
        let requested = refusal.retry_after.unwrap_or(Span::ZERO).min(context.config.longest_retry);
        self.wait(context, index, delay.max(requested));
        (self.is_dirty, self.changed) = (true, true);
        true
    }

    /// Leaves a replica without a place until its owner decides.
    fn rest(&mut self, context: &mut Context<'_>, index: usize) {
        context.timers.cancel(&self.timer(TimerKind::Replica(index)));
        self.replicas[index].state = State::Waiting { until: Time::MAX };
        (self.is_dirty, self.changed) = (true, true);
    }

    // -- after a deletion -------------------------------------------------------------------------------

    /// Returns whether a deleted intent still has data at providers.
    pub(super) fn has_kept_data(&self) -> bool {
        self.is_deleting() && self.has_data_elsewhere()
    }

    /// Returns whether a deleted or failed intent has data at providers.
    pub(crate) fn has_data_elsewhere(&self) -> bool {
        self.target != TargetState::Live && self.replicas.iter().any(|it| it.kept_data().is_some())
    }

    /// Returns the data that stays at providers, with the names of its replicas.
    pub(crate) fn kept_data(&self) -> Vec<KeptData> {
        let kept = |replica: &Replica| {
            let data = replica.kept_data()?;
            let workload = replica.workload.name.clone();
            Some(KeptData { workload, node: data.node, until: data.until? })
        };
        let ended = self.replicas.iter().filter(|_| self.target != TargetState::Live && !self.deletes_data);
        ended.filter_map(kept).collect()
    }

    /// Forgets the data of a deleted intent whose time is over.
    pub(crate) fn data_expired(&mut self, context: &mut Context<'_>) {
        for index in 0..self.replicas.len() {
            let data = self.replicas[index].data.filter(|data| data.until.is_some_and(|until| until <= context.now));
            if data.is_some() && self.target != TargetState::Live {
                self.forget_data(context, index);
            }
        }
        self.plan_data_end(context);
    }

    /// Sets the timer for the end of the kept data.
    pub(super) fn plan_data_end(&mut self, context: &mut Context<'_>) {
        let ends = self.replicas.iter().filter_map(|replica| replica.kept_data()?.until);
        let end = ends.min().filter(|_| self.target != TargetState::Live);
        match end {
            Some(end) => context.timers.set(self.timer(TimerKind::EndOfData), end),
            None => context.timers.cancel(&self.timer(TimerKind::EndOfData)),
        }
    }

    fn forget_data(&mut self, context: &mut Context<'_>, index: usize) {
        context.timers.cancel(&self.timer(TimerKind::Replica(index)));
        self.replicas[index].data = None;
        if matches!(self.replicas[index].state, State::Waiting { .. }) {
            self.replicas[index].state = State::Empty;
        }
        (self.is_dirty, self.changed) = (true, true);
    }

    /// Gives up the data of replicas that don't run, or whose provider is silent, at the owner's command. Those of a live intent
    /// start empty; the provider removes the data of a deleted one as soon as it responds.
    ///
    /// # Errors
    /// If there is no such data.
    pub(crate) fn delete_data(&mut self, context: &mut Context<'_>) -> Result<(), Refusal> {
        let has_data = |replica: &Replica| replica.needed_data().is_some_and(|data| replica.has_own_data(data));
        let is_idle = |replica: &Replica| has_data(replica) && (replica.on().is_none() || replica.silence.is_some());
        let idle: Vec<_> = (0..self.replicas.len()).filter(|index| is_idle(&self.replicas[*index])).collect();
        if idle.is_empty() {
            let text = format!("intent '{}' has no data that waits at a provider", self.intent.name);
            return Err(Refusal::new(Code::NotFound, text));
        }
        self.deletes_data = self.target != TargetState::Live;
        for index in idle {
            self.stop_and_release(context, index);
            if self.target == TargetState::Live {
                let replica = &mut self.replicas[index];
                (replica.data, replica.silence, replica.losses) = (None, None, 0);
                self.start_attempt(context, index);
            } else {
                self.order_deletion(context, index);
            }
        }
        (self.is_dirty, self.changed) = (true, true);
        Ok(())
    }

    /// Orders a contract to delete the data of a replica, unless its provider keeps none.
    pub(super) fn order_deletion(&mut self, context: &mut Context<'_>, index: usize) {
        if self.replicas[index].kept_data().is_some() {
            self.start_attempt(context, index);
        } else {
            self.forget_data(context, index);
        }
    }

    /// Deletes the data of a replica that was placed only for that.
    pub(super) fn delete_at(&mut self, context: &mut Context<'_>, index: usize, request: RequestId, on: Placement) {
        let replica = &mut self.replicas[index];
        let (workload, origin) = (replica.workload.name.clone(), replica.origin);
        replica.state = State::Empty;
        context.emit(Effect::Vfabric(ToVfabric::Undeploy { request, on, workload, keep: Keep::Nothing }));
        self.releases.push(PendingRelease {
            request,
            replica: index,
            origin,
            on: Some(on),
            stopping: true,
            is_confirmed: false,
        });
        (self.is_dirty, self.changed) = (true, true);
    }

    /// Handles the end of a release after the deletion of the intent. Data that its owner has deleted is gone only if the provider
    /// has confirmed that.
    pub(super) fn data_released(&mut self, context: &mut Context<'_>, index: usize, is_confirmed: bool) {
        if self.target == TargetState::Live || self.replicas.get(index).is_none_or(|replica| replica.data.is_none()) {
            return;
        }
        if self.keep(index) == Keep::Nothing && is_confirmed {
            self.forget_data(context, index);
        } else {
            self.note_custody(context.now, index);
            if self.deletes_data {
                self.order_deletion(context, index);
            }
        }
        self.plan_data_end(context);
    }

    /// Starts a deleted or failed intent again, with the data that its providers keep.
    ///
    /// # Errors
    /// If it has no such data, or is live.
    pub(crate) fn restore_deleted(&mut self, context: &mut Context<'_>) -> Result<(), Refusal> {
        let refusal = |text| Err(Refusal::new(Code::Closed, text));
        if self.target == TargetState::Live {
            return refusal(format!("intent '{}' is live", self.intent.name));
        }
        if self.kept_data().is_empty() || self.deletes_data {
            return refusal(format!("no provider keeps data of intent '{}': submit it again", self.intent.name));
        }
        if !self.releases.is_empty() {
            let text = format!("intent '{}' is still being stopped", self.intent.name);
            return Err(Refusal::new(Code::Unavailable, text).retry_after(Span::secs(1)));
        }
        self.drop_exits(context);
        (self.target, self.reason, self.restart_reason) = (TargetState::Live, None, None);
        context.timers.cancel(&self.timer(TimerKind::EndOfData));
        for index in 0..self.replicas.len() {
            let replica = &mut self.replicas[index];
            replica.losses = 0;
            if !replica.data.is_some_and(|data| replica.has_own_data(&data)) {
                replica.data = None;
            }
            if replica.exit.is_none() && replica.slot.is_none() {
                self.start_attempt(context, index);
            }
        }
        (self.is_dirty, self.changed) = (true, true);
        Ok(())
    }

    /// Returns the parts of a replica that stay when it is stopped.
    pub(super) fn keep(&self, index: usize) -> Keep {
        let replica = &self.replicas[index];
        let has_succeeded = replica.exit.as_ref().is_some_and(|exit| exit.status == Status::Succeeded);
        let is_done = replica.slot.is_some() && (self.target != TargetState::Live || replica.needed_data().is_none());
        // A cluster decides about the data of its pods.
        if self.deletes_data || has_succeeded || is_done || self.intent.within.is_some() {
            Keep::Nothing
        } else {
            Keep::Data
        }
    }

    /// Returns whether a replica still looks for a place: to run, or to delete its data.
    pub(super) fn seeks_place(&self, index: usize) -> bool {
        self.target == TargetState::Live || self.deletes_data && self.replicas[index].kept_data().is_some()
    }
}
