//! Makes partners by request: sends this domain's requests, and approves those of others.

use kernel::{DomainKey, Ticket};
use rear_proto::{Code, Refusal, flavour::Domain, partner::PartnerToken};

use super::{Manager, partnerships::PendingAcceptance};
use crate::{
    interconnect::{HttpPartner, HttpRequest, PartnerContact, PartnerLink},
    messages::Context,
    partners::{PartnerRequest, is_wanted},
    secrets::NO_SECRET,
    view::view,
};

impl Manager {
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
        let expires = self.partner_requests.begin_request(&mut self.env, cx.now, domain);
        let domain = Domain { key: domain, name: name.clone() };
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

    /// Approves a domain's request to become a partner.
    pub(super) fn approve(&mut self, cx: &mut Context<'_>, domain: &str, name: String) -> Result<(), Refusal> {
        let domain = self.partner_requests.requesting_domain(domain)?;
        if self.partner_requests.platform(&domain).is_some() {
            return self.approve_platform(cx, &domain, &name);
        }
        self.partners.check_name(&self.own_domain, self.zones.interconnect(), &name, Some(&domain))?;
        let PartnerRequest { trust, from, credentials, addresses, .. } =
            self.partner_requests.settle(&domain).ok_or(Code::NotFound)?;
        self.add_partner(cx, domain, name.clone(), trust)?;
        self.zones.create_link(cx, &mut self.env, view!(self), domain, &name, true);
        self.admit_partner_node(cx, from, &domain, &credentials, addresses);
        self.partner_response(&domain).map(drop)
    }

    /// Plans a partnership with a platform that has asked for one.
    fn approve_platform(&mut self, cx: &mut Context<'_>, key: &DomainKey, name: &str) -> Result<(), Refusal> {
        let HttpRequest { address, id, certificate, .. } =
            self.partner_requests.platform(key).ok_or(Code::NotFound)?.clone();
        let mut web = HttpPartner::new(address, certificate.fingerprint, id, String::new());
        web.learn(certificate);
        // A stranger chooses its id, and must not take the place of a domain. Members of a federation need not be partners.
        let (domain, own) = (web.domain(), self.own_domain.key());
        let is_fellow =
            self.federations.governance().zip(own).is_some_and(|(all, own)| all.share_federation(&own, &domain));
        if own == Some(domain) || is_fellow || self.partners.get(&domain).is_some() {
            return Err(Refusal::new(
                Code::Closed,
                "the partnership request claims a federation id that already belongs to a known \
                 domain: reject the request",
            ));
        }
        self.replicas.check_home(&self.own_domain, self.zones.interconnect(), &domain)?;
        self.zones.plan_http_partner(cx, &mut self.env, view!(self), name, domain, web)?;
        self.zones.mark_namesakes(cx, &mut self.env, view!(self), domain);
        self.partner_requests.forget_platform(key);
        Ok(())
    }
}
