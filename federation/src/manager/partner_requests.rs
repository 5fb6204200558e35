//! Partnerships without an invitation: contacts the domains that the operator has planned, and approves the requests of
//! other domains.
//!
//! A *platform* is a would-be partner that speaks HTTP instead of the protocol between nodes.

use kernel::{DomainKey, Ticket};
use rear_proto::{Code, Refusal, flavour::Domain, partner::PartnerToken};

use super::{Manager, partnerships::PendingAcceptance};
use crate::{
    interconnect::{HttpPartner, HttpRequest, PartnerContact, Relationship},
    messages::Context,
    partners::{PartnerRequest, is_wanted},
    secrets::NO_SECRET,
    view::view,
};

impl Manager {
    /// Sends ACCEPT to a planned domain that has yet to become a partner.
    ///
    /// The ACCEPT carries the domain's secret if this domain registers with it. Otherwise, it is a request that the
    /// other operator must approve. A timer repeats it until the two are partners, but `ticket` only gets the first
    /// response.
    pub(super) fn contact_planned(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Option<Ticket>,
        domain: DomainKey,
    ) -> Result<(), Refusal> {
        let Some(relationship) =
            self.interconnect().relationship(&domain).filter(|relationship| is_wanted(relationship))
        else {
            return Ok(());
        };
        let Some(PartnerContact { at, secret, message }) = relationship.dial().cloned() else { return Ok(()) };
        let name = relationship.name().to_owned();

        // There is no invitation, so make up a token from the contact details. It is valid until the next attempt.
        let expires = self.partner_requests.begin_request(&mut self.env, cx.now, domain);
        let domain = Domain { key: domain, name: name.clone() };
        let token = Box::new(PartnerToken { domain, inviter: at, secret, expires });

        let is_planned = secret != NO_SECRET;
        // The message is for the operator who has to approve a request.
        let message = if is_planned { None } else { Some(message) };
        let accepting = PendingAcceptance { ticket, token, name, is_planned };
        self.send_accept(cx, accepting, message)
    }

    /// Returns whether this domain still wants a planned domain to become a partner, and still presents `secret` to it.
    pub(super) fn is_awaited(&self, domain: &DomainKey, secret: &[u8; 16]) -> bool {
        let relationship = self.interconnect().relationship(domain).filter(|relationship| is_wanted(relationship));
        relationship.and_then(Relationship::dial).is_some_and(|dial| dial.secret == *secret)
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
        // With `registers` set, the new relationship also requests access to the partner's zones.
        self.zones.create_relationship(cx, &mut self.env, view!(self), domain, &name, true);
        self.admit_partner_node(cx, from, &domain, &credentials, addresses);
        self.partner_response(&domain)?;
        Ok(())
    }

    /// Plans a partnership with a platform that has asked for one.
    fn approve_platform(&mut self, cx: &mut Context<'_>, key: &DomainKey, name: &str) -> Result<(), Refusal> {
        let HttpRequest { address, id, certificate, .. } =
            self.partner_requests.platform(key).ok_or(Code::NotFound)?.clone();
        let mut web = HttpPartner::new(address, certificate.fingerprint, id, String::new());
        web.learn(certificate);

        // A stranger chooses its own id, and must not take the place of a known domain. Checking the partners isn't
        // enough, because the other members of a federation need not be partners.
        let domain = web.domain();
        let own_key = self.own_domain.key();
        let is_fellow_member = match (self.federations.governance(), own_key) {
            (Some(governance), Some(own_key)) => governance.share_federation(&own_key, &domain),
            _ => false,
        };
        if own_key == Some(domain) || is_fellow_member || self.partners.get(&domain).is_some() {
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
