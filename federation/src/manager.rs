//! The manager: its state, and the handler of each input and timer.

mod clock;
mod connections;
mod duplicates;
mod federation_zones;
mod federations;
mod foreign_nodes;
mod guarantees;
mod hello;
mod http_partners;
mod http_requests;
mod introductions;
mod inviting;
mod issuer_commands;
mod issuing;
mod loans;
mod members;
mod names;
mod networks;
mod outer_addresses;
mod partner_links;
mod partner_records;
mod partner_requests;
mod partner_sharing;
mod partnerships;
mod peer;
mod peer_exchange;
mod pools;
mod quotas;
mod receipts;
mod rejoining;
mod renewal;
mod renewals;
mod replication;
mod request_places;
mod requests;
mod restore;
mod rosters;
mod shares;
mod status;
mod successions;
mod user_limits;
mod waiting;
mod zone_commands;
mod zone_sharing;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{ClockCorrection, DomainKey, NodeId, OutgoingRequestId, RateLimit, Resources, Rng, Time, Timers, Wake};
use manager_messages::{Partner, ToContract, ToDiscovery, ToFederation};
use rear_proto::{
    Refusal, Response, Signed, Signer, Table,
    flavour::Party,
    local::DomainSecret,
    membership::{Certificate, Role},
    partner::PartnerState,
    user::UserName,
};

use crate::{
    clocks::ClockProblem,
    config::Config,
    domain_trust::DomainTrust,
    invitations::Invitations,
    member_table::MemberTable,
    messages::{CommandResponse, Context, Effect, FederationRequest, Input},
    partners::Partners,
    record,
    timers::{RoundLimit, Timer},
    tokens::Tokens,
    visitors::Visitors,
};
pub use duplicates::Duplicate;
pub use introductions::IntroducedDomain;
pub use inviting::TokenKind;
pub use loans::Loan;
pub use names::is_node_name;
pub use networks::{NetworkAccess, NetworkCaller};
pub use partner_requests::PartnerRequestView;
pub use pools::{MAX_POOL_MEMBERS, PoolView};
pub use shares::loan_zone;
pub use status::Status;

use connections::KeptConnection;
use federations::FederationSync;
use foreign_nodes::ForeignNode;
use partner_links::LinkState;
use partner_requests::PartnerRequests;
use partnerships::PendingAcceptance;
use peer::Peer;
use pools::Pools;
use receipts::{Offer, Receipts};
use replication::Replication;
use requests::PendingRequest;
use restore::Restored;
use successions::Succession;

