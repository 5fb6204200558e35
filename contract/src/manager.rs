//! The manager: its state, and the dispatch of each input to the part that handles it.
//!
//! | file | contents |
//! |---|---|
//! | `admit.rs`, `seller.rs` | RESERVE: the checks, and the signing |
//! | `purchase.rs` | PURCHASE |
//! | `buyer.rs`, `accept.rs`, `give_up.rs` | this node's own orders: sending, accepting the response, giving up |
//! | `renew.rs`, `keepalive.rs` | RENEW and KEEPALIVE, on both sides |
//! | `shares.rs` | tells members the current storage limits of partners |
//! | `close.rs`, `end_sale.rs`, `release.rs` | ending contracts, sales and holds; RELEASE |
//! | `users.rs` | the users behind orders, and their limits |
//! | `unused.rs` | holds and contracts that nobody uses |
//! | `relay.rs`, `relay/` | orders that this node forwards to the next hop |
//! | `restore.rs`, `clock.rs` | restarts; changes of the system clock |
//! | `past.rs` | ended contracts that leave the ledger |
//! | `metering.rs` | usage accounting |
//! | `view.rs` | tables and counts for other crates |

mod accept;
mod admit;
mod buyer;
mod clock;
mod close;
mod end_sale;
mod give_up;
mod keepalive;
mod metering;
mod past;
mod purchase;
mod relay;
mod release;
mod renew;
mod restore;
mod seller;
mod shares;
mod unused;
mod users;
mod view;

use std::{collections::BTreeMap, sync::Arc};

use kernel::{
    AllocationId, ClockCorrection, ContractId, DomainKey, NodeId, OutgoingRequestId, RateLimit, Rng, Ticket, Time,
    Timers, Wake,
    planted::{self, Bug},
};
use manager_messages::{Partner, Roster, Share, ToContract};
use rear_proto::{
    Code, Refusal, Request, Response, Signer, Trace,
    flavour::Party,
    local::{Caller, NodeIdentity},
    membership::{Credentials, Role},
    message::EndReason,
};

use crate::{
    allocation::DataNames,
    config::{Config, HOUR},
    contracts::Contracts,
    holds::Holds,
    keys::Keys,
    labels::Labels,
    lapses::Lapses,
    messages::{Context, Effect, Input},
    own_orders::OwnOrders,
    pending_releases::{Notify, PendingRelease},
    pending_requests::{PendingRequests, Purpose},
    record::OrderName,
    relay::ForwardedRenewal,
    retention::Retention,
    sales::Sales,
    standbys::Standbys,
    timers::{Expiry, Task},
    usage::{Backfill, Meters, Peers, Subject},
};

/// Agrees contracts with other nodes and carries them out, as buyer and as seller.
#[derive(Debug)]
pub struct Manager {
    config: Config,
    signer: Signer,
    pub(crate) me: NodeId,
    domain: DomainKey,
    role: Role,
    /// Partner domains, whose supernodes may endorse orders and contracts from there.
    partners: Arc<[Partner]>,
    /// At a supernode: the current terms of partners.
    shares: Vec<Share>,
    roster: Roster,
    rng: Rng,
    /// This node's proof of membership; without it, the node neither buys nor sells.
    credentials: Option<Credentials>,
    /// Whether the disk has room for new promises.
    storage: bool,
    /// When this node started. It has forgotten requests that were pending before.
    started: Time,
    /// After a clock jump: nothing expires before this time.
    no_expiry_before: Time,

    pub(crate) sales: Sales,
    data_names: DataNames,
    labels: Labels,
    pub(crate) own_orders: OwnOrders,
    pub(crate) holds: Holds,
    pub(crate) contracts: Contracts,
    /// At a relay: renewals requested from the next hop, by the id of the back contract.
    pub(crate) renewing: BTreeMap<ContractId, ForwardedRenewal>,
    pending_releases: BTreeMap<OrderName, PendingRelease>,
    keys: Keys,
    retention: Retention,
    /// Counts recent promises per buyer: the ledger has a record of each one.
    promises: RateLimit<NodeId>,
    /// Counts recent standby orders per buyer.
    standby_rates: RateLimit<NodeId>,
    lapses: Lapses,
    standbys: Standbys,
    /// The sales that are unused after their firm time, with their allocations.
    past_firm_time: BTreeMap<OrderName, AllocationId>,

