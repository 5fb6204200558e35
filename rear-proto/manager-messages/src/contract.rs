//! Messages to the Contract Manager from the other managers of its node.

use std::{collections::BTreeMap, sync::Arc};

use kernel::{AllocationId, ContractId, DomainKey, Key, NodeId, RequestId, Span};
use rear_proto::{
    flavour::Epoch, membership::Credentials, message::EndReason, price::Rate, refusal::Refusal, story::Trace,
    user::Roster,
};

use crate::{
    buying::OrderPlan,
    offers::OrderRoute,
    partners::{Partner, Share},
};

/// All messages to the Contract Manager from other managers.
#[derive(Debug, Clone)]
pub enum ToContract {
    // -- from REAR, as a buyer -----------------------------------------------------------------------
    /// Place an order.
    Start {
        /// The request.
        request: RequestId,
        /// The order and its terms.
        wish: Box<OrderPlan>,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// Purchase the hold with this key.
    Purchase {
        /// The request.
        request: RequestId,
        /// The order's key.
        key: Key,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// End the contract, the hold or the pending order with this key.
    End {
        /// The order's key.
        key: Key,
        /// The reason.
        reason: EndReason,
    },
    /// Withdraw a standby order from all sellers that got it. There is no response.
    WithdrawStandby {
        /// Its id.
        standby: Key,
    },
    // -- from REAR, as a seller ----------------------------------------------------------------------
    /// REAR has reserved the partition.
    Granted {
        /// The allocation.
        allocation: AllocationId,
        /// The price.
        price: Rate,
        /// The flavour's epoch after the grant.
        epoch: Epoch,
        /// The notice to sign; `None` for a firm contract.
        notice: Option<Span>,
    },
    /// REAR has refused the partition.
    Denied {
        /// The allocation.
        allocation: AllocationId,
        /// The reason.
        refusal: Refusal,
    },
    /// The operator wants to end the hold or contract of an allocation.
    Evict {
        /// The allocation.
        allocation: AllocationId,
    },
    /// As `Evict`, at a relay: the provider's workers save their tasks first.
    Vacate {
        /// The allocation of type Forwarding.
        allocation: AllocationId,
    },
    /// The capacity of an allocation is free again.
    Freed {
        /// The allocation.
        allocation: AllocationId,
    },
    /// Orders that name this data lead to this allocation from now on.
    DataAt {
        /// The name of the data.
        name: AllocationId,
        /// The allocation; `None` once it is gone.
        allocation: Option<AllocationId>,
    },
    // -- from REAR, for this node's own workloads ----------------------------------------------------
    /// A workload uses this node's own capacity. A repeat changes nothing.
    LocalUse {
        /// The allocation.
        allocation: AllocationId,
        /// The reserved capacity.
        resources: kernel::Resources,
        /// The workload's user.
        user: Option<rear_proto::user::UserName>,
    },
    /// A workload no longer uses this node's own capacity.
    LocalUseEnded {
        /// The allocation.
        allocation: AllocationId,
    },
    // -- from Discovery, as a relay ------------------------------------------------------------------
    /// The response to `Resolve`: where an order must go.
    Resolved {
        /// The order, by the id of its future allocation.
        allocation: AllocationId,
        /// The destination.
        route: Result<OrderRoute, Refusal>,
        /// The buyer's terms, if it is a partner that orders in a zone.
        share: Option<Share>,
    },
    // -- from the Virtual Fabric ---------------------------------------------------------------------
    /// As a provider: look up this borrower's signed contract.
    LookUp {
        /// The inquiry's number.
        inquiry: u64,
        /// The contract that the channel names.
        contract: ContractId,
        /// The borrower.
        borrower: NodeId,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// The contract is active: its peering is open or, at a relay, data has passed through its router.
    Activated {
        /// The contract.
        contract: ContractId,
    },
    // -- from Federation -----------------------------------------------------------------------------
    /// The response to `LookUpName`.
    Named {
        /// The member.
        node: NodeId,
        /// Its name.
        name: String,
    },
    /// Instead of `Resolved`: a partner's order only fits its quota if the partner's other users make room.
    OverQuota {
        /// The order, by the id of its future allocation.
        allocation: AllocationId,
        /// The destination of a standby order.
        route: OrderRoute,
        /// The buyer's terms.
        share: Option<Share>,
        /// The amounts by which it exceeds the quota.
        excess: Box<kernel::Resources>,
        /// The response to any other order.
        refusal: Refusal,
    },
    /// At the start and after each change: the users of the domain's members.
    Roster(Roster),
    /// A node can be reached (again).
    PeerUp {
        /// The node.
        node: NodeId,
    },
    /// A node is no longer a member of the domain: its contracts end.
    MemberGone {
        /// The node.
        node: NodeId,
    },
    /// At the start and after each change: the domain's partners.
    Partners(Arc<[Partner]>),
    /// At a supernode, after each change: the terms of all partners in the zones that are shared with them.
    Shares(Vec<Share>),
    /// The key that stands for a partner in the labels of its data, for partners whose own key doesn't.
    Lineages(BTreeMap<DomainKey, DomainKey>),
    /// Add up the recent usage with partners.
    SumUsage,
    /// At the start and after each renewal: this node's proof of membership.
    Credentials(Box<Credentials>),
}
