//! The accesses of executors to the volumes in one place. They are not stored, so a restart ends them.

use std::collections::BTreeSet;

use kernel::{RequestId, Time};
use manager_messages::DataPlace;
use rear_proto::{Refusal, local::Placement};

use crate::context::Context;

#[derive(Debug)]
pub(crate) struct Visit {
    pub(super) place: DataPlace,
    pub(super) accesses: BTreeSet<u64>,
    pub(super) writes: bool,
    /// The order for nothing that leads to the data while no replica does, with its contract once it has one.
    pub(super) order: Option<(RequestId, Option<Placement>)>,
    pub(super) next_order: Time,
    /// When it gives up, while it has no way to the data.
    pub(super) deadline: Option<Time>,
    /// Why its latest order has failed.
    pub(super) refusal: Option<Refusal>,
    pub(super) has_failed: bool,
}

kernel::rebase!(Visit: next_order, deadline);

impl Visit {
    /// Returns whether other orders for the data must wait. Each would replace the contract of this one.
    pub(super) const fn excludes_orders(&self) -> bool {
        self.order.is_some() || self.writes && !self.has_failed
    }

    pub(super) fn end_order(&mut self, cx: &mut Context<'_>) {
        if let Some((request, _)) = self.order.take() {
            cx.release(request);
        }
    }

    pub(super) fn fail(&mut self, cx: &mut Context<'_>, refusal: Refusal) {
        self.end_order(cx);
        self.refusal = Some(refusal);
        self.has_failed = true;
        cx.changed = true;
    }
}
