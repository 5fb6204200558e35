//! Partnerships by invitation: one domain creates a token, another domain accepts it, and each stores the other as a
//! partner.

use kernel::{Digest, DomainKey, NodeId, OutgoingRequestId, Span, Ticket, Time};
use rear_proto::{
    Code, Extensions, Refusal, Request, Response, Signed,
    extensions::{Extended as _, accept::MESSAGE},
    flavour::{Domain, Party},
    limits::MAX_LABEL,
    membership::{Credentials, Descriptor, Role},
    message::{Accept, Accepted},
    partner::PartnerToken,
};

use super::{Manager, peer::limit_addresses, requests::PendingRequest, waiting::AwaitedEvent};
use crate::{
    authorise::not_a_member,
    commands::CommandResult,
    domain_trust::DomainTrust,
    messages::{CommandResponse, Context, Effect},
    partners,
    record::{self, InvitationRecord, LoanTerms},
    timers::Timer,
    tokens::NO_SECRET,
};

/// Maximum number of pending acceptances of invitations.
const MAX_ACCEPTANCES: usize = 64;

/// An invitation that this node is accepting.
#[derive(Debug)]
pub(super) struct PendingAcceptance {
    /// Ticket of the waiting operator; `None` for repeated requests.
    pub(super) ticket: Option<Ticket>,
    pub(super) token: Box<PartnerToken>,
    pub(super) name: String,
    /// Whether the domain was planned with its key and secret. Then each side registers for itself, while a token
    /// registers both.
    pub(super) is_planned: bool,
}

impl Manager {
    // -- operator commands ------------------------------------------------------------------------------

    /// Creates a token for another domain.
    pub(super) fn partner_invite(
        &mut self,
        cx: &mut Context<'_>,
        name: String,
        ttl: Span,
    ) -> Result<CommandResponse, Refusal> {
        self.acting_domain()?;
        self.check_name(&name, None)?;
        self.issue_invitation(cx, name, ttl, None).map(CommandResponse::PartnerInvited)
    }

    /// Withdraws the unused invitations for a name.
    pub(super) fn withdraw_invitations(&mut self, cx: &mut Context<'_>, name: &str) {
        for digest in self.invitations.unused(name) {
            self.invitations.remove(&digest);
            self.timers.cancel(&Timer::InvitationEnds(digest));
            cx.emit(Effect::Keep(record::invitation(&digest, None)));
        }
    }

    /// Creates a token for a valid name.
    pub(super) fn issue_invitation(
        &mut self,
        cx: &mut Context<'_>,
        name: String,
        ttl: Span,
        loan: Option<LoanTerms>,
    ) -> Result<PartnerToken, Refusal> {
        let domain = self.acting_domain()?;
        self.check_invitation("a partner", ttl)?;
        // A new token replaces one that was lost.
        self.withdraw_invitations(cx, &name);
        if self.invitations.count() >= self.config.invitations {
            let text = format!(
                "there are {} unexpired invitations, including used ones, and the limit is {}: wait until some \
                 expire, or raise `federation.invitations`",
                self.invitations.count(),
                self.config.invitations
            );
            return Err(Refusal::new(Code::Overloaded, text));
        }
        let secret: [u8; 16] = self.rng.bytes();
        let (digest, expires) = (Digest::of(&secret), cx.now + ttl);
        let invitation = InvitationRecord { name, expires, used: None, loan };
        cx.emit(Effect::Keep(record::invitation(&digest, Some(&invitation))));
        self.timers.set(Timer::InvitationEnds(digest), expires);
        self.invitations.put(digest, invitation);
        let inviter = Party { node: self.me, addresses: self.addresses_for_others() };
        Ok(PartnerToken { domain, inviter, secret, expires })
    }

    /// Accepts another domain's invitation. The operator gets the result when that domain has responded.
    pub(super) fn partner_accept(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        token: Box<PartnerToken>,
        name: String,
    ) -> Result<(), Refusal> {
        let accepting = PendingAcceptance { ticket: Some(ticket), token, name, is_planned: false };
        self.send_accept(cx, accepting, None)
    }

