//! Members: proof of membership, expiry and removal.

use kernel::{NodeId, Time};
use rear_proto::{
    Code, Refusal, Row, Signed, Table,
    membership::{Certificate, Credentials, Role},
    signed::alike,
};

use super::{Member, OwnDomain};
use crate::{
    env::Env,
    messages::{Context, Effect},
    peers::{Addresses, Peers},
    record,
    timers::Timer,
};

/// The result of presenting a member's certificate.
pub(crate) enum Proof {
    Accepted,
    /// The certificate proves nothing, but an earlier one may still be valid.
    Invalid,
    /// The node is this one, was removed or blocked, or there is no room for it.
    Refused,
}

impl OwnDomain {
    /// Stores a member with its newest certificate and addresses.
    pub(crate) fn store_member(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &mut Peers,
        node: NodeId,
        certificate: &Signed<Certificate>,
        addresses: Vec<String>,
    ) -> Proof {
        let Some(trust) = &self.trust else { return Proof::Refused };
        if node == self.me || trust.is_revoked(&node) || self.is_blocked(&node) {
            return Proof::Refused;
        }
        let Ok(proven) = trust.verify(certificate, &node, cx.now) else { return Proof::Invalid };
        if !self.members.contains(&node) && !self.make_room(cx, peers) {
            return Proof::Refused;
        }
        let is_new = !self.members.contains(&node);
        if is_new {
            let Some(fresh) = Member::new(certificate, proven.expires, Addresses::default()) else {
                return Proof::Refused;
            };
            self.members.put(fresh);
        }
        let Some(member) = self.members.get_mut(&node) else { return Proof::Refused };
        // Of two certificates, the one that expires later is newer.
        let is_fresher = proven.expires > member.expires;
        if is_fresher && let Some(fresh) = Member::new(certificate, proven.expires, Addresses::default()) {
            member.renew(fresh);
        }
        let has_moved = !addresses.is_empty() && addresses != *member.addresses;
        if has_moved {
            member.addresses = alike::list(addresses);
        }
        if is_new || is_fresher || has_moved {
            cx.emit(Effect::Keep(record::member(&node, member.certificate(), &member.addresses)));
            env.timers.set_earlier(Timer::MembersEnd, member.expires);
        }
        Proof::Accepted
    }

    /// Forgets the addresses of a member that no longer announces any. Returns whether it had some.
    pub(crate) fn forget_addresses(&mut self, cx: &mut Context<'_>, node: NodeId) -> bool {
        let Some(member) = self.members.get_mut(&node).filter(|member| !member.addresses.is_empty()) else {
            return false;
        };
        member.addresses = Addresses::default();
        cx.emit(Effect::Keep(record::member(&node, member.certificate(), &member.addresses)));
        true
    }

    /// Makes space for another member; `false` if all known members are connected.
    fn make_room(&mut self, cx: &mut Context<'_>, peers: &mut Peers) -> bool {
        if self.members.count() < self.config.members {
            return true;
        }
        let disconnected = self.members.iter().filter(|(node, _)| !peers.is_connected(node));
        let Some(node) = disconnected.min_by_key(|(node, member)| (member.expires, **node)).map(|(node, _)| *node)
        else {
            return false;
        };
        self.forget(cx, peers, &node);
        true
    }

    fn forget(&mut self, cx: &mut Context<'_>, peers: &mut Peers, node: &NodeId) {
        self.members.remove(node);
        self.names.remove(node);
        peers.release(node);
        cx.emit(Effect::Keep(Row::drop(Table::Members, node.as_bytes())));
    }

    /// Verifies a member's certificate again, under the newest issuer list.
    fn reverify(&mut self, cx: &mut Context<'_>, env: &mut Env, peers: &mut Peers, node: NodeId) {
        let (Some(trust), Some(member)) = (&self.trust, self.members.get(&node)) else { return };
        match trust.verify(member.certificate(), &node, cx.now) {
            Ok(proven) => {
                env.timers.set_earlier(Timer::MembersEnd, proven.expires);
                if let Some(member) = self.members.get_mut(&node) {
                    member.expires = proven.expires;
                }
            }
            Err(_) => {
                let was_live = !trust.is_revoked(&node);
                self.forget(cx, peers, &node);
                peers.unannounce(&node);
                if was_live {
                    cx.emit(Effect::MemberGone { node, removed: false });
                }
            }
        }
    }

