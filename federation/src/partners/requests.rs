//! Partnership by request: a domain asks to become a partner without a token, and the other domain's operator approves.
//!
//! ```text
//!  request ──► ACCEPT without a secret ──► waits for approval ──► approve ──► ACCEPT again ──► Accepted
//!                  └── repeated, also after restarts ────────────┘   └── reject ──► Closed
//! ```
//! The other domain stores no request on disk: if it forgets one, the request is repeated. An approval grants the same
//! as a token.

use core::net::IpAddr;
use std::{collections::BTreeMap, sync::Arc};

use kernel::{DomainKey, NodeId, Span, Time};
use rear_proto::{
    Code, Refusal,
    extensions::{
        Extended as _,
        accept::{MESSAGE, POOL},
    },
    flavour::Domain,
    limits::MAX_TEXT,
    membership::Credentials,
    message::Accept,
};

use super::{
    Partners,
    request_places::{MAX_REQUESTS, Occupant, displaced},
};
use crate::{
    commands::CommandResult,
    config::Config,
    domain_trust::DomainTrust,
    env::Env,
    interconnect::{HttpRequest, Interconnect, PartnerLink},
    messages::{CommandResponse, not_a_member},
    peers::limit_addresses,
    secrets::NO_SECRET,
    timers::Timer,
};

/// How often a pending request is repeated.
const REPEAT_INTERVAL: Span = Span::secs(15);

/// Requests to this domain, and results of this domain's requests to others.
#[derive(Debug)]
pub struct PartnerRequests {
    config: Arc<Config>,
    waiting: BTreeMap<DomainKey, PartnerRequest>,
    /// Requests of platforms that speak HTTP, by the fingerprint of their certificate.
    platforms: BTreeMap<DomainKey, WaitingPlatform>,
    /// The addresses of connected nodes.
    sources: BTreeMap<NodeId, IpAddr>,
    /// Domains that have rejected this one, with the reason.
    rejections: BTreeMap<DomainKey, String>,
}

kernel::rebase!(PartnerRequests: waiting, platforms);

/// A request that waits for the operator, or that the operator has rejected.
#[derive(Debug)]
struct WaitingPlatform {
    request: HttpRequest,
    since: Time,
    is_rejected: bool,
}

kernel::rebase!(WaitingPlatform: since);

/// A domain that asks to become a partner.
#[derive(Debug)]
pub(crate) struct PartnerRequest {
    pub(crate) trust: DomainTrust,
    pub(crate) from: NodeId,
    source: Option<IpAddr>,
    pub(crate) credentials: Credentials,
    pub(crate) addresses: Vec<String>,
    message: String,
    since: Time,
    is_rejected: bool,
}

kernel::rebase!(PartnerRequest: since);

/// A request to become a partner, for tables and the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartnerRequestView {
    /// The domain, by its own name.
    pub domain: Domain,
    /// Its message to the operator.
    pub message: String,
    /// The supernode that sent the request.
    pub from: NodeId,
    /// When the first request arrived.
    pub since: Time,
    /// Whether the operator has rejected it.
    pub is_rejected: bool,
}

impl PartnerRequestView {
    fn of_platform(waiting: &WaitingPlatform) -> Self {
        let HttpRequest { name, message, address, id, certificate, source: _ } = &waiting.request;
        Self {
            domain: Domain { key: DomainKey(certificate.fingerprint), name: name.clone() },
            message: format!("uses HTTP at {address}, with the id {id}. {message}").trim_end().to_owned(),
            from: NodeId(certificate.fingerprint),
            since: waiting.since,
            is_rejected: waiting.is_rejected,
        }
    }
}

impl PartnerRequests {
    pub(crate) const fn new(config: Arc<Config>) -> Self {
        Self {
            config,
            waiting: BTreeMap::new(),
            platforms: BTreeMap::new(),
            sources: BTreeMap::new(),
            rejections: BTreeMap::new(),
        }
    }

    /// Returns the domains that ask to become partners.
    pub fn applications(&self) -> impl Iterator<Item = PartnerRequestView> {
        let domains = self.waiting.values().map(|request| PartnerRequestView {
            domain: request.trust.domain().clone(),
            message: request.message.clone(),
            from: request.from,
            since: request.since,
            is_rejected: request.is_rejected,
        });
        domains.chain(self.platforms.values().map(PartnerRequestView::of_platform))
    }

