//! Records what happens to each replica, for its status and its events.

use kernel::{NodeId, Time};
use manager_messages::Outlook;
use rear_proto::workload::Status;

use super::{placer::Placer, set::ReplicaSet, standing::never_started, state::Trouble};
use crate::view::{Change, Event};

impl ReplicaSet {
    pub(crate) fn events(&self) -> impl Iterator<Item = &Event> {
        self.events.latest.iter()
    }

    pub(super) fn note_event(&mut self, now: Time, index: usize, change: Change) {
        self.events.add(now, Some(&self.replicas[index].workload.name), change);
    }

    /// Notes that a replica has got a new place.
    pub(super) fn note_placement(&mut self, now: Time, index: usize, node: NodeId) {
        let has_moved = self.replicas[index].course.node.replace(node).is_some_and(|before| before != node);
        self.note_event(now, index, if has_moved { Change::Moved(node) } else { Change::Placed(node) });
    }

    /// Notes a new status from the provider of a replica.
    pub(crate) fn note_status(&mut self, now: Time, index: usize, status: &Status) {
        let replica = &mut self.replicas[index];
        let change = match status {
            Status::Starting | Status::Stopped => return,
            Status::Running => {
                replica.course.trouble.take_if(|trouble| !matches!(trouble, Trouble::Port(..)));
                Change::Started
            }
            Status::Succeeded => Change::Done,
            Status::Failed { reason } => {
                replica.course.trouble = Some(Trouble::Ended(reason.clone()));
                Change::Ended(replica.ending(reason, None))
            }
            Status::BackingOff { reason, delay } => {
                let has_run = !replica.is_slot() && !never_started(reason);
                replica.course.restarts = replica.course.restarts.saturating_add(has_run.into());
                replica.course.trouble = Some(Trouble::Ended(reason.clone()));
                Change::Ended(replica.ending(reason, Some(*delay)))
            }
        };
        // The tasks of a job would displace all other events.
        if !replica.is_slot() {
            self.note_event(now, index, change);
        }
    }
}

impl Placer {
    /// Notes the cause for which a replica has no place.
    pub(super) fn note_trouble(&self, set: &mut ReplicaSet, now: Time, index: usize, trouble: Trouble) {
        let replica = &set[index];
        // It has left a provider that could not start it, which explains more than the search for another one.
        if replica.unprepared > 0 && matches!(replica.course.trouble, Some(Trouble::Ended(_))) {
            return;
        }
        let text = self.sentence(set, replica, &trouble);
        let change = if matches!(trouble, Trouble::Lost(_)) { Change::Lost(text) } else { Change::Waiting(text) };
        if replica.course.outlook.is_some_and(|(_, outlook)| matches!(outlook, Outlook::Closed { .. })) {
            // The text counts the minutes down, which would displace all other events.
            set.events.drop_wait(&set.replicas[index].workload.name);
        }
        set[index].course.trouble = Some(trouble);
        set.note_event(now, index, change);
    }
}
