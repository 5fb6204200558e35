//! Data that no replica uses: that of ended, removed and deleted ones. The intent keeps its key for as long as it may exist.
//!
//! ```text
//!  a replica stops ──► idle ──┬─ a replica of the same workload and number claims it ──► in use
//!                             ├─ its owner deletes it, and the provider confirms that ──► forgotten
//!                             └─ its time is over ──► forgotten, unless it is wanted or overdue
//! ```

use kernel::{RequestId, Span, Time};
use manager_messages::Keep;
use rear_proto::{Code, Refusal, local::Placement, workload::Image};

use super::{
    IntentState, TargetState,
    data::RESULT_RETRIES,
    keep::Stop,
    replica::{Replica, ReplicaData, Volumes},
};
use crate::{context::Context, view::KeptData};

/// The data that a replica has left at its provider.
#[derive(Debug)]
pub(crate) struct IdleData {
    pub(super) component: String,
    pub(super) number: u16,
    /// The name by which the provider knows the replica.
    pub(super) name: String,
    /// The offered service, if the data is an account.
    pub(super) service: Option<String>,
    pub(super) data: ReplicaData,
    /// What should stay of it.
    pub(super) keep: Keep,
    /// How far the provider knows that.
    pub(super) notice: Notice,
    /// The earliest time of the next order for it.
    pub(super) next_order: Time,
    /// Number of orders in a row that have failed.
    pub(super) failures: u32,
    /// Whether the time that its provider has stated is over.
    pub(super) is_late: bool,
}

kernel::rebase!(IdleData: data, next_order);

/// The progress of telling a provider what should stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Notice {
    /// The replica is being stopped in this place, with this instruction.
    Stopping(Placement, Keep),
    /// The provider hasn't been told.
    Due,
    /// REAR orders a contract only to tell it.
    Ordering(RequestId),
    /// This instruction is on its way under that contract.
    Sending(RequestId, Keep),
    /// The provider knows.
    Confirmed,
}

impl IdleData {
    /// Returns whether its provider keeps it beyond the stated time.
    pub(super) fn becomes_overdue(&self) -> bool {
        self.data.becomes_overdue && (self.keep == Keep::Wanted || self.notice != Notice::Confirmed)
    }

    /// Returns whether it is only the files of containers.
    pub(super) fn is_of_containers(&self) -> bool {
        self.data.volumes == Volumes::None && self.service.is_none()
    }

    /// Returns whether its provider removes it on learning what should stay.
    pub(super) fn is_given_up(&self) -> bool {
        self.keep.deletion().is_some() || self.is_of_containers() && self.keep < Keep::Wanted
    }

    /// Returns whether its owner can count on it.
    fn is_kept(&self) -> bool {
        !self.is_given_up() && !self.data.is_gone && (!self.is_late || self.becomes_overdue())
    }

    /// Lets less of it stay.
    pub(super) fn lower(&mut self, keep: Keep) {
        if keep < self.keep {
            (self.keep, self.next_order, self.failures) = (keep, Time::default(), 0);
            if self.notice == Notice::Confirmed {
                self.notice = Notice::Due;
            }
        }
    }

    pub(super) fn is_of(&self, replica: &Replica) -> bool {
        (&self.component, self.number) == (&replica.component, replica.number)
    }

    /// Returns whether it is kept for the return of this replica.
    pub(super) fn awaits(&self, replica: &Replica) -> bool {
        self.keep == Keep::Wanted && self.suits(replica)
    }

    /// Returns whether a replica that has yet to start would use it.
    fn suits(&self, replica: &Replica) -> bool {
        let can_use = replica.has_volumes() || replica.policy.data.keeps_files() || replica.is_service();
        self.is_of(replica) && !self.is_given_up() && self.service == service_of(replica) && can_use
    }
}

