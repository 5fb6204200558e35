//! Both sides of JOIN, and the updates to the domain's description that follow from a new member.
//!
//! The *description* lists the domain's supernodes and its removed nodes. Only an *issuer*, which is a node that may
//! certify members, can sign it.

use kernel::{NodeId, Ticket};
use rear_proto::{
    Code, Refusal, Response, Signed,
    flavour::Party,
    membership::{Certificate, Role},
    message::Join,
    user::UserName,
};

use super::Manager;
use crate::{
    commands::CommandResult,
    membership::{Admission, half_life, invitation_of},
    messages::{CommandResponse, Context, Effect, not_a_member},
    peers::limit_addresses,
    record::TokenRecord,
    secrets::NO_SECRET,
    view::view,
};

impl Manager {
    /// Handles JOIN: admits a new node, or renews a member's certificate. Strangers get no reason for a refusal.
    pub(super) fn certify_node(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        join: &Join,
    ) -> Result<Signed<Certificate>, Refusal> {
        let now = cx.now;
        self.issuer.check_join(&self.own_domain, now, from, join)?;

        // A JOIN without a token asks for a renewal, which only a valid member can get.
        if join.secret == NO_SECRET {
            if !self.own_domain.is_live(now, &from) {
                return Err(not_a_member());
            }
            return self.renew_for(cx, from);
        }

        let (token, TokenRecord { role, user, .. }) = match self.issuer.tokens().admission(&join.secret, &from, now) {
            None => return Err(not_a_member()),
            Some(Admission::Repeat(certificate)) => return Ok(certificate),
            Some(Admission::Temporary(digest, token)) => {
                let certificate = self.own_domain.certify_temporary(now, from, digest, &token);
                return self.admit_newcomer(cx, from, certificate);
            }
            Some(Admission::Fresh(digest, token)) => (digest, token),
        };
        self.rosters.check_room(&self.own_domain, &from, user)?;
        let certificate = self.admit_newcomer(cx, from, self.own_domain.certify(now, from, role))?;

        if self.issuer.use_token(cx, &token, from, &certificate).is_some() {
            let has_roster_changed = self.rosters.enrol(cx, &self.own_domain, from, user);
            if has_roster_changed {
                self.send_news(cx);
            }
        }
        // The description must list the new supernode.
        if role == Role::Supernode {
            self.sign_description(cx);
        }
        Ok(certificate)
    }

    /// Makes a node a member with the certificate that this node has just signed for it, if it could sign one.
    fn admit_newcomer(
        &mut self,
        cx: &mut Context<'_>,
        node: NodeId,
        certificate: Option<Signed<Certificate>>,
    ) -> Result<Signed<Certificate>, Refusal> {
        let certificate = certificate.ok_or_else(not_a_member)?;
        if self.admit(cx, node, &certificate, Vec::new()) {
            return Ok(certificate);
        }
        let text = format!(
            "too many members: the node that created the token accepts at most {}; its operator can raise \
             `federation.members`",
            self.config.members
        );
        Err(Refusal::new(Code::Overloaded, text))
    }

    /// Withdraws the invitations for temporary members, all or those of one user, and removes the members that have used them.
    pub(super) fn revoke_temporary(&mut self, cx: &mut Context<'_>, user: Option<UserName>) -> Result<(), Refusal> {
        let mut invitations = Vec::new();
        for (digest, token) in self.issuer.tokens().iter() {
            if token.is_temporary && (user.is_none() || token.user == user) {
                invitations.push(*digest);
            }
        }
        if invitations.is_empty() {
            let text = "this node has no such invitation for temporary nodes: run this command where you created it";
            return Err(Refusal::new(Code::NotFound, text));
        }

        let mut members = Vec::new();
        for (node, member) in self.own_domain.members().iter() {
            if invitation_of(member.certificate()).is_some_and(|digest| invitations.contains(&digest)) {
                members.push(*node);
            }
        }
        for digest in invitations {
            self.issuer.forget_token(cx, digest);
        }
        for node in members {
            self.remove(cx, node)?;
        }
        Ok(())
    }

    /// Renews a member's certificate. During the first half of the certificate's lifetime, returns it unchanged.
    fn renew_for(&mut self, cx: &mut Context<'_>, from: NodeId) -> Result<Signed<Certificate>, Refusal> {
        let now = cx.now;
        let member = self.own_domain.members().get(&from).ok_or_else(not_a_member)?;
        let role = member.role();
        let current = member.certificate().clone();
        let is_temporary = invitation_of(&current).is_some();
        if is_temporary || current.claimed().is_some_and(|certificate| now < half_life(certificate)) {
            return Ok(current);
        }

        let certificate = self.own_domain.certify(now, from, role).ok_or_else(not_a_member)?;
        self.admit(cx, from, &certificate, Vec::new());
        Ok(certificate)
    }

    /// Signs a new description of the domain, if this node is an issuer and the current one is outdated.
    pub(super) fn update_description(&mut self, cx: &mut Context<'_>) {
        if self.own_domain.needs_description(&mut self.env, &self.peers, cx.now) {
            self.sign_description(cx);
        }
        self.own_domain.schedule_reissue(&mut self.env, cx.now);
    }

    /// Signs a new description of the domain and passes it on. Returns `false` if this node can't sign one.
    pub(super) fn sign_description(&mut self, cx: &mut Context<'_>) -> bool {
        let is_signed = self.own_domain.describe(cx, &mut self.env, &self.peers);
        if is_signed {
            self.send_news(cx);
        }
        is_signed
    }

    /// Updates everything that depends on the outer addresses of another supernode, which are those for other domains.
    pub(super) fn outer_addresses_changed(&mut self, cx: &mut Context<'_>, supernode: &NodeId) {
        self.update_description(cx);
        if self.replicas.contains(supernode) {
            self.zones.update_visible_zones(cx, view!(self));
        }
        if self.own_domain.has_outer_addresses(supernode) {
            self.keep_supernodes(cx);
        }
    }

    /// Handles the issuer's response to a JOIN with which this node replaces its expired certificate.
    pub(super) fn handle_rejoin_response(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        issuer: NodeId,
        answer: Result<Response, Refusal>,
    ) {
        let result = self.complete_rejoin(cx, issuer, answer).map(|()| CommandResponse::Operated(CommandResult::Done));
        cx.emit(Effect::Respond { ticket, result });
    }

    /// Adopts the new certificate in an issuer's response, and contacts the members with it.
    fn complete_rejoin(
        &mut self,
        cx: &mut Context<'_>,
        issuer: NodeId,
        answer: Result<Response, Refusal>,
    ) -> Result<(), Refusal> {
        let named_members = self.own_domain.adopt_rejoined(cx, &mut self.env, issuer, answer)?;
        self.send_news(cx);
        for party in self.own_domain.replace_bootstrap(cx, &self.peers, issuer, named_members) {
            self.keep_connected(cx, Party { addresses: limit_addresses(party.addresses), ..party });
        }
        self.greet_all(cx);
        Ok(())
    }
}
