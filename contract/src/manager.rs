//! The manager: passes each input to the part that it concerns, and connects the parts when an event affects several.
//!
//! | file | contents |
//! |---|---|
//! | `buying.rs`, `selling.rs` | responses to this node's orders; other nodes' RESERVE, PURCHASE and RENEW |
//! | `relaying.rs` | passes a relay's requests from its seller to its buyer, and the next hop's promises back |
//! | `upkeep.rs` | activation, KEEPALIVE, renewals, and contracts that leave the ledger |
//! | `ending.rs` | ends contracts, sales and orders; RELEASE |
//! | `restore.rs` | restarts |
//! | `view.rs` | tables and counts for other crates |

mod buying;
mod ending;
mod relaying;
mod restore;
mod selling;
mod upkeep;
mod view;

use kernel::{ClockCorrection, NodeId, OutgoingRequestId, Rebase as _, Rng, Time, Wake, planted::Bug};
use manager_messages::{PeerOutcome, ToContract, ToRear};
use rear_proto::{Code, Refusal, Request, Response, local::NodeIdentity, message::EndReason};

use crate::{
    agenda::{Agenda, Expiry, Purpose, Task},
    buyer::Buyer,
    config::Config,
    contracts::Contracts,
    forwarded_renewals::ForwardedRenewals,
    holds::Holds,
    messages::{Context, Effect, Incoming, Input, rate},
    releases::{Notify, Releases},
    retention::Retention,
    seller::{Grant, Seller},
    this_node::ThisNode,
    usage::{Subject, Usage},
};

/// Agrees contracts with other nodes and carries them out, as buyer and as seller.
#[derive(Debug)]
pub struct Manager {
    pub(crate) me: ThisNode,
    agenda: Agenda,
    pub(crate) buyer: Buyer,
    pub(crate) seller: Seller,
    pub(crate) holds: Holds,
    pub(crate) contracts: Contracts,
    pub(crate) renewals: ForwardedRenewals,
    releases: Releases,
    retention: Retention,
    usage: Usage,
}

impl Manager {
    /// Makes a manager with empty state.
    pub fn new(config: Config, me: NodeIdentity, rng: Rng) -> Self {
        Self {
            me: ThisNode::new(config, me),
            agenda: Agenda::default(),
            buyer: Buyer::default(),
            seller: Seller::default(),
            holds: Holds::default(),
            contracts: Contracts::new(rng),
            renewals: ForwardedRenewals::default(),
            releases: Releases::default(),
            retention: Retention::default(),
            usage: Usage::new(),
        }
    }

    /// Handles another node's request. Returns the response, or `None` if it is sent later with the request's ticket.
    fn handle_request(
        &mut self,
        cx: &mut Context<'_>,
        incoming: Incoming,
        request: &Request,
    ) -> Result<Option<Response>, Refusal> {
        // A caller that may not begin new business can still keep its contracts alive, and end them.
        if matches!(request, Request::Reserve(_) | Request::Purchase(_) | Request::Renew(_)) {
            self.me.may_trade(&incoming.caller)?;
        }

        match request {
            Request::Reserve(reserve) => self.handle_reserve(cx, incoming, reserve),
            Request::Purchase(purchase) => self.handle_purchase(cx, incoming, purchase),
            Request::Renew(renew) => self.handle_renew(cx, incoming, renew),
            Request::Release(release) => self.handle_release(cx, incoming, release),
            Request::Keepalive(keepalive) => Ok(Some(self.handle_keepalive(cx, incoming, keepalive))),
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
            | Request::DeleteFolder(_)
            | Request::Keeping(_) => {
                let text = format!("{} is not a request about contracts", request.name());
                Err(Refusal::new(Code::Malformed, text))
            }
        }
    }