impl IntentState {
    /// Takes the data from a replica that stops with `keep`, and won't use it for now.
    pub(super) fn set_aside(&mut self, now: Time, index: usize, keep: Keep) {
        let Some(&data) = self.replicas[index].data_to_leave() else { return };
        let silent = self.replaced.iter().find(|it| it.by == index && it.left.is_some()).map(|it| it.on);
        let stopping = self.releases.iter().filter(|it| it.replica == index && it.stopping).find_map(|it| it.on);
        let replica = &mut self.replicas[index];
        // An earlier stop has left everything.
        let earlier = silent.or(stopping).map(|on| Notice::Stopping(on, Keep::All));
        let notice = replica.on().map(|on| Notice::Stopping(on, keep)).or(earlier).unwrap_or(Notice::Due);
        (replica.data, replica.is_changing) = (None, false);
        self.idle.extend((data.kept_for > Span::ZERO).then(|| IdleData {
            component: replica.component.clone(),
            number: replica.number,
            name: replica.workload.name.clone(),
            service: service_of(replica),
            data: ReplicaData { is_written: true, until: data.until.or(Some(now + data.kept_for)), ..data },
            keep,
            notice,
            next_order: now,
            failures: 0,
            is_late: false,
        }));
        (self.is_dirty, self.changed) = (true, true);
    }

    /// Gives a replica that has yet to look for a place the latest volumes or account that it has left.
    pub(super) fn claim_data(&mut self, context: &mut Context<'_>, index: usize) {
        let replica = &self.replicas[index];
        let latest = self.idle.iter().rposition(|it| it.suits(replica) && !it.is_of_containers());
        let Some(at) = latest.filter(|_| replica.own_data().is_none()) else { return };
        let IdleData { name, data, .. } = self.take_idle(context, at);
        let replica = &mut self.replicas[index];
        (replica.workload.name, replica.data) = (name, Some(ReplicaData { is_claimed: true, ..data }));
        replica.result_retries = RESULT_RETRIES;
    }

    pub(super) fn take_idle(&mut self, context: &mut Context<'_>, at: usize) -> IdleData {
        (self.is_dirty, self.changed) = (true, true);
        let mut idle = self.idle.remove(at);
        idle.end_order(context);
        idle
    }

    /// Hands the volumes that a new intent would use over to it.
    pub(crate) fn bequeath(&mut self, context: &mut Context<'_>, heir: &mut Self) {
        for index in 0..heir.replicas.len() {
            let replica = &heir.replicas[index];
            let is_moved = self.intent.place.moves(&heir.intent.place, !replica.workload.resources.gpu.is_zero());
            if is_moved || replica.data.is_some() || replica.is_service() || replica.slot.is_some() {
                continue;
            }
            // A schedule goes on after the time for which its claim was promised.
            let has_expired = |it: &IdleData| heir.intent.run.is_some() && it.is_late && !it.becomes_overdue();
            if let Some(at) = self.idle.iter().rposition(|it| it.suits(replica) && !has_expired(it)) {
                heir.idle.push(self.take_idle(context, at));
                heir.claim_data(context, index);
                heir.replicas[index].renews_images = true;
            }
        }
    }

    /// Forgets the idle data in the places to which replicas have returned.
    pub(super) fn note_returns(&mut self) {
        let is_used = |idle: &IdleData| {
            self.replicas.iter().any(|it| idle.is_of(it) && it.data.is_some_and(|data| data.place == idle.data.place))
        };
        self.idle.retain(|idle| !is_used(idle));
    }

    /// Returns whether only this intent leads to data at providers, or has yet to delete some.
    pub(crate) fn has_data_elsewhere(&self) -> bool {
        self.idle.iter().any(|it| it.is_kept() || it.keep.deletion().is_some())
    }

    /// Returns the data that stays at providers, with the names of its replicas.
    pub(crate) fn kept_data(&self) -> Vec<KeptData> {
        let view = |it: &IdleData| {
            let (workload, node, until) = (it.name.clone(), it.data.node, it.data.until?);
            let becomes_overdue = it.becomes_overdue() && (it.keep == Keep::Wanted || it.is_late);
            Some(KeptData { workload, node, until, becomes_overdue })
        };
        self.idle.iter().filter(|it| it.is_kept()).filter_map(view).collect()
    }