/// The Federation Manager.
#[derive(Debug)]
pub struct Manager {
    config: Config,
    signer: Signer,
    me: NodeId,
    rng: Rng,
    /// The number of this node's run: higher after each restart.
    run: u32,
    /// The number of the last HELLO sent.
    hello_number: u64,
    /// The domain, its issuers and removals; `None` for a node without a domain.
    trust: Option<DomainTrust>,
    /// This node's own certificate.
    own: Option<Signed<Certificate>>,
    /// This node's role, by its own certificate.
    role: Role,
    /// The secret that the domain's supernodes share. Supernodes have it, and issuers, which hand it out.
    secret: Option<DomainSecret>,
    /// This node's own addresses.
    addresses: Vec<String>,
    /// The outer addresses of the domain's other supernodes, as they have told them in this run; empty for those without any.
    outer: BTreeMap<NodeId, Vec<String>>,
    /// Members to connect to first, as the issuer named them.
    bootstrap: Vec<Party>,
    members: MemberTable,
    /// This node's name for people; may be empty.
    name: String,
    /// The names of members.
    names: BTreeMap<NodeId, String>,
    /// Connected nodes, members or not.
    ///
    /// Boxed, like other values here: a `BTreeMap` allocates space for eleven entries at once, and most nodes have few.
    peers: BTreeMap<NodeId, Box<Peer>>,
    /// Nodes that the transport keeps connected, with their addresses.
    kept: BTreeMap<NodeId, KeptConnection>,
    partners: Partners,
    /// Partners' supernodes and catalogues of other domains.
    foreign: BTreeMap<NodeId, ForeignNode>,
    visitors: Visitors,
    invitations: Invitations,
    /// Other domains' invitations that this node is accepting.
    accepting: BTreeMap<OutgoingRequestId, PendingAcceptance>,
    /// The partners, as last sent to the other managers.
    announced: Option<Arc<[Partner]>>,
    /// Partners with changes that this domain's nodes have not received yet.
    unsent_partners: BTreeSet<DomainKey>,
    sharing: RoundLimit,
    last_described: Option<Time>,
    tokens: Tokens,
    user_limits: BTreeMap<UserName, Resources>,
    /// The roster of each issuer.
    rosters: BTreeMap<NodeId, manager_messages::Roster>,
    /// At an issuer: the users of members that have left its roster because their certificates have expired.
    lapsed: BTreeMap<NodeId, UserName>,
    timers: Timers<Timer>,
    hellos: RateLimit<NodeId>,
    joins: RateLimit<NodeId>,
    accepts: RateLimit<NodeId>,
    /// Limits how often a partner domain may change its issuer list or description.
    news: RateLimit<DomainKey>,
    /// Limits the messages of partner domains about zones and federations.
    partner_messages: RateLimit<DomainKey>,
    pending_requests: BTreeMap<OutgoingRequestId, (NodeId, PendingRequest)>,
    next_request: u64,
    news_rounds: RoundLimit,
    renewals_tried: u64,
    restored: Restored,
    /// Boxed, like several of the next fields: only supernodes fill them.
    links: Box<LinkState>,
    federations: Box<FederationSync>,
    pools: Box<Pools>,
    receipts: Box<Receipts>,
    /// The loans that have moved to another key, by their first key.
    successions: BTreeMap<DomainKey, Succession>,
    partner_requests: PartnerRequests,
    replication: Box<Replication>,
    clock_trouble: Option<ClockProblem>,
    /// Another node that runs with this node's key, as last reported.
    duplicate: Option<Duplicate>,
}

impl Manager {
    /// Creates a manager without a domain; restored rows make the node a member.
    pub fn new(config: Config, signer: Signer, rng: Rng) -> Self {
        Self {
            hellos: RateLimit::new(config.rate_window),
            joins: RateLimit::new(config.rate_window),
            accepts: RateLimit::new(config.rate_window),
            news: RateLimit::new(config.rate_window),
            partner_messages: RateLimit::new(config.rate_window),
            config,
            me: signer.id(),
            signer,
            rng,
            run: 0,
            hello_number: 0,
            trust: None,
            own: None,
            role: Role::Node,
            secret: None,
            addresses: Vec::new(),
            outer: BTreeMap::new(),
            bootstrap: Vec::new(),
            members: MemberTable::default(),
            name: String::new(),
            names: BTreeMap::new(),
            peers: BTreeMap::new(),
            kept: BTreeMap::new(),
            partners: Partners::default(),
            foreign: BTreeMap::new(),
            visitors: Visitors::default(),
            invitations: Invitations::new(),
            accepting: BTreeMap::new(),
            announced: None,
            unsent_partners: BTreeSet::new(),
            sharing: RoundLimit::default(),
            last_described: None,
            tokens: Tokens::new(),
            user_limits: BTreeMap::new(),
            rosters: BTreeMap::new(),
            lapsed: BTreeMap::new(),
            timers: Timers::default(),
            pending_requests: BTreeMap::new(),
            next_request: 0,
            news_rounds: RoundLimit::default(),
            renewals_tried: 0,
            restored: Restored::default(),
            links: Box::default(),
            federations: Box::default(),
            pools: Box::default(),
            receipts: Box::default(),
            successions: BTreeMap::new(),
            partner_requests: PartnerRequests::default(),
            replication: Box::default(),
            clock_trouble: None,
            duplicate: None,
        }
    }

