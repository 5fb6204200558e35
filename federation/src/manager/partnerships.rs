//! Both sides of ACCEPT: a domain presents a secret, and each of the two domains stores the other as a partner.
//!
//! The secret determines the kind of ACCEPT:
//! - the secret of an invitation, or of the reply to an invitation (see `inviting.rs`);
//! - the receiver's permanent secret, if the operators have *planned* the partnership by adding each other's domain;
//! - a reconnection secret, with which an existing partner only gets back in touch;
//! - no secret, from a member of a common pool, or for a request that the receiver's operator must approve.

use kernel::{DomainKey, NodeId, OutgoingRequestId, Reach, Ticket, Time};
use rear_proto::{
    Code, Refusal, Request, Response,
    flavour::{Domain, Party},
    limits::MAX_LABEL,
    message::{Accept, Accepted},
    partner::PartnerToken,
};

use super::Manager;
use crate::{
    commands::CommandResult,
    domain_trust::DomainTrust,
    env::PendingRequest,
    messages::{CommandResponse, Context, Effect, not_a_member},
    partners::reconnection_secret,
    peers::limit_addresses,
    record::{Grant, InvitationRecord},
    secrets::NO_SECRET,
    view::view,
    zones::AwaitedEvent,
};

/// Maximum number of pending acceptances of invitations.
const MAX_ACCEPTANCES: usize = 64;

/// An invitation that this node is accepting.
#[derive(Debug)]
pub(super) struct PendingAcceptance {
    /// The ticket of the operator who waits for the result; `None` if a timer has repeated the request.
    pub(super) ticket: Option<Ticket>,
    pub(super) token: Box<PartnerToken>,
    /// The local name that the other domain gets as a partner.
    pub(super) name: String,
    /// Whether the other domain was planned with its key and secret. Each side then requests access to the other's
    /// zones for itself, whereas an invitation does that for both sides.
    pub(super) is_planned: bool,
}

impl Manager {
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

    /// Checks a token, and sends ACCEPT to the node that it names. `message` is for an operator who has to approve.
    pub(super) fn send_accept(
        &mut self,
        cx: &mut Context<'_>,
        accepting: PendingAcceptance,
        message: Option<String>,
    ) -> Result<(), Refusal> {
        let PendingAcceptance { token, name, .. } = &accepting;
        let own = self.own_domain.acting_domain()?;
        let mut accept = self.own_domain.accept_request(token.secret)?;

        if token.expires <= cx.now {
            let text = format!(
                "the token of domain {} has expired according to this node's clock: ask for a new one, or correct \
                 the clock",
                display_name(&token.domain)
            );
            return Err(Refusal::new(Code::Expired, text));
        }
        if token.domain.key == own.key || token.inviter.node == self.me {
            let text = format!(
                "the invitation was created by this domain, {}, which cannot be its own partner: accept it on the \
                 other machine, or with another --data-dir",
                own.name
            );
            return Err(Refusal::new(Code::Malformed, text));
        }
        if let Some((_, replied)) = self.invitations.replied(&self.own_domain, cx.now, token)? {
            // The token replies to an invitation of this domain, so this domain is the inviter although it sends
            // ACCEPT.
            self.check_redeemable(&replied, &token.domain)?;
            accept.pool = self.federations.pool_of(&replied);
        } else {
            self.partners.check_name(&self.own_domain, self.zones.interconnect(), name, Some(&token.domain.key))?;
            self.partners.check_known(&token.domain.key, name)?;
        }
        if self.accepting.len() >= MAX_ACCEPTANCES {
            let text = format!("{MAX_ACCEPTANCES} invitations are already being accepted: wait for the responses");
            return Err(Refusal::new(Code::Overloaded, text));
        }

        accept.message = message.unwrap_or_default();
        let Party { node, addresses } = token.inviter.clone();
        let to = Party { node, addresses: limit_addresses(addresses) };
        let deadline = self.config.accept_deadline;
        let request_id =
            self.env.send_request_within(cx, PendingRequest::Accept, to, Request::Accept(accept), deadline);
        self.accepting.insert(request_id, accepting);
        Ok(())
    }