    /// Returns why a domain has rejected this one, if it has.
    pub fn turned_down(&self, domain: &DomainKey) -> Option<&str> {
        self.rejections.get(domain).map(String::as_str)
    }

    /// Notes a request to another domain. Returns when it will be repeated.
    pub(crate) fn begin_request(&mut self, env: &mut Env, now: Time, domain: DomainKey) -> Time {
        self.rejections.remove(&domain);
        env.timers.set(Timer::Apply(domain), now + REPEAT_INTERVAL);
        now + REPEAT_INTERVAL
    }

    /// Notes the address that a node has connected from; `None` when it has disconnected.
    pub(crate) fn note_source(&mut self, node: NodeId, address: Option<IpAddr>) {
        match address {
            Some(address) => self.sources.insert(node, address),
            None => self.sources.remove(&node),
        };
    }

    /// Removes the request of a domain that becomes a partner, by approval or in another way.
    pub(crate) fn settle(&mut self, domain: &DomainKey) -> Option<PartnerRequest> {
        self.waiting.remove(domain)
    }

    /// Handles the response to a request, and returns the result for the operator who made it.
    pub(crate) fn handle_response(
        &mut self,
        env: &mut Env,
        now: Time,
        domain: DomainKey,
        result: Result<CommandResponse, Refusal>,
    ) -> Result<CommandResponse, Refusal> {
        match result {
            Ok(response) => {
                env.timers.cancel(&Timer::Apply(domain));
                self.rejections.remove(&domain);
                Ok(response)
            }
            Err(refusal) if refusal.code() == Code::Closed => {
                // The other operator may still change the decision.
                env.timers.set(Timer::Apply(domain), now + REPEAT_INTERVAL.times(10));
                self.rejections.insert(domain, refusal.text());
                Err(refusal)
            }
            // The request waits for an operator; or the domain can't be reached, or accepts no requests now.
            Err(_) => Ok(CommandResponse::Operated(CommandResult::Pending)),
        }
    }

    /// Resumes pending requests and registrations at the start.
    pub(crate) fn resume(&self, env: &mut Env, interconnect: &Interconnect, now: Time) {
        let planned = interconnect.links().filter(|(_, link)| is_wanted(link));
        let planned: Vec<DomainKey> = planned.map(|(domain, _)| *domain).collect();
        for domain in planned {
            env.timers.set_later(Timer::Apply(domain), now, now + Span::secs(1));
        }
    }

    /// Handles another domain's request to become a partner. `Ok` if it is one already.
    pub(crate) fn handle_request(
        &mut self,
        partners: &Partners,
        now: Time,
        from: NodeId,
        domain: DomainKey,
        trust: DomainTrust,
        accept: &Accept,
    ) -> Result<(), Refusal> {
        if partners.get_live(&domain).is_some() {
            return Ok(());
        }
        // A member of a pool asks by itself, and may know of its admission earlier than this node. That is no matter for the operator.
        if !self.config.requests || accept.has(POOL) {
            return Err(not_a_member());
        }
        let source = self.sources.get(&from).copied();
        let waiting = &mut self.waiting;
        if waiting.get(&domain).is_some_and(|known| known.is_rejected) {
            return Err(Refusal::new(Code::Closed, "the operator has rejected the partnership request"));
        }
        if !waiting.contains_key(&domain) && waiting.len() >= MAX_REQUESTS {
            let all = waiting.iter().map(|(key, request)| Occupant {
                key: *key,
                from: request.source,
                since: request.since,
                is_rejected: request.is_rejected,
            });
            let Some(loser) = displaced(all, source) else {
                let text = "too many partnership requests are waiting for approval";
                return Err(Refusal::new(Code::Overloaded, text).retry_after(REPEAT_INTERVAL));
            };
            waiting.remove(&loser);
        }
        let known = waiting.get(&domain);
        let message = accept.get(MESSAGE).unwrap_or_default().chars().take(MAX_TEXT / 8).collect();
        let (credentials, addresses) = (accept.credentials.clone(), limit_addresses(accept.addresses.clone()));
        let since = known.map_or(now, |known| known.since);
        let is_rejected = false;
        let request = PartnerRequest { trust, from, source, credentials, addresses, message, since, is_rejected };
        self.waiting.insert(domain, request);
        Err(Refusal::new(Code::Unavailable, "the partnership request is waiting for approval")
            .retry_after(REPEAT_INTERVAL))
    }

