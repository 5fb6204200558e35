//! The manager: its state, and the dispatch of inputs to its parts.
//!
//! `acquire` leads from a selector to a signed contract, `operator_orders` does the same for the operator, and
//! `virtual_node` continues from there. `provide` is the seller's side, `forward` the relay's. `release` gives capacity
//! back.

mod acquire;
mod custody;
mod displacement;
mod drain;
mod evictions;
mod faults;
mod forward;
mod gpus;
mod notices;
mod operator_orders;
mod probe;
mod provide;
mod recovery;
mod release;
mod returning;
mod standing_by;
mod virtual_node;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use kernel::{
    AllocationId, ClockCorrection, ContractId, DomainKey, FlavourId, Key, NodeId, Rebase as _, RequestId, Ticket, Time,
    Wake,
    planted::{self, Bug},
};
use manager_messages::{ClusterId, PeerOutcome, RemoteData, Share, Site, ToOrchestrator, ToRear};
use rear_proto::{
    Flavour, RecordError, Selector, Table,
    flavour::Domain,
    local::{Candidate, Placement},
    message::EndReason,
    record,
};

use crate::{
    allocation::{Allocation, Role, Status},
    capacity::{Account, Capacity, Consumer},
    config::Config,
    eviction::{EVICTION_PREFIX, Eviction},
    messages::{Context, Effect, Input},
    offer::Offer,
    operator_order::OperatorOrder,
    rank::{self, Ranked},
    rating::{Rating, Ratings},
    request::{Request, Search},
    setbacks::{Setbacks, Source},
};

/// The REAR Manager.
#[derive(Debug)]
pub struct Manager {
    pub(crate) config: Config,
    pub(crate) me: NodeId,
    /// Number of starts of the node, including this one.
    pub(crate) starts: u32,
    pub(crate) capacity: Capacity,
    pub(crate) ratings: Ratings,
    pub(crate) setbacks: Setbacks,
    pub(crate) requests: BTreeMap<RequestId, Request>,
    /// The requests that use each allocation.
    pub(crate) users: BTreeSet<(AllocationId, RequestId)>,
    /// The request of each order, by the order's key, until the order has ended.
    pub(crate) orders: BTreeMap<Key, RequestId>,
    /// Number of orders and local uses since the start; their ids are derived from it.
    pub(crate) count: u64,
    /// The allocations of type VirtualNode, by the key of their order.
    pub(crate) bought: BTreeMap<Key, AllocationId>,
    /// The same allocations, by contract.
    pub(crate) by_contract: BTreeMap<ContractId, AllocationId>,
    /// Open orders of the operator.
    pub(crate) operator_orders: BTreeMap<RequestId, OperatorOrder>,
    /// Tickets of operators that wait for the end of an order that they have released.
    pub(crate) releasing: BTreeMap<Key, Vec<Ticket>>,
    /// Tickets of operators that wait for the capacity of an allocation that they have ended.
    pub(crate) evicting: BTreeMap<AllocationId, Vec<Ticket>>,
    /// The workloads that must stay off this machine, by the ids of their evictions.
    pub(crate) evictions: BTreeMap<Key, Eviction>,
    /// For allocations with a faulty GPU: the number of reports in a row that said so.
    pub(crate) failing_gpus: BTreeMap<AllocationId, u32>,
    /// After a start: virtual nodes and relayed allocations that no contract has confirmed yet.
    pub(crate) unconfirmed: BTreeSet<AllocationId>,
    /// After a start: where the data of bought contracts is.
    pub(crate) places: BTreeMap<ContractId, RemoteData>,
    /// `None` without kept data whose time is running.
    pub(crate) custody_step: Option<custody::Step>,
    /// At a supernode: the terms of its partners.
    pub(crate) shares: Option<Vec<Share>>,
    /// After a start: when to give back unclaimed allocations.
    pub(crate) settles_at: Option<Time>,
    /// The standby orders of this node's replicas, by the replica's origin.
    pub(crate) standing_by: BTreeMap<Key, standing_by::Accepted>,
    /// The offers that have declined such orders, by their origins.
    pub(crate) declined: BTreeMap<FlavourId, standing_by::Declined>,
    /// Whether a search has ever found an offer of another node of this domain.
    pub(crate) knows_own_offers: bool,
    /// The notices in the contracts of virtual nodes.
    pub(crate) bought_notices: BTreeMap<AllocationId, kernel::Span>,
    /// Recently removed nodes, oldest first; candidates of them that were found earlier are not ordered.
    pub(crate) removed: VecDeque<NodeId>,
    /// Offers that could not provide a service for a replica, with their sellers, by the replica's origin.
    pub(crate) avoided: BTreeMap<Key, BTreeSet<(NodeId, FlavourId)>>,
}

