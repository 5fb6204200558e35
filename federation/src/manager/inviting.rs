//! The inviter's side of an invitation to become a partner: creates the token, and grants what the token promises.
//!
//! Usually the invited domain presents the token's secret in an ACCEPT. If it can't reach the inviter, it creates a
//! *reply*, a token with which the inviter connects instead. A *reconnection* token only tells an existing partner
//! the current addresses.
//!
//! ```text
//!  usually                                     invitation ─────► ACCEPT, from the invited domain
//!  if only the invited domain can be reached   invitation ─────► reply ─────► ACCEPT, from the inviter
//!  if a partner has lost the address           reconnection ───► ACCEPT, which changes nothing
//! ```

use kernel::{Digest, Span, Time};
use rear_proto::{Code, Refusal, partner::PartnerToken};

use super::Manager;
use crate::{
    domain_trust::DomainTrust,
    messages::{CommandResponse, Context, not_a_member},
    partners::{is_reply, reconnection_secret, reply_secret},
    record::{Grant, InvitationRecord},
    view::view,
};

/// What another domain's token means to this domain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenKind {
    /// An invitation for this domain.
    Invitation,
    /// The reply to one of this domain's invitations.
    Reply,
    /// The current addresses of a partner.
    Reconnection,
}

impl Manager {
    /// Returns whether a name has an unused invitation to become a partner or a borrower, which a new one would replace.
    pub fn is_invited(&self, name: &str) -> bool {
        !self.invitations.replaced_by(name, &Grant::Nothing).is_empty()
    }

    /// Returns what another domain's token means to this domain.
    pub fn token_kind(&self, token: &PartnerToken) -> TokenKind {
        let Some(own_key) = self.own_domain.key() else { return TokenKind::Invitation };
        if is_reply(&token.secret, &own_key) {
            TokenKind::Reply
        } else if token.secret == reconnection_secret(&own_key) && self.partners.get_live(&token.domain.key).is_some() {
            TokenKind::Reconnection
        } else {
            TokenKind::Invitation
        }
    }

    /// Returns a token that tells a partner this node's current addresses.
    ///
    /// Returns `None` if there is no such partner, or if this node can't create tokens for partners.
    pub fn reconnection(&self, partner: &str, expires: Time) -> Option<PartnerToken> {
        let partner = self.partners.find(partner).ok()?;
        self.own_domain.partner_token(reconnection_secret(&partner), expires).ok()
    }

    /// Creates a token for another domain.
    pub(super) fn partner_invite(
        &mut self,
        cx: &mut Context<'_>,
        name: String,
        ttl: Span,
    ) -> Result<CommandResponse, Refusal> {
        self.own_domain.acting_domain()?;
        self.partners.check_name(&self.own_domain, self.zones.interconnect(), &name, None)?;
        self.invitations
            .issue(cx, &mut self.env, &self.own_domain, name, ttl, Grant::Nothing)
            .map(CommandResponse::PartnerInvited)
    }

    /// Creates the reply to the token of a domain that can't be reached. That domain uses the reply to connect to this
    /// one.
    pub(super) fn reply(
        &mut self,
        cx: &mut Context<'_>,
        token: &PartnerToken,
        name: String,
    ) -> Result<PartnerToken, Refusal> {
        let inviter = token.domain.key;
        let expires = token.expires;
        match self.token_kind(token) {
            TokenKind::Reconnection => self.own_domain.partner_token(reconnection_secret(&inviter), expires),
            TokenKind::Reply => Err(Refusal::new(Code::Unavailable, "neither domain can reach the other")),
            TokenKind::Invitation => {
                self.partners.check_name(&self.own_domain, self.zones.interconnect(), &name, Some(&inviter))?;
                let secret = reply_secret(&inviter, &Digest::of(&token.secret));
                let reply = InvitationRecord { name, expires, used: None, grant: Grant::Reply(inviter) };
                self.invitations.store(cx, &mut self.env, &self.own_domain, secret, reply)
            }
        }
    }

