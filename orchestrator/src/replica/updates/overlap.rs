//! Lets a changed or removed replica serve until it is no longer needed. If there is no capacity for both copies, the old one
//! stops first, provided that this makes enough room.
//! One with persistent volumes changes [in its place](super::in_place).

use kernel::{RequestId, Span};
use manager_messages::{ToRear, ToVfabric};
use rear_proto::{local::Placement, workload::Status};

use crate::{
    context::{Context, TimerKind},
    messages::Effect,
    replica::{data::keep::Stop, old_copies::OldCopy, placer::Placer, set::ReplicaSet, state::State},
};

/// Time between the last new connection to a removed replica and its stop. A server that stops closes the connections whose
/// requests are still on their way, which takes a round trip.
const DRAIN_GRACE: Span = Span::secs(2);

/// Refusals for lack of capacity after which an old replica makes room for its replacement.
const REFUSALS: u32 = 3;

impl ReplicaSet {
    /// Lets the removed replicas that have ports run for a moment, without new connections.
    pub(crate) fn drain(&mut self, cx: &mut Context<'_>, is_removed: impl Fn(usize) -> bool) {
        for index in (0..self.replicas.len()).filter(|index| is_removed(*index)) {
            if !self.replicas[index].workload.ports.is_empty() {
                self.replace_by(cx, index, usize::MAX);
                cx.set_timer(TimerKind::Drained, cx.now + DRAIN_GRACE);
            }
        }
    }

    /// Stops the old replicas that nothing replaces.
    pub(crate) fn stop_removed(&mut self, cx: &mut Context<'_>) {
        cx.cancel_timer(TimerKind::Drained);
        self.stop_old_copies(cx, |copy| copy.by == usize::MAX);
    }

    /// Lets a running replica serve until the one with the index `by` runs. If it is a replacement that doesn't run yet,
    /// the replica before it goes on instead.
    pub(crate) fn replace_by(&mut self, cx: &mut Context<'_>, index: usize, by: usize) {
        if self.replicas[index].container_files().is_some() {
            self.set_aside(cx, index, self.keep(index, Stop::Removal));
        }
        let replica = &mut self.replicas[index];
        if let State::Deployed { request, place, run } = &replica.state
            && run.status == Status::Running
        {
            let services = self.intent.services();
            let ports = services.iter().flat_map(|it| {
                it.ports.iter().map(|port| ((it.name.clone(), (port.protocol, port.port)), port.target))
            });
            self.old_copies.add(OldCopy {
                request: *request,
                on: place.on,
                workload: replica.workload.name.clone(),
                origin: replica.origin,
                by,
                is_slot: false,
                has_notice: false,
                resources: replica.workload.resources,
                probe: None,
                architectures: self.intent.architectures(&replica.component).to_vec(),
                targets: ports.collect(),
                ports: self
                    .intent
                    .component(&replica.component)
                    .map(|it| it.workload.ports.clone())
                    .unwrap_or_default(),
                endpoints: run.endpoints.clone(),
                left: None,
            });
            replica.state = State::Empty;
        }
    }

    /// Handles the end of an old replica's place: its replacement is needed at once.
    pub(in crate::replica) fn old_copy_ended(&mut self, cx: &mut Context<'_>, request: RequestId) {
        let Some(OldCopy { on, origin, by, probe, .. }) = self.old_copies.take(|copy| copy.request == request) else {
            return;
        };
        probe.into_iter().for_each(|probe| cx.release(probe));
        cx.emit(Effect::Rear(ToRear::Release { request }));
        self.releases.add(request, by, origin, Some(on), false);
        if self.replicas.get(by).is_some_and(|replica| matches!(replica.state, State::Waiting { .. })) {
            self.wait(cx, by, Span::ZERO);
        }
        cx.mark_changed();
    }

    /// Returns whether a replica replaces that of an older request, which may be stopping already.
    pub(crate) fn has_replaced(&self, index: usize, older: RequestId) -> bool {
        self.old_copies.iter().any(|copy| copy.request == older && copy.by == index)
            || self.releases.iter().any(|release| release.request == older && release.replica == index)
    }

