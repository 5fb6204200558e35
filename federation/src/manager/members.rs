//! Members: proof of membership, connections, expiry and removal.

use std::sync::Arc;

use kernel::{NodeId, Time};
use manager_messages::ToContract;
use rear_proto::{
    Row, Signed, Table,
    flavour::Party,
    local::Realm,
    membership::{Certificate, Role},
    signed::alike,
};

use super::{Manager, peer::AnnouncedPeer};
use crate::{
    member_table::{Addresses, Member},
    messages::{Context, Effect},
    record,
    timers::Timer,
};

impl Manager {
    /// Accepts a certificate and the addresses of a node. Returns whether the node is a valid member.
    pub(super) fn admit(
        &mut self,
        cx: &mut Context<'_>,
        node: NodeId,
        certificate: &Signed<Certificate>,
        addresses: Vec<String>,
    ) -> bool {
        let Some(trust) = &self.trust else { return false };
        if node == self.me || trust.is_revoked(&node) || self.is_blocked(&node) {
            return false;
        }
        let Ok(proven) = trust.verify(certificate, &node, cx.now) else { return self.is_live(cx.now, &node) };
        if !self.members.contains(&node) && !self.make_room(cx) {
            return false;
        }
        let is_new = !self.members.contains(&node);
        if is_new {
            let Some(fresh) = Member::new(certificate, proven.expires, Addresses::default()) else { return false };
            self.members.put(fresh);
        }
        let Some(member) = self.members.get_mut(&node) else { return false };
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
            self.timers.set_earlier(Timer::MembersEnd, member.expires);
        }
        self.announce_peer(cx, node);
        true
    }

    /// Forgets the addresses of a member that no longer announces any.
    pub(super) fn forget_addresses(&mut self, cx: &mut Context<'_>, node: NodeId) {
        let Some(member) = self.members.get_mut(&node).filter(|member| !member.addresses.is_empty()) else { return };
        member.addresses = Addresses::default();
        cx.emit(Effect::Keep(record::member(&node, member.certificate(), &member.addresses)));
        self.announce_peer(cx, node);
    }

    /// Makes space for another member; `false` if all known members are connected.
    fn make_room(&mut self, cx: &mut Context<'_>) -> bool {
        if self.members.count() < self.config.members {
            return true;
        }
        let disconnected = self.members.iter().filter(|(node, _)| !self.peers.contains_key(node));
        let Some(node) = disconnected.min_by_key(|(node, member)| (member.expires, **node)).map(|(node, _)| *node)
        else {
            return false;
        };
        self.forget(cx, &node);
        true
    }

    fn forget(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        self.members.remove(node);
        self.names.remove(node);
        self.kept.remove(node);
        cx.emit(Effect::Keep(Row::drop(Table::Members, node.as_bytes())));
    }

    /// Tells the other managers about a connected node: its addresses, role and realm. Repeats nothing.
    pub(super) fn announce_peer(&mut self, cx: &mut Context<'_>, node: NodeId) {
        let now = cx.now;
        let (known_addresses, role, realm) = match (self.members.get(&node), self.foreign.get(&node)) {
            (Some(member), _) if self.is_live(now, &node) => {
                let realm = if member.role() == Role::Catalogue { Realm::Catalogue } else { Realm::Own };
                (&member.addresses, member.role(), realm)
            }
            (_, Some(foreign)) => match self.realm(now, &node, foreign) {
                Some(realm) => (&foreign.addresses, foreign.role, realm),
                None => return,
            },
            (Some(_) | None, None) => return,
        };
        let Some(peer) = self.peers.get_mut(&node) else { return };
        // The source address of a connection can't be dialled; the addresses that the node reports can.
        let is_dialable = !known_addresses.is_empty();
        let addresses = if is_dialable { known_addresses } else { &peer.addresses };
        let is_unchanged = |announced: &AnnouncedPeer| {
            announced.addresses == *addresses && announced.role == role && announced.realm == realm
        };
        if peer.announced.as_ref().is_some_and(is_unchanged) {
            return;
        }
        let current = AnnouncedPeer { addresses: Arc::clone(addresses), role, realm };
        let is_new = peer.announced.is_none();
        let party = Party { node, addresses: current.addresses.to_vec() };
        peer.announced = Some(current);
        cx.emit(Effect::MemberUp { party: party.clone(), role, realm });
        if matches!(realm, Realm::Partner(_)) || !self.is_live(now, &node) {
            return;
        }
        if is_dialable {
            self.keep_connected(cx, party);
        }
        self.issuer_connected(now, &node);
        if is_new {
            self.share_with(cx, node);
        }
    }

    /// Verifies a member's certificate again, under the newest issuer list.
    pub(super) fn reverify(&mut self, cx: &mut Context<'_>, node: NodeId) {
        let (Some(trust), Some(member)) = (&self.trust, self.members.get(&node)) else { return };
        match trust.verify(member.certificate(), &node, cx.now) {
            Ok(proven) => {
                self.timers.set_earlier(Timer::MembersEnd, proven.expires);
                if let Some(member) = self.members.get_mut(&node) {
                    member.expires = proven.expires;
                }
            }
            Err(_) => {
                let was_live = !trust.is_revoked(&node);
                self.forget(cx, &node);
                if let Some(peer) = self.peers.get_mut(&node) {
                    peer.announced = None;
                }
                if was_live {
                    cx.emit(Effect::MemberGone { node, removed: false });
                }
            }
        }
    }

    pub(super) fn reverify_members(&mut self, cx: &mut Context<'_>, is_due: impl Fn(&Member) -> bool) {
        let due: Vec<NodeId> = self.members.iter().filter(|(_, it)| is_due(it)).map(|(node, _)| *node).collect();
        for node in due {
            self.reverify(cx, node);
        }
    }

    /// Checks the members whose certificates have expired; they may have been renewed.
    pub(super) fn check_expired(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        self.reverify_members(cx, |member| member.expires <= now);
        if let Some(next) = self.members.iter().map(|(_, member)| member.expires).min() {
            self.timers.set_later(Timer::MembersEnd, now, next);
        }
    }

    /// Records the removal of a node, until its certificate would have expired.
    pub(super) fn handle_removal(&mut self, cx: &mut Context<'_>, node: NodeId, until: Time) {
        cx.emit(Effect::Keep(record::revoked(&node, Some(until))));
        self.timers.set(Timer::RevocationEnds(node), until);
        if node == self.me {
            // The members end their contracts with this node, and send it no RELEASE.
            cx.emit_all(self.members.iter().map(|(node, _)| Effect::Contract(ToContract::MemberGone { node: *node })));
            return;
        }
        self.kept.remove(&node);
        // The last message to the node: the description that lists its removal.
        self.send_hello(cx, node);
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.announced = None;
        }
        cx.emit(Effect::MemberGone { node, removed: true });
        // Partners no longer see the zones that it managed.
        if self.replication.replicas.contains_key(&node) {
            self.update_visible_zones(cx);
        }
    }

    pub(super) fn revocation_ends(&mut self, cx: &mut Context<'_>, node: NodeId) {
        if let Some(trust) = &mut self.trust {
            trust.forget(&node);
            cx.emit(Effect::Keep(record::revoked(&node, None)));
        }
        // Its certificate has expired too, so it can come back only with a new one.
        self.reverify(cx, node);
    }
}