    pub(super) fn send_accept(
        &mut self,
        cx: &mut Context<'_>,
        accepting: PendingAcceptance,
        message: Option<String>,
    ) -> Result<(), Refusal> {
        let PendingAcceptance { token, name, .. } = &accepting;
        let own = self.acting_domain()?;
        let credentials = self.credentials().ok_or_else(not_a_member)?;
        if token.expires <= cx.now {
            let text = format!(
                "the token of domain {} has expired by this node's clock: ask for a new one, or correct the clock",
                display_name(&token.domain)
            );
            return Err(Refusal::new(Code::Expired, text));
        }
        if token.domain.key == own.key || token.inviter.node == self.me {
            let text = format!("the token was created by this domain, {}, which cannot be its own partner", own.name);
            return Err(Refusal::new(Code::Malformed, text));
        }
        self.check_name(name, Some(&token.domain.key))?;
        self.check_known(&token.domain.key, name)?;
        if self.accepting.len() >= MAX_ACCEPTANCES {
            let text = format!("{MAX_ACCEPTANCES} invitations are being accepted already: wait for the responses");
            return Err(Refusal::new(Code::Overloaded, text));
        }
        let mut accept = Accept {
            secret: token.secret,
            credentials,
            descriptor: self.trust.as_ref().and_then(|trust| trust.descriptor().cloned()),
            addresses: self.addresses_for_others(),
            extensions: Extensions::new(),
        };
        if let Some(message) = &message {
            accept.set(MESSAGE, message);
        }
        let Party { node, addresses } = token.inviter.clone();
        let to = Party { node, addresses: limit_addresses(addresses) };
        let deadline = self.config.accept_deadline;
        let request_id = self.send_request_within(cx, PendingRequest::Accept, to, Request::Accept(accept), deadline);
        self.accepting.insert(request_id, accepting);
        Ok(())
    }

    // -- requests from other domains --------------------------------------------------------------------

    /// Handles ACCEPT: another domain's supernode accepts an invitation of this node, or asks to become a partner.
    /// Nodes without a valid secret and credentials get no reason for a refusal.
    pub(super) fn accept_domain(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        accept: Accept,
    ) -> Result<Accepted, Refusal> {
        let now = cx.now;
        if self.is_blocked(&from) {
            return Err(not_a_member());
        }
        let most = self.config.accepts;
        self.accepts.check(now, &from, 1, most).map_err(|after| self.config.too_many(most, "ACCEPT", after))?;
        let own = self.acting_domain().map_err(|_| not_a_member())?;
        let Accept { secret, credentials, descriptor, addresses, .. } = accept.clone();
        let domain = credentials.list.claimed().ok_or_else(not_a_member)?.domain.key;
        let (digest, mut invitation) = match self.invitations.find(&secret, now) {
            Some((digest, invitation)) => (Some(digest), invitation),
            None if secret == NO_SECRET => {
                let trust = self.verify_supernode(now, &from, &domain, &credentials, descriptor.as_ref());
                self.handle_partner_request(now, from, domain, trust.ok_or_else(not_a_member)?, &accept)?;
                let name = self.partners.get(&domain).map(|partner| partner.name.clone()).unwrap_or_default();
                (None, InvitationRecord { name, expires: Time::MAX, used: Some(domain), loan: None })
            }
            None => (None, self.planned(&secret, &domain).ok_or_else(not_a_member)?),
        };
        if domain == own.key {
            return Err(Refusal::new(Code::Malformed, "a domain cannot accept its own invitation"));
        }
        let trust =
            self.verify_supernode(now, &from, &domain, &credentials, descriptor.as_ref()).ok_or_else(not_a_member)?;
        let is_first = digest.is_some() && invitation.used.is_none();
        let loan = invitation.loan.take().filter(|_| is_first);
        if loan.as_ref().is_some_and(|terms| !terms.is_named) {
            invitation.name = self.name_of_borrower(trust.domain()).unwrap_or(invitation.name);
        }
        match invitation.used {
            // The domain did not get the response, or asks again. Decisions made since then remain valid.
            Some(by) if by == domain && self.partners.get_live(&domain).is_some() => {}
            Some(_) => return Err(not_a_member()),
            None => {
                if self.partners.get_live(&domain).is_some_and(|partner| partner.name != invitation.name) {
                    return Err(Refusal::new(
                        Code::Closed,
                        "your domain is already a partner, through another invitation",
                    ));
                }
                if self.partners.is_taken(&invitation.name, Some(&domain)) {
                    let text =
                        "the partner name of this invitation now belongs to another domain: ask for a new invitation";
                    return Err(Refusal::new(Code::Closed, text));
                }
                // A second invitation does not resume a partner that the operator has suspended.
                if self.partners.get_live(&domain).is_none() {
                    self.add_partner(cx, domain, invitation.name, trust)?;
                }
                if let Some(digest) = digest
                    && let Some(used) = self.invitations.use_up(&digest, domain)
                {
                    cx.emit(Effect::Keep(record::invitation(&digest, Some(used))));
                }
            }
        }
        let name = self.partners.get(&domain).map(|partner| partner.name.clone()).unwrap_or_default();
        self.create_link(cx, domain, &name, is_first);
        if let Some(terms) = loan {
            // The operator may have deleted the zone. The borrower then sees no offers, and the lender no loan.
            let _ = self.share_loan(cx, domain, &terms, &[]);
        }
        self.admit_partner_node(cx, from, &domain, &credentials, addresses);
        let credentials = self.credentials().ok_or_else(not_a_member)?;
        Ok(Accepted {
            credentials,
            descriptor: self.trust.as_ref().and_then(|trust| trust.descriptor().cloned()),
            addresses: self.addresses_for_others(),
            extensions: Extensions::new(),
        })
    }

