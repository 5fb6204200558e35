//! The tokens with which an issuer admits new nodes.

use std::sync::Arc;

use kernel::{Digest, NodeId, RateLimit, Span, Time};
use rear_proto::{
    Code, RecordError, Refusal, Signed, Table,
    flavour::Party,
    membership::{Certificate, Role, Token},
    message::Join,
    record::decode,
    user::UserName,
};

use super::{OwnDomain, rosters::Rosters, tokens::Tokens};
use crate::{
    config::Config,
    env::Env,
    messages::{Context, Effect, not_a_member},
    record::{self, TokenRecord},
    secrets::NO_SECRET,
    timers::Timer,
};

/// Maximum number of members that one issuer may invite for users. That leaves half of the roster for former members
/// that return.
const MAX_NAMED_MEMBERS: usize = rear_proto::limits::MAX_ROSTER / 2;

/// The nodes that a token admits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Invitee {
    pub(crate) role: Role,
    pub(crate) user: Option<UserName>,
    pub(crate) is_temporary: bool,
}

/// The tokens that this node has issued for new members.
#[derive(Debug)]
pub(crate) struct Issuer {
    config: Arc<Config>,
    me: NodeId,
    tokens: Tokens,
    joins: RateLimit<NodeId>,
}

kernel::rebase!(Issuer: joins);

impl Issuer {
    pub(crate) fn new(config: Arc<Config>, me: NodeId) -> Self {
        Self { joins: RateLimit::new(config.rate_window), config, me, tokens: Tokens::new() }
    }

    pub(crate) const fn tokens(&self) -> &Tokens {
        &self.tokens
    }

    /// Makes the checks of a JOIN that don't depend on its token, and counts it against the sender's rate limit.
    pub(crate) fn check_join(
        &mut self,
        own_domain: &OwnDomain,
        now: Time,
        from: NodeId,
        join: &Join,
    ) -> Result<(), Refusal> {
        if own_domain.is_blocked(&from) {
            return Err(not_a_member());
        }
        let limit = self.config.joins;
        if let Err(retry_after) = self.joins.check(now, &from, 1, limit) {
            return Err(self.config.too_many(limit, "JOIN", retry_after));
        }
        if join.node != from || from == self.me || own_domain.is_revoked(&from) {
            return Err(not_a_member());
        }

        if !own_domain.is_issuer() {
            // Only a member is told the reason. Strangers get the same refusal for everything.
            if own_domain.is_live(now, &from) {
                return Err(Refusal::new(Code::Unavailable, format!("node {} is not an issuer", self.me)));
            }
            return Err(not_a_member());
        }
        Ok(())
    }

    /// Marks a token as used. Returns its new record.
    pub(crate) fn use_token(
        &mut self,
        cx: &mut Context<'_>,
        token: &Digest,
        node: NodeId,
        certificate: &Signed<Certificate>,
    ) -> Option<&TokenRecord> {
        let used = self.tokens.use_up(token, node, certificate)?;
        cx.emit(Effect::Keep(record::token(token, used)));
        Some(used)
    }

    pub(crate) fn forget_token(&mut self, cx: &mut Context<'_>, digest: Digest) {
        if self.tokens.remove(&digest) {
            cx.emit(Effect::Keep(rear_proto::Row::drop(Table::Tokens, digest.as_bytes())));
        }
    }

    /// Creates a token for new nodes.
    pub(crate) fn invite(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        own_domain: &OwnDomain,
        rosters: &Rosters,
        Invitee { role, user, is_temporary }: Invitee,
        ttl: Span,
    ) -> Result<Token, Refusal> {
        let domain = own_domain.authority("invite nodes")?;
        own_domain.check_invitation("a new node", ttl)?;
        if user.is_some() && !is_temporary {
            self.check_roster(own_domain, rosters, cx.now)?;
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

        // A JOIN with `NO_SECRET` asks for a renewal, so no token may have that value.
        let mut secret = env.rng.bytes();
        while secret == NO_SECRET {
            secret = env.rng.bytes();
        }

        let digest = Digest::of(&secret);
        let expires = cx.now + ttl;
        let token = TokenRecord { role, expires, used: None, user, is_temporary };
        cx.emit(Effect::Keep(record::token(&digest, &token)));
        env.timers.set(Timer::TokenEnds(digest), expires);
        self.tokens.put(digest, token);

        let issuer = Party { node: self.me, addresses: own_domain.addresses().to_vec() };
        Ok(Token { domain, issuer, secret, role, expires })
    }

    pub(crate) fn restore(&mut self, env: &mut Env, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        let table = Table::Tokens;
        let digest = Digest(record::key32(table, key)?);
        let token: TokenRecord = decode(table, value)?;
        env.timers.set(Timer::TokenEnds(digest), token.expires);
        self.tokens.put(digest, token);
        Ok(())
    }

    /// Checks that the roster has room for another member, even if all open invitations are used.
    fn check_roster(&self, own_domain: &OwnDomain, rosters: &Rosters, now: Time) -> Result<(), Refusal> {
        let tokens = self.tokens.iter().map(|(_, token)| token);
        let open_invitations = tokens
            .filter(|token| token.user.is_some() && token.used.is_none() && !token.is_temporary && token.expires > now);
        if rosters.invited_members(own_domain).len() + open_invitations.count() < MAX_NAMED_MEMBERS {
            return Ok(());
        }
        let text = format!(
            "at most {MAX_NAMED_MEMBERS} member nodes can be assigned to users, counting open invitations: remove \
             unused members with `tombolo domain remove`"
        );
        Err(Refusal::new(Code::Overloaded, text))
    }
}
