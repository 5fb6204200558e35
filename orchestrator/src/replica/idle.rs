//! The data that one replica has left at its provider.

use kernel::{RequestId, Time};
use manager_messages::Keep;
use manager_messages::Program;
use rear_proto::local::Placement;

use super::state::{Replica, ReplicaData, Volumes};
use crate::context::Context;

/// Number of orders for overdue data that follow each other quickly: an hour of them.
pub(super) const PROMPT_ORDERS: u32 = 120;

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
    /// Whether a move has left it behind, so that no replica may start on it.
    pub(super) is_stale: bool,
}

kernel::rebase!(IdleData: data, next_order);

/// The progress of telling a provider what should stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Notice {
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
    /// Returns whether its provider would keep it for too long without an order.
    fn needs_order(&self) -> bool {
        self.notice == Notice::Due
            && (self.keep.deletion().is_some() || self.keep == Keep::Data && self.data.becomes_overdue)
    }

    /// Returns whether its key is of no further use. A provider that was off has wanted data for longer than it has said.
    pub(crate) fn is_over(&self) -> bool {
        let is_settled = self.notice == Notice::Confirmed || self.notice == Notice::Due && !self.needs_order();
        let is_too_late =
            self.is_late && (!self.becomes_overdue() || self.is_of_containers() && self.failures > PROMPT_ORDERS);
        self.keep != Keep::Wanted && (self.is_given_up() && is_settled || self.data.is_gone || is_too_late)
    }

    pub(crate) const fn request(&self) -> Option<RequestId> {
        match self.notice {
            Notice::Ordering(request) | Notice::Sending(request, _) => Some(request),
            Notice::Stopping(..) | Notice::Due | Notice::Confirmed => None,
        }
    }

    /// Gives back whatever an order for it has got.
    pub(super) fn end_order(&mut self, cx: &mut Context<'_>) {
        if let Some(request) = self.request() {
            cx.release(request);
            self.notice = Notice::Due;
        }
    }

    /// Returns whether to tell the provider about idle data. That would remove the old files of a container that has moved, which
    /// nobody has asked for, so it waits for the stated time.
    pub(super) fn is_to_order(&self, is_deleting: bool) -> bool {
        let is_left_behind = self.is_of_containers() && self.keep == Keep::Data && !is_deleting;
        self.needs_order() && (self.is_late || !is_left_behind)
    }

    /// Returns whether its provider keeps it beyond the stated time.
    pub(super) fn becomes_overdue(&self) -> bool {
        self.data.becomes_overdue && (self.keep == Keep::Wanted || self.notice != Notice::Confirmed)
    }

    /// Returns whether it is only the files of containers, or the results of a slot.
    pub(super) fn is_of_containers(&self) -> bool {
        self.data.volumes == Volumes::None && self.service.is_none()
    }

    /// Returns whether its provider removes it on learning what should stay.
    pub(super) fn is_given_up(&self) -> bool {
        self.keep.deletion().is_some() || self.is_of_containers() && self.keep < Keep::Wanted
    }

    /// Returns whether its owner can count on it.
    pub(super) fn is_kept(&self) -> bool {
        !self.is_given_up() && !self.data.is_gone && (!self.is_late || self.becomes_overdue())
    }

    /// Lets less of it stay.
    pub(super) fn lower(&mut self, keep: Keep) {
        if keep < self.keep {
            self.keep = keep;
            self.next_order = Time::default();
            self.failures = 0;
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
    pub(super) fn suits(&self, replica: &Replica) -> bool {
        let can_use = replica.has_volumes()
            || replica.policy.data.keeps_files()
            || replica.is_service()
            || replica.is_slot() && self.is_of_containers();
        self.is_of(replica) && !self.is_stale && !self.is_given_up() && self.service == service_of(replica) && can_use
    }
}

pub(super) fn service_of(replica: &Replica) -> Option<String> {
    if let Program::Account { service } = replica.workload.program() { Some(service.clone()) } else { None }
}
