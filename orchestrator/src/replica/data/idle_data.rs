//! Data that no replica uses, because its replica has ended, or was removed or deleted. The intent keeps the key that
//! leads to the data for as long as the data may exist.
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
    /// Turns the data of a replica that is stopping into idle data, of which `keep` should stay.
    pub(crate) fn set_aside(&mut self, cx: &mut Context<'_>, index: usize, keep: Keep) {
        let replica = &self.replicas[index];
        let data = if let Some(data) = replica.data_to_leave() {
            *data
        } else if let Some(results) = replica.uncollected_results()
            && keep != Keep::Data
        {
            *results
        } else if let Some(results) = replica.left_results()
            && self.is_deleting()
            && results.becomes_overdue
        {
            // A silent provider keeps the results until it learns of the deletion.
            *results
        } else {
            // Either there is no data, or this is the slot of a stopped job, which holds on to its results for a retry.
            return;
        };

        let silent_place = self.old_copies.silent(index).map(|copy| copy.on);
        let stopping_place = self
            .releases
            .iter()
            .filter(|release| release.replica == index && release.stopping)
            .find_map(|release| release.on);
        let notice = match (replica.on(), silent_place.or(stopping_place)) {
            (Some(on), _) => Notice::Stopping(on, keep),
            // The replica has already left this place, by a stop that has kept everything.
            (None, Some(earlier)) => Notice::Stopping(earlier, Keep::All),
            (None, None) => Notice::Due,
        };

        let replica = &mut self.replicas[index];
        replica.data = None;
        replica.is_changing = false;
        // There is nothing to remember if the provider removes the data with the contract.
        if data.kept_for > Span::ZERO {
            let until = data.until.unwrap_or(cx.now + data.kept_for);
            self.custody.add(IdleData {
                component: replica.component.clone(),
                number: replica.number,
                name: replica.workload.name.clone(),
                service: service_of(replica),
                data: ReplicaData { is_written: true, until: Some(until), ..data },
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
        // The provider hasn't reported any volumes yet, but may have created them. Assume that it has, but let the
        // replica start empty if they turn out not to exist.
        if self.may_have_volumes(index) && self[index].on().is_some() && self[index].own_data().is_none() {
            self[index].note_written(cx, Volumes::Likely);
            if let Some(data) = &mut self[index].data {
                data.may_be_absent = true;
            }
        }
        self.await_last_lines(index);
        self.stop_for_good(cx, index, Stop::Pause);
    }

    /// Hands idle volumes over to `heir`, a new intent whose replicas would use them. Exited containers are replaced,
    /// except those of compose services, which `docker compose up` would start again.
    pub(crate) fn bequeath(&mut self, cx: &mut Context<'_>, heir: &mut Self) {
        for index in 0..heir.replicas.len() {
            let replica = &heir.replicas[index];
            let is_moved = self.intent.place.moves(&heir.intent.place, !replica.workload.resources.gpu.is_zero());
            if is_moved || replica.data.is_some() || replica.is_service() || replica.is_slot() {
                continue;
            }

            let latest = self.custody.idle().iter().rposition(|idle| {
                // A schedule outlasts the time for which its volumes were promised. A later run starts without them.
                let has_expired = heir.intent.run.is_some() && idle.is_late && !idle.becomes_overdue();
                let is_replaced = idle.is_of_containers() && !replica.policy.data.resumes;
                idle.suits(replica) && !has_expired && !is_replaced
            });
            let Some(at) = latest else { continue };

            let place = self.custody.idle()[at].data.place;
            heir.inventory.put(place, self.inventory.at(place).clone());
            heir.custody.add(self.custody.take_idle(cx, at));
            for kind in [DataKind::Volumes, DataKind::Files] {
                heir.custody.claim(cx, kind, index, &mut heir.replicas, &mut heir.releases);
            }
            heir.replicas[index].renews_images = true;
        }

        // A job's results look the same, but stay until the job is deleted.
        if self.intent.job().is_none() {
            let keep = self.keep(usize::MAX, Stop::Removal);
            self.custody.lower(keep, IdleData::is_of_containers);
            cx.mark_changed();
        }
    }

    /// Lets no more of the intent's idle data stay than would stay of a replica that stops for this reason.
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
                && !idle.is_stale
                && !self.replicas.iter().any(|replica| idle.awaits(replica))
        });
    }
}

impl Placer {
    /// Starts an ended or deleted intent again, with the data that its providers keep.
    ///
    /// # Errors
    /// If the intent has no such data, is still live, or is still being stopped.
    pub(crate) fn return_to_data(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        phase: Phase,
    ) -> Result<(), Refusal> {
        if set.is_live() && !phase.has_ended() {
            let text = format!(
                "workload '{}' hasn't ended, so there is nothing to restore: run `tombolo intents show` to see its \
                 status",
                set.intent.name
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        if set.custody.kept_data().is_empty() {
            let text = format!("no provider has data for workload '{}': submit the workload again", set.intent.name);
            return Err(Refusal::new(Code::Closed, text));
        }
        if set.is_releasing() {
            let text = format!("workload '{}' is still being stopped", set.intent.name);
            return Err(Refusal::new(Code::Unavailable, text).retry_after(Span::secs(1)));
        }

        // Replicas that have succeeded usually stay finished, but not if nothing would run otherwise.
        let repeats_all = set.intent.job().is_none() && set.replicas.iter().all(Replica::has_succeeded);
        set.target = TargetState::Live;
        set.reasons.clear();
        set.reasons.clear_restart();

        for index in 0..set.replicas.len() {
            let replica = &mut set.replicas[index];
            replica.losses = 0;
            replica.data = None;
            // A compose service with volumes runs again even if it has succeeded, or its volumes would expire.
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
