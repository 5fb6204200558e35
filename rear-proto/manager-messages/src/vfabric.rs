//! Messages to the Virtual Fabric Manager from the other managers of its node.

use kernel::{AllocationId, ContractId, Key, NodeId, RequestId, Span, Ticket};
use rear_proto::{
    burst::SpareCpu,
    data::{DataOptions, StorageBudget},
    fabric::{FabricRequestMessage, FabricResponseMessage},
    local::Placement,
    refusal::Refusal,
    story::Trace,
    workload::Reason,
};

use crate::{Deployment, Keep, buying::FoundContract};

/// All messages to the Virtual Fabric Manager from other managers.
#[derive(Debug, Clone)]
pub enum ToVfabric {
    // -- from REAR -----------------------------------------------------------------------------------
    /// As a borrower: set up the peering.
    Peer {
        /// The allocation of type VirtualNode.
        allocation: AllocationId,
        /// The contract.
        contract: ContractId,
        /// The provider.
        provider: NodeId,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// As a borrower after a restart: open the peering again, and keep trying for as long as the contract lives.
    PeerAgain {
        /// The allocation of type VirtualNode.
        allocation: AllocationId,
        /// The contract.
        contract: ContractId,
        /// The provider.
        provider: NodeId,
    },
    /// As a provider: REAR has set the allocation to active.
    Activated {
        /// The allocation.
        allocation: AllocationId,
        /// How long the borrower's data stays after the contract.
        kept_for: Span,
        /// Whether data that the borrower has not deleted becomes overdue after that time.
        becomes_overdue: bool,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// The response to `Written`, repeated when it changes.
    Room {
        /// The allocation.
        allocation: AllocationId,
        /// The most bytes that its workloads may have beyond its storage, including those that they have written already.
        bytes: u64,
    },
    /// The storage budget of an allocation's workloads is new or has changed.
    Budget {
        /// The allocation.
        allocation: AllocationId,
        /// The budget; `None` if the limit has been removed.
        budget: Option<StorageBudget>,
    },
    /// The response to `Burstable`, repeated when it changes.
    SpareCpu {
        /// The allocation.
        allocation: AllocationId,
        /// The CPU that its burstable containers share with others.
        spare: SpareCpu,
    },
    /// Tell the worker on an allocation to start no new task, or to carry on.
    Yield {
        /// The allocation.
        allocation: AllocationId,
        /// Whether it should start no new task.
        on: bool,
    },
    /// Tell the borrower that the workloads on an allocation are evicted. The allocation is vacated next.
    Evicted {
        /// The allocation.
        allocation: AllocationId,
        /// The explanation for the borrower.
        refusal: Refusal,
    },
    /// Replace the list of workloads that must not start on an allocation.
    Barred {
        /// The allocation.
        allocation: AllocationId,
        /// Their fingerprints, each with the response to a Deploy.
        workloads: Vec<(Key, Refusal)>,
    },
    /// Stop all workloads on an allocation, then send REAR `Cleared`.
    Clear {
        /// The allocation.
        allocation: AllocationId,
        /// The parts of them that stay.
        keep: Keep,
    },
    // -- from Contract -------------------------------------------------------------------------------
    /// As a provider: the response to `LookUp`.
    LookedUp {
        /// The inquiry's number.
        inquiry: u64,
        /// The contract, if there is one.
        found: Option<FoundContract>,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// As a provider, after a restart: a contract was restored. Its borrower may not know that its workloads no longer
    /// run.
    Restored {
        /// The contract.
        contract: ContractId,
        /// The borrower.
        borrower: NodeId,
    },
    /// A contract has ended.
    Closed {
        /// The contract.
        contract: ContractId,
    },
    // -- from the orchestrator -----------------------------------------------------------------------
    /// End a replica that has failed too often, and return its last lines like those of one that has failed for good.
    GiveUp {
        /// The replica's request.
        request: RequestId,
        /// The reason.
        reason: Reason,
    },
    /// Make ports of a replica reachable at the local ports that its intent has now.
    Expose {
        /// The replica's request.
        request: RequestId,
        /// The names of the ports.
        ports: Vec<String>,
    },
    /// Run a replica.
    Deploy {
        /// The replica's request.
        request: RequestId,
        /// Where to run it.
        on: Placement,
        /// The workload.
        workload: Box<Deployment>,
        /// The options for its data. A repeated Deploy changes them without a restart.
        options: DataOptions,
    },
    /// Stop a replica.
    Undeploy {
        /// The replica's request.
        request: RequestId,
        /// Where it runs.
        on: Placement,
        /// The replica's name.
        workload: String,
        /// The parts of it that stay.
        keep: Keep,
    },
    // -- from Network --------------------------------------------------------------------------------
    /// A request came from the other end of a contract.
    Received {
        /// The ticket for the response.
        ticket: Ticket,
        /// The contract.
        contract: ContractId,
        /// The other party.
        peer: NodeId,
        /// The request.
        message: Box<FabricRequestMessage>,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// The response to a request to the other end, or the reason why none came.
    Response {
        /// The request's number.
        id: u64,
        /// The response.
        response: Result<FabricResponseMessage, Refusal>,
    },
    // -- from Federation -----------------------------------------------------------------------------
    /// A node can be reached again; its peerings may need to be set up again.
    PeerUp {
        /// The node.
        node: NodeId,
    },
}