    /// Makes a verified domain a partner by an invitation, and grants what the invitation promises.
    ///
    /// Repeating this changes nothing. `digest` identifies the invitation. It is `None` for an invitation that isn't
    /// stored, such as the permanent one for a planned domain.
    pub(super) fn redeem(
        &mut self,
        cx: &mut Context<'_>,
        digest: Option<Digest>,
        invitation: &InvitationRecord,
        trust: DomainTrust,
    ) -> Result<(), Refusal> {
        let domain = trust.domain().key;
        let name = self.check_redeemable(invitation, trust.domain())?;
        let is_first_use = digest.is_some() && invitation.used.is_none();

        // A second invitation must not resume a partner that the operator has suspended.
        if self.partners.get_live(&domain).is_none() {
            self.add_partner(cx, domain, name.clone(), trust)?;
        }
        self.zones.create_relationship(cx, &mut self.env, view!(self), domain, &name, is_first_use);

        let Some(digest) = digest else { return Ok(()) };
        if !is_first_use {
            return Ok(());
        }
        self.invitations.use_up(cx, &digest, domain);
        match &invitation.grant {
            Grant::Nothing | Grant::Reply(_) => {}
            Grant::Loan(terms) => {
                // A loan may have several invitations, but only one borrower.
                self.invitations.withdraw(cx, &mut self.env, &invitation.name, &invitation.grant);
                self.pass_loans_to_heir(cx, domain, &invitation.name, name);
                // No offers are passed: they only serve to check a guarantee, and a loan only sets a limit.
                // The operator may have deleted the zone. The borrower then sees no offers, and the provider no loan.
                let _ = self.zones.share_loan(cx, &mut self.env, view!(self), domain, terms, &[]);
            }
            Grant::Pool(pool) => {
                let undecided = self.federations.with_newcomer(*pool, domain, invitation.name.clone());
                self.set_undecided(cx, undecided);
            }
        }
        Ok(())
    }

    /// Checks that a domain may use an invitation, and returns its name as a partner.
    pub(super) fn check_redeemable(
        &self,
        invitation: &InvitationRecord,
        domain: &rear_proto::flavour::Domain,
    ) -> Result<String, Refusal> {
        let key = &domain.key;
        let current_name = self.partners.get_live(key).map(|partner| partner.name.clone());

        // A domain may repeat its ACCEPT, for example because it did not get the response. That must not undo a
        // decision made since the first time, so the domain must still be a partner, and still be in the invitation's
        // pool.
        if let Some(used_by) = invitation.used {
            if used_by != *key {
                return Err(not_a_member());
            }
            if let Some((pool, _)) = self.federations.pool_of(invitation)
                && !self.federations.is_in_pool(&pool, key)
            {
                return Err(not_a_member());
            }
            return current_name.ok_or_else(not_a_member);
        }

        self.successions.check_not_replaced(key)?;
        // The domain gets the name in the invitation, except in the cases that yield `Some` here.
        let name = match &invitation.grant {
            Grant::Reply(inviter) if inviter != key => return Err(not_a_member()),
            Grant::Loan(_) if self.successions.awaited_heir(&invitation.name).is_some() => current_name.clone(),
            Grant::Loan(terms) if !terms.is_named => self.name_of_borrower(domain),
            Grant::Pool(_) => current_name.clone(),
            Grant::Nothing | Grant::Loan(_) | Grant::Reply(_) => None,
        };
        let name = name.unwrap_or_else(|| invitation.name.clone());

        if let Some(known) = current_name
            && known != name
        {
            let text = format!(
                "your domain is already a partner under the name '{known}', but this invitation uses a different \
                 name: ask for an invitation with your existing name"
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        if self.partners.is_taken(&name, Some(key)) {
            let text = format!(
                "the name '{name}' in this invitation belongs to another domain: ask for an invitation with a different name"
            );
            return Err(Refusal::new(Code::Closed, text));
        }
        Ok(name)
    }
}
