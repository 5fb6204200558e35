//! Operator commands at an issuer: join tokens, and removals.

use kernel::{Digest, NodeId, Span};
use rear_proto::{
    Code, Refusal,
    flavour::Party,
    membership::{Role, Token},
    user::UserName,
};

use super::Manager;
use crate::{
    messages::{CommandResponse, Context, Effect},
    record::{self, TokenRecord},
    timers::Timer,
    tokens::NO_SECRET,
};

impl Manager {
    /// Creates a token for one new node.
    pub(super) fn invite(
        &mut self,
        cx: &mut Context<'_>,
        role: Role,
        user: Option<UserName>,
        ttl: Span,
    ) -> Result<CommandResponse, Refusal> {
        let domain = self.authority("invite nodes")?;
        self.check_invitation("a new node", ttl)?;
        if user.is_some() {
            self.check_roster(cx.now)?;
        }
        if self.tokens.count() >= self.config.tokens {
            let text = format!(
                "there are {} unexpired tokens, including used ones, and the limit is {}: wait until some \
                 expire, or raise `federation.tokens`",
                self.tokens.count(),
                self.config.tokens
            );
            return Err(Refusal::new(Code::Overloaded, text));
        }
        let secret = std::iter::repeat_with(|| self.rng.bytes()).find(|secret| *secret != NO_SECRET);
        let secret = secret.unwrap_or([1; 16]);
        let (digest, expires) = (Digest::of(&secret), cx.now + ttl);
        let token = TokenRecord { role, expires, used: None, user };
        cx.emit(Effect::Keep(record::token(&digest, &token)));
        self.timers.set(Timer::TokenEnds(digest), expires);
        self.tokens.put(digest, token);
        let issuer = Party { node: self.me, addresses: self.addresses.clone() };
        Ok(CommandResponse::Invited(Token { domain, issuer, secret, role, expires }))
    }

    /// Checks that the invitee can reach this node, and that the token's lifetime is allowed.
    pub(super) fn check_invitation(&self, invitee: &str, ttl: Span) -> Result<(), Refusal> {
        if self.addresses.is_empty() {
            let text =
                format!("this node has no address that {invitee} could connect to: restart this node with --listen");
            return Err(Refusal::new(Code::Unavailable, text));
        }
        if ttl == Span::ZERO || ttl > self.config.longest_ttl {
            let text = format!("invalid token lifetime {ttl}: the maximum is {}", self.config.longest_ttl);
            return Err(Refusal::new(Code::Malformed, text));
        }
        Ok(())
    }

    /// Removes a node from the domain, for as long as its certificate could be valid.
    pub(super) fn remove(&mut self, cx: &mut Context<'_>, node: NodeId) -> Result<CommandResponse, Refusal> {
        let domain = self.authority("remove nodes")?;
        if node == self.me {
            let text = format!(
                "node {node} is the node running this command, and it cannot remove itself from domain {}",
                domain.name
            );
            return Err(Refusal::new(Code::Malformed, text));
        }
        if self.is_revoked(&node) {
            return Ok(CommandResponse::Removed);
        }
        let Some(member) = self.members.get(&node) else {
            let text = format!("node {node} is not a known member of domain {}", domain.name);
            return Err(Refusal::new(Code::NotFound, text));
        };
        // Another issuer may just have renewed its certificate.
        let until = member.expires.max(cx.now + self.config.certificate_life);
        let is_new = self.trust.as_mut().is_some_and(|trust| trust.revoke(node, until));
        if !is_new {
            return Err(Refusal::new(
                Code::TooLarge,
                "too many removed nodes: each stays on the revocation list until its certificate expires, so wait for \
                 one of those certificates to expire, and try again",
            ));
        }
        // The description comes first: it tells the node about its removal.
        let is_described = self.sign_description(cx);
        self.handle_removal(cx, node, until);
        if !is_described {
            let text = "this node has dropped the member, but can't tell the other members, because the domain's signed \
                 record of removed nodes has run out of version numbers: create a new domain, and invite the other \
                 members to it";
            return Err(Refusal::new(Code::Unavailable, text));
        }
        Ok(CommandResponse::Removed)
    }

    /// Returns the domain, if this node is one of its issuers.
    fn authority(&self, to_do: &str) -> Result<rear_proto::flavour::Domain, Refusal> {
        let trust = self.own_trust()?;
        let domain = trust.domain();
        if trust.is_issuer(&self.me) {
            return Ok(domain.clone());
        }
        let issuers: Vec<String> = trust.issuers().issuers.iter().map(ToString::to_string).collect();
        let text = format!(
            "this node is not an issuer of domain {} (a node that manages membership) and cannot {to_do}: run the \
             command on {}",
            domain.name,
            issuers.join(" or ")
        );
        Err(Refusal::new(Code::NotAMember, text))
    }
}