    meters: Meters,
    peers: Peers,
    /// Collects the restored contracts until the start, unless the ledger has usage rows.
    backfill: Option<Backfill>,

    pending_requests: PendingRequests,
    /// Tasks that are due at a time.
    tasks: Timers<Task>,
    /// Time limits that run out.
    expiries: Timers<Expiry>,
}

impl Manager {
    /// Makes a manager with empty state.
    pub fn new(config: Config, me: NodeIdentity, rng: Rng) -> Self {
        let NodeIdentity { signer, domain, role } = me;
        Self {
            me: signer.id(),
            config,
            signer,
            domain,
            role,
            partners: Arc::default(),
            shares: Vec::new(),
            roster: Roster::default(),
            rng,
            credentials: None,
            storage: true,
            started: Time::default(),
            no_expiry_before: Time::default(),
            sales: Sales::default(),
            data_names: DataNames::default(),
            labels: Labels::default(),
            own_orders: OwnOrders::default(),
            holds: Holds::default(),
            contracts: Contracts::default(),
            renewing: BTreeMap::new(),
            pending_releases: BTreeMap::new(),
            keys: Keys::default(),
            retention: Retention::default(),
            promises: RateLimit::new(HOUR),
            standby_rates: RateLimit::new(HOUR.divided(60)),
            lapses: Lapses::default(),
            standbys: Standbys::default(),
            past_firm_time: BTreeMap::new(),
            meters: Meters::default(),
            peers: Peers::default(),
            backfill: Some(Backfill::default()),
            pending_requests: PendingRequests::default(),
            tasks: Timers::default(),
            expiries: Timers::default(),
        }
    }

    /// Sends a request to another node, and remembers its purpose.
    pub(crate) fn send_request(
        &mut self,
        cx: &mut Context<'_>,
        purpose: Purpose,
        to: Party,
        request: Request,
        deadline: kernel::Span,
        trace: Trace,
    ) -> OutgoingRequestId {
        let request_id = self.pending_requests.register(purpose);
        cx.emit(Effect::SendRequest { request_id, to, request, deadline, trace });
        request_id
    }

    /// Returns the response, or `None` if it is sent later with `ticket`.
    fn handle_request(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        from: NodeId,
        caller: Caller,
        request: &Request,
        trace: Trace,
    ) -> Result<Option<Response>, Refusal> {
        if matches!(request, Request::Reserve(_) | Request::Purchase(_) | Request::Renew(_)) {
            self.may_trade(&caller)?;
        }
        match request {
            Request::Reserve(reserve) => self.handle_reserve(cx, ticket, from, caller, reserve, trace),
            Request::Purchase(purchase) => self.purchase(cx, ticket, &from, purchase, trace),
            Request::Renew(renew) => self.grant_renewal(cx, ticket, &from, &caller, renew, trace),
            Request::Release(release) => self.handle_release(cx, ticket, from, release),
            Request::Keepalive(keepalive) => {
                shares::pass_on(cx, &caller, keepalive);
                Ok(Some(self.handle_keepalive(cx, from, &keepalive.contracts)))
            }
            Request::Hello(_)
            | Request::Join(_)
            | Request::List(_)
            | Request::Accept(_)
            | Request::Partners(_)
            | Request::Advertise(_)
            | Request::Refresh(_)
            | Request::Withdraw(_)
            | Request::Subscribe(_)
            | Request::CapacityDigest(_)
            | Request::Statement(_)
            | Request::Minutes(_)
            | Request::Keeping(_) => {
                let text = format!("{} is not a request about contracts", request.name());
                Err(Refusal::new(Code::Malformed, text))
            }
        }
    }