    /// Returns the permanent invitation for a domain that was planned here, if it presents this domain's secret.
    fn planned(&self, secret: &[u8; 16], domain: &DomainKey) -> Option<InvitationRecord> {
        let link = self.interconnect().link(domain)?;
        let is_known = self.links.secret == Some(Digest::of(secret));
        let used = self.partners.get_live(domain).map(|_| *domain);
        is_known.then(|| InvitationRecord { name: link.name().to_owned(), expires: Time::MAX, used, loan: None })
    }

    /// Verifies that a node is a supernode of another domain, by the newest known issuer list and description. Returns
    /// the domain trust, or `None` if it is not.
    fn verify_supernode(
        &self,
        now: Time,
        node: &NodeId,
        domain: &DomainKey,
        credentials: &Credentials,
        descriptor: Option<&Signed<Descriptor>>,
    ) -> Option<DomainTrust> {
        if !partners::is_short(&credentials.list) {
            return None;
        }
        let mut trust = match self.partners.get(domain) {
            Some(partner) => partner.trust.clone(),
            None => DomainTrust::new(&credentials.list)?,
        };
        trust.learn_list(&credentials.list, now);
        let proven = trust.verify(&credentials.certificate, node, now).ok()?;
        if let Some(descriptor) = descriptor {
            partners::learn_descriptor(&mut trust, descriptor, now);
        }
        let is_good = trust.domain().key == *domain && proven.role == Role::Supernode && !trust.is_revoked(node);
        is_good.then_some(trust)
    }

    /// Handles the inviter's response, or the failure to get one.
    pub(super) fn handle_accept_response(
        &mut self,
        cx: &mut Context<'_>,
        request_id: OutgoingRequestId,
        answer: Result<Response, Refusal>,
    ) {
        let Some(PendingAcceptance { ticket, token, name, is_planned }) = self.accepting.remove(&request_id) else {
            return;
        };
        let domain = token.domain.key;
        let is_invited = !is_planned && token.secret != NO_SECRET;
        if !is_invited && !self.is_awaited(&domain, &token.secret) {
            // The operator has given this up meanwhile, or the other domain has connected first.
            let Some(ticket) = ticket else { return };
            if self.partners.get_live(&domain).is_some() {
                return self.wait_for(cx, ticket, domain, AwaitedEvent::Registered);
            }
            let refusal =
                Refusal::new(Code::Closed, "the partnership was cancelled while waiting for the other domain");
            return cx.emit(Effect::Respond { ticket, result: Err::<CommandResponse, _>(refusal) });
        }
        let mut result = self.accepted(cx, &token, is_planned, name, answer);
        if token.secret == NO_SECRET {
            result = self.handle_request_response(cx.now, token.domain.key, result);
        } else if is_planned {
            match result {
                Ok(_) => {
                    if let Some(ticket) = ticket {
                        self.wait_for(cx, ticket, token.domain.key, AwaitedEvent::Registered);
                    }
                    return;
                }
                // The planned domain is contacted again when its timer is due.
                Err(refusal) => {
                    self.links.record_failure(cx.now, domain, refusal.text());
                    result = Ok(CommandResponse::Operated(CommandResult::SendFailed(refusal.text())));
                }
            }
        }
        let Some(ticket) = ticket else { return };
        cx.emit(Effect::Respond { ticket, result });
    }

