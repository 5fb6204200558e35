//! The manager: its parts, and the dispatch of each input and timer.
//!
//! The submodules hold the workflows that span several parts.

mod authorise;
mod certificates;
mod clock;
mod commands;
mod connections;
mod federations;
mod foreign_nodes;
mod hello;
mod inviting;
mod loans;
mod members;
mod networks;
mod partner_requests;
mod partners;
mod partnerships;
mod peer_exchange;
mod pool_commands;
mod pools;
mod reports;
mod restore;
mod users;
mod views;

use std::{collections::BTreeMap, sync::Arc};

use kernel::{ClockCorrection, NodeId, OutgoingRequestId, RateLimit, Rng, Time, Wake};
use manager_messages::{PartnerUsage, ToContract, ToFederation};
use rear_proto::{Refusal, Request, Response, Signer, membership::Role, partner::PartnerState};

use crate::{
    config::Config,
    env::{Env, PendingRequest},
    federations::Federations,
    interconnect::Interconnect,
    membership::{Issuer, OwnDomain, Rosters},
    messages::{CommandResponse, Context, Effect, FederationRequest, Input},
    partners::{Invitations, PartnerRequests, Partners},
    peers::Peers,
    pools::Pools,
    replicas::Replicas,
    reports::Reports,
    timers::{RoundLimit, Timer},
    view::view,
    zones::{Offer, Receipts, Successions, Task, Zones},
};

pub use authorise::LibraryReader;
pub use inviting::TokenKind;
pub use loans::Loan;
pub use networks::{NetworkAccess, NetworkCaller};
use partnerships::PendingAcceptance;
pub use views::{IntroducedDomain, PoolView, Status};

/// The Federation Manager.
#[derive(Debug)]
pub struct Manager {
    config: Arc<Config>,
    me: NodeId,
    env: Env,

    peers: Peers,
    own_domain: OwnDomain,
    rosters: Rosters,
    issuer: Issuer,
    partners: Partners,
    invitations: Invitations,
    partner_requests: PartnerRequests,
    reports: Reports,
    /// This part and several of the next are boxed, because only supernodes fill them.
    federations: Box<Federations>,
    replicas: Replicas,
    zones: Box<Zones>,
    successions: Successions,
    receipts: Box<Receipts>,
    pools: Box<Pools>,

    // The two handshakes, HELLO and ACCEPT, involve nearly all parts, so the manager runs them itself.
    /// The number of the last HELLO sent. Receivers use it to recognise a HELLO that a later one has overtaken.
    hello_number: u64,
    /// Limits the HELLOs that each node may send to this node.
    hellos: RateLimit<NodeId>,
    /// Limits how often this node sends its news to all peers.
    news_rounds: RoundLimit,
    /// Other domains' invitations that this node is accepting.
    accepting: BTreeMap<OutgoingRequestId, PendingAcceptance>,
    /// Limits the ACCEPTs that each node may send to this node.
    accepts: RateLimit<NodeId>,
}

impl Manager {
    /// Creates a manager without a domain; restored rows make the node a member.
    pub fn new(config: Config, signer: Signer, rng: Rng) -> Self {
        let config = Arc::new(config);
        let me = signer.id();
        Self {
            me,
            env: Env::new(config.clone(), rng),
            peers: Peers::new(config.clone()),
            own_domain: OwnDomain::new(config.clone(), signer),
            rosters: Rosters::new(me),
            issuer: Issuer::new(config.clone(), me),
            partners: Partners::new(config.clone(), me),
            invitations: Invitations::new(config.clone()),
            partner_requests: PartnerRequests::new(config.clone()),
            reports: Reports::default(),
            federations: Box::new(Federations::new(config.clone())),
            replicas: Replicas::default(),
            zones: Box::new(Zones::new(config.clone(), me)),
            successions: Successions::default(),
            receipts: Box::default(),
            pools: Box::new(Pools::new(config.clone())),
            hello_number: 0,
            hellos: RateLimit::new(config.rate_window),
            news_rounds: RoundLimit::default(),
            accepting: BTreeMap::new(),
            accepts: RateLimit::new(config.rate_window),
            config,
        }
    }

