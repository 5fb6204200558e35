//! Partnership by request: a domain asks to become a partner without a token, and the other domain's operator approves.
//!
//! ```text
//!  request ──► ACCEPT without a secret ──► waits for approval ──► approve ──► ACCEPT again ──► Accepted
//!                  └── repeated, also after restarts ────────────┘   └── reject ──► Closed
//! ```
//! The other domain stores no request on disk: if it forgets one, the request is repeated. An approval grants the same
//! as a token.

use core::net::IpAddr;
use std::collections::BTreeMap;

use kernel::{DomainKey, NodeId, Span, Ticket, Time};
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
    partner::PartnerToken,
};

use super::{
    Manager,
    http_requests::WaitingPlatform,
    partnerships::PendingAcceptance,
    peer::limit_addresses,
    request_places::{self, MAX_REQUESTS, Occupant},
};
use crate::{
    authorise::not_a_member,
    commands::CommandResult,
    domain_trust::DomainTrust,
    interconnect::{HttpRequest, PartnerContact, PartnerLink},
    messages::{CommandResponse, Context},
    timers::Timer,
    tokens::NO_SECRET,
};

/// How often a pending request is repeated.
const REPEAT_INTERVAL: Span = Span::secs(15);

/// Requests to this domain, and results of this domain's requests to others.
#[derive(Debug, Default)]
pub(super) struct PartnerRequests {
    waiting: BTreeMap<DomainKey, PartnerRequest>,
    /// Requests of platforms that speak HTTP, by the fingerprint of their certificate.
    pub(super) platforms: BTreeMap<DomainKey, WaitingPlatform>,
    /// The addresses of connected nodes.
    pub(super) sources: BTreeMap<NodeId, IpAddr>,
    /// Domains that have rejected this one, with the reason.
    rejections: BTreeMap<DomainKey, String>,
}

kernel::rebase!(PartnerRequests: waiting, platforms);

impl PartnerRequests {
    /// Drops the request of a domain that has become a partner in another way.
    pub(super) fn settle(&mut self, domain: &DomainKey) {
        self.waiting.remove(domain);
    }
}

/// A domain that asks to become a partner.
#[derive(Debug)]
struct PartnerRequest {
    trust: DomainTrust,
    from: NodeId,
    source: Option<IpAddr>,
    credentials: Credentials,
    addresses: Vec<String>,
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

impl Manager {
    /// Returns the domains that ask to become partners.
    pub fn applications(&self) -> impl Iterator<Item = PartnerRequestView> {
        let domains = self.partner_requests.waiting.values().map(|it| PartnerRequestView {
            domain: it.trust.domain().clone(),
            message: it.message.clone(),
            from: it.from,
            since: it.since,
            is_rejected: it.is_rejected,
        });
        domains.chain(self.partner_requests.platforms.values().map(PartnerRequestView::of_platform))
    }

    /// Returns why a domain has rejected this one, if it has.
    pub fn turned_down(&self, domain: &DomainKey) -> Option<&str> {
        self.partner_requests.rejections.get(domain).map(String::as_str)
    }

    // -- requests to other domains ----------------------------------------------------------------------

    /// Connects to a planned domain, which has to become a partner: with its secret if this domain registers with it, or
    /// with a request that its operator must approve. Repeats this until the two are partners; the operator gets the
    /// first response.
    pub(super) fn contact_planned(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Option<Ticket>,
        domain: DomainKey,
    ) -> Result<(), Refusal> {
        let planned = self.interconnect().link(&domain).filter(|link| is_wanted(link));
        let planned = planned.and_then(|link| Some((link.name().to_owned(), link.dial()?.clone())));
        let Some((name, PartnerContact { at, secret, message })) = planned else { return Ok(()) };
        self.partner_requests.rejections.remove(&domain);
        self.timers.set(Timer::Apply(domain), cx.now + REPEAT_INTERVAL);
        let (domain, expires) = (Domain { key: domain, name: name.clone() }, cx.now + REPEAT_INTERVAL);
        let is_planned = secret != NO_SECRET;
        let message = (!is_planned).then_some(message);
        let token = Box::new(PartnerToken { domain, inviter: at, secret, expires });
        let accepting = PendingAcceptance { ticket, token, name, is_planned };
        self.send_accept(cx, accepting, message)
    }

    /// Returns whether this domain still waits for a planned one, to which it presents this secret.
    pub(super) fn is_awaited(&self, domain: &DomainKey, secret: &[u8; 16]) -> bool {
        let link = self.interconnect().link(domain).filter(|link| is_wanted(link));
        link.and_then(PartnerLink::dial).is_some_and(|dial| dial.secret == *secret)
    }

    /// Handles the response to a request, and returns the result for the operator who made it.
    pub(super) fn handle_request_response(
        &mut self,
        now: Time,
        domain: DomainKey,
        result: Result<CommandResponse, Refusal>,
    ) -> Result<CommandResponse, Refusal> {
        match result {
            Ok(response) => {
                self.timers.cancel(&Timer::Apply(domain));
                self.partner_requests.rejections.remove(&domain);
                Ok(response)
            }
            Err(refusal) if refusal.code() == Code::Closed => {
                // The other operator may still change the decision.
                self.timers.set(Timer::Apply(domain), now + REPEAT_INTERVAL.times(10));
                self.partner_requests.rejections.insert(domain, refusal.text());
                Err(refusal)
            }
            // The request waits for an operator; or the domain can't be reached, or accepts no requests now.
            Err(_) => Ok(CommandResponse::Operated(CommandResult::Pending)),
        }
    }

