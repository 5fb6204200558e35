//! Released shapes of the messages between managers, so that programs that name them keep compiling.
//!
//! Don't change this file: the managers use the types of the crate `manager-messages`.
#![allow(deprecated, missing_docs, reason = "these types only refer to each other")]

use std::{collections::BTreeMap, sync::Arc};

use kernel::{AllocationId, ContractId, Digest, DomainKey, FlavourId, Key, NodeId, RequestId, Resources, Span, Ticket};
use serde::{Deserialize, Serialize};

use super::{
    buying::Side,
    domains::{Caller, DomainSecret, Realm},
    offers::Candidate,
    paths::PathNews,
    running::Placement,
};
use crate::{
    cause::Reason,
    contract::Mode,
    fabric::{FabricRequestMessage, FabricResponseMessage},
    flavour::{Domain, Epoch, Flavour, Party},
    membership::{Credentials, Role},
    message::EndReason,
    operator::{Nodes, ZoneId},
    price::{Margin, Rate},
    refusal::Refusal,
    selector::Selector,
    story::Trace,
    workload::{LogLine, Status, Workload},
};

/// An order to place.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OrderPlan {
    pub key: Key,
    pub seller: Party,
    pub flavour: FlavourId,
    pub epoch: Epoch,
    pub partition: Resources,
    pub mode: Mode,
    pub term: Span,
    pub renewal: Span,
    pub away: Span,
    pub channel: Option<Key>,
    pub renew: bool,
    pub activate_within: Option<Span>,
    pub ceiling: Rate,
}

/// A bought contract.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BoughtContract {
    pub id: ContractId,
    pub allocation: AllocationId,
    pub seller: NodeId,
    pub partition: Resources,
    pub price: Rate,
}

/// The result of the Virtual Fabric's look-up of a signed contract.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FoundContract {
    pub id: ContractId,
    pub allocation: AllocationId,
    pub customer: NodeId,
    pub partition: Resources,
    pub abroad: bool,
    pub returns: bool,
}

/// All messages to the Contract Manager from other managers.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone)]
pub enum ToContract {
    Start { request: RequestId, wish: Box<OrderPlan>, trace: Trace },
    Purchase { request: RequestId, key: Key, trace: Trace },
    End { key: Key, reason: EndReason },
    Granted { allocation: AllocationId, price: Rate, epoch: Epoch },
    Denied { allocation: AllocationId, refusal: Refusal },
    Evict { allocation: AllocationId },
    Freed { allocation: AllocationId },
    Resolved { allocation: AllocationId, route: Result<OrderRoute, Refusal> },
    LookUp { inquiry: u64, contract: ContractId, customer: NodeId, trace: Trace },
    Activated { contract: ContractId },
    PeerUp { node: NodeId },
    MemberGone { node: NodeId },
    Partners(Arc<[Partner]>),
    Credentials(Box<Credentials>),
}

/// All messages to the Discovery Manager from other managers.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone)]
pub enum ToDiscovery {
    OwnChanged(Box<Flavour>),
    OwnGone(FlavourId),
    Find {
        request: RequestId,
        pick: OfferQuery,
        k: usize,
        max_age: Span,
    },
    Discover {
        request: RequestId,
        selector: Selector,
        ceiling: Option<Rate>,
        k: usize,
        exclude: Vec<FlavourId>,
        trace: Trace,
    },
    Resolve {
        allocation: AllocationId,
        flavour: FlavourId,
        partition: Resources,
        caller: Caller,
    },
    Path {
        node: NodeId,
        news: PathNews,
    },
    EndpointUp {
        party: Party,
        role: Role,
        realm: Realm,
    },
    EndpointDown {
        node: NodeId,
    },
    EndpointGone {
        node: NodeId,
    },
    Partners(Arc<[Partner]>),
    Zones(Arc<[OpenZone]>),
    Secret(DomainSecret),
}