    pub const fn peers(&self) -> &Peers {
        &self.peers
    }

    pub const fn own_domain(&self) -> &OwnDomain {
        &self.own_domain
    }

    pub const fn rosters(&self) -> &Rosters {
        &self.rosters
    }

    pub const fn partner_requests(&self) -> &PartnerRequests {
        &self.partner_requests
    }

    pub const fn zones(&self) -> &Zones {
        &self.zones
    }

    pub const fn receipts(&self) -> &Receipts {
        &self.receipts
    }

    /// Returns the domain's zones and relationships.
    pub const fn interconnect(&self) -> &Interconnect {
        self.zones.interconnect()
    }

    /// Handles a message from another manager of this node.
    fn handle_message(&mut self, cx: &mut Context<'_>, message: ToFederation) {
        match message {
            ToFederation::TakeQuota { order, quota_order, route } => {
                self.zones.take_quota(cx, view!(self), order, *quota_order, route)
            }
            ToFederation::ContractMade { order, contract } => {
                self.zones.contract_made(cx, &self.federations, order, contract)
            }
            ToFederation::LookUpName { node } => {
                if let Some(name) = self.own_domain.name(&node) {
                    cx.emit(Effect::Contract(ToContract::Named { node, name: name.to_owned() }));
                }
            }
            ToFederation::UsageChanged if self.own_domain.role() == Role::Supernode => {
                self.receipts.plan_signing(&mut self.env, cx.now)
            }
            ToFederation::UsageChanged => {}
            ToFederation::Usage(usage) => self.usage_summed(cx, &usage),
            ToFederation::ReturnQuota { order } => self.zones.return_quota(cx, &mut self.env, view!(self), order),
        }
    }

    /// Handles a request that the agent has already authorised, and returns the response.
    fn handle_request(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        request: FederationRequest,
    ) -> Result<Response, Refusal> {
        match request {
            FederationRequest::Hello(hello) => self.handle_hello(cx, from, &hello),
            FederationRequest::Join(join) => {
                let certificate = self.certify_node(cx, from, &join)?;
                let has_user = self.invited_user(&from, cx.now).is_some();
                Ok(self.own_domain.joined(&self.peers, cx.now, &from, certificate, has_user))
            }
            FederationRequest::Accept(accept) => self.accept_domain(cx, from, *accept).map(Response::Accepted),
            FederationRequest::Partners(partners) => self.handle_partners(cx, from, *partners),
            FederationRequest::Statement(statement) => {
                let has_changed = self.zones.handle_statement(cx, &mut self.env, view!(self), from, *statement)?;
                // The statement may introduce members of a pool, which this supernode then has to meet.
                if has_changed {
                    self.pools.schedule(&mut self.env, &self.federations, cx.now);
                }
                Ok(Response::Noted)
            }
            FederationRequest::Keeping(state) => {
                self.replicas.handle_keeping(cx, &self.own_domain, from, *state)?;
                self.zones.announce_partners(cx, view!(self));
                self.zones.update_visible_zones(cx, view!(self));
                Ok(Response::Noted)
            }
            FederationRequest::Minutes(sync) => self.handle_sync(cx, from, *sync),
        }
    }