    /// Applies the reason for a stop to all idle data.
    pub(super) fn give_up_idle(&mut self, stop: Stop) {
        let keep = self.keep(usize::MAX, stop);
        self.idle.iter_mut().for_each(|idle| idle.lower(keep));
        (self.is_dirty, self.changed) = (true, true);
    }

    /// Deletes the idle volumes of images that a single replica of the changed intent would have to start without.
    ///
    /// # Errors
    /// If there are any, and their owner hasn't asked for that.
    pub(super) fn part_from_idle(&mut self, new: &Self, deletes_data: bool) -> Result<(), Refusal> {
        let keep = self.keep(usize::MAX, Stop::DeleteData);
        for idle in self.idle.iter_mut().filter(|idle| idle.is_kept() && idle.data.began_in_image) {
            let Some(next) = new.replicas.iter().find(|it| idle.is_of(it) && !it.has_siblings) else { continue };
            let is_superseded = self.replicas.iter().any(|it| idle.is_of(it) && it.exit.is_none() && !idle.awaits(it));
            let is_moved = self.intent.place.moves(&new.intent.place, !next.workload.resources.gpu.is_zero());
            if is_superseded || idle.suits(next) && !is_moved {
                continue;
            }
            if !deletes_data {
                let text = format!(
                    "cannot change '{}': it would start without the data in its image's volume. Leave `where` and `ephemeral` \
                     as they were, or submit it with --delete-data to start empty",
                    idle.component
                );
                return Err(Refusal::new(Code::Malformed, text));
            }
            idle.lower(keep);
        }
        Ok(())
    }

    /// Gives up the data that no replica can return to after a change of the intent.
    pub(super) fn give_up_unawaited(&mut self) {
        let keep = self.keep(usize::MAX, Stop::Removal);
        for idle in self.idle.iter_mut().filter(|idle| !self.replicas.iter().any(|it| idle.awaits(it))) {
            idle.lower(keep);
        }
    }

    /// Starts an ended or deleted intent again, with the data that its providers keep.
    ///
    /// # Errors
    /// If it has no such data, or is live.
    pub(crate) fn restore_deleted(&mut self, context: &mut Context<'_>) -> Result<(), Refusal> {
        let refusal = |text| Err(Refusal::new(Code::Closed, text));
        if self.target == TargetState::Live && !self.phase().has_ended() {
            return refusal(format!("intent '{}' is live", self.intent.name));
        }
        if self.kept_data().is_empty() {
            return refusal(format!("no provider has data for intent '{}': submit it again", self.intent.name));
        }
        if !self.releases.is_empty() {
            let text = format!("intent '{}' is still being stopped", self.intent.name);
            return Err(Refusal::new(Code::Unavailable, text).retry_after(Span::secs(1)));
        }
        let repeats_all = self.job.is_none() && self.replicas.iter().all(Replica::has_succeeded);
        (self.target, self.reason, self.restart_reason) = (TargetState::Live, None, None);
        for index in 0..self.replicas.len() {
            let replica = &mut self.replicas[index];
            (replica.losses, replica.data) = (0, None);
            // The volumes of a service that has ended would expire otherwise.
            let has_volumes = replica.policy.data.resumes && self.idle.iter().any(|idle| idle.suits(replica));
            if replica.slot.is_none() && (repeats_all || has_volumes || !replica.has_succeeded()) {
                self.run_again(context, index);
            }
        }
        (self.is_dirty, self.changed) = (true, true);
        Ok(())
    }
}

fn service_of(replica: &Replica) -> Option<String> {
    if let Image::Service { name, .. } = &replica.workload.image { Some(name.clone()) } else { None }
}
