//! Messages to the Federation Manager from the other managers of its node.

use kernel::{AllocationId, ContractId};
use rear_proto::refusal::Refusal;

use crate::{offers::OrderRoute, partners::QuotaOrder, usage::PartnerUsage};

/// All messages to the Federation Manager from other managers.
#[derive(Debug, Clone)]
pub enum ToFederation {
    // -- from Discovery ------------------------------------------------------------------------------
    /// A partner's order is for a flavour in a zone.
    TakeQuota {
        /// The order, by the id of its future allocation.
        order: AllocationId,
        /// The part of the quota that it takes.
        quota_order: Box<QuotaOrder>,
        /// Where the order must go.
        route: Result<OrderRoute, Refusal>,
    },
    // -- from Contract -------------------------------------------------------------------------------
    /// An order has become a contract.
    ContractMade {
        /// The order, by the id of its allocation.
        order: AllocationId,
        /// The contract.
        contract: ContractId,
    },
    /// Look up the name of a member. There is no response if it has none.
    LookUpName {
        /// The member.
        node: kernel::NodeId,
    },
    /// There is usage with a partner that may not be signed yet.
    UsageChanged,
    /// The response to `SumUsage`.
    Usage(Box<PartnerUsage>),
    /// Nothing is left of an order.
    ReturnQuota {
        /// The order, by the id of its allocation.
        order: AllocationId,
    },
}
