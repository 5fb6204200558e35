//! The data that one replica has left at its provider. `custody.rs` keeps these records, so that a later replica can
//! return to the data, and so that the provider can be told what to delete.

use kernel::{RequestId, Time};
use manager_messages::{Keep, Program};
use rear_proto::local::Placement;

use super::state::{Replica, ReplicaData, Volumes};
use crate::context::Context;

/// Number of failed orders for overdue data that are retried after the usual short pauses. They take about an hour.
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
    /// What should stay of the data.
    pub(super) keep: Keep,
    /// How far this node has got with telling the provider about `keep`.
    pub(super) notice: Notice,
    /// The earliest time of the next order for the data.
    pub(super) next_order: Time,
    /// Number of orders in a row that have failed.
    pub(super) failures: u32,
    /// Whether the time for which the provider has promised to keep the data is over.
    pub(super) is_late: bool,
    /// Whether its replica has gone on elsewhere, so that no replica may start on the data.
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
    /// REAR is ordering a contract whose only purpose is to tell the provider.
    Ordering(RequestId),
    /// This instruction is on its way under that contract.
    Sending(RequestId, Keep),
    /// The provider knows.
    Confirmed,
}

impl IdleData {
    /// Returns whether the provider would keep the data for too long unless an order tells it what should stay.
    fn needs_order(&self) -> bool {
        let would_become_overdue = self.keep == Keep::Data && self.data.becomes_overdue;
        self.notice == Notice::Due && (self.keep.deletion().is_some() || would_become_overdue)
    }

    /// Returns whether the key to the data is of no further use, so that the intent can forget the data.
    pub(crate) fn is_over(&self) -> bool {
        // Never forget wanted data. A provider that was switched off keeps it for longer than it has promised.
        if self.keep == Keep::Wanted {
            return false;
        }

        let has_nothing_to_tell =
            self.notice == Notice::Confirmed || (self.notice == Notice::Due && !self.needs_order());
        let is_out_of_reach = self.is_of_containers() && self.failures > PROMPT_ORDERS;
        let has_expired = self.is_late && (!self.becomes_overdue() || is_out_of_reach);
        (self.is_given_up() && has_nothing_to_tell) || self.data.is_gone || has_expired
    }

    pub(crate) const fn request(&self) -> Option<RequestId> {
        match self.notice {
            Notice::Ordering(request) | Notice::Sending(request, _) => Some(request),
            Notice::Stopping(..) | Notice::Due | Notice::Confirmed => None,
        }
    }

    /// Gives back whatever an order for the data has got.
    pub(super) fn end_order(&mut self, cx: &mut Context<'_>) {
        if let Some(request) = self.request() {
            cx.release(request);
            self.notice = Notice::Due;
        }
    }

    /// Returns whether to order a contract, in order to tell the provider what should stay.
    pub(super) fn is_to_order(&self, is_deleting: bool) -> bool {
        // Telling the provider would remove the old files of a container that has moved. Nobody has asked for that, so
        // wait until the promised time is over.
        let is_left_behind = self.is_of_containers() && self.keep == Keep::Data && !is_deleting;
        self.needs_order() && (self.is_late || !is_left_behind)
    }

    /// Returns whether the provider keeps the data beyond the promised time.
    pub(super) fn becomes_overdue(&self) -> bool {
        self.data.becomes_overdue && (self.keep == Keep::Wanted || self.notice != Notice::Confirmed)
    }

    /// Returns whether the data is only the files of containers, or the results of a slot.
    pub(super) fn is_of_containers(&self) -> bool {
        self.data.volumes == Volumes::None && self.service.is_none()
    }

    /// Returns whether the provider removes the data as soon as it learns what should stay.
    pub(super) fn is_given_up(&self) -> bool {
        self.keep.deletion().is_some() || (self.is_of_containers() && self.keep < Keep::Wanted)
    }

    /// Returns whether the owner can count on the data.
    pub(super) fn is_kept(&self) -> bool {
        !self.is_given_up() && !self.data.is_gone && (!self.is_late || self.becomes_overdue())
    }

    /// Lets at most `keep` stay of the data. If that is less than before, the provider has to be told again.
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

    /// Returns whether the data was left by this replica, or by an earlier replica of the same workload and number.
    pub(super) fn is_of(&self, replica: &Replica) -> bool {
        self.component == replica.component && self.number == replica.number
    }

    /// Returns whether the data is kept for the return of this replica.
    pub(super) fn awaits(&self, replica: &Replica) -> bool {
        self.keep == Keep::Wanted && self.suits(replica)
    }

    /// Returns whether a replica that has yet to start would use the data.
    pub(super) fn suits(&self, replica: &Replica) -> bool {
        let can_use = replica.has_volumes()
            || replica.policy.data.keeps_files()
            || replica.is_service()
            || (replica.is_slot() && self.is_of_containers());
        self.is_of(replica) && !self.is_stale && !self.is_given_up() && self.service == service_of(replica) && can_use
    }
}

/// Returns the name of the offered service, if the replica is an account at one.
pub(super) fn service_of(replica: &Replica) -> Option<String> {
    if let Program::Account { service } = &replica.workload.program { Some(service.clone()) } else { None }
}