    fn accepted(
        &mut self,
        cx: &mut Context<'_>,
        token: &PartnerToken,
        is_planned: bool,
        name: String,
        answer: Result<Response, Refusal>,
    ) -> Result<CommandResponse, Refusal> {
        let (domain_name, node) = (display_name(&token.domain), token.inviter.node);
        let accepted = match answer {
            Ok(Response::Accepted(accepted)) => accepted,
            Ok(Response::Refused(refusal)) | Err(refusal) => {
                return Err(refused(&refusal, &domain_name, &node, is_planned));
            }
            Ok(_) => {
                let text = format!("unexpected response type from node {node} of domain {domain_name}");
                return Err(Refusal::new(Code::Malformed, text));
            }
        };
        let Accepted { credentials, descriptor, addresses, extensions: _ } = accepted;
        let domain = token.domain.key;
        let Some(trust) = self.verify_supernode(cx.now, &node, &domain, &credentials, descriptor.as_ref()) else {
            let text = format!("node {node} has not proved that it is a supernode of domain {domain_name}");
            return Err(Refusal::new(Code::NotAMember, text));
        };
        // The operator may have changed partners while the request was pending.
        self.acting_domain()?;
        self.check_name(&name, Some(&domain))?;
        self.check_known(&domain, &name)?;
        self.add_partner(cx, domain, name.clone(), trust)?;
        self.create_link(cx, domain, &name, true);
        let reported = limit_addresses(addresses);
        let addresses = if reported.is_empty() { limit_addresses(token.inviter.addresses.clone()) } else { reported };
        self.admit_partner_node(cx, node, &domain, &credentials, addresses);
        self.changed(&domain)
    }
}

/// Returns another domain's name for messages, with the key, which the domain can't choose.
fn display_name(domain: &Domain) -> String {
    let name: String = domain.name.chars().filter(|c| !c.is_control()).take(MAX_LABEL).collect();
    format!("{name} ({})", domain.key)
}

/// Explains why an invitation could not be accepted, or a planned domain has not become a partner. Except for a timeout,
/// a failure to send the request looks like a refusal by the other domain, so the reason is always included.
fn refused(refusal: &Refusal, domain: &str, node: &NodeId, is_planned: bool) -> Refusal {
    let (code, reason) = (refusal.code(), refusal.text());
    let text = match code {
        Code::NotAMember if is_planned => {
            format!("waiting for domain {domain}: its operator has not added this domain yet, or has a new secret")
        }
        Code::NotAMember => format!(
            "domain {domain} does not accept this token: it has expired, or another domain has used it, or this node is not a \
             known supernode; ask the inviting domain for a new token"
        ),
        Code::Timeout => {
            format!("node {node} of domain {domain} has not responded: check that it is running and can be reached")
        }
        Code::Unavailable => format!(
            "domain {domain} has not accepted the request: {reason}; if node {node} cannot be reached, check that it \
             is running"
        ),
        Code::Overloaded | Code::TooLarge | Code::Malformed => {
            format!("domain {domain} has not accepted the request: {reason}")
        }
        _ => format!("domain {domain} has refused: {reason}"),
    };
    let mut explained = Refusal::new(code, text);
    explained.retry_after = refusal.retry_after;
    explained
}
