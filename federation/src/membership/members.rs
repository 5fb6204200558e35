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
    /// The certificate is this node's own, its node was removed or blocked, or the member table has no room.
    Refused,
}

impl OwnDomain {
    /// Verifies a member's certificate, and stores the member with its newest certificate and addresses. An empty list
    /// of addresses leaves the known ones as they are.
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

        let is_new = !self.members.contains(&node);
        if is_new {
            if !self.make_room(cx, peers) {
                return Proof::Refused;
            }
            let Some(member) = Member::new(certificate, proven.expires, Addresses::default()) else {
                return Proof::Refused;
            };
            self.members.put(member);
            self.expect_absence(env, cx.now, node);
        }

        let Some(member) = self.members.get_mut(&node) else { return Proof::Refused };
        // Of two certificates, the one that expires later is newer.
        let is_renewed = proven.expires > member.expires;
        if is_renewed && let Some(renewed) = Member::new(certificate, proven.expires, Addresses::default()) {
            member.renew(renewed);
        }
        let has_moved = !addresses.is_empty() && addresses != *member.addresses;
        if has_moved {
            member.addresses = alike::list(addresses);
        }

        if is_new || is_renewed || has_moved {
            cx.emit(Effect::Keep(record::member(&node, member.certificate(), &member.addresses)));
            env.timers.set_earlier(Timer::MembersEnd, member.expires);
        }
        Proof::Accepted
    }

    /// Forgets the addresses of a member that no longer announces any. Returns whether it had some.
    pub(crate) fn forget_addresses(&mut self, cx: &mut Context<'_>, node: NodeId) -> bool {
        let Some(member) = self.members.get_mut(&node) else { return false };
        if member.addresses.is_empty() {
            return false;
        }
        member.addresses = Addresses::default();
        cx.emit(Effect::Keep(record::member(&node, member.certificate(), &member.addresses)));
        true
    }

    /// Makes space for another member if the table is full, by forgetting the disconnected member whose certificate
    /// expires first. Returns `false` if there is no space, because all known members are connected.
    fn make_room(&mut self, cx: &mut Context<'_>, peers: &mut Peers) -> bool {
        if self.members.count() < self.config.members {
            return true;
        }
        let disconnected = self.members.iter().filter(|(node, _)| !peers.is_connected(node));
        let Some((&node, _)) = disconnected.min_by_key(|(node, member)| (member.expires, **node)) else { return false };
        self.forget(cx, peers, &node);
        true
    }

    pub(super) fn forget(&mut self, cx: &mut Context<'_>, peers: &mut Peers, node: &NodeId) {
        self.members.remove(node);
        let had_name = self.names.remove(node).is_some();
        if had_name {
            cx.emit(Effect::Keep(record::member_name(node, None)));
        }
        peers.release(node);
        cx.emit(Effect::Keep(Row::drop(Table::Members, node.as_bytes())));
    }

    /// Verifies a member's certificate again, under the newest issuer list, and forgets the member if that fails.
    fn reverify(&mut self, cx: &mut Context<'_>, env: &mut Env, peers: &mut Peers, node: NodeId) {
        let Some(trust) = &self.trust else { return };
        let Some(member) = self.members.get(&node) else { return };
        match trust.verify(member.certificate(), &node, cx.now) {
            Ok(proven) => {
                env.timers.set_earlier(Timer::MembersEnd, proven.expires);
                if let Some(member) = self.members.get_mut(&node) {
                    member.expires = proven.expires;
                }
            }
            Err(_) => {
                let was_removed = trust.is_revoked(&node);
                self.forget(cx, peers, &node);
                peers.unannounce(&node);
                // The other managers were told about a removed member at its removal.
                if !was_removed {
                    cx.emit(Effect::MemberGone { node, removed: false });
                }
            }
        }
    }

    /// Verifies the certificates of the members that `is_due` selects again.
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

    /// Forgets that a node was removed, once the removal has run out.
    pub(crate) fn revocation_ends(&mut self, cx: &mut Context<'_>, env: &mut Env, peers: &mut Peers, node: NodeId) {
        if let Some(trust) = &mut self.trust {
            trust.forget(&node);
            cx.emit(Effect::Keep(record::revoked(&node, None)));
        }
        // The node's certificate has expired too, so it can only come back with a new one.
        self.reverify(cx, env, peers, node);
    }

    pub(crate) fn heard_from(&mut self, now: Time, node: &NodeId) {
        if let Some(member) = self.members.get_mut(node) {
            member.record_contact(now);
        }
    }

    /// If the issuer list in a node's credentials is newer than the known one, adopts it and verifies all members
    /// again. Returns whether the list was newer.
    pub(crate) fn learn_issuers(
        &mut self,
        cx: &mut Context<'_>,
        env: &mut Env,
        peers: &mut Peers,
        credentials: &Credentials,
    ) -> bool {
        let Some(trust) = &mut self.trust else { return false };
        let is_newer = trust.learn_list(&credentials.list, cx.now);
        if is_newer {
            self.store_credentials(cx);
            self.reverify_members(cx, env, peers, |_| true);
        }
        is_newer
    }

    /// Adds a member to the removed nodes. Returns until when the removal must be remembered, or `None` if the node was
    /// removed before.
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

        // The removal must outlast all certificates of the node, and another issuer may just have signed a new one.
        // A temporary member's certificate isn't renewed.
        let renewed_until = if self.is_temporary(&node) { now } else { now + self.config.certificate_life };
        let until = member.expires.max(renewed_until);
        let is_recorded = match &mut self.trust {
            Some(trust) => trust.revoke(node, until),
            None => false,
        };
        if !is_recorded {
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

    /// At a supernode: returns the domain's other supernodes that are connected. Returns none at any other node.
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

    /// Returns whether a node is known to have been removed from the domain.
    pub fn is_revoked(&self, node: &NodeId) -> bool {
        self.trust.as_ref().is_some_and(|trust| trust.is_revoked(node))
    }

    /// Returns the removed nodes, each with the time until which its removal is remembered.
    pub(crate) fn revoked(&self) -> impl Iterator<Item = (&NodeId, &Time)> {
        self.trust.iter().flat_map(|trust| trust.revoked())
    }
}