    /// Handles the response to one of this node's requests, or the failure to get a response.
    fn handle_response(
        &mut self,
        cx: &mut Context<'_>,
        request_id: OutgoingRequestId,
        answer: Result<Response, Refusal>,
    ) {
        match self.agenda.take_purpose(&request_id) {
            Some(Purpose::Buy(key)) => self.handle_order_response(cx, key, request_id, answer),
            Some(Purpose::Renew(contract)) => self.handle_renew_response(cx, contract, request_id, answer),
            Some(Purpose::Release(name)) => {
                let is_over = match answer {
                    Ok(Response::Released) => true,
                    _ => self.releases.try_failed(cx.now, &self.me, &mut self.agenda, name, request_id),
                };
                if is_over {
                    self.finish_release(cx, &name);
                }
            }
            Some(Purpose::Vacate(name)) => self.handle_vacate_response(cx, name, &answer),
            Some(Purpose::WithdrawStandby) => {}
            Some(Purpose::Keepalive { sent, contracts }) => {
                self.handle_keepalive_response(cx, sent, &contracts, answer);
            }
            None => {
                // This node no longer remembers the request, but a promise in the response must be used or released.
                if let Some(order) = self.promised_order(&answer) {
                    self.handle_order_response(cx, order.key, request_id, answer);
                }
            }
        }
    }

    /// Sends a node that has just connected its pending RELEASEs and a KEEPALIVE, without waiting for their timers.
    fn peer_up(&mut self, cx: &mut Context<'_>, node: NodeId) {
        for name in self.releases.to(&node) {
            self.repeat_release(cx, name);
        }
        self.contracts.send_keepalive(cx, &self.me, &mut self.agenda, node);
    }

    /// Ends all contracts, orders and sales with a node that is no longer a member.
    ///
    /// The node gets no RELEASE, because sending to a former member is forbidden.
    fn member_gone(&mut self, cx: &mut Context<'_>, node: NodeId) {
        for contract in self.contracts.shared_with(&node) {
            self.close_contract(cx, contract, EndReason::Removed, Notify::No);
        }
        self.give_up_seller(cx, &node);
        for name in self.seller.sales().of_buyer(node) {
            self.end_sale(cx, name, EndReason::Removed, Notify::No, None);
        }
        for name in self.releases.to(&node) {
            self.finish_release(cx, &name);
        }
        self.buyer.forget_seller(&node);
        self.agenda.tasks.cancel(&Task::Keepalive(node));
    }

    /// Suspends all expiries for one lease, so that every peer has time to send a keepalive.
    fn clock_jumped(&mut self, cx: &mut Context<'_>) {
        self.usage.clock_jumped(cx.now, &self.contracts);
        self.me.no_expiry_before = cx.now + self.me.config.lease;
        for peer in self.contracts.counterparties() {
            self.contracts.send_keepalive(cx, &self.me, &mut self.agenda, peer);
        }
    }

    fn run_task(&mut self, cx: &mut Context<'_>, task: Task) {
        match task {
            Task::Retry(key) => {
                if let Err(failure) = self.buyer.retry(cx, &self.me, &mut self.agenda, key) {
                    self.fail_order(cx, key, failure);
                }
            }
            Task::Release(name) => self.repeat_release(cx, name),
            Task::Renew(contract) => self.contracts.renew_due(cx, &self.me, &mut self.agenda, contract),
            Task::Keepalive(node) => self.contracts.send_keepalive(cx, &self.me, &mut self.agenda, node),
            Task::AnswerRelease(name) => self.seller.finish(cx, &self.me, &mut self.agenda, name),
            Task::Evict(name) => self.end_sale(cx, name, EndReason::Released, Notify::Yes, None),
        }
    }