    /// Stops the old replicas that `is_over` selects.
    pub(crate) fn stop_old_copies(&mut self, cx: &mut Context<'_>, is_over: impl Fn(&OldCopy) -> bool) {
        while let Some(OldCopy { request, on, workload, origin, by, left, probe, .. }) = self.old_copies.take(&is_over)
        {
            probe.into_iter().for_each(|probe| cx.release(probe));
            // A silent provider learns of the end of its contract as soon as it responds.
            let stopping = left.is_none();
            cx.emit(if stopping {
                Effect::Vfabric(ToVfabric::Undeploy { request, on, workload, keep: self.keep(by, Stop::Removal) })
            } else if self.replicas.get(by).is_some_and(|it| matches!(it.on(), Some(Placement::Remote(_)))) {
                // Another node has responded, so the silence was not that of this node's network.
                Effect::Rear(ToRear::GiveUp { request })
            } else {
                Effect::Rear(ToRear::Release { request })
            });
            self.releases.add(request, by, origin, Some(on), stopping);
            cx.mark_changed();
        }
    }

    /// Asks whether a replica would fit in a place, once the present workload has left it.
    pub(crate) fn probe(&self, cx: &mut Context<'_>, index: usize, on: Placement) -> RequestId {
        let request = cx.open(usize::MAX, 0);
        let selector = self.intent.selector(&self[index].component, &self[index].workload);
        cx.emit(Effect::Rear(ToRear::Probe {
            request,
            on,
            selector,
            term: self.intent.term,
            ceiling: self.ceiling(index),
        }));
        request
    }

    /// Stops an old replica if its replacement fits in its place.
    pub(crate) fn probed(&mut self, cx: &mut Context<'_>, request: RequestId, fits: bool) {
        if fits {
            self.stop_old_copies(cx, |it| it.probe == Some(request));
        } else {
            self.old_copies.end_probe(cx, request);
        }
    }

    /// Returns whether the failure of a replica doesn't concern the others, which ran before the intent changed.
    pub(in crate::replica) fn is_trial(&self, index: usize) -> bool {
        let replica = &self.replicas[index];
        let may_repeat = self.is_live() && replica.policy.retries_update(false);
        may_repeat && (replica.is_trial || self.old_copies.serves_for(index))
    }

    /// Handles the failure of a replacement: the old replica goes on, and the replacement is tried again later.
    pub(in crate::replica) fn replacement_failed(&mut self, cx: &mut Context<'_>, index: usize, reason: &str) {
        let name = &self.replicas[index].workload.name;
        let why = if self.old_copies.serves_for(index) {
            format!("the new version of workload '{name}' failed, so the old one is still running: {reason}")
        } else {
            format!("workload '{name}' failed and will be retried: {reason}")
        };
        self.stop_and_release(cx, index);
        self.reasons.explain(why);
        self.replicas[index].failures.count = 0;
        self.wait(cx, index, cx.config.longest_retry);
        cx.mark_changed();
    }
}

impl Placer {
    /// Makes room for a replacement that has found no capacity several times.
    pub(in crate::replica) fn make_room(&self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        if set[index].losses.max(self.queue.refusals()) >= REFUSALS && !set[index].is_preempting() {
            let needed = set.intent.architectures(&set[index].component).to_vec();
            let may_suit =
                |old: &[String]| needed.is_empty() || old.is_empty() || old.iter().any(|it| needed.contains(it));
            let is_in_the_way =
                |it: &OldCopy| it.by == index && it.left.is_none() && !it.has_notice && may_suit(&it.architectures);
            let need = set[index].workload.resources;
            set.stop_old_copies(cx, |it| is_in_the_way(it) && it.resources.holds(&need).is_ok());
            let unasked = set.old_copies.iter().find(|copy| is_in_the_way(copy) && copy.probe.is_none());
            if let Some(&OldCopy { request, on, .. }) = unasked {
                set.old_copies.await_probe(request, set.probe(cx, index, on));
            }
        }
    }
}