    /// Handles ACCEPT: another domain's supernode accepts an invitation of this node, or asks to become a partner.
    ///
    /// Nodes without a valid secret and credentials get no reason for a refusal.
    pub(super) fn accept_domain(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        accept: Accept,
    ) -> Result<Accepted, Refusal> {
        let now = cx.now;
        if self.own_domain.is_blocked(&from) {
            return Err(not_a_member());
        }
        let limit = self.config.accepts;
        self.accepts.check(now, &from, 1, limit).map_err(|after| self.config.too_many(limit, "ACCEPT", after))?;
        let own = self.own_domain.acting_domain().map_err(|_| not_a_member())?;
        let domain = accept.credentials.list.claimed().ok_or_else(not_a_member)?.domain.key;

        let (digest, invitation) = match self.invitations.find(&accept.secret, now) {
            Some((digest, invitation)) => (Some(digest), invitation),
            None if accept.secret == NO_SECRET => {
                // A member of a common pool becomes a partner at once. `handle_request` only succeeds for a partner:
                // the request of any other domain has to wait for the operator.
                let trust = self.verify_sender(now, &from, &domain, &accept)?;
                self.admit_pool_member(cx, trust)?;
                let trust = self.verify_sender(now, &from, &domain, &accept)?;
                self.partner_requests.handle_request(&self.partners, now, from, domain, trust, &accept)?;
                (None, invitation_used_by(domain))
            }
            None if accept.secret == reconnection_secret(&domain) => (None, invitation_used_by(domain)),
            None => (None, self.zones.planned(&self.partners, &accept.secret, &domain).ok_or_else(not_a_member)?),
        };
        if domain == own.key {
            return Err(Refusal::new(Code::Malformed, "a domain cannot accept its own invitation"));
        }

        let trust = self.verify_sender(now, &from, &domain, &accept)?;
        self.redeem(cx, digest, &invitation, trust)?;
        self.admit_partner_node(cx, from, &domain, &accept.credentials, accept.addresses.clone());

        // If the secret is that of a reply, the sender is the inviter, and this domain joins its pool or borrows from
        // it.
        match (&invitation.grant, accept.pool) {
            (Grant::Reply(_), Some(pool)) => self.join_pool(cx, pool, domain),
            (Grant::Reply(_), None) if invitation.used.is_none() => {
                // This fails if another supernode manages the partner.
                let _ = self.zones.borrow_from(cx, &mut self.env, view!(self), domain);
            }
            (Grant::Nothing | Grant::Loan(_) | Grant::Pool(_) | Grant::Reply(_), _) => {}
        }

        // The response introduces this supernode with the same fields as an ACCEPT would, without the secret.
        let Accept { credentials, descriptor, addresses, .. } = self.own_domain.accept_request(NO_SECRET)?;
        Ok(Accepted { credentials, descriptor, addresses, pool: self.federations.pool_of(&invitation) })
    }

    /// Verifies that the sender of an ACCEPT is a supernode of `domain`.
    fn verify_sender(
        &self,
        now: Time,
        from: &NodeId,
        domain: &DomainKey,
        accept: &Accept,
    ) -> Result<DomainTrust, Refusal> {
        self.partners
            .verify_supernode(now, from, domain, &accept.credentials, accept.descriptor.as_ref())
            .ok_or_else(not_a_member)
    }

    /// Handles the response to this node's ACCEPT, or the failure to get a response.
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
            // The response is obsolete: the other domain has connected first, or the operator has given up the
            // partnership.
            let Some(ticket) = ticket else { return };
            if self.partners.get_live(&domain).is_some() {
                self.zones.wait_for(cx, &mut self.env, view!(self), ticket, domain, AwaitedEvent::Registered);
            } else {
                let refusal =
                    Refusal::new(Code::Closed, "the partnership was cancelled while waiting for the other domain");
                cx.emit(Effect::Respond { ticket, result: Err(refusal) });
            }
            return;
        }

        let mut result = self.complete_acceptance(cx, &token, is_planned, name, answer);
        if token.secret == NO_SECRET {
            result = self.partner_requests.handle_response(&mut self.env, cx.now, domain, result);
        } else if is_planned {
            match result {
                Ok(_) => {
                    // The operator has asked to register, so the command continues until the new partner has granted
                    // access.
                    if let Some(ticket) = ticket {
                        self.zones.wait_for(cx, &mut self.env, view!(self), ticket, domain, AwaitedEvent::Registered);
                    }
                    return;
                }
                // The failure isn't final: the planned domain is contacted again when its timer is due.
                Err(refusal) => {
                    self.zones.record_failure(cx.now, domain, refusal.text());
                    result = Ok(CommandResponse::Operated(CommandResult::SendFailed(refusal.text())));
                }
            }
        }

        if let Some(ticket) = ticket {
            cx.emit(Effect::Respond { ticket, result });
        }
    }

    /// Verifies the response to this node's ACCEPT, and makes the other domain a partner.
    fn complete_acceptance(
        &mut self,
        cx: &mut Context<'_>,
        token: &PartnerToken,
        is_planned: bool,
        name: String,
        answer: Result<Response, Refusal>,
    ) -> Result<CommandResponse, Refusal> {
        let domain_name = display_name(&token.domain);
        let node = token.inviter.node;
        let accepted = match answer {
            Ok(Response::Accepted(accepted)) => accepted,
            Ok(Response::Refused(refusal)) | Err(refusal) => {
                return Err(explain_refusal(&refusal, token, is_planned));
            }
            Ok(_) => {
                let text = format!("unexpected response type from node {node} of domain {domain_name}");
                return Err(Refusal::new(Code::Malformed, text));
            }
        };

        // Joining a pool needs the operator's consent, which only the use of an invitation gives.
        let is_invited = !is_planned && token.secret != NO_SECRET;
        let Accepted { credentials, descriptor, addresses, pool } = accepted;
        let pool = pool.filter(|_| is_invited);
        let domain = token.domain.key;
        let Some(trust) = self.partners.verify_supernode(cx.now, &node, &domain, &credentials, descriptor.as_ref())
        else {
            let text = format!("node {node} has not proved that it is a supernode of domain {domain_name}");
            return Err(Refusal::new(Code::NotAMember, text));
        };

        // Repeat the checks of `send_accept`: the operator may have changed partners while the request was pending.
        self.own_domain.acting_domain()?;
        if let Some((digest, replied)) = self.invitations.replied(&self.own_domain, cx.now, token)? {
            self.redeem(cx, Some(digest), &replied, trust)?;
        } else {
            self.partners.check_name(&self.own_domain, self.zones.interconnect(), &name, Some(&domain))?;
            self.partners.check_known(&domain, &name)?;
            self.add_partner(cx, domain, name.clone(), trust)?;
            // With `registers` set, the new relationship also requests access to the partner's zones.
            self.zones.create_relationship(cx, &mut self.env, view!(self), domain, &name, true);
            self.invitations.withdraw(cx, &mut self.env, &name, &Grant::Reply(domain));
            if let Some((pool, pool_name)) = pool {
                self.pools.note_token(token, pool);
                self.join_pool(cx, (pool, pool_name), domain);
            }
        }

        let reported = limit_addresses(addresses);
        let addresses = if reported.is_empty() { limit_addresses(token.inviter.addresses.clone()) } else { reported };
        self.admit_partner_node(cx, node, &domain, &credentials, addresses);
        self.partner_response(&domain)
    }
}

