//! Data that no replica uses: that of ended, removed and deleted ones. The intent keeps its key for as long as it may exist.
//!
//! ```text
//!  a replica stops ──► idle ──┬─ a replica of the same workload and number claims it ──► in use
//!                             ├─ its owner deletes it, and the provider confirms that ──► forgotten
//!                             └─ its time is over ──► forgotten, unless it is wanted or overdue
//! ```

use kernel::Span;
use manager_messages::Keep;
use rear_proto::{Code, Refusal};

use super::keep::Stop;
use crate::{
    context::Context,
    replica::{
        custody::DataKind,
        idle::{IdleData, Notice, service_of},
        placer::Placer,
        set::{ReplicaSet, TargetState},
        state::{Replica, ReplicaData, Volumes},
    },
    view::Phase,
};

impl ReplicaSet {
    /// Takes the data from a replica that stops with `keep`, and won't use it for now.
    pub(crate) fn set_aside(&mut self, cx: &mut Context<'_>, index: usize, keep: Keep) {
        // The slot of a stopped job holds on to its results, for a retry. Results never become overdue.
        let results = self.replicas[index].uncollected_results().filter(|_| keep != Keep::Data);
        let results = results.map(|data| ReplicaData { becomes_overdue: false, ..*data });
        let Some(data) = self.replicas[index].data_to_leave().copied().or(results) else { return };
        let silent = self.old_copies.silent(index).map(|copy| copy.on);
        let stopping = self.releases.iter().filter(|it| it.replica == index && it.stopping).find_map(|it| it.on);
        let replica = &mut self.replicas[index];
        // An earlier stop has left everything.
        let earlier = silent.or(stopping).map(|on| Notice::Stopping(on, Keep::All));
        let notice = replica.on().map(|on| Notice::Stopping(on, keep)).or(earlier).unwrap_or(Notice::Due);
        replica.data = None;
        replica.is_changing = false;
        if data.kept_for > Span::ZERO {
            self.custody.add(IdleData {
                component: replica.component.clone(),
                number: replica.number,
                name: replica.workload.name.clone(),
                service: service_of(replica),
                data: ReplicaData { is_written: true, until: data.until.or(Some(cx.now + data.kept_for)), ..data },
                keep,
                notice,
                next_order: cx.now,
                failures: 0,
                is_late: false,
                is_stale: false,
            });
        }
        cx.mark_changed();
    }

    /// Stops a replica, and keeps everything that it may have written for its return.
    pub(crate) fn pause(&mut self, cx: &mut Context<'_>, index: usize) {
        if self.may_have_volumes(index) && self[index].on().is_some() && self[index].own_data().is_none() {
            self[index].note_written(cx, Volumes::Likely);
            self[index].data.iter_mut().for_each(|data| data.may_be_absent = true);
        }
        self.stop_for_good(cx, index, Stop::Pause);
    }

    /// Hands the volumes that a new intent would use over to it.
    pub(crate) fn bequeath(&mut self, cx: &mut Context<'_>, heir: &mut Self) {
        for index in 0..heir.replicas.len() {
            let replica = &heir.replicas[index];
            let is_moved = self.intent.place.moves(&heir.intent.place, !replica.workload.resources.gpu.is_zero());
            if is_moved || replica.data.is_some() || replica.is_service() || replica.is_slot() {
                continue;
            }
            // A schedule goes on after the time for which its claim was promised.
            let has_expired = |it: &IdleData| heir.intent.run.is_some() && it.is_late && !it.becomes_overdue();
            if let Some(at) = self.custody.idle().iter().rposition(|it| it.suits(replica) && !has_expired(it)) {
                let place = self.custody.idle()[at].data.place;
                heir.inventory.put(place, self.inventory.at(place).clone());
                heir.custody.add(self.custody.take_idle(cx, at));
                heir.custody.claim(cx, DataKind::Volumes, index, &mut heir.replicas, &mut heir.releases);
                heir.replicas[index].renews_images = true;
            }
        }
    }

    /// Applies the reason for a stop to all idle data.
    pub(in crate::replica) fn give_up_idle(&mut self, cx: &mut Context<'_>, stop: Stop) {
        let keep = self.keep(usize::MAX, stop);
        self.custody.lower(keep, |_| true);
        cx.mark_changed();
    }

    /// Gives up the accounts and the containers' files that no replica can return to after a change of the intent.
    pub(in crate::replica) fn give_up_unawaited(&mut self) {
        let keep = self.keep(usize::MAX, Stop::Removal);
        self.custody.lower(keep, |idle| {
            let is_stopped = self.stopped.is_some()
                && self.intent.component(&idle.component).is_some_and(|component| component.replicas == 0);
            idle.data.volumes == Volumes::None
                && !is_stopped
                && !self.replicas.iter().any(|replica| idle.awaits(replica))
        });
    }
}

impl Placer {
    /// Starts an ended or deleted intent again, with the data that its providers keep.
    ///
    /// # Errors
    /// If it has no such data, or is live.
    pub(crate) fn return_to_data(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        phase: Phase,
    ) -> Result<(), Refusal> {
        let refusal = |text| Err(Refusal::new(Code::Closed, text));
        if set.is_live() && !phase.has_ended() {
            return refusal(format!(
                "workload '{}' hasn't ended, so there is nothing to restore: run `tombolo intents show` to see its \
                 status",
                set.intent.name
            ));
        }
        if set.custody.kept_data().is_empty() {
            return refusal(format!(
                "no provider has data for workload '{}': submit the workload again",
                set.intent.name
            ));
        }
        if set.is_releasing() {
            let text = format!("workload '{}' is still being stopped", set.intent.name);
            return Err(Refusal::new(Code::Unavailable, text).retry_after(Span::secs(1)));
        }
        let repeats_all = set.intent.job().is_none() && set.replicas.iter().all(Replica::has_succeeded);
        set.target = TargetState::Live;
        set.reasons.clear();
        set.reasons.clear_restart();
        for index in 0..set.replicas.len() {
            let replica = &mut set.replicas[index];
            replica.losses = 0;
            replica.data = None;
            // The volumes of a service that has ended would expire otherwise.
            let has_volumes = replica.policy.data.resumes && set.custody.idle().iter().any(|idle| idle.suits(replica));
            if !replica.is_slot() && (repeats_all || has_volumes || !replica.has_succeeded()) {
                self.run_again(cx, set, index);
            }
        }
        cx.mark_changed();
        Ok(())
    }

    /// Places the orders for volumes and for idle data that are due.
    pub(crate) fn tend_data(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        self.visits.tend(cx, set);
        set.custody.tend(cx, &set.intent, set.is_deleting(), |place| self.visits.exclude_orders(place));
    }
}
