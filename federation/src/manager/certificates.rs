//! JOIN on both sides, and the news of the domain's description that follows from it.

use kernel::{NodeId, Ticket};
use rear_proto::{
    Code, Refusal, Response, Signed,
    flavour::Party,
    membership::{Certificate, Role},
    message::Join,
};

use super::Manager;
use crate::{
    commands::CommandResult,
    membership::{Admission, half_life},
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
        if join.secret == NO_SECRET {
            return if self.own_domain.is_live(now, &from) { self.renew_for(cx, from) } else { Err(not_a_member()) };
        }
        match self.issuer.tokens().admission(&join.secret, &from, now) {
            None => Err(not_a_member()),
            Some(Admission::Repeat(certificate)) => Ok(certificate),
            Some(Admission::Fresh(token, role)) => {
                let certificate = self.own_domain.certify(now, from, role).ok_or_else(not_a_member)?;
                if !self.admit(cx, from, &certificate, Vec::new()) {
                    let text = format!(
                        "too many members: the node that created the token accepts at most {}; its operator can raise \
                         `federation.members`",
                        self.config.members
                    );
                    return Err(Refusal::new(Code::Overloaded, text));
                }
                if let Some(&TokenRecord { user, .. }) = self.issuer.use_token(cx, &token, from, &certificate)
                    && self.rosters.enrol(cx, &self.own_domain, from, user)
                {
                    self.send_news(cx);
                }
                if role == Role::Supernode {
                    self.sign_description(cx);
                }
                Ok(certificate)
            }
        }
    }

    /// Renews a member's certificate; in the first half of its lifetime the same one is returned.
    fn renew_for(&mut self, cx: &mut Context<'_>, from: NodeId) -> Result<Signed<Certificate>, Refusal> {
        let now = cx.now;
        let member = self.own_domain.members().get(&from).ok_or_else(not_a_member)?;
        let (role, known) = (member.role(), member.certificate().clone());
        if known.claimed().is_some_and(|certificate| now < half_life(certificate)) {
            return Ok(known);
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

    /// Signs a new description of the domain and passes it on; `false` if this node can't.
    pub(super) fn sign_description(&mut self, cx: &mut Context<'_>) -> bool {
        let is_signed = self.own_domain.describe(cx, &mut self.env, &self.peers);
        if is_signed {
            self.send_news(cx);
        }
        is_signed
    }

    /// Updates everything that names the addresses of another supernode.
    pub(super) fn outer_addresses_changed(&mut self, cx: &mut Context<'_>, supernode: &NodeId) {
        self.update_description(cx);
        if self.replicas.contains(supernode) {
            self.zones.update_visible_zones(cx, view!(self));
        }
        if self.own_domain.has_outer_addresses(supernode) {
            self.keep_supernodes(cx);
        }
    }

    pub(super) fn handle_rejoin_response(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        issuer: NodeId,
        answer: Result<Response, Refusal>,
    ) {
        let result = self.rejoined(cx, issuer, answer).map(|()| CommandResponse::Operated(CommandResult::Done));
        cx.emit(Effect::Respond { ticket, result });
    }

    fn rejoined(
        &mut self,
        cx: &mut Context<'_>,
        issuer: NodeId,
        answer: Result<Response, Refusal>,
    ) -> Result<(), Refusal> {
        let named = self.own_domain.adopt_rejoined(cx, &mut self.env, issuer, answer)?;
        self.send_news(cx);
        for party in self.own_domain.replace_bootstrap(cx, &self.peers, issuer, named) {
            self.keep_connected(cx, Party { addresses: limit_addresses(party.addresses), ..party });
        }
        self.greet_all(cx);
        Ok(())
    }
}