    /// Resumes pending requests and registrations at the start.
    pub(super) fn resume_partner_requests(&mut self, now: Time) {
        let planned = self.interconnect().links().filter(|(_, link)| is_wanted(link));
        let planned: Vec<DomainKey> = planned.map(|(domain, _)| *domain).collect();
        for domain in planned {
            self.timers.set_later(Timer::Apply(domain), now, now + Span::secs(1));
        }
    }

    // -- requests from other domains --------------------------------------------------------------------

    /// Handles another domain's request to become a partner. `Ok` if it is one already.
    pub(super) fn handle_partner_request(
        &mut self,
        now: Time,
        from: NodeId,
        domain: DomainKey,
        trust: DomainTrust,
        accept: &Accept,
    ) -> Result<(), Refusal> {
        if self.partners.get_live(&domain).is_some() {
            return Ok(());
        }
        // A member of a pool asks by itself, and may know of its admission earlier than this node. That is no matter for the operator.
        if !self.config.requests || accept.has(POOL) {
            return Err(not_a_member());
        }
        let source = self.partner_requests.sources.get(&from).copied();
        let waiting = &mut self.partner_requests.waiting;
        if waiting.get(&domain).is_some_and(|known| known.is_rejected) {
            return Err(Refusal::new(Code::Closed, "the operator has rejected the partnership request"));
        }
        if !waiting.contains_key(&domain) && waiting.len() >= MAX_REQUESTS {
            let all = waiting.iter().map(|(key, it)| Occupant {
                key: *key,
                from: it.source,
                since: it.since,
                is_rejected: it.is_rejected,
            });
            let Some(displaced) = request_places::displaced(all, source) else {
                let text = "too many partnership requests are waiting for approval";
                return Err(Refusal::new(Code::Overloaded, text).retry_after(REPEAT_INTERVAL));
            };
            waiting.remove(&displaced);
        }
        let known = waiting.get(&domain);
        let message = accept.get(MESSAGE).unwrap_or_default().chars().take(MAX_TEXT / 8).collect();
        let (credentials, addresses) = (accept.credentials.clone(), limit_addresses(accept.addresses.clone()));
        let since = known.map_or(now, |known| known.since);
        let is_rejected = false;
        let request = PartnerRequest { trust, from, source, credentials, addresses, message, since, is_rejected };
        self.partner_requests.waiting.insert(domain, request);
        Err(Refusal::new(Code::Unavailable, "the partnership request is waiting for approval")
            .retry_after(REPEAT_INTERVAL))
    }

    /// Approves a domain's request to become a partner.
    pub(super) fn approve(&mut self, cx: &mut Context<'_>, domain: &str, name: String) -> Result<(), Refusal> {
        let domain = self.requesting_domain(domain)?;
        if self.partner_requests.platforms.contains_key(&domain) {
            return self.approve_platform(cx, &domain, &name);
        }
        self.check_name(&name, Some(&domain))?;
        let Some(request) = self.partner_requests.waiting.remove(&domain) else {
            return Err(Code::NotFound.into());
        };
        let PartnerRequest { trust, from, credentials, addresses, .. } = request;
        self.add_partner(cx, domain, name.clone(), trust)?;
        self.create_link(cx, domain, &name, true);
        self.admit_partner_node(cx, from, &domain, &credentials, addresses);
        self.changed(&domain).map(drop)
    }

    /// Rejects a domain's request to become a partner.
    pub(super) fn reject(&mut self, domain: &str) -> Result<(), Refusal> {
        let domain = self.requesting_domain(domain)?;
        if let Some(request) = self.partner_requests.waiting.get_mut(&domain) {
            request.is_rejected = true;
        }
        if let Some(request) = self.partner_requests.platforms.get_mut(&domain) {
            request.is_rejected = true;
        }
        Ok(())
    }

    /// Returns the domain whose request matches a name or the start of a key.
    fn requesting_domain(&self, text: &str) -> Result<DomainKey, Refusal> {
        // A domain may choose a name that looks like another domain's key.
        if let Ok(key) = text.parse::<DomainKey>() {
            let requests = self.applications().any(|it| it.domain.key == key);
            return requests
                .then_some(key)
                .ok_or_else(|| Refusal::new(Code::NotFound, "there is no partnership request from that domain"));
        }
        let is_it = |it: &Domain| !text.is_empty() && (it.name == text || it.key.to_string().starts_with(text));
        let mut found = self.applications().map(|it| it.domain).filter(is_it);
        match (found.next(), found.next()) {
            (Some(domain), None) => Ok(domain.key),
            (None, _) => Err(Refusal::new(Code::NotFound, format!("there is no request from a domain '{text}'"))),
            (Some(_), Some(_)) => {
                let text = format!("several partnership requests match '{text}': use the domain's federation id");
                Err(Refusal::new(Code::Malformed, text))
            }
        }
    }
}

/// Returns whether this domain wants a planned domain to become a partner now: it has requested that, or registers with
/// it.
fn is_wanted(link: &PartnerLink) -> bool {
    link.dial().is_some_and(|dial| dial.secret == NO_SECRET || link.statement().registers.is_some())
}