    /// Handles a time limit that has run out.
    fn expire(&mut self, cx: &mut Context<'_>, expiry: Expiry) {
        match expiry {
            Expiry::Activation(_) if Bug::NeverLapse.is_active() => {}
            Expiry::Lease(_) if Bug::EndlessLease.is_active() => {}
            Expiry::ReleaseRetries(_) if Bug::TellForEver.is_active() => {}
            Expiry::Hold(name) if name.buyer == self.me.id => self.bought_hold_lapsed(cx, name.key),
            Expiry::Hold(_) if Bug::KeepLapsedHold.is_active() => {}
            Expiry::Hold(name) => {
                // The buyer's own timer started earlier, so the buyer knows that the hold has expired. It needs no
                // RELEASE, and is rated as silent because it should have released the hold itself.
                rate(cx, name.buyer, PeerOutcome::Silent);
                self.end_sale(cx, name, EndReason::Expired, Notify::No, None);
            }
            Expiry::Activation(contract) => self.activation_expired(cx, contract),
            Expiry::Firm(name) => self.seller.firm_time_ended(cx, &self.me, name),
            Expiry::Lease(contract) => self.close_contract(cx, contract, EndReason::Lost, Notify::Yes),
            Expiry::Term(contract) => self.close_contract(cx, contract, EndReason::Expired, Notify::Yes),
            Expiry::ReleaseRetries(name) => {
                if self.releases.stop_retries(cx, &self.me, &mut self.agenda, name) {
                    self.finish_release(cx, &name);
                }
            }
        }
    }

    /// Handles a message from another manager of this node.
    fn handle_message(&mut self, cx: &mut Context<'_>, message: ToContract) {
        match message {
            ToContract::Start { request, wish, trace } => {
                let key = wish.key;
                let result = self.buyer.start(cx, &self.me, &mut self.agenda, &self.releases, (request, trace), *wish);
                if let Err(refusal) = result {
                    cx.emit(Effect::Rear(ToRear::Refused { request, key, refusal }));
                }
            }
            ToContract::Purchase { request, key, trace } => {
                let result = self.buyer.purchase(cx, &self.me, &mut self.agenda, &self.holds, (request, trace), key);
                if let Err(refusal) = result {
                    cx.emit(Effect::Rear(ToRear::Refused { request, key, refusal }));
                }
            }
            ToContract::End { key, reason } => self.end_order_for_rear(cx, key, reason),
            ToContract::WithdrawStandby { standby } => {
                self.buyer.withdraw_standby(cx, &self.me, &mut self.agenda, self.me.order(standby));
            }
            ToContract::Granted { allocation, price, epoch: _, notice } => self.seller.granted(
                cx,
                &self.me,
                &mut self.agenda,
                &mut self.holds,
                &mut self.contracts,
                Grant { allocation, price, notice },
            ),
            ToContract::Denied { allocation, refusal } => self.seller.refuse(cx, &self.me, allocation, refusal),
            ToContract::Evict { allocation } => self.evict(cx, allocation),
            ToContract::Vacate { allocation } => self.vacate(cx, allocation),
            ToContract::Freed { allocation } => {
                self.seller.freed(cx, &self.me, &mut self.agenda, &self.releases, allocation)
            }
            ToContract::LookUp { inquiry, contract, borrower, trace } => {
                self.look_up(cx, inquiry, contract, &borrower, trace);
            }
            ToContract::Activated { contract } => self.activated(cx, contract),
            ToContract::DataAt { name, allocation } => {
                if let Some(row) = self.seller.note_data(name, allocation) {
                    cx.emit(Effect::Keep(row));
                }
            }
            ToContract::Lineages(lineages) => self.seller.set_lineages(lineages),
            ToContract::SumUsage => self.usage.report_partner_sums(cx),
            ToContract::Resolved { allocation, route, share } => self.resolved(cx, allocation, route, share),
            ToContract::OverQuota { allocation, route, share, excess, refusal } => {
                // A standby order continues although it exceeds the quota, so that the partner's users can take turns.
                let is_standby = self.seller.note_excess(allocation, excess);
                let route = if is_standby { Ok(route) } else { Err(refusal) };
                self.resolved(cx, allocation, route, share);
            }
            ToContract::Roster(roster) => self.me.roster = roster,
            ToContract::Partners(partners) => {
                self.me.partners = partners;
                self.usage.name_partners(cx, &self.me);
            }
            ToContract::Named { node, name } => self.usage.name_member(cx, node, &name),
            ToContract::LocalUse { allocation, resources, user } => {
                self.usage.meter_local(cx.now, allocation, &resources, user)
            }
            ToContract::LocalUseEnded { allocation } => self.usage.stop(cx.now, Subject::Local(allocation)),
            ToContract::Shares(shares) => self.contracts.shares_changed(cx, &self.me, &mut self.agenda, shares),
            ToContract::PeerUp { node } => self.peer_up(cx, node),
            ToContract::MemberGone { .. } if Bug::TradeWithRemoved.is_active() => {}
            ToContract::MemberGone { node } => self.member_gone(cx, node),
            ToContract::Credentials(credentials) => self.me.credentials = Some(*credentials),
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
            Input::RenewByHand { ticket, contract } => {
                self.contracts.renew_by_hand(cx, &self.me, &mut self.agenda, ticket, contract)
            }
            Input::PeerRequest { ticket, from, caller, request, trace } => {
                match self.handle_request(cx, Incoming { ticket, from, caller, trace }, &request) {
                    Ok(Some(answer)) => cx.emit(Effect::Reply { ticket, answer }),
                    Ok(None) => {}
                    Err(refusal) => cx.emit(Effect::Reply { ticket, answer: refusal.into() }),
                }
            }
            Input::PeerResponse { request_id, from: _, answer } => self.handle_response(cx, request_id, answer),
            Input::Storage { ok } => self.me.has_disk_space = ok,
            Input::ClockJumped => self.clock_jumped(cx),
        }
        self.usage.store(cx);
    }