impl Manager {
    /// Creates an empty manager for node `me`; [`Input::Named`] provides the name of the domain.
    pub fn new(config: Config, me: NodeId, domain: DomainKey) -> Self {
        let domain = Domain { key: domain, name: String::new() };
        Self {
            me,
            starts: 0,
            capacity: Capacity::new(me, domain, &config),
            ratings: Ratings::new(&config),
            setbacks: Setbacks::default(),
            config,
            requests: BTreeMap::new(),
            users: BTreeSet::new(),
            orders: BTreeMap::new(),
            count: 0,
            bought: BTreeMap::new(),
            by_contract: BTreeMap::new(),
            operator_orders: BTreeMap::new(),
            releasing: BTreeMap::new(),
            evicting: BTreeMap::new(),
            evictions: BTreeMap::new(),
            failing_gpus: BTreeMap::new(),
            unconfirmed: BTreeSet::new(),
            places: BTreeMap::new(),
            custody_step: None,
            shares: None,
            settles_at: None,
            standing_by: BTreeMap::new(),
            declined: BTreeMap::new(),
            knows_own_offers: false,
            bought_notices: BTreeMap::new(),
            removed: VecDeque::new(),
            avoided: BTreeMap::new(),
        }
    }

    /// Restores a stored row.
    ///
    /// # Errors
    /// When the row can't be read.
    pub fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        let wrong =
            || RecordError { table: table.name(), why: format!("unexpected key length of {} bytes", key.len()) };
        match table {
            Table::Starts if key.starts_with(EVICTION_PREFIX) => {
                let eviction: Eviction = record::decode(table, value)?;
                self.evictions.insert(eviction.id(), eviction);
            }
            Table::Starts => self.capacity.guests.lending = record::decode(table, value)?,
            Table::Flavours => {
                let id = FlavourId(key.try_into().map_err(|_| wrong())?);
                self.capacity.restore_flavour(id, record::decode(table, value)?);
            }
            Table::Allocations => {
                let allocation: Allocation = record::decode(table, value)?;
                self.index(&allocation);
                self.capacity.restore_allocation(allocation);
            }
            Table::Ratings => {
                let peer = NodeId(key.try_into().map_err(|_| wrong())?);
                self.ratings.restore(peer, record::decode::<Rating>(table, value)?);
            }
            other => {
                let why = "the table does not belong to REAR".to_owned();
                return Err(RecordError { table: other.name(), why });
            }
        }
        Ok(())
    }

    /// Starts the manager: announces own flavours, and reconciles the stored allocations.
    ///
    /// Released allocations are cleared again. All others keep their capacity, and sales become inactive.
    /// Virtual nodes, local uses and relayed allocations have to be claimed within [`Config::settle`].
    pub fn start(&mut self, now: Time, starts: u32, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.starts = starts;
        self.capacity.start(cx, starts, &self.config.offers);
        let stored: Vec<Allocation> = self.capacity.live_allocations().cloned().collect();
        for allocation in stored {
            match (&allocation.role, allocation.status) {
                (Role::Node { .. } | Role::Local { .. }, Status::Kept) if planted::is(Bug::ForgetKept) => {
                    self.freed(cx, allocation.id);
                }
                (Role::VirtualNode { .. } | Role::Forwarding { .. }, _) => {
                    self.unconfirmed.insert(allocation.id);
                    self.capacity.set_status(&allocation.id, Status::Inactive);
                }
                (Role::Node { .. }, Status::Active) => {
                    self.capacity.set_status(&allocation.id, Status::Inactive);
                    self.resume_custody(cx, &allocation);
                }
                (Role::Node { .. } | Role::Local { .. } | Role::Found { .. }, _) => {
                    self.resume_custody(cx, &allocation)
                }
            }
        }
        self.settles_at = Some(now + self.config.settle);
        self.resume_notices(cx);
        self.enforce_evictions(cx);
    }

    // -- tables -----------------------------------------------------------------------------------------

    /// Returns this node's own flavours, with the available capacity.
    pub fn flavours(&self) -> impl Iterator<Item = Flavour> {
        self.capacity.flavours()
    }

    /// Returns the allocations; recently freed ones come last, as `Released`.
    pub fn allocations(&self) -> impl Iterator<Item = &Allocation> {
        self.capacity.allocations()
    }

    pub fn allocation(&self, id: &AllocationId) -> Option<&Allocation> {
        self.capacity.allocation(id)
    }

    /// Returns the contract that uses an allocation of this node's capacity, and the offer that it is for, as long as that exists.
    /// Intents of this node have no contract, and neither has kept data: the allocation's id takes its place.
    pub fn sold(&self, allocation: &AllocationId) -> Option<(ContractId, Option<&Offer>)> {
        let allocation = self.capacity.allocation(allocation)?;
        let flavour = allocation.role.flavour()?;
        let has_none = allocation.is_local() || allocation.kept.is_some() && allocation.status != Status::Inactive;
        let contract = allocation.contract.or_else(|| has_none.then_some(ContractId(allocation.id.0)))?;
        Some((contract, self.capacity.own(&flavour).map(|own| &own.offer)))
    }

    /// Returns the GPUs of an allocation, by their names for the container engine.
    pub fn devices_of(&self, allocation: &AllocationId) -> &[String] {
        self.capacity.allocation(allocation).map_or(&[], |allocation| &allocation.devices)
    }

    /// Returns the ratings.
    pub fn ratings(&self) -> impl Iterator<Item = (NodeId, &Rating)> {
        self.ratings.all()
    }

    /// Returns whether an offer of another node comes after all others, because its seller has not kept its word.
    pub fn is_tried_last(&self, now: Time, offer: &Flavour) -> bool {
        self.setbacks.is_last(now, Source::of(offer, self.capacity.is_of_domain(offer)))
    }

    /// Ranks candidates as a request would, best first; leaves out those that don't match the selector.
    pub fn rank(&self, selector: &Selector, candidates: Vec<Candidate>) -> Vec<Ranked> {
        let is_own = |flavour: &Flavour| self.capacity.is_own(flavour);
        rank::rank(&self.me, is_own, selector, candidates, &self.ratings, &self.config.ranking)
    }

    /// Returns the account of each own flavour, for checking invariants.
    pub fn books(&self) -> impl Iterator<Item = Account> {
        self.capacity.books()
    }

    /// Returns the allocations that are not freed, for checking invariants.
    pub fn living(&self) -> impl Iterator<Item = &Allocation> {
        self.capacity.live_allocations()
    }

    /// Returns the result of a request's search, if it has searched since the start of this node.
    pub fn choice(&self, request: RequestId) -> Option<crate::Choice> {
        self.requests.get(&request)?.choice
    }

    /// Returns the number of open requests, operators' orders, standby orders, and slots that yield to these.
    pub fn pending(&self) -> usize {
        self.requests.len()
            + self.standing_by.len()
            + self.operator_orders.len()
            + self.standbys().count()
            + self.capacity.turns().count()
            + self.capacity.guests.yielding.len()
    }

    /// Indexes a virtual node by its order and its contract.
    pub(crate) fn index(&mut self, allocation: &Allocation) {
        if let Role::VirtualNode { key, .. } = allocation.role {
            self.bought.insert(key, allocation.id);
            if let Some(contract) = allocation.contract {
                self.by_contract.insert(contract, allocation.id);
            }
        }
    }

    /// Handles a message from another manager of this node.
    fn handle_message(&mut self, cx: &mut Context<'_>, message: ToRear) {
        match message {
            ToRear::LookUp { request, selector, data, options, origin, trace } => {
                let was_too_small = options.together.is_some_and(|it| it.after == Some(ClusterId::of_node(self.me)));
                let found = if options.avoids(Site::Local) || was_too_small {
                    Ok(None)
                } else {
                    self.look_up(cx, request, &selector, data, origin, trace)
                };
                if let Ok(Some(allocation)) = found {
                    self.report_local_use(cx, allocation, options.user);
                    self.capacity.note_local_holder(cx, allocation, options);
                    if let Some(cluster) = self.cluster_of(allocation) {
                        cx.emit(Effect::Orchestrator(ToOrchestrator::InCluster { request, cluster }));
                    }
                }
                let preempts = options.stands_by && !matches!(found, Ok(Some(_)));
                match preempts.then(|| self.preempt_here(cx, &selector, data, options, origin)).flatten() {
                    Some((outlook, retry_after)) => Self::report_preemption(cx, request, outlook, retry_after),
                    None => Self::report_look_up(cx, request, found),
                }
            }
            ToRear::Acquire { request, selector, mode, term, away, data, ceiling, options, origin, trace } => {
                let mut search = Search::new(selector, mode, term, away, data, ceiling);
                search.options = options;
                self.acquire(cx, request, search, origin, trace);
            }
            ToRear::EndStandby { origin } => self.end_standby(cx, origin),
            ToRear::Probe { request, on, selector, term, ceiling } => {
                self.probe(cx, request, on, selector, term, ceiling);
            }
            ToRear::Use { request, contract, trace } => self.use_contract(cx, request, contract, trace),
            ToRear::Adopt { request, on: Placement::Local(allocation), origin } => {
                self.adopt_local(cx, request, allocation, origin);
            }
            ToRear::Adopt { request, on: Placement::Remote(contract), origin } => {
                self.adopt_remote(cx, request, contract, origin);
            }
            ToRear::Purchase { request } => self.purchase(cx, request),
            ToRear::Avoid { request } => self.avoid(cx.now, request),
            ToRear::Release { request } => self.release(cx, request, EndReason::Released),
            ToRear::GiveUp { request } => self.give_up(cx, request),

            ToRear::Found { request, candidates } => self.found(cx, request, candidates),
            ToRear::Discovered { request, partial: _, silent } => self.discovered(cx, request, silent),

            ToRear::Reserve {
                allocation,
                buyer,
                flavour,
                partition,
                ceiling,
                is_probe,
                workload,
                name,
                customer,
                domain,
                standby,
                holder,
                excess,
                trace,
            } => {
                let consumer = Consumer::Remote {
                    buyer,
                    ceiling,
                    is_probe,
                    workload,
                    name,
                    customer: &customer,
                    domain,
                    standby,
                    holder,
                    excess: excess.as_deref(),
                };
                self.reserve(cx, allocation, flavour, partition, consumer, trace);
            }
            ToRear::Withdrawn { standby } => self.capacity.withdraw_standby(cx, standby),
            ToRear::Bind { allocation, contract } => self.bind(cx, allocation, contract),
            ToRear::Close { allocation, reason: _ } => self.close(cx, allocation),
            ToRear::Vacate { allocation } => self.vacate(cx, allocation),
            ToRear::EndSale { contract } => self.end_contract(cx, contract),

            ToRear::Forward { allocation, buyer, seller, resources } => {
                self.forward(cx, allocation, buyer, seller, resources);
            }
            ToRear::Forwarding { allocation } => self.forwarding(allocation),

            ToRear::Held { request, key, price, purchase_within } => {
                self.held(cx, request, key, price, purchase_within);
            }
            ToRear::Signed { request, key, contract, trace: _ } => self.signed(cx, request, key, contract),
            ToRear::Refused { request, key, refusal } => self.refused(cx, request, key, refusal),
            ToRear::Ended { key, allocation: _, reason } => self.ended(cx, key, reason),
            ToRear::NotRenewed { key, refusal } => self.not_renewed(cx, key, &refusal),
            ToRear::Restored { key, contract } => self.restored(cx, key, contract),
            ToRear::PeerObserved { peer, outcome } => {
                let may_be_the_path = outcome == PeerOutcome::Silent && self.record_timeout(peer);
                if !may_be_the_path {
                    self.ratings.note_outcome(cx, peer, outcome);
                }
            }

            ToRear::Peered { allocation, data, trace } => self.peered(cx, allocation, data, trace),
            ToRear::Unpeered { allocation, refusal } => self.unpeered(cx, allocation, refusal),
            ToRear::Silent { allocation, lasts } => self.silent(cx, allocation, lasts),
            ToRear::Heard { allocation } => self.heard(cx, allocation),
            ToRear::Cleared { allocation, left } => self.cleared(cx, allocation, left),
            ToRear::DataFound { allocation } => self.data_found(cx, allocation),
            ToRear::Burstable { allocation } => self.capacity.note_burstable(allocation),
            ToRear::Written { allocation, bytes } => self.capacity.written(cx, allocation, bytes),
            ToRear::Slot { allocation } => self.capacity.note_slot(cx, allocation),
            ToRear::Stateless { allocation, on } => self.capacity.note_stateless(cx, allocation, on),
            ToRear::Yielded { allocation } => self.capacity.guests.note_yielded(allocation),
            ToRear::Idle { allocation } => self.end_idle(cx, allocation),
            ToRear::Occupied { allocation, used } => self.capacity.note_disk_use(&allocation, used),
            ToRear::SharesUpdated(shares) => self.capacity.apply_shares(cx, &shares),
            ToRear::Shares(shares) => self.capacity.apply_shares(cx, self.shares.insert(shares)),
            ToRear::MemberGone { node, removed } => self.member_gone(node, removed),
        }
    }
}

