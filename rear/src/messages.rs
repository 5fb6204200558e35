//! Inputs and effects of the REAR Manager.

use kernel::{AllocationId, ContractId, FlavourId, Key, NodeId, Resources, Span, Ticket};
use manager_messages::{EngineState, Notice, OutsideUse, ToContract, ToDiscovery, ToOrchestrator, ToRear, ToVfabric};
use rear_proto::{
    Mode, Refusal, Row, Trace,
    flavour::Domain,
    gpu::Device,
    price::Rate,
    story::{Action, StepDetails},
    unused::UnusedSale,
};

use crate::{lending::LendingChange, offer::Offer};

/// The time of the current input, and the effects that the input has caused so far.
pub(crate) type Context<'a> = kernel::Context<'a, Effect>;

/// An input of the REAR Manager.
#[derive(Debug, Clone)]
pub enum Input {
    /// A message from another manager of this node.
    Manager(ToRear),
    /// The response to [`Effect::Vacate`].
    Vacated {
        /// The allocation.
        allocation: AllocationId,
    },
    /// From Contract: a sale is still unused after its *firm time*, the short time for which it is guaranteed.
    Unused(UnusedSale),
    /// From Contract: the sale of this allocation is no longer unused, or has ended.
    NotUnused(AllocationId),
    // -- from the operator ------------------------------------------------------------------------------
    /// Offer a flavour in addition to the configured ones.
    Offer {
        /// Ticket for the response.
        ticket: Ticket,
        offer: Box<Offer>,
    },
    /// Withdraw a flavour; its contracts continue.
    Withdraw {
        /// Ticket for the response.
        ticket: Ticket,
        flavour: FlavourId,
    },
    /// Offer nothing, and end all workloads here; or offer the flavours again.
    Drain {
        /// Ticket for the response.
        ticket: Ticket,
        /// Whether to drain the node.
        on: bool,
    },
    /// Change the terms on which this machine is lent.
    Lending {
        /// Ticket for the response.
        ticket: Ticket,
        change: LendingChange,
    },
    /// Evict a workload of another node, or let it return.
    Eviction {
        /// Ticket for the response.
        ticket: Ticket,
        command: Box<EvictionCommand>,
    },
    /// Reserve a flavour, by order of the operator.
    OperatorReserve {
        /// Ticket for the response.
        ticket: Ticket,
        flavour: FlavourId,
        /// The seller, if several nodes offer the flavour.
        provider: Option<NodeId>,
        /// Minimum amount; the order is for the smallest partition that covers it, unless `exactly` is set.
        need: Resources,
        /// Order exactly this amount, and fail if it is not a valid partition.
        exactly: bool,
        /// Whether to hold the capacity first or to sign a contract at once.
        mode: Mode,
        /// Length of the contract.
        term: Span,
        /// Time within which the contract has to be used.
        activate_within: Span,
        /// The random key of the order.
        key: Key,
    },
    /// Purchase capacity that an operator's order holds.
    OperatorPurchase {
        /// Ticket for the response.
        ticket: Ticket,
        /// Key of the reservation.
        key: Key,
    },
    /// End the reservation, contract or allocation with this id.
    OperatorRelease {
        /// Ticket for the response.
        ticket: Ticket,
        id: [u8; 16],
        /// Whether data that is kept in the allocation may be deleted.
        deletes_data: bool,
    },
    /// This node's disk has filled up, or has room again.
    Storage {
        /// Whether the disk has room.
        ok: bool,
    },
    /// The disk of the container engine has less free space than the required minimum, or has room again.
    EngineDisk { has_room: bool },
    /// The state of the container engine has changed.
    Engine(EngineState),
    /// The GPUs of this machine were checked.
    Gpus(Vec<Device>),
    /// The programs outside Tombolo were measured.
    OutsideUse(OutsideUse),
    /// The cluster has preempted a pod of this allocation.
    Preempted(AllocationId),
    /// The cluster has had no room for this allocation for too long.
    NoRoom(AllocationId),
    // -- from other parties -----------------------------------------------------------------------------
    /// This node's domain and addresses, which are part of its flavours; sent at the start and after each change.
    Named {
        domain: Domain,
        /// The node's own addresses.
        addresses: Vec<String>,
    },
    /// The round-trip time to a peer was measured.
    RoundTrip {
        peer: NodeId,
        /// The round-trip time.
        span: Span,
    },
}

/// An effect of the REAR Manager.
#[derive(Debug, Clone)]
pub enum Effect {
    /// A message to Discovery.
    Discovery(ToDiscovery),
    /// A message to Contract.
    Contract(ToContract),
    /// A message to the Virtual Fabric.
    Vfabric(ToVfabric),
    /// Has the Virtual Fabric stop the workers of an allocation that is about to end.
    Vacate {
        /// The allocation.
        allocation: AllocationId,
        /// If this is set, all workloads on the allocation stop by the deadline, and not only the workers.
        notice: Option<Notice>,
    },
    /// A message to the orchestrator.
    Orchestrator(ToOrchestrator),
    // -- to the operator and to the disk ----------------------------------------------------------------
    /// Respond to the operator.
    Respond {
        /// Ticket of the request.
        ticket: Ticket,
        /// The response.
        result: Result<CommandResponse, Refusal>,
    },
    /// Store a row.
    Keep(Row),
    /// Report a completed step of a story.
    StepDone(Trace, Action),
    /// Report what a completed step has carried.
    StepDetails(StepDetails),
}

/// A response to the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandResponse {
    /// The flavour is offered.
    Offered(FlavourId),
    /// The flavour is withdrawn.
    Withdrawn,
    /// Draining of the node has begun or ended.
    Draining {
        /// Whether the node is being drained.
        on: bool,
        /// Number of allocations that still have capacity here.
        left: usize,
    },
    /// The terms for guests are changed and stored.
    LendingChanged,
    /// The capacity is held.
    Held {
        /// Key of the reservation.
        key: Key,
        price: Rate,
        /// Time within which the held capacity must be purchased.
        purchase_within: Span,
    },
    /// The contract is signed.
    Signed { contract: ContractId, price: Rate },
    /// The reservation, contract or allocation has ended.
    Released,
}

/// A command of the machine's owner.
#[derive(Debug, Clone)]
pub enum EvictionCommand {
    /// Evicts a workload. The response follows once the allocation's workloads have stopped.
    Evict(EvictionOrder),
    /// Removes the eviction with this id, so that its workload may return.
    Undo(kernel::Key),
}

/// The workload to evict.
#[derive(Debug, Clone)]
pub struct EvictionOrder {
    pub allocation: AllocationId,
    pub owner: String,
    pub name: String,
    /// The Virtual Fabric's fingerprints of the workloads on the allocation.
    pub fingerprints: Vec<kernel::Key>,
    pub reason: Option<String>,
}