    fn clock_set(&mut self, set: &ClockCorrection, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(set.after, out);

        // Adjust the stored times, and store the rows that change. Timestamps inside signed values stay as they are.
        cx.emit_all(self.holds.rebase_times(set).into_iter().map(Effect::Keep));
        cx.emit_all(self.contracts.rebase_times(set).into_iter().map(Effect::Keep));
        cx.emit_all(self.seller.rebase_times(set).into_iter().map(Effect::Keep));
        if let Some(row) = self.retention.rebase_times(set) {
            cx.emit(Effect::Keep(row));
        }

        self.buyer.rebase_times(set);
        self.me.rebase(set);
        self.renewals.rebase(set);
        self.agenda.rebase(set);
        self.contracts.recompute_terms(set.after, &self.me, &mut self.agenda);

        self.usage.clock_set(set);
        self.usage.store(cx);
    }

    fn next_wake(&self) -> Option<Wake> {
        // After a clock jump, `wake` leaves the expiries alone until `no_expiry_before`.
        let expiry = self.agenda.expiries.next_wake().map(|(at, why)| (at.max(self.me.no_expiry_before), why));
        let key_ends = [self.seller.keys().next_end(), self.buyer.keys().next_end()];
        let key = key_ends.into_iter().flatten().min().map(|at| (at, "key to forget"));
        let hold = self.holds.next_to_forget(self.me.config.keys_kept).map(|at| (at, "hold to forget"));
        let unused = self.retention.next_round(&self.me.config).map(|at| (at, "unused contract to drop"));
        let heartbeat = self.usage.next_heartbeat().map(|at| (at, "usage to count"));

        [self.agenda.tasks.next_wake(), heartbeat, expiry, key, unused, hold].into_iter().flatten().min()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.usage.wake(now, &self.contracts);

        while let Some(task) = self.agenda.tasks.due(now) {
            self.run_task(cx, task);
        }
        if now >= self.me.no_expiry_before {
            while let Some(expiry) = self.agenda.expiries.due(now) {
                self.expire(cx, expiry);
            }
        }

        self.drop_unused(cx);
        self.usage.store(cx);
        self.buyer.forget_due_keys(now);
        cx.emit_all(self.seller.forget_due_keys(now).into_iter().map(Effect::Keep));
        cx.emit_all(self.holds.forget_due(now, self.me.config.keys_kept).into_iter().map(Effect::Keep));
    }
}