    /// Rejects a domain's request to become a partner.
    pub(crate) fn reject(&mut self, domain: &str) -> Result<(), Refusal> {
        let domain = self.requesting_domain(domain)?;
        if let Some(request) = self.waiting.get_mut(&domain) {
            request.is_rejected = true;
        }
        if let Some(request) = self.platforms.get_mut(&domain) {
            request.is_rejected = true;
        }
        Ok(())
    }

    /// Returns the domain whose request matches a name or the start of a key.
    pub(crate) fn requesting_domain(&self, text: &str) -> Result<DomainKey, Refusal> {
        // A domain may choose a name that looks like another domain's key.
        if let Ok(key) = text.parse::<DomainKey>() {
            let requests = self.applications().any(|request| request.domain.key == key);
            return requests
                .then_some(key)
                .ok_or_else(|| Refusal::new(Code::NotFound, "there is no partnership request from that domain"));
        }
        let is_meant =
            |domain: &Domain| !text.is_empty() && (domain.name == text || domain.key.to_string().starts_with(text));
        let mut found = self.applications().map(|request| request.domain).filter(is_meant);
        match (found.next(), found.next()) {
            (Some(domain), None) => Ok(domain.key),
            (None, _) => Err(Refusal::new(Code::NotFound, format!("there is no request from a domain '{text}'"))),
            (Some(_), Some(_)) => {
                let text = format!("several partnership requests match '{text}': use the domain's federation id");
                Err(Refusal::new(Code::Malformed, text))
            }
        }
    }

    /// Returns whether others may ask to become partners.
    pub fn accepts_requests(&self) -> bool {
        self.config.requests
    }

    /// Remembers a request for the operator.
    ///
    /// # Errors
    /// `NotFound` if the domain accepts no requests, `Closed` if the platform is known, `Overloaded` if too many wait.
    pub(crate) fn handle_http_request(
        &mut self,
        interconnect: &Interconnect,
        now: Time,
        mut request: HttpRequest,
    ) -> Result<(), Refusal> {
        if !self.config.requests {
            return Err(Refusal::new(Code::NotFound, "this domain does not accept partnership requests"));
        }
        let key = DomainKey(request.certificate.fingerprint);
        let is_known = interconnect.with_certificate(&key.0, now).is_some();
        let waiting = &mut self.platforms;
        let state = waiting.get(&key).map(|known| if known.is_rejected { "rejected" } else { "requested" });
        if let Some(state) = is_known.then_some("active").or(state) {
            return Err(Refusal::new(Code::Closed, format!("Already registered as {state}")));
        }
        if waiting.len() >= MAX_REQUESTS {
            let all = waiting.iter().map(|(key, request)| Occupant {
                key: *key,
                from: request.request.source,
                since: request.since,
                is_rejected: request.is_rejected,
            });
            let Some(loser) = displaced(all, request.source) else {
                return Err(Refusal::new(Code::Overloaded, "too many partnership requests are waiting for approval"));
            };
            waiting.remove(&loser);
        }
        request.message = request.message.chars().take(MAX_TEXT / 8).collect();
        waiting.insert(key, WaitingPlatform { request, since: now, is_rejected: false });
        Ok(())
    }

    pub(crate) fn platform(&self, key: &DomainKey) -> Option<&HttpRequest> {
        Some(&self.platforms.get(key)?.request)
    }

    pub(crate) fn forget_platform(&mut self, key: &DomainKey) {
        self.platforms.remove(key);
    }
}

/// Returns whether this domain wants a planned domain to become a partner now: it has requested that, or registers with
/// it.
pub(crate) fn is_wanted(link: &PartnerLink) -> bool {
    link.dial().is_some_and(|dial| dial.secret == NO_SECRET || link.statement().registers.is_some())
}
