//! The relay's side: allocations for contracts that pass through this node and take none of its capacity.
//!
//! ```text
//! Contract ── Forward ──► Inactive ── Bind ──► has a contract ── Forwarding ──► Active ── Close ──► freed at once
//!                            ▲                                                    │
//!                            └───────────────────── a restart ────────────────────┘  dropped, unless confirmed by
//!                                                                                    Contract within `Config::settle`
//! ```

use kernel::{AllocationId, NodeId, Resources};

use super::Manager;
use crate::{
    allocation::{Allocation, Role, Status},
    messages::Context,
};

impl Manager {
    /// Creates an allocation of type Forwarding; after a start, this message confirms a stored one.
    pub(crate) fn forward(
        &mut self,
        cx: &mut Context<'_>,
        id: AllocationId,
        buyer: NodeId,
        seller: NodeId,
        resources: Resources,
    ) {
        self.unconfirmed.remove(&id);
        if self.capacity.allocation(&id).is_none() {
            self.capacity.put(cx, Allocation::new(id, Role::Forwarding { buyer, seller }, resources));
        }
    }

    /// Records that the relay is in use.
    pub(crate) fn forwarding(&mut self, id: AllocationId) {
        if self.is_forwarding(&id) {
            self.unconfirmed.remove(&id);
            self.capacity.set_status(&id, Status::Active);
        }
    }

    /// Returns whether an allocation is of type Forwarding.
    pub(crate) fn is_forwarding(&self, id: &AllocationId) -> bool {
        self.capacity.allocation(id).is_some_and(|allocation| matches!(allocation.role, Role::Forwarding { .. }))
    }
}