    /// Passes a response, or the failure to get one, to the part that has sent the request.
    fn handle_response(
        &mut self,
        cx: &mut Context<'_>,
        request_id: OutgoingRequestId,
        from: NodeId,
        answer: Result<Response, Refusal>,
    ) {
        let now = cx.now;
        let Some(request) = self.env.take_request(request_id, from) else { return };
        match request {
            PendingRequest::Hello => self.handle_hello_response(cx, request_id, from, answer),
            PendingRequest::Renewal => {
                let is_renewed = self.own_domain.handle_renewal_response(cx, &mut self.env, answer);
                if is_renewed {
                    self.send_news(cx);
                }
            }
            PendingRequest::Accept => self.handle_accept_response(cx, request_id, answer),
            PendingRequest::Partners => self.peers.handle_partners_response(&mut self.env, now, from, &answer),
            PendingRequest::Statement(partner, number) => {
                self.zones.handle_statement_response(cx, &mut self.env, view!(self), partner, number, &answer)
            }
            PendingRequest::Ping(ticket, asked_at) => self.handle_ping_response(cx, ticket, from, asked_at, answer),
            PendingRequest::Keeping => {
                self.zones.handle_keeping_response(&mut self.env, view!(self), now, from, &answer)
            }
            PendingRequest::Minutes(federation) => self.handle_sync_response(cx, from, federation, answer),
            PendingRequest::Rejoin(ticket) => self.handle_rejoin_response(cx, ticket, from, answer),
            PendingRequest::Meet(member) => self.handle_meet_response(cx, member, from, answer),
            PendingRequest::Usage => self.receipts.handle_usage_response(cx, from, answer),
        }
    }

    /// Does the work on receipts that has waited for the Contract Manager's usage sums.
    fn usage_summed(&mut self, cx: &mut Context<'_>, usage: &PartnerUsage) {
        for task in self.receipts.take_tasks() {
            match task {
                Task::Sign(ticket) => {
                    for (node, statements) in self.receipts.sign_changes(view!(self), cx.now, ticket, usage) {
                        let mut hello = self.hello(cx.now, &node);
                        hello.usage = statements;
                        self.env.send_request(cx, PendingRequest::Usage, self.peers.party(node), Request::Hello(hello));
                    }
                    self.receipts.end_round(cx, &mut self.env, usage);
                }
                Task::Respond(deferred) => self.receipts.respond(cx, view!(self), *deferred, usage),
            }
        }
    }
}