    fn handle_response(
        &mut self,
        cx: &mut Context<'_>,
        request_id: OutgoingRequestId,
        answer: Result<Response, Refusal>,
    ) {
        match self.pending_requests.take_purpose(&request_id) {
            Some(Purpose::Buy(key)) => self.handle_order_response(cx, key, request_id, answer),
            Some(Purpose::Renew(contract)) => self.handle_renew_response(cx, contract, request_id, answer),
            Some(Purpose::Release(name)) => self.handle_release_response(cx, name, request_id, &answer),
            Some(Purpose::Vacate(name)) => self.handle_vacate_response(cx, name, &answer),
            Some(Purpose::WithdrawStandby) => {}
            Some(Purpose::Keepalive { sent, contracts }) => {
                self.handle_keepalive_response(cx, sent, &contracts, answer);
            }
            None => self.handle_late_response(cx, answer),
        }
    }

    fn peer_up(&mut self, cx: &mut Context<'_>, node: NodeId) {
        self.resend_releases(cx, &node);
        self.send_keepalive(cx, node);
    }

    /// Ends everything shared with a node that is no longer a member. The node gets no RELEASE: sending to it is
    /// forbidden.
    fn member_gone(&mut self, cx: &mut Context<'_>, node: NodeId) {
        for contract in self.contracts.shared_with(&node) {
            self.close_contract(cx, contract, EndReason::Removed, Notify::No);
        }
        self.give_up_seller(cx, &node);
        for name in self.sales.of_buyer(node) {
            self.end_sale(cx, name, EndReason::Removed, Notify::No, None);
        }
        self.drop_releases(cx, &node);
        self.standbys.forget_seller(&node);
        self.tasks.cancel(&Task::Keepalive(node));
    }

    /// Suspends all expiries for one lease, so that every peer has time to send a keepalive.
    fn clock_jumped(&mut self, cx: &mut Context<'_>) {
        self.meters.cross_gap(cx.now, |id| self.contracts.get(id).map(|entry| entry.ends()));
        self.no_expiry_before = cx.now + self.config.lease;
        for peer in self.contracts.counterparties() {
            self.send_keepalive(cx, peer);
        }
    }

    fn run_task(&mut self, cx: &mut Context<'_>, task: Task) {
        match task {
            Task::Retry(key) => self.retry_or_give_up(cx, key),
            Task::Release(name) => self.send_release(cx, name),
            Task::Renew(contract) => self.renew_due(cx, contract),
            Task::Keepalive(node) => self.send_keepalive(cx, node),
            Task::AnswerRelease(name) => self.finish_sale(cx, name),
            Task::Evict(name) => self.end_sale(cx, name, EndReason::Released, Notify::Yes, None),
        }
    }

    fn expire(&mut self, cx: &mut Context<'_>, expiry: Expiry) {
        match expiry {
            Expiry::Activation(_) if planted::is(Bug::NeverLapse) => {}
            Expiry::Lease(_) if planted::is(Bug::EndlessLease) => {}
            Expiry::ReleaseRetries(_) if planted::is(Bug::TellForEver) => {}
            Expiry::Hold(name) => self.hold_lapsed(cx, name),
            Expiry::Activation(contract) => self.activation_expired(cx, contract),
            Expiry::Firm(name) => self.firm_time_ended(cx, name),
            Expiry::Lease(contract) => self.close_contract(cx, contract, EndReason::Lost, Notify::Yes),
            Expiry::Term(contract) => self.close_contract(cx, contract, EndReason::Expired, Notify::Yes),
            Expiry::ReleaseRetries(name) => self.stop_release_retries(cx, name),
        }
    }