    pub(super) fn reverify_members(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &mut Peers,
        is_due: impl Fn(&Member) -> bool,
    ) {
        let due: Vec<NodeId> =
            self.members.iter().filter(|(_, member)| is_due(member)).map(|(node, _)| *node).collect();
        for node in due {
            self.reverify(cx, env, peers, node);
        }
    }

    /// Checks the members whose certificates have expired; they may have been renewed.
    pub(crate) fn check_expired(&mut self, cx: &mut Context<'_>, env: &mut Env, peers: &mut Peers) {
        let now = cx.now;
        self.reverify_members(cx, env, peers, |member| member.expires <= now);
        if let Some(next) = self.members.iter().map(|(_, member)| member.expires).min() {
            env.timers.set_later(Timer::MembersEnd, now, next);
        }
    }

    pub(crate) fn revocation_ends(&mut self, cx: &mut Context<'_>, env: &mut Env, peers: &mut Peers, node: NodeId) {
        if let Some(trust) = &mut self.trust {
            trust.forget(&node);
            cx.emit(Effect::Keep(record::revoked(&node, None)));
        }
        // Its certificate has expired too, so it can come back only with a new one.
        self.reverify(cx, env, peers, node);
    }

    pub(crate) fn heard_from(&mut self, now: Time, node: &NodeId) {
        if let Some(member) = self.members.get_mut(node) {
            member.record_contact(now);
        }
    }

    /// Adopts the issuer list in a node's credentials if it is newer, and verifies all members again. Returns whether it was.
    pub(crate) fn learn_issuers(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &mut Peers,
        credentials: &Credentials,
    ) -> bool {
        let is_newer = self.trust.as_mut().is_some_and(|trust| trust.learn_list(&credentials.list, cx.now));
        if is_newer {
            self.store_credentials(cx);
            self.reverify_members(cx, env, peers, |_| true);
        }
        is_newer
    }

    /// Adds a member to the removed nodes. Returns when the removal ends; `None` if the node was removed before.
    pub(crate) fn revoke(&mut self, now: Time, node: NodeId) -> Result<Option<Time>, Refusal> {
        let domain = self.authority("remove nodes")?;
        if node == self.me {
            let text = format!(
                "node {node} is the node running this command, and it cannot remove itself from domain {}",
                domain.name
            );
            return Err(Refusal::new(Code::Malformed, text));
        }
        if self.is_revoked(&node) {
            return Ok(None);
        }
        let Some(member) = self.members.get(&node) else {
            let text = format!("node {node} is not a known member of domain {}", domain.name);
            return Err(Refusal::new(Code::NotFound, text));
        };
        // Another issuer may just have renewed its certificate.
        let until = member.expires.max(now + self.config.certificate_life);
        let is_new = self.trust.as_mut().is_some_and(|trust| trust.revoke(node, until));
        if !is_new {
            return Err(Refusal::new(
                Code::TooLarge,
                "too many removed nodes: each stays on the revocation list until its certificate expires, so wait for \
                 one of those certificates to expire, and try again",
            ));
        }
        Ok(Some(until))
    }

    /// Returns whether a node is a valid supernode of this domain.
    pub(crate) fn is_own_supernode(&self, now: Time, node: &NodeId) -> bool {
        self.members.get(node).is_some_and(|member| member.role() == Role::Supernode) && self.is_live(now, node)
    }

    pub(crate) fn other_supernodes(&self, peers: &Peers, now: Time) -> Vec<NodeId> {
        if self.role != Role::Supernode {
            return Vec::new();
        }
        peers.announced().filter(|node| self.is_own_supernode(now, node)).collect()
    }

    /// Returns whether a node is a valid member: certified, not expired, not removed.
    pub fn is_live(&self, now: Time, node: &NodeId) -> bool {
        self.members.get(node).is_some_and(|member| member.expires > now) && !self.is_revoked(node)
    }

    pub(crate) fn is_blocked(&self, node: &NodeId) -> bool {
        self.config.blocked.contains(node)
    }

    /// Returns whether this node knows of another's removal from the domain.
    pub fn is_revoked(&self, node: &NodeId) -> bool {
        self.trust.as_ref().is_some_and(|trust| trust.is_revoked(node))
    }

    pub(crate) fn revoked(&self) -> impl Iterator<Item = (&NodeId, &Time)> {
        self.trust.iter().flat_map(|trust| trust.revoked())
    }
}
