//! Requests of platforms that speak HTTP to become partners. An approval plans the partnership, with the certificate that the
//! platform has presented.
//!
//! Requests are not stored on disk. Each is known by the fingerprint of its certificate, which a stranger can't choose.

use kernel::{DomainKey, Time};
use rear_proto::{Code, Refusal, limits::MAX_TEXT};

use super::{
    Manager,
    request_places::{self, MAX_REQUESTS, Occupant},
};
use crate::{
    interconnect::{HttpPartner, HttpRequest},
    messages::Context,
};

/// A request that waits for the operator, or that the operator has rejected.
#[derive(Debug)]
pub(super) struct WaitingPlatform {
    pub(super) request: HttpRequest,
    pub(super) since: Time,
    pub(super) is_rejected: bool,
}

kernel::rebase!(WaitingPlatform: since);

impl Manager {
    /// Returns whether others may ask to become partners.
    pub const fn accepts_requests(&self) -> bool {
        self.config.requests
    }

    /// Remembers a request for the operator.
    ///
    /// # Errors
    /// `NotFound` if the domain accepts no requests, `Closed` if the platform is known, `Overloaded` if too many wait.
    pub(super) fn handle_http_request(&mut self, now: Time, mut request: HttpRequest) -> Result<(), Refusal> {
        if !self.config.requests {
            return Err(Refusal::new(Code::NotFound, "this domain does not accept partnership requests"));
        }
        let key = DomainKey(request.certificate.fingerprint);
        let is_known = self.interconnect().with_certificate(&key.0, now).is_some();
        let waiting = &mut self.partner_requests.platforms;
        let state = waiting.get(&key).map(|known| if known.is_rejected { "rejected" } else { "requested" });
        if let Some(state) = is_known.then_some("active").or(state) {
            return Err(Refusal::new(Code::Closed, format!("Already registered as {state}")));
        }
        if waiting.len() >= MAX_REQUESTS {
            let all = waiting.iter().map(|(key, it)| Occupant {
                key: *key,
                from: it.request.source,
                since: it.since,
                is_rejected: it.is_rejected,
            });
            let Some(displaced) = request_places::displaced(all, request.source) else {
                return Err(Refusal::new(Code::Overloaded, "too many partnership requests are waiting for approval"));
            };
            waiting.remove(&displaced);
        }
        request.message = request.message.chars().take(MAX_TEXT / 8).collect();
        waiting.insert(key, WaitingPlatform { request, since: now, is_rejected: false });
        Ok(())
    }

    /// Plans a partnership with a platform that has asked for one.
    pub(super) fn approve_platform(
        &mut self,
        cx: &mut Context<'_>,
        key: &DomainKey,
        name: &str,
    ) -> Result<(), Refusal> {
        let waiting = self.partner_requests.platforms.get(key).ok_or(Code::NotFound)?;
        let HttpRequest { address, id, certificate, .. } = waiting.request.clone();
        let mut web = HttpPartner::new(address, certificate.fingerprint, id, String::new());
        web.learn(certificate);
        // A stranger chooses its id, and must not take the place of a domain. Members of a federation need not be partners.
        let (domain, own) = (web.domain(), self.own_domain());
        let is_fellow = self.governance().zip(own).is_some_and(|(all, own)| all.share_federation(&own, &domain));
        if own == Some(domain) || is_fellow || self.partners.get(&domain).is_some() {
            return Err(Refusal::new(
                Code::Closed,
                "the partnership request claims a federation id that already belongs to a known \
                 domain: reject the request",
            ));
        }
        self.check_home(&domain)?;
        self.plan_http_partner(cx, name, domain, web)?;
        self.mark_namesakes(cx, domain);
        self.partner_requests.platforms.remove(key);
        Ok(())
    }
}