    /// Handles a message from another manager of this node.
    fn handle_message(&mut self, cx: &mut Context<'_>, message: ToContract) {
        match message {
            ToContract::Start { request, wish, trace } => self.start_buying(cx, request, *wish, trace),
            ToContract::Purchase { request, key, trace } => self.start_purchase(cx, request, key, trace),
            ToContract::End { key, reason } => self.end_order_for_rear(cx, key, reason),
            ToContract::WithdrawStandby { standby } => {
                self.withdraw_standby(cx, OrderName { buyer: self.me, key: standby });
            }
            ToContract::Granted { allocation, price, epoch: _, notice } => self.granted(cx, allocation, price, notice),
            ToContract::Denied { allocation, refusal } => self.denied(cx, allocation, refusal),
            ToContract::Evict { allocation } => self.evict(cx, allocation),
            ToContract::Vacate { allocation } => self.vacate(cx, allocation),
            ToContract::Freed { allocation } => self.freed(cx, allocation),
            ToContract::LookUp { inquiry, contract, customer, trace } => {
                self.look_up(cx, inquiry, contract, &customer, trace);
            }
            ToContract::Activated { contract } => self.activated(cx, contract),
            ToContract::DataAt { name, allocation } => {
                let gone = self.data_names.note(name, allocation);
                cx.emit_all(gone.and_then(|id| self.labels.remove(&id)).map(Effect::Keep));
            }
            ToContract::Lineages(lineages) => self.labels.lineages = lineages,
            ToContract::SumUsage => self.sum_partner_usage(cx),
            ToContract::Resolved { allocation, route, share } => self.resolved(cx, allocation, route, share),
            ToContract::OverQuota { allocation, route, share, excess, refusal } => {
                let route = if self.note_excess(allocation, excess) { Ok(route) } else { Err(refusal) };
                self.resolved(cx, allocation, route, share);
            }
            ToContract::Roster(roster) => self.roster = roster,
            ToContract::Partners(partners) => {
                self.partners = partners;
                self.name_partners(cx);
            }
            ToContract::Named { node, name } => cx.emit_all(self.peers.name(node, &name, None).map(Effect::Keep)),
            ToContract::LocalUse { allocation, resources, user } => {
                self.meter_local(cx.now, allocation, &resources, user)
            }
            ToContract::LocalUseEnded { allocation } => self.meters.stop(cx.now, Subject::Local(allocation)),
            ToContract::Shares(shares) => self.shares_changed(cx, shares),
            ToContract::PeerUp { node } => self.peer_up(cx, node),
            ToContract::MemberGone { .. } if planted::is(Bug::TradeWithRemoved) => {}
            ToContract::MemberGone { node } => self.member_gone(cx, node),
            ToContract::Credentials(credentials) => self.credentials = Some(*credentials),
        }
    }
}

impl kernel::Manager for Manager {
    type Input = Input;
    type Effect = Effect;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        match input {
            Input::Manager(message) => self.handle_message(cx, message),
            Input::RenewByHand { ticket, contract } => self.renew_by_hand(cx, ticket, contract),
            Input::PeerRequest { ticket, from, caller, request, trace } => {
                let result = self.handle_request(cx, ticket, from, caller, &request, trace);
                let answer = result.unwrap_or_else(|refusal| Some(refusal.into()));
                cx.emit_all(answer.map(|answer| Effect::Reply { ticket, answer }));
            }
            Input::PeerResponse { request_id, from: _, answer } => self.handle_response(cx, request_id, answer),
            Input::Storage { ok } => self.storage = ok,
            Input::ClockJumped => self.clock_jumped(cx),
        }
        self.store_usage(cx);
    }

    fn clock_set(&mut self, set: &ClockCorrection, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(set.after, out);
        self.rebase_times(cx, set);
        self.meters.clock_set(set);
        self.store_usage(cx);
    }

    fn next_wake(&self) -> Option<Wake> {
        let expiry = self.expiries.next_wake().map(|(at, why)| (at.max(self.no_expiry_before), why));
        let key = self.keys.next_end().map(|at| (at, "key to forget"));
        let hold = self.holds.next_to_forget(self.config.keys_kept).map(|at| (at, "hold to forget"));
        let past = self.retention.next_round(&self.config).map(|at| (at, "unused contract to drop"));
        let heartbeat = self.meters.next_heartbeat().map(|at| (at, "usage to count"));
        [self.tasks.next_wake(), heartbeat, expiry, key, past, hold].into_iter().flatten().min()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.wake_meters(now);
        while let Some(task) = self.tasks.due(now) {
            self.run_task(cx, task);
        }
        if now >= self.no_expiry_before {
            while let Some(expiry) = self.expiries.due(now) {
                self.expire(cx, expiry);
            }
        }
        self.drop_unused(cx);
        self.store_usage(cx);
        cx.emit_all(self.keys.forget_due(now).into_iter().map(Effect::Keep));
        cx.emit_all(self.holds.forget_due(now, self.config.keys_kept).into_iter().map(Effect::Keep));
    }
}
