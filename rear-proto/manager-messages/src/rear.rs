//! Messages to the REAR Manager from the other managers of its node.

use kernel::{AllocationId, ContractId, DomainKey, FlavourId, Key, NodeId, RequestId, Resources, Span};
use rear_proto::{
    contract::{Holder, Mode},
    local::{Candidate, Placement},
    message::EndReason,
    price::Rate,
    refusal::Refusal,
    selector::Selector,
    story::Trace,
};

use crate::{
    DataTerms,
    buying::{BoughtContract, Preferences, SearchOptions},
    data::{DiskUse, LeftData, RemoteData},
    offers::PeerOutcome,
    partners::{Borrower, Share},
};

/// All messages to the REAR Manager from other managers.
#[derive(Debug, Clone)]
pub enum ToRear {
    // -- from the orchestrator -----------------------------------------------------------------------
    /// Look for room on this node, and take it if there is any.
    LookUp {
        /// The request.
        request: RequestId,
        /// The selector for the room.
        selector: Selector,
        /// An earlier allocation whose data the request needs.
        data: Option<AllocationId>,
        /// How to treat lent machines.
        options: SearchOptions,
        /// Identifies the request across restarts: H(intent, workload, replica).
        origin: Key,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// Find room on other nodes.
    Acquire {
        /// The request.
        request: RequestId,
        /// The selector for the room.
        selector: Selector,
        /// Whether to hold first, or to agree at once.
        mode: Mode,
        /// The term of the contract.
        term: Span,
        /// How long the contract should last without contact.
        away: Span,
        /// The data that the request needs; only its provider is suitable then.
        data: Option<RemoteData>,
        /// How to treat lent machines.
        options: SearchOptions,
        /// What to prefer among similar offers.
        preferences: Box<Preferences>,
        /// The highest acceptable price.
        ceiling: Option<Rate>,
        /// Identifies the request across restarts: H(intent, workload, replica).
        origin: Key,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// Test whether a place could be replaced by one that matches a selector, by holding the difference until `Release`. REAR
    /// responds with `Held` or `Failed`, and leaves the place as it is.
    Probe {
        /// A new request.
        request: RequestId,
        /// The place, whose capacity counts as free.
        on: Placement,
        /// The selector for its replacement.
        selector: Selector,
        /// The term of the future contract.
        term: Span,
        /// The highest acceptable price of the replacement.
        ceiling: Option<Rate>,
    },
    /// Use a contract that the user made by hand for a request.
    Use {
        /// The request.
        request: RequestId,
        /// The contract.
        contract: ContractId,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// After a restart: a request still uses an earlier allocation or contract.
    Adopt {
        /// The request.
        request: RequestId,
        /// The allocation or contract.
        on: Placement,
        /// Identifies the request across restarts.
        origin: Key,
    },
    /// Purchase a request's hold.
    Purchase {
        /// The request.
        request: RequestId,
    },
    /// The seller could not provide the service that a request has bought: later searches for the same replica try other offers first.
    Avoid {
        /// The request.
        request: RequestId,
    },
    /// Give back everything that a request holds or uses.
    Release {
        /// The request.
        request: RequestId,
    },
    /// Give back everything that a request uses, because the provider has been silent for too long.
    GiveUp {
        /// The request.
        request: RequestId,
    },
    /// A replica no longer waits for room: withdraw its standby orders.
    EndStandby {
        /// The origin of its requests.
        origin: Key,
    },
    // -- from Discovery ------------------------------------------------------------------------------
    /// The response to `Find`.
    Found {
        /// The request.
        request: RequestId,
        /// The matching offers, unranked.
        candidates: Vec<Candidate>,
    },
    /// The response to `Discover`: the index will get no more offers from this search.
    Discovered {
        /// The request.
        request: RequestId,
        /// Whether there may be more offers.
        partial: bool,
        /// The number of endpoints that did not respond.
        silent: u32,
    },
    /// A peer's behaviour, for its rating.
    PeerObserved {
        /// The peer.
        peer: NodeId,
        /// Its behaviour.
        outcome: PeerOutcome,
    },
    // -- from Contract, as a seller ------------------------------------------------------------------
    /// Take a partition if it is available. Remote buyers get capacity only in this way.
    Reserve {
        /// The id for the new allocation.
        allocation: AllocationId,
        /// The buyer.
        buyer: NodeId,
        /// The flavour.
        flavour: FlavourId,
        /// The part of the flavour.
        partition: Resources,
        /// The highest acceptable price.
        ceiling: Rate,
        /// Whether it is a hold that can't be purchased, and so may be any part of the flavour.
        is_probe: bool,
        /// The buyer's id for the workload that will run.
        workload: Option<Key>,
        /// The name by which later orders find its data; derived from the buyer's channel key.
        name: AllocationId,
        /// The party behind the buyer.
        borrower: Box<Borrower>,
        /// The domain that has endorsed the order.
        domain: DomainKey,
        /// The standby order that this order begins or repeats. No other buyer can have the same id.
        standby: Option<Key>,
        /// The user and node behind the order, if they are known.
        holder: Option<Holder>,
        /// The amounts by which a standby order exceeds its domain's quota. It can then only wait for a turn.
        excess: Option<Box<Resources>>,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// A buyer has withdrawn a standby order, which may be unknown here.
    Withdrawn {
        /// Its id, as in `Reserve`.
        standby: Key,
    },
    /// An allocation belongs to this contract from now on.
    Bind {
        /// The allocation.
        allocation: AllocationId,
        /// The contract.
        contract: ContractId,
    },
    /// The hold or contract of an allocation has ended. Its capacity becomes free once its workloads are gone.
    Close {
        /// The allocation.
        allocation: AllocationId,
        /// The reason.
        reason: EndReason,
    },
    /// The relay that bought an allocation wants it evicted, once its workers have saved their tasks.
    Vacate {
        /// The allocation.
        allocation: AllocationId,
    },
    /// From Federation: the buyer may no longer use the capacity. Ends the contract once its workers have saved their tasks.
    EndSale {
        /// The contract.
        contract: ContractId,
    },
    // -- from Contract, as a relay -------------------------------------------------------------------
    /// This relay has a hold or a contract to forward: create an allocation of type Forwarding, inactive and without
    /// capacity. `Bind` and `Close` apply to it as to any other.
    Forward {
        /// The id for the new allocation.
        allocation: AllocationId,
        /// The buyer.
        buyer: NodeId,
        /// The seller.
        seller: NodeId,
        /// The forwarded resources.
        resources: Resources,
    },
    /// The forwarded contract is in use.
    Forwarding {
        /// The allocation.
        allocation: AllocationId,
    },
    // -- from Contract, as a buyer -------------------------------------------------------------------
    /// The seller holds the partition.
    Held {
        /// The request.
        request: RequestId,
        /// The order's key.
        key: Key,
        /// The price of the contract.
        price: Rate,
        /// Time within which it must be purchased.
        purchase_within: Span,
    },
    /// Both parties have signed a contract, and it is verified and stored.
    Signed {
        /// The request.
        request: RequestId,
        /// The order's key.
        key: Key,
        /// The contract.
        contract: BoughtContract,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// The seller refused, or did not respond in time.
    Refused {
        /// The request.
        request: RequestId,
        /// The order's key.
        key: Key,
        /// The reason.
        refusal: Refusal,
    },
    /// A bought contract or a hold has ended.
    Ended {
        /// The order's key.
        key: Key,
        /// Its allocation of type VirtualNode.
        allocation: AllocationId,
        /// The reason.
        reason: EndReason,
    },
    /// The seller won't renew a contract, which will end with its term.
    NotRenewed {
        /// The order's key.
        key: Key,
        /// The reason.
        refusal: Refusal,
    },
    /// After a restart: a bought contract is still live.
    Restored {
        /// The order's key.
        key: Key,
        /// The contract.
        contract: BoughtContract,
    },
    // -- from the Virtual Fabric ---------------------------------------------------------------------
    /// As a borrower: the provider does not respond through the contract's channel. Repeated while that lasts.
    Silent {
        /// The allocation of type VirtualNode.
        allocation: AllocationId,
        /// For how long this node has got no response, without the time in which it was asleep.
        lasts: Span,
    },
    /// As a borrower: a provider that was silent responds again.
    Heard {
        /// The allocation of type VirtualNode.
        allocation: AllocationId,
    },
    /// The peering of an allocation is complete.
    Peered {
        /// The allocation.
        allocation: AllocationId,
        /// As a borrower: how the provider treats data; `None` if it keeps none.
        data: Option<DataTerms>,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// The peering of an allocation could not be set up, or was lost.
    Unpeered {
        /// The allocation.
        allocation: AllocationId,
        /// The reason.
        refusal: Refusal,
    },
    /// All workloads on an allocation are gone.
    Cleared {
        /// The allocation.
        allocation: AllocationId,
        /// The data that stays; `None` if nothing of its workloads is left.
        left: Option<LeftData>,
    },
    /// The runtime has data of an allocation that no stored workload explains, as after a restore from a backup.
    DataFound {
        /// The allocation, which may be unknown, too.
        allocation: AllocationId,
    },
    /// The workloads on an allocation may write beyond its storage. Sent before their start and after notable changes; REAR
    /// responds with `Room`.
    Written {
        /// The allocation.
        allocation: AllocationId,
        /// All bytes that they have on the disk, including those within its storage.
        bytes: u64,
    },
    /// An allocation has burstable containers. REAR responds with `SpareCpu`, unless they can't have any.
    Burstable {
        /// The allocation.
        allocation: AllocationId,
    },
    /// The disk use of an allocation with a storage budget has changed.
    Occupied {
        /// The allocation.
        allocation: AllocationId,
        /// Its current use.
        used: DiskUse,
    },
    /// As a provider: the worker on an allocation has no tasks left, and its borrower is away. End the contract, so that only
    /// the results take capacity.
    Idle {
        /// The allocation.
        allocation: AllocationId,
    },
    /// As a provider: a guest has turned out to leave no data behind, or may now leave some after all.
    Stateless {
        /// The allocation.
        allocation: AllocationId,
        /// Whether all its storage becomes free when it ends.
        on: bool,
    },
    /// As a provider: a worker for tasks has started on an allocation.
    Slot {
        /// The allocation.
        allocation: AllocationId,
    },
    /// As a provider: a worker that was told to `Yield` has finished its task, and waits.
    Yielded {
        /// The allocation.
        allocation: AllocationId,
    },
    // -- from Federation -----------------------------------------------------------------------------
    /// At a supernode, after each change: the terms of all partners in the zones that are shared with them.
    Shares(Vec<Share>),
    /// At a member, passed on by Contract: a supernode has sent the current terms of some partners.
    SharesUpdated(Vec<Share>),
    /// A node is no longer a member of the domain or of a partner; place no more orders with it.
    MemberGone {
        /// The node.
        node: NodeId,
        /// Whether it was removed, rather than having expired credentials.
        removed: bool,
    },
}
