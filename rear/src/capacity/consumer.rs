//! The party that asks for capacity of this node. Sales and this node's own use are granted by the same code, which
//! tells them apart by this type.

use kernel::{AllocationId, DomainKey, Key, NodeId, Resources};
use manager_messages::{Customer, Holder};
use rear_proto::price::Rate;

/// The party that takes capacity.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Consumer<'a> {
    /// Another node. The price must be within its ceiling and, unless it only probes, the partition must be valid. The
    /// fields are those of `ToRear::Reserve`.
    Remote {
        buyer: NodeId,
        ceiling: Rate,
        is_probe: bool,
        workload: Option<Key>,
        name: AllocationId,
        customer: &'a Customer,
        domain: DomainKey,
        standby: Option<Key>,
        holder: Option<Holder>,
        /// The amounts by which the order exceeds its domain's quota.
        excess: Option<&'a Resources>,
    },
    /// This node, which may take any amount that fits, and pays nothing.
    Local { origin: Key },
}

impl Consumer<'_> {
    /// Returns the consumer's domain if that is another domain; `None` if the consumer is an owner of this machine.
    pub(super) const fn borrower(&self) -> Option<DomainKey> {
        match self {
            Self::Remote { customer: Customer::Partner(_) | Customer::Foreign, domain, .. } => Some(*domain),
            Self::Remote { customer: Customer::Domain, .. } | Self::Local { .. } => None,
        }
    }

    /// Returns the id of the consumer's standby order, under which room may be kept for it.
    pub(super) const fn standby(&self) -> Option<Key> {
        match self {
            Self::Remote { standby, .. } => *standby,
            Self::Local { origin } => Some(*origin),
        }
    }
}