    /// Creates the secret of a domain that was founded before domains had secrets. Only a sole issuer may do so: two
    /// issuers would create two different secrets.
    fn create_secret(&mut self, cx: &mut Context<'_>) {
        let issuers = self.trust.as_ref().map(|trust| trust.issuers().issuers.as_slice());
        if self.secret.is_none() && issuers == Some(&[self.me]) {
            let secret = DomainSecret(self.rng.bytes());
            cx.emit(Effect::Keep(record::secret(&secret)));
            self.secret = Some(secret);
        }
    }

    /// Sends the domain's secret to Discovery, at a supernode.
    fn send_secret(&self, cx: &mut Context<'_>) {
        if self.role == Role::Supernode {
            cx.emit_all(self.secret.clone().map(|secret| Effect::Discovery(ToDiscovery::Secret(secret))));
        }
    }

    /// Sends this node's proof of membership to Contract.
    fn send_credentials(&self, cx: &mut Context<'_>) {
        cx.emit_all(
            self.credentials().map(|credentials| Effect::Contract(ToContract::Credentials(Box::new(credentials)))),
        );
    }

    /// Stores this node's proof of membership, and sends it to Contract.
    fn store_credentials(&self, cx: &mut Context<'_>) {
        cx.emit_all(self.credentials().map(|credentials| Effect::Keep(record::own(&credentials))));
        self.send_credentials(cx);
    }

    /// Handles a message from another manager of this node.
    fn handle_message(&mut self, cx: &mut Context<'_>, message: ToFederation) {
        match message {
            ToFederation::TakeQuota { order, quota_order, route } => self.take_quota(cx, order, *quota_order, route),
            ToFederation::ContractMade { order, contract } => self.contract_made(cx, order, contract),
            ToFederation::LookUpName { node } => {
                let named =
                    self.name(&node).map(|name| manager_messages::ToContract::Named { node, name: name.to_owned() });
                cx.emit_all(named.map(Effect::Contract));
            }
            ToFederation::UsageChanged if self.role == Role::Supernode => self.plan_signing(cx.now),
            ToFederation::UsageChanged => {}
            ToFederation::Usage(usage) => self.usage_summed(cx, &usage),
            ToFederation::ReturnQuota { order } => self.return_quota(cx, order),
        }
    }

