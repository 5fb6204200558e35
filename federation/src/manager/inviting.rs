//! The inviter's side of an invitation to become a partner: creates the token, and grants what it promises.
//!
//! ```text
//!  usually                           invitation ─────► ACCEPT, from the invited domain
//!  if only that one can be reached   invitation ─────► reply ─────► ACCEPT, from the inviter
//!  if a partner has lost the address reconnection ───► ACCEPT, which changes nothing
//! ```

use kernel::{Digest, DomainKey, Span, Time};
use rear_proto::{Code, Refusal, flavour::Party, partner::PartnerToken};

use super::Manager;
use crate::{
    authorise::not_a_member,
    domain_trust::DomainTrust,
    invitations::{is_reply, reconnection_secret, reply_secret},
    messages::{CommandResponse, Context, Effect},
    record::{self, Grant, InvitationRecord},
    timers::Timer,
};

/// What another domain's token means here.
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
    pub fn token_kind(&self, token: &PartnerToken) -> TokenKind {
        let is_reconnection = self.own_domain().is_some_and(|me| token.secret == reconnection_secret(&me));
        if self.own_domain().is_some_and(|me| is_reply(&token.secret, &me)) {
            TokenKind::Reply
        } else if is_reconnection && self.partners.get_live(&token.domain.key).is_some() {
            TokenKind::Reconnection
        } else {
            TokenKind::Invitation
        }
    }

    /// Returns the invitation that a token replies to, if it is a reply.
    pub(super) fn replied(
        &self,
        now: Time,
        token: &PartnerToken,
    ) -> Result<Option<(Digest, InvitationRecord)>, Refusal> {
        let Some(me) = self.own_domain().filter(|me| is_reply(&token.secret, me)) else { return Ok(None) };
        let text = "the borrower replied to an invitation that has expired, or was replaced or withdrawn. Send the \
            borrower the current invitation, or a new one from `tombolo lend`. Then run the command that the borrower \
            sends back";
        self.invitations.replied(&me, &token.secret, now).map(Some).ok_or_else(|| Refusal::new(Code::Expired, text))
    }

    /// Returns a token that tells a partner this node's current addresses.
    pub fn reconnection(&self, partner: &str, expires: Time) -> Option<PartnerToken> {
        self.token(reconnection_secret(&self.partners.find(partner).ok()?), expires).ok()
    }

    fn token(&self, secret: [u8; 16], expires: Time) -> Result<PartnerToken, Refusal> {
        let inviter = Party { node: self.me, addresses: self.addresses_for_others() };
        Ok(PartnerToken { domain: self.acting_domain()?, inviter, secret, expires })
    }

    /// Creates a token for another domain.
    pub(super) fn partner_invite(
        &mut self,
        cx: &mut Context<'_>,
        name: String,
        ttl: Span,
    ) -> Result<CommandResponse, Refusal> {
        self.acting_domain()?;
        self.check_name(&name, None)?;
        self.issue_invitation(cx, name, ttl, Grant::Nothing).map(CommandResponse::PartnerInvited)
    }

    /// Withdraws the unused invitations for a name that grant the same kind of thing. Returns whether there were any.
    pub(super) fn withdraw_invitations(&mut self, cx: &mut Context<'_>, name: &str, like: &Grant) -> bool {
        let withdrawn = self.invitations.like(name, like);
        for digest in &withdrawn {
            self.invitations.remove(digest);
            self.timers.cancel(&Timer::InvitationEnds(*digest));
            cx.emit(Effect::Keep(record::invitation(digest, None)));
        }
        !withdrawn.is_empty()
    }

    /// Creates a token for a valid name.
    pub(super) fn issue_invitation(
        &mut self,
        cx: &mut Context<'_>,
        name: String,
        ttl: Span,
        grant: Grant,
    ) -> Result<PartnerToken, Refusal> {
        self.acting_domain()?;
        self.check_invitation("a partner", ttl)?;
        let (secret, expires) = (self.rng.bytes(), cx.now + ttl);
        self.store_invitation(cx, secret, InvitationRecord { name, expires, used: None, grant })
    }

    /// Creates the reply to the token of a domain that can't be reached, with which that domain connects to this one instead.
    pub(super) fn reply(
        &mut self,
        cx: &mut Context<'_>,
        token: &PartnerToken,
        name: String,
    ) -> Result<PartnerToken, Refusal> {
        let (inviter, expires) = (token.domain.key, token.expires);
        match self.token_kind(token) {
            TokenKind::Reconnection => self.token(reconnection_secret(&inviter), expires),
            TokenKind::Reply => Err(Refusal::new(Code::Unavailable, "neither domain can reach the other")),
            TokenKind::Invitation => {
                self.check_name(&name, Some(&inviter))?;
                let reply = InvitationRecord { name, expires, used: None, grant: Grant::Reply(inviter) };
                self.store_invitation(cx, reply_secret(&inviter, &Digest::of(&token.secret)), reply)
            }
        }
    }

    fn store_invitation(
        &mut self,
        cx: &mut Context<'_>,
        secret: [u8; 16],
        invitation: InvitationRecord,
    ) -> Result<PartnerToken, Refusal> {
        // A new token replaces one that was lost.
        self.withdraw_invitations(cx, &invitation.name, &invitation.grant);
        if self.invitations.count() >= self.config.invitations {
            let text = format!(
                "there are {} unexpired invitations, including used ones, and the limit is {}: wait until some \
                 expire, or raise `federation.invitations`",
                self.invitations.count(),
                self.config.invitations
            );
            return Err(Refusal::new(Code::Overloaded, text));
        }
        let (digest, expires) = (Digest::of(&secret), invitation.expires);
        cx.emit(Effect::Keep(record::invitation(&digest, Some(&invitation))));
        self.timers.set(Timer::InvitationEnds(digest), expires);
        self.invitations.put(digest, invitation);
        self.token(secret, expires)
    }

    /// Makes a verified domain a partner by an invitation, and grants what that promises. Repeating this changes nothing.
    /// `digest` is `None` for an invitation that isn't stored, such as the standing one for a planned domain.
    pub(super) fn redeem(
        &mut self,
        cx: &mut Context<'_>,
        digest: Option<Digest>,
        invitation: &InvitationRecord,
        trust: DomainTrust,
    ) -> Result<(), Refusal> {
        let domain = trust.domain().key;
        let name = self.check_redeemable(invitation, trust.domain())?;
        let first_use = digest.filter(|_| invitation.used.is_none());
        // A second invitation does not resume a partner that the operator has suspended.
        if self.partners.get_live(&domain).is_none() {
            self.add_partner(cx, domain, name.clone(), trust)?;
        }
        self.create_link(cx, domain, &name, first_use.is_some());
        let Some(digest) = first_use else { return Ok(()) };
        if let Some(used) = self.invitations.use_up(&digest, domain) {
            cx.emit(Effect::Keep(record::invitation(&digest, Some(used))));
        }
        match &invitation.grant {
            Grant::Nothing | Grant::Reply(_) => {}
            Grant::Loan(terms) => {
                self.succeed(cx, domain, &invitation.name, name);
                // The operator may have deleted the zone. The borrower then sees no offers, and the lender no loan.
                let _ = self.share_loan(cx, domain, terms, &[]);
            }
            Grant::Pool(pool) => self.begin_admission(cx, *pool, domain, invitation.name.clone()),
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
        let known = self.partners.get_live(key).map(|partner| partner.name.clone());
        if let Some(by) = invitation.used {
            // The domain did not get the response, or asks again. Decisions made since then remain valid.
            let is_valid = by == *key && self.pool_of(invitation).is_none_or(|(pool, _)| self.is_in_pool(&pool, key));
            return known.filter(|_| is_valid).ok_or_else(not_a_member);
        }
        self.check_not_replaced(key)?;
        let name = match &invitation.grant {
            Grant::Reply(inviter) if inviter != key => return Err(not_a_member()),
            Grant::Loan(_) if self.awaited_heir(&invitation.name).is_some() => known.clone(),
            Grant::Loan(terms) if !terms.is_named => self.name_of_borrower(domain),
            Grant::Pool(_) => known.clone(),
            Grant::Nothing | Grant::Loan(_) | Grant::Reply(_) => None,
        };
        let name = name.unwrap_or_else(|| invitation.name.clone());
        if let Some(known) = known.filter(|known| *known != name) {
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

    /// Registers all zones that a partner shares, also later ones.
    pub(super) fn borrow_from(&mut self, cx: &mut Context<'_>, partner: DomainKey) -> Result<(), Refusal> {
        self.links.interconnect.link_mut(&partner)?.start_following();
        self.link_changed(cx, partner);
        Ok(())
    }
}
