//! Partnership by request: a domain asks to become a partner without a token, and the other domain's operator approves.
//!
//! ```text
//!  request ──► ACCEPT without a secret ──► waits for approval ──► approve ──► ACCEPT again ──► Accepted
//!                  └── repeated, also after restarts ────────────┘   └── reject ──► Closed
//! ```
//!
//! The domain that receives a request doesn't store it on disk: if it forgets the request, the sender repeats it
//! anyway. An approval grants the same as a token.

use core::net::IpAddr;
use std::{collections::BTreeMap, sync::Arc};

use kernel::{DomainKey, NodeId, Span, Time};
use rear_proto::{
    Code, Refusal, flavour::Domain, limits::MAX_REQUEST_MESSAGE, membership::Credentials, message::Accept,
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
    interconnect::{HttpRequest, Interconnect, Relationship},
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
    /// Requests of other domains that wait for the operator, or that the operator has rejected.
    waiting: BTreeMap<DomainKey, PartnerRequest>,
    /// Requests of platforms that speak HTTP, by the fingerprint of their certificate.
    platforms: BTreeMap<DomainKey, WaitingPlatform>,
    /// The addresses of connected nodes.
    sources: BTreeMap<NodeId, IpAddr>,
    /// Domains that have rejected this one, with the reason.
    rejections: BTreeMap<DomainKey, String>,
}

kernel::rebase!(PartnerRequests: waiting, platforms);

/// The request of a platform that speaks HTTP, while it waits for the operator or after the operator has rejected it.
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

    /// Notes the address that a node has connected from. `address` is `None` when the node has disconnected.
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
                // Keep asking, but less often: the other operator may still change the decision.
                env.timers.set(Timer::Apply(domain), now + REPEAT_INTERVAL.times(10));
                self.rejections.insert(domain, refusal.text());
                Err(refusal)
            }
            // The request waits for an operator, or the domain can't be reached, or it accepts no requests at present.
            // In each case, the timer repeats the request.
            Err(_) => Ok(CommandResponse::Operated(CommandResult::Pending)),
        }
    }

    /// Resumes pending requests and registrations at the start.
    pub(crate) fn resume(&self, env: &mut Env, interconnect: &Interconnect, now: Time) {
        for (domain, relationship) in interconnect.relationships() {
            if is_wanted(relationship) {
                env.timers.set_later(Timer::Apply(*domain), now, now + Span::secs(1));
            }
        }
    }

    /// Handles another domain's request to become a partner.
    ///
    /// Returns `Ok` only if the domain is a partner already. A request that waits for the operator is answered with a
    /// refusal too, which tells the sender to try again.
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
        // A member of a pool asks automatically, and may know of its admission earlier than this node does. The
        // operator isn't asked about such a request.
        if !self.config.requests || accept.pool.is_some() {
            return Err(not_a_member());
        }
        if self.waiting.get(&domain).is_some_and(|known| known.is_rejected) {
            return Err(Refusal::new(Code::Closed, "the operator has rejected the partnership request"));
        }

        let source = self.sources.get(&from).copied();
        if !self.waiting.contains_key(&domain) && self.waiting.len() >= MAX_REQUESTS {
            let all = self.waiting.iter().map(|(key, request)| Occupant {
                key: *key,
                from: request.source,
                since: request.since,
                is_rejected: request.is_rejected,
            });
            let Some(loser) = displaced(all, source) else {
                let text = "too many partnership requests are waiting for approval";
                return Err(Refusal::new(Code::Overloaded, text).retry_after(REPEAT_INTERVAL));
            };
            self.waiting.remove(&loser);
        }

        let request = PartnerRequest {
            trust,
            from,
            source,
            credentials: accept.credentials.clone(),
            addresses: limit_addresses(accept.addresses.clone()),
            message: accept.message.clone(),
            // A repeated request keeps the time of the first one.
            since: self.waiting.get(&domain).map_or(now, |known| known.since),
            is_rejected: false,
        };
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
        // A whole key is never compared with names, because a domain may choose a name that looks like another's key.
        if let Ok(key) = text.parse::<DomainKey>() {
            if !self.applications().any(|request| request.domain.key == key) {
                return Err(Refusal::new(Code::NotFound, "there is no partnership request from that domain"));
            }
            return Ok(key);
        }

        let mut found = self.applications().map(|request| request.domain).filter(|domain| refers_to(text, domain));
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

    /// Remembers the request of a platform that speaks HTTP, for the operator to approve.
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
        let is_partner = interconnect.with_certificate(&key.0, now).is_some();
        let state = match self.platforms.get(&key) {
            _ if is_partner => Some("active"),
            Some(known) if known.is_rejected => Some("rejected"),
            Some(_) => Some("requested"),
            None => None,
        };
        if let Some(state) = state {
            return Err(Refusal::new(Code::Closed, format!("Already registered as {state}")));
        }

        if self.platforms.len() >= MAX_REQUESTS {
            let all = self.platforms.iter().map(|(key, platform)| Occupant {
                key: *key,
                from: platform.request.source,
                since: platform.since,
                is_rejected: platform.is_rejected,
            });
            let Some(loser) = displaced(all, request.source) else {
                return Err(Refusal::new(Code::Overloaded, "too many partnership requests are waiting for approval"));
            };
            self.platforms.remove(&loser);
        }

        request.message = request.message.chars().take(MAX_REQUEST_MESSAGE).collect();
        self.platforms.insert(key, WaitingPlatform { request, since: now, is_rejected: false });
        Ok(())
    }

    pub(crate) fn platform(&self, key: &DomainKey) -> Option<&HttpRequest> {
        Some(&self.platforms.get(key)?.request)
    }

    pub(crate) fn forget_platform(&mut self, key: &DomainKey) {
        self.platforms.remove(key);
    }
}

/// Returns whether a text from the operator is a domain's name or the start of its key.
fn refers_to(text: &str, domain: &Domain) -> bool {
    !text.is_empty() && (domain.name == text || domain.key.to_string().starts_with(text))
}

/// Returns whether this domain wants a planned domain to become a partner now: it has either requested a partnership,
/// which needs no secret, or is registering with that domain.
pub(crate) fn is_wanted(relationship: &Relationship) -> bool {
    relationship.dial().is_some_and(|dial| dial.secret == NO_SECRET || relationship.statement().registers.is_some())
}