impl kernel::Manager for Manager {
    type Input = Input;
    type Effect = Effect;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>) {
        let first_effect = out.len();
        let cx = &mut Context::new(now, out);
        match input {
            Input::Manager(message) => self.handle_message(cx, message),
            Input::Unused { order, sale } => self.zones.mark_unused(cx, view!(self), order, sale),
            Input::NotUnused(order) => self.zones.unmark_unused(cx, view!(self), &order),
            Input::PeerUp { party } => self.peer_up(cx, party),
            Input::PeerFrom { node, address } => self.partner_requests.note_source(node, Some(address)),
            Input::PeerDown { node } => self.peer_down(cx, &node),
            Input::PeerRequest { ticket, from, request } => {
                // If a HELLO carries a partner's usage sums, the response has to wait for this node's own sums.
                let offer = Offer::of(from, &request);
                let answer = self.handle_request(cx, from, request).unwrap_or_else(Response::from);
                self.receipts.reply_with_usage(cx, view!(self), ticket, offer, answer);
            }
            Input::PeerResponse { request_id, from, answer } => self.handle_response(cx, request_id, from, answer),
            Input::Addresses(addresses) => self.addresses_changed(cx, addresses),
            Input::Named(name) => {
                if self.own_domain.rename(name) {
                    self.send_news(cx);
                }
            }
            Input::DuplicateReported { by, refused, address } => {
                // Ignore the reports of strangers.
                let is_known_reporter = by == self.me
                    || self.own_domain.is_live(now, &by)
                    || self.partners.may_know_addresses(&self.own_domain, &by);
                if is_known_reporter {
                    self.peers.record_duplicate(now, by, refused, address);
                }
            }
            Input::Invite { ticket, role, ttl } => {
                let invitee = crate::membership::Invitee { role, user: None, is_temporary: false };
                let result = self
                    .issuer
                    .invite(cx, &mut self.env, &self.own_domain, &self.rosters, invitee, ttl)
                    .map(CommandResponse::Invited);
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::Remove { ticket, node } => {
                let result = self.remove(cx, node);
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::PartnerInvite { ticket, name, ttl } => {
                let result = self.partner_invite(cx, name, ttl);
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::PartnerAccept { ticket, token, name } => {
                if let Err(refusal) = self.partner_accept(cx, ticket, token, name) {
                    cx.emit(Effect::Respond { ticket, result: Err::<CommandResponse, _>(refusal) });
                }
            }
            Input::SetPartnerAccess { ticket, name, on } => {
                let state = if on { PartnerState::On } else { PartnerState::Suspended };
                let result = self.set_partner_state(cx, &name, state);
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::PartnerRemove { ticket, name, force, uses } => {
                let result = self.remove_partner(cx, &name, force, &uses);
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::OperatorCommand { ticket, verb, known } => self.operate(cx, ticket, *verb, &known),
            Input::FederationAction { ticket, act } => {
                let result = self.execute_action(cx, *act).map(CommandResponse::Governed);
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::Gateway { ticket, partner, report } => {
                let result = self.zones.handle_report(
                    cx,
                    &mut self.env,
                    view!(self),
                    &mut self.partner_requests,
                    partner,
                    report,
                );
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::ClockJumped => self.compare_clocks_anew(cx),
        }
        self.update_report(cx, first_effect);
    }

    fn clock_set(&mut self, set: &ClockCorrection, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(set.after, out);
        self.rebase_times(cx, set);
    }

    fn next_wake(&self) -> Option<Wake> {
        self.env.timers.next_wake()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        let first_effect = out.len();
        let cx = &mut Context::new(now, out);
        while let Some(timer) = self.env.timers.due(now) {
            match timer {
                Timer::Hello(node) => self.send_hello(cx, node),
                Timer::SendNews => self.send_news(cx),
                Timer::Renew => {
                    if self.own_domain.renew(cx, &mut self.env, &self.peers) {
                        self.send_news(cx);
                    }
                }
                Timer::RenewDescription => _ = self.sign_description(cx),
                Timer::MembersEnd => {
                    self.own_domain.check_expired(cx, &mut self.env, &mut self.peers);
                    self.update_description(cx);
                }
                Timer::Absence(node) => self.own_domain.forget_if_absent(cx, &mut self.peers, node),
                Timer::RevocationEnds(node) => {
                    self.own_domain.revocation_ends(cx, &mut self.env, &mut self.peers, node)
                }
                Timer::TokenEnds(digest) => self.issuer.forget_token(cx, digest),
                Timer::Describe => self.update_description(cx),
                Timer::ForeignEnds(node) => self.foreign_ends(cx, node),
                Timer::InvitationEnds(digest) => self.invitations.expire(cx, digest),
                // Keep the record of a removed partner that is in one of this domain's pools. Without the record, that
                // domain would automatically become a partner again.
                Timer::PartnerEnds(domain) if self.federations.is_pool_member(&domain) => {}
                Timer::PartnerEnds(domain) => self.partners.forget(cx, &mut self.env, &domain),
                Timer::Share => self.partners.share(cx, &mut self.env, &self.peers, &self.own_domain),
                Timer::ShareWith(node) => self.share_with(cx, node),
                Timer::Report => self.send_report(cx),
                Timer::Statement(partner) => self.zones.send_statement(cx, &mut self.env, view!(self), partner),
                Timer::Notify(partner) => self.zones.notify(cx, partner),
                Timer::Replicate(node) => self.zones.send_update(cx, &mut self.env, view!(self), node),
                Timer::Waiting => self.zones.answer_waiting(cx, &mut self.env),
                // The request was validated when the operator made it. If sending fails, the next timer retries.
                Timer::Apply(domain) => drop(self.contact_planned(cx, None, domain)),
                Timer::Count => {
                    let changed = self.federations.count_votes(cx, &self.peers, &self.own_domain, &self.partners);
                    self.apply_changes(cx, changed);
                }
                Timer::GovernanceSync => {
                    self.federations.send_new_messages(cx, &mut self.env, &self.peers, &self.own_domain, &self.partners)
                }
                Timer::Pools => self.tend_pools(cx),
                Timer::Meet(member) => {
                    self.pools.meet(cx, &mut self.env, view!(self), self.zones.interconnect(), member)
                }
                Timer::Sign => self.receipts.sign_usage(cx, None),
            }
        }
        self.update_report(cx, first_effect);
    }
}