    fn handle_request(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        request: FederationRequest,
    ) -> Result<Response, Refusal> {
        match request {
            FederationRequest::Hello(hello) => self.handle_hello(cx, from, &hello),
            FederationRequest::Join(join) => {
                self.certify_node(cx, from, &join).map(|it| self.joined(cx.now, &from, it))
            }
            FederationRequest::Accept(accept) => self.accept_domain(cx, from, *accept).map(Response::Accepted),
            FederationRequest::Partners(partners) => self.handle_partners(cx, from, *partners),
            FederationRequest::Statement(statement) => self.handle_statement(cx, from, *statement),
            FederationRequest::Keeping(state) => self.handle_keeping(cx, from, *state),
            FederationRequest::Minutes(sync) => self.handle_sync(cx, from, *sync),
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
            Input::Unused { order, sale } => self.mark_unused(cx, order, sale),
            Input::NotUnused(order) => self.unmark_unused(cx, &order),
            Input::PeerUp { party } => self.peer_up(cx, party),
            Input::PeerFrom { node, address } => drop(self.partner_requests.sources.insert(node, address)),
            Input::PeerDown { node } => self.peer_down(cx, &node),
            Input::PeerRequest { ticket, from, request } => {
                let offer = Offer::of(from, &request);
                let answer = self.handle_request(cx, from, request).unwrap_or_else(Response::from);
                self.reply_with_usage(cx, ticket, offer, answer);
            }
            Input::PeerResponse { request_id, from, answer } => match self.take_pending(request_id, from) {
                Some(PendingRequest::Hello) => self.handle_hello_response(cx, request_id, from, answer),
                Some(PendingRequest::Renewal) => self.handle_renewal_response(cx, answer),
                Some(PendingRequest::Accept) => self.handle_accept_response(cx, request_id, answer),
                Some(PendingRequest::Partners) => self.handle_partners_response(now, from, &answer),
                Some(PendingRequest::Statement(partner, number)) => {
                    self.handle_statement_response(cx, partner, number, &answer)
                }
                Some(PendingRequest::Ping(ticket, at)) => self.handle_ping_response(cx, ticket, from, at, answer),
                Some(PendingRequest::Keeping) => self.handle_keeping_response(now, from, &answer),
                Some(PendingRequest::Minutes(federation)) => self.handle_sync_response(cx, from, federation, answer),
                Some(PendingRequest::Rejoin(ticket)) => self.handle_rejoin_response(cx, ticket, from, answer),
                Some(PendingRequest::Meet(member)) => self.handle_meet_response(cx, member, from, answer),
                Some(PendingRequest::Usage) => self.handle_usage_response(cx, from, answer),
                None => {}
            },
            Input::Addresses(addresses) => self.addresses_changed(cx, addresses),
            Input::Named(name) => self.rename(cx, name),
            Input::DuplicateReported { by, refused, address } => self.record_duplicate(now, by, refused, address),
            Input::Invite { ticket, role, ttl } => {
                let result = self.invite(cx, role, None, ttl);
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
                let result = self.set_state(cx, &name, if on { PartnerState::On } else { PartnerState::Suspended });
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::PartnerRemove { ticket, name, force, uses } => {
                let result = self.remove_partner(cx, &name, force, &uses);
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::OperatorCommand { ticket, verb, known } => self.operate(cx, ticket, *verb, &known),
            Input::FederationAction { ticket, act } => self.govern(cx, ticket, *act),
            Input::Gateway { ticket, partner, report } => {
                let result = self.handle_report(cx, partner, report);
                cx.emit(Effect::Respond { ticket, result });
            }
            Input::ClockJumped => self.compare_clocks_anew(cx),
        }
    }

    fn clock_set(&mut self, set: &ClockCorrection, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(set.after, out);
        self.rebase_times(cx, set);
    }

    fn next_wake(&self) -> Option<Wake> {
        self.timers.next_wake()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        while let Some(timer) = self.timers.due(now) {
            match timer {
                Timer::Hello(node) => self.send_hello(cx, node),
                Timer::SendNews => self.send_news(cx),
                Timer::Renew => self.renew(cx),
                Timer::RenewDescription => _ = self.sign_description(cx),
                Timer::MembersEnd => {
                    self.check_expired(cx);
                    self.update_description(cx);
                }
                Timer::RevocationEnds(node) => self.revocation_ends(cx, node),
                Timer::TokenEnds(digest) => {
                    if self.tokens.remove(&digest) {
                        cx.emit(Effect::Keep(rear_proto::Row::drop(Table::Tokens, digest.as_bytes())));
                    }
                }
                Timer::Describe => self.update_description(cx),
                Timer::ForeignEnds(node) => self.foreign_ends(cx, node),
                Timer::InvitationEnds(digest) => {
                    if self.invitations.remove(&digest) {
                        cx.emit(Effect::Keep(record::invitation(&digest, None)));
                    }
                }
                // A forgotten member would become a partner again.
                Timer::PartnerEnds(domain) if self.is_pool_member(&domain) => {}
                Timer::PartnerEnds(domain) => self.forget_partner(cx, &domain),
                Timer::Share => self.share(cx),
                Timer::ShareWith(node) => self.share_with(cx, node),
                Timer::Statement(partner) => self.send_statement(cx, partner),
                Timer::Notify(partner) => self.notify(cx, partner),
                Timer::Replicate(node) => self.send_update(cx, node),
                Timer::Waiting => self.answer_waiting(cx),
                // Validated when the operator made the request. If sending fails now, the next timer retries.
                Timer::Apply(domain) => drop(self.contact_planned(cx, None, domain)),
                Timer::Count => self.count_votes(cx),
                Timer::GovernanceSync => self.send_new_messages(cx),
                Timer::Pools => self.tend_pools(cx),
                Timer::Meet(member) => self.meet(cx, member),
                Timer::Sign => self.sign_usage(cx, None),
            }
        }
    }
}