/// Returns the name of another domain in a form that is safe to show. That domain has chosen the name itself.
fn display_name(domain: &Domain) -> String {
    domain.name.chars().filter(|character| !character.is_control()).take(MAX_LABEL).collect()
}

/// Returns a stand-in for an invitation that `domain` has already used.
///
/// It grants nothing, and can only be redeemed while the domain is a partner.
fn invitation_used_by(domain: DomainKey) -> InvitationRecord {
    InvitationRecord { name: String::new(), expires: Time::MAX, used: Some(domain), grant: Grant::Nothing }
}

/// Returns the host and port of the most widely reachable address, for an error message.
fn best_address(addresses: &[String]) -> Option<String> {
    // `max_by_key` returns the last of equal elements, so reversing the list makes the first of them win.
    let address = addresses.iter().rev().max_by_key(|address| Reach::of_address(address))?;
    let parts: Vec<&str> = address.split('/').collect();
    let ["", kind, host, _, port, ..] = parts[..] else { return None };
    let shown = if kind == "ip6" { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    Some(shown.chars().filter(char::is_ascii_graphic).take(2 * MAX_LABEL).collect())
}

/// Explains why an invitation could not be accepted, or a planned domain has not become a partner.
fn explain_refusal(refusal: &Refusal, token: &PartnerToken, is_planned: bool) -> Refusal {
    let code = refusal.code();
    let reason = refusal.text();
    let domain = display_name(&token.domain);
    let text = match code {
        Code::NotAMember if is_planned => {
            format!(
                "waiting for domain {domain}: its operator has not added your domain yet, or has replaced the secret \
                 that they gave you. Ask them to add you, or enter their latest secret with `tombolo partner secret`"
            )
        }
        Code::NotAMember => format!(
            "domain {domain} does not accept this token, because it has expired, been used or been replaced: ask for a new one"
        ),
        // A failure to send the request has this code, too.
        Code::Unavailable if is_planned => {
            format!("domain {domain} has not accepted the request (check that its supernode is running): {reason}")
        }
        Code::Timeout | Code::Unavailable => match best_address(&token.inviter.addresses) {
            Some(address) => {
                format!(
                    "cannot reach {domain} at {address}: check that it is running and can be reached there, and try again"
                )
            }
            None => {
                format!("cannot reach {domain}, because its invitation contains no address: ask for a new invitation")
            }
        },
        Code::Overloaded | Code::TooLarge | Code::Malformed => {
            format!("domain {domain} has not accepted the request: {reason}")
        }
        _ => format!("domain {domain} has refused: {reason}"),
    };
    let mut explained = Refusal::new(code, text);
    explained.retry_after = refusal.retry_after;
    explained
}
