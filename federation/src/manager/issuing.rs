//! Issuers: they admit new nodes, renew certificates, and sign the domain's description.

use std::collections::BTreeMap;

use kernel::{NodeId, Time};
use rear_proto::{
    Code, Extensions, Refusal, Response, Row, Signed,
    extensions::{Extended as _, joined::SECRET},
    flavour::Party,
    limits::MAX_SUPERNODES,
    membership::{Certificate, Credentials, Role},
    message::{Join, Joined},
};

use super::Manager;
use crate::{
    authorise::not_a_member,
    genesis,
    messages::{Context, Effect},
    record,
    timers::Timer,
    tokens::{Admission, NO_SECRET},
};

impl Manager {
    pub(super) fn is_issuer(&self) -> bool {
        self.trust.as_ref().is_some_and(|trust| trust.is_issuer(&self.me))
    }

    /// Handles JOIN: admits a new node, or renews a member's certificate. Strangers get no reason for a refusal.
    pub(super) fn certify_node(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        join: &Join,
    ) -> Result<Signed<Certificate>, Refusal> {
        let now = cx.now;
        if self.is_blocked(&from) {
            return Err(not_a_member());
        }
        let most = self.config.joins;
        self.joins.check(now, &from, 1, most).map_err(|after| self.config.too_many(most, "JOIN", after))?;
        if join.node != from || from == self.me || self.is_revoked(&from) {
            return Err(not_a_member());
        }
        let is_member = self.is_live(now, &from);
        if !self.is_issuer() {
            if is_member {
                return Err(Refusal::new(Code::Unavailable, format!("node {} is not an issuer", self.me)));
            }
            return Err(not_a_member());
        }
        if join.secret == NO_SECRET {
            return if is_member { self.renew_for(cx, from) } else { Err(not_a_member()) };
        }
        match self.tokens.admission(&join.secret, &from, now) {
            None => Err(not_a_member()),
            Some(Admission::Repeat(certificate)) => Ok(certificate),
            Some(Admission::Fresh(token, role)) => {
                let certificate = self.certify(now, from, role).ok_or_else(not_a_member)?;
                if !self.admit(cx, from, &certificate, Vec::new()) {
                    let text = format!(
                        "too many members: the node that created the token accepts at most {}; its operator can raise \
                         `federation.members`",
                        self.config.members
                    );
                    return Err(Refusal::new(Code::Overloaded, text));
                }
                if let Some(used) = self.tokens.use_up(&token, from, &certificate) {
                    cx.emit(Effect::Keep(record::token(&token, used)));
                    let user = used.user;
                    self.enrol(cx, from, user);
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
        let member = self.members.get(&from).ok_or_else(not_a_member)?;
        let (role, known) = (member.role(), member.certificate().clone());
        if known.claimed().is_some_and(|certificate| now < super::renewal::half_life(certificate)) {
            return Ok(known);
        }
        let certificate = self.certify(now, from, role).ok_or_else(not_a_member)?;
        self.admit(cx, from, &certificate, Vec::new());
        Ok(certificate)
    }

    /// Signs a certificate that expires no later than the issuer list.
    pub(super) fn certify(&self, now: Time, node: NodeId, role: Role) -> Option<Signed<Certificate>> {
        let trust = self.trust.as_ref()?;
        let expires = (now + self.config.certificate_life).min(trust.issuers().expires);
        Some(genesis::certificate(trust.domain().key, node, role, &self.signer, now, expires))
    }

    /// Returns this node's proof of membership as a supernode, if it is an issuer, which chooses its own role.
    pub fn as_supernode(&self, now: Time) -> Option<Row> {
        let list = self.trust.as_ref().filter(|_| self.is_issuer())?.list().clone();
        Some(record::own(&Credentials { list, certificate: self.certify(now, self.me, Role::Supernode)? }))
    }

    pub(super) fn joined(&self, now: Time, newcomer: &NodeId, certificate: Signed<Certificate>) -> Response {
        let Some(trust) = &self.trust else { return not_a_member().into() };
        // Connected members come first.
        let others = || self.reachable_members(now, newcomer);
        let connected = others().filter(|(node, _)| self.peers.contains_key(node));
        let disconnected = others().filter(|(node, _)| !self.peers.contains_key(node));
        let peers = connected
            .chain(disconnected)
            .map(|(node, member)| Party { node: *node, addresses: member.addresses.to_vec() })
            .take(self.config.peers.min(rear_proto::limits::MAX_PEERS))
            .collect();
        let is_supernode = certificate.claimed().is_some_and(|certificate| certificate.role == Role::Supernode);
        let mut joined = Joined {
            credentials: Credentials { list: trust.list().clone(), certificate },
            descriptor: trust.descriptor().cloned(),
            peers,
            extensions: Extensions::new(),
        };
        // Only supernodes receive the secret that they share.
        if is_supernode && let Some(secret) = &self.secret {
            joined.set(SECRET, &secret.0);
        }
        Response::Joined(joined)
    }

    /// Signs a new description of the domain, if this node is an issuer and the current one is outdated.
    pub(super) fn update_description(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        if self.is_issuer()
            && let Some(trust) = &self.trust
        {
            if trust.is_outdated(now) {
                self.sign_description(cx);
            } else if !trust.describes(&self.supernodes(now)) {
                match self.last_described.map(|last| last + self.config.describe_every) {
                    Some(next) if next > now => self.timers.set(Timer::Describe, next),
                    Some(_) | None => _ = self.sign_description(cx),
                }
            }
        }
        self.schedule_reissue(now);
    }

    /// Signs a new description of the domain and passes it on; `false` if this node can't.
    pub(super) fn sign_description(&mut self, cx: &mut Context<'_>) -> bool {
        let now = cx.now;
        if !self.is_issuer() {
            return false;
        }
        let supernodes = self.supernodes(now);
        let Some(trust) = &mut self.trust else { return false };
        let Some(descriptor) = trust.describe(&self.signer, supernodes, now, self.config.descriptor_life) else {
            return false;
        };
        trust.learn_descriptor(&descriptor, now);
        self.last_described = Some(now);
        self.timers.cancel(&Timer::Describe);
        cx.emit(Effect::Keep(record::descriptor(&descriptor)));
        self.schedule_reissue(now);
        self.send_news(cx);
        true
    }

    /// Returns the domain's supernodes for a new description.
    ///
    /// A supernode reports its own addresses to its peers. For a disconnected one the last description remains valid,
    /// so that two issuers with different information do not contradict each other forever. For the same reason,
    /// another issuer's entry for a supernode that is unknown here remains valid.
    fn supernodes(&self, now: Time) -> Vec<Party> {
        let described = self.trust.as_ref().and_then(|trust| trust.described());
        let mut supernodes: BTreeMap<NodeId, Vec<String>> = described
            .into_iter()
            .flat_map(|descriptor| &descriptor.supernodes)
            .map(|party| (party.node, party.addresses.clone()))
            .collect();
        let is_anothers = described.is_some_and(|descriptor| descriptor.issuer != self.me);
        supernodes.retain(|node, _| {
            let is_mine = *node == self.me && self.role == Role::Supernode;
            is_mine
                || (is_anothers && *node != self.me && !self.members.contains(node) && !self.is_revoked(node))
                || self.is_own_supernode(now, node)
        });
        if self.role == Role::Supernode {
            let own = supernodes.entry(self.me).or_default();
            let addresses = self.addresses_for_others();
            if !addresses.is_empty() {
                *own = addresses;
            }
        }
        for (node, _) in self.members.iter().filter(|(node, _)| self.is_own_supernode(now, node)) {
            let (known, told) =
                (supernodes.entry(*node).or_default(), self.outer_addresses_of(node).unwrap_or_default());
            if !told.is_empty() && (known.is_empty() || self.peers.contains_key(node)) {
                *known = told;
            }
        }
        supernodes.into_iter().map(|(node, addresses)| Party { node, addresses }).take(MAX_SUPERNODES).collect()
    }

    /// Returns whether a node is a valid supernode of this domain.
    pub(super) fn is_own_supernode(&self, now: Time, node: &NodeId) -> bool {
        self.members.get(node).is_some_and(|member| member.role() == Role::Supernode) && self.is_live(now, node)
    }

    /// Schedules the renewal of the domain's description at half of its lifetime.
    pub(super) fn schedule_reissue(&mut self, now: Time) {
        self.timers.cancel(&Timer::RenewDescription);
        if !self.is_issuer() {
            return;
        }
        let Some(trust) = &self.trust else { return };
        let Some(descriptor) = trust.described() else { return };
        // A description that expires with the issuer list can't be renewed beyond it.
        if descriptor.expires < trust.issuers().expires {
            let half = self.config.descriptor_life.divided(2);
            let at = descriptor.expires - half;
            self.timers.set_later(Timer::RenewDescription, now, at);
        }
    }
}
