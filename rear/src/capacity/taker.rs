//! The party that asks for capacity of this node. Sales and this node's own use are granted by the same code, which
//! tells them apart by this type.

use kernel::{AllocationId, DomainKey, Key, NodeId, Resources};
use manager_messages::{Borrower, Holder};
use rear_proto::price::Rate;

/// The party that takes capacity.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Taker<'a> {
    /// Another node. The price must be within its ceiling and, unless it only probes, the partition must be valid. The
    /// fields are those of `ToRear::Reserve`.
    Remote {
        buyer: NodeId,
        ceiling: Rate,
        is_probe: bool,
        workload: Option<Key>,
        name: AllocationId,
        borrower: &'a Borrower,
        domain: DomainKey,
        standby: Option<Key>,
        holder: Option<Holder>,
        /// The amounts by which the order exceeds its domain's quota.
        excess: Option<&'a Resources>,
    },
    /// This node, which may take any amount that fits, and pays nothing.
    Local { origin: Key },
}

impl Taker<'_> {
    /// Returns the taker's domain if that is another domain; `None` if the taker is an owner of this machine.
    pub(super) const fn borrower(&self) -> Option<DomainKey> {
        match self {
            Self::Remote { borrower: Borrower::Partner(_) | Borrower::Foreign, domain, .. } => Some(*domain),
            Self::Remote { borrower: Borrower::Domain, .. } | Self::Local { .. } => None,
        }
    }

    /// Returns the id of the taker's standby order, under which room may be kept for it.
    pub(super) const fn standby(&self) -> Option<Key> {
        match self {
            Self::Remote { standby, .. } => *standby,
            Self::Local { origin } => Some(*origin),
        }
    }
}