/// A partner, with the data that other managers need.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Partner {
    pub domain: Domain,
    pub name: String,
    pub on: bool,
    pub supernodes: Vec<NodeId>,
}

/// All messages to the Federation Manager from other managers.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone)]
pub enum ToFederation {
    TakeQuota { order: AllocationId, quota_order: Box<QuotaOrder>, route: Result<OrderRoute, Refusal> },
    ContractMade { order: AllocationId, contract: ContractId },
    ReturnQuota { order: AllocationId },
}

/// All messages to the Network Manager from other managers.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone)]
pub enum ToNetwork {
    Deploy { contract: ContractId, side: Side, peer: Party, key: Key, remote_key: [u8; 32], trace: Trace },
    Join { front: ContractId, buyer: Party, back: ContractId, seller: Party, trace: Trace },
    Closed { contract: ContractId },
    Send { id: u64, contract: ContractId, message: Box<FabricRequestMessage>, deadline: Span },
    SendComponent { id: u64, contract: ContractId, digest: Digest },
}

/// The offers that `Find` looks for.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone)]
pub enum OfferQuery {
    Matching(Selector),
    Flavour(FlavourId, Option<NodeId>),
    Origin(FlavourId, Selector),
}

/// Where an order for a flavour must go.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OrderRoute {
    Here(FlavourId),
    Onward(Box<NextHop>),
}

/// The next hop of an order.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NextHop {
    pub seller: Party,
    pub flavour: FlavourId,
    pub margin: Margin,
    pub abroad: bool,
}

/// The behaviour of a peer, for its rating.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerOutcome {
    Kept,
    Failed,
    Answered,
    Silent,
}

/// All messages to the orchestrator from other managers.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone)]
pub enum ToOrchestrator {
    LookedUp {
        request: RequestId,
        local: Option<AllocationId>,
    },
    Held {
        request: RequestId,
    },
    Ready {
        request: RequestId,
        contract: ContractId,
        provider: NodeId,
        price: Rate,
        place: Option<DataPlace>,
        data: Option<DataTerms>,
    },
    Failed {
        request: RequestId,
        refusal: Refusal,
    },
    Ended {
        request: RequestId,
        reason: EndReason,
        text: String,
    },
    Silent {
        request: RequestId,
        lasts: Span,
    },
    Heard {
        request: RequestId,
    },
    Released {
        request: RequestId,
    },
    Status {
        request: RequestId,
        status: Status,
    },
    LastLines {
        request: RequestId,
        lines: Vec<LogLine>,
    },
    Undeployed {
        request: RequestId,
        is_confirmed: bool,
    },
    Exposed {
        request: RequestId,
        port: String,
        url: String,
    },
}