impl kernel::Manager for Manager {
    type Input = Input;
    type Effect = Effect;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        // After a sleep, an order may come before the overdue wake.
        self.review_guests(cx);
        match input {
            Input::Manager(message) => self.handle_message(cx, message),
            Input::Unused(sale) => self.capacity.mark_unused(cx, sale),
            Input::NotUnused(allocation) => self.capacity.unmark_unused(cx, &allocation),
            Input::Offer { ticket, offer } => self.offer_for_operator(cx, ticket, *offer),
            Input::Withdraw { ticket, flavour } => self.withdraw_for_operator(cx, ticket, flavour),
            Input::Vacated { allocation } => self.vacated(cx, allocation),
            Input::Lending { ticket, change } => self.change_lending(cx, ticket, change),
            Input::Eviction { ticket, command } => self.change_evictions(cx, ticket, *command),
            Input::Drain { ticket, on } => self.drain(cx, ticket, on),
            Input::OperatorReserve { ticket, flavour, provider, need, exactly, mode, term, activate_within, key } => {
                let order = OperatorOrder {
                    flavour,
                    need,
                    exactly,
                    mode,
                    term,
                    activate_within,
                    ..OperatorOrder::new(ticket, key)
                };
                self.reserve_for_operator(cx, order, provider);
            }
            Input::OperatorPurchase { ticket, key } => self.purchase_for_operator(cx, ticket, key),
            Input::OperatorRelease { ticket, id, deletes_data } => {
                self.release_for_operator(cx, ticket, id, deletes_data);
            }
            Input::Storage { ok } => self.disk_changed(cx, ok),
            Input::EngineDisk { has_room } => {
                self.capacity.change_engine(cx, |engine| engine.is_full = !has_room);
                self.disk_changed(cx, has_room);
            }
            Input::Engine(state) => self.capacity.change_engine(cx, |engine| engine.state = Some(state)),
            Input::OutsideUse(report) => self.capacity.guests.note_outside_use(now, report),
            Input::Gpus(devices) => self.gpus_found(cx, devices),
            Input::Preempted(allocation) => self.displaced(cx, allocation),
            Input::NoRoom(allocation) => self.lacks_room(cx, allocation),

            Input::Named { domain, addresses } => self.capacity.name(cx, domain, addresses),
            Input::RoundTrip { peer, span } => self.ratings.note_round_trip(cx, peer, span),
        }
        self.review_guests(cx);
        self.capacity.report_room(cx);
    }

    fn clock_set(&mut self, set: &ClockCorrection, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(set.after, out);
        self.requests.rebase(set);
        self.operator_orders.rebase(set);
        self.setbacks.rebase(set);
        self.standing_by.rebase(set);
        self.declined.rebase(set);
        self.rebase_evictions(cx, set);
        self.settles_at.rebase(set);
        self.custody_step.rebase(set);
        self.capacity.rebase_times(cx, set);
        self.ratings.rebase_times(cx, set);
        self.resume_notices(cx);
    }

    fn next_wake(&self) -> Option<Wake> {
        let settles = self.settles_at.map(|at| (at, "unclaimed allocations after a start"));
        let rating = self.ratings.next_wake().map(|at| (at, "rating to store"));
        let custody = self.custody_due().map(|at| (at, "kept data"));
        let guests = self.capacity.guests.due.map(|at| (at, "guests"));
        settles.into_iter().chain(guests).chain(custody).chain(rating).min()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.ratings.wake(cx);
        if self.custody_due().is_some_and(|at| at <= now) {
            self.count_custody(cx);
        }
        if self.settles_at.is_some_and(|at| at <= now) {
            self.settles_at = None;
            self.places.clear();
            self.free_unclaimed(cx);
        }
        self.review_guests(cx);
    }
}