/// All messages to the REAR Manager from other managers.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone)]
pub enum ToRear {
    LookUp {
        request: RequestId,
        selector: Selector,
        data: Option<AllocationId>,
        origin: Key,
        trace: Trace,
    },
    Acquire {
        request: RequestId,
        selector: Selector,
        mode: Mode,
        term: Span,
        away: Span,
        data: Option<RemoteData>,
        ceiling: Option<Rate>,
        origin: Key,
        trace: Trace,
    },
    Use {
        request: RequestId,
        contract: ContractId,
        trace: Trace,
    },
    Adopt {
        request: RequestId,
        on: Placement,
        origin: Key,
    },
    Purchase {
        request: RequestId,
    },
    Avoid {
        request: RequestId,
    },
    Release {
        request: RequestId,
    },
    GiveUp {
        request: RequestId,
    },
    Found {
        request: RequestId,
        candidates: Vec<Candidate>,
    },
    Discovered {
        request: RequestId,
        partial: bool,
        silent: u32,
    },
    PeerObserved {
        peer: NodeId,
        outcome: PeerOutcome,
    },
    Reserve {
        allocation: AllocationId,
        buyer: NodeId,
        flavour: FlavourId,
        partition: Resources,
        ceiling: Rate,
        returns: bool,
        trace: Trace,
    },
    Bind {
        allocation: AllocationId,
        contract: ContractId,
    },
    Close {
        allocation: AllocationId,
        reason: EndReason,
    },
    Forward {
        allocation: AllocationId,
        buyer: NodeId,
        seller: NodeId,
        resources: Resources,
    },
    Forwarding {
        allocation: AllocationId,
    },
    Held {
        request: RequestId,
        key: Key,
        price: Rate,
        purchase_within: Span,
    },
    Signed {
        request: RequestId,
        key: Key,
        contract: BoughtContract,
        trace: Trace,
    },
    Refused {
        request: RequestId,
        key: Key,
        refusal: Refusal,
    },
    Ended {
        key: Key,
        allocation: AllocationId,
        reason: EndReason,
    },
    NotRenewed {
        key: Key,
        refusal: Refusal,
    },
    Restored {
        key: Key,
        contract: BoughtContract,
    },
    Silent {
        allocation: AllocationId,
        lasts: Span,
    },
    Heard {
        allocation: AllocationId,
    },
    Peered {
        allocation: AllocationId,
        data: Option<DataTerms>,
        trace: Trace,
    },
    Unpeered {
        allocation: AllocationId,
        refusal: Refusal,
    },
    Cleared {
        allocation: AllocationId,
        left: Option<u64>,
    },
    Idle {
        allocation: AllocationId,
    },
    MemberGone {
        node: NodeId,
        removed: bool,
    },
}

/// The parts of a workload that stay when it is stopped.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Keep {
    Nothing,
    Data,
    All,
}

/// Where a provider keeps the data of a replica after its contract.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DataPlace {
    Local(AllocationId),
    Remote(RemoteData),
}

/// Data at another node. An order that names it gets the data, by any path to the node.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteData {
    pub origin: FlavourId,
    pub channel: Key,
}

/// How a provider treats the data of its customer.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DataTerms {
    pub kept_for: Span,
    pub is_there: bool,
}

/// All messages to the Virtual Fabric Manager from other managers.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone)]
pub enum ToVfabric {
    Peer { allocation: AllocationId, contract: ContractId, provider: NodeId, trace: Trace },
    PeerAgain { allocation: AllocationId, contract: ContractId, provider: NodeId },
    Activated { allocation: AllocationId, kept_for: Span, trace: Trace },
    Clear { allocation: AllocationId, keep: Keep },
    LookedUp { inquiry: u64, found: Option<FoundContract>, trace: Trace },
    Restored { contract: ContractId, customer: NodeId },
    Closed { contract: ContractId },
    GiveUp { request: RequestId, reason: Reason },
    Expose { request: RequestId, ports: Vec<String> },
    Deploy { request: RequestId, on: Placement, workload: Box<Workload> },
    Undeploy { request: RequestId, on: Placement, workload: String, keep: Keep },
    Received { ticket: Ticket, contract: ContractId, peer: NodeId, message: Box<FabricRequestMessage>, trace: Trace },
    Response { id: u64, response: Result<FabricResponseMessage, Refusal> },
    PeerUp { node: NodeId },
}

/// A zone whose flavours partners may see, because it is shared with them and they have registered it.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenZone {
    pub id: ZoneId,
    pub nodes: Nodes,
    pub viewers: BTreeMap<DomainKey, ZoneTerms>,
    pub is_guarded: bool,
}

/// A partner's terms in a zone.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ZoneTerms {
    pub supernode: Option<Party>,
    pub left: Resources,
    pub guaranteed_left: Resources,
}

/// A partner's order for a flavour in a zone, which counts against its quota there.
#[deprecated(note = "this internal type is no longer used by Tombolo")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuotaOrder {
    pub partner: DomainKey,
    pub zone: ZoneId,
    pub partition: Resources,
    pub free: Option<Resources>,
}
