//! The users of members. Each issuer keeps a roster of the nodes that it invited for a user, and sends it to the members.
//!
//! A certificate would be the obvious place for the name, but nodes show their certificates to strangers.

use std::collections::BTreeMap;

use kernel::{NodeId, Time};
use manager_messages::Roster;
use rear_proto::{
    Code, Refusal,
    extensions::{Extended as _, hello::USERS},
    message::Hello,
    user::UserName,
    wire::codec,
};

use super::Manager;
use crate::{
    messages::{Context, Effect},
    record,
};

/// A roster of this size fits into a HELLO, even with the longest names and limits.
const MAX_NAMED_MEMBERS: usize = 128;

impl Manager {
    /// Returns the user of each member that was invited for one, including this node.
    pub fn member_users(&self) -> BTreeMap<NodeId, UserName> {
        self.rosters.values().flat_map(|it| it.users.clone()).collect()
    }

    /// Returns the user for whom this node was invited.
    pub fn node_user(&self) -> Option<UserName> {
        self.rosters.values().rev().find_map(|it| it.users.get(&self.me).copied())
    }

    /// Checks that the roster has room for another member, even if all open invitations are used.
    pub(super) fn check_roster(&self, now: Time) -> Result<(), Refusal> {
        let invited = self.tokens.0.values().filter(|it| it.user.is_some() && it.used.is_none() && it.expires > now);
        if self.invited_members().len() + invited.count() < MAX_NAMED_MEMBERS {
            return Ok(());
        }
        let text = format!(
            "at most {MAX_NAMED_MEMBERS} member nodes can be assigned to users, counting open invitations: remove \
             unused members with `tombolo domain remove`"
        );
        Err(Refusal::new(Code::Overloaded, text))
    }

    /// Records the user of a node that has just joined. One that returns without a user keeps the one that it had.
    pub(super) fn enrol(&mut self, cx: &mut Context<'_>, node: NodeId, user: Option<UserName>) {
        let mut users = self.invited_members();
        let earlier = self.lapsed.remove(&node).inspect(|_| cx.emit(Effect::Keep(record::lapsed(&node, None))));
        users.extend(user.or(earlier).map(|user| (node, user)));
        self.publish_roster(cx, users);
    }

    /// Returns the members in this node's own roster that haven't left.
    pub(super) fn invited_members(&self) -> BTreeMap<NodeId, UserName> {
        let mut users = self.rosters.get(&self.me).map(|it| it.users.clone()).unwrap_or_default();
        users.retain(|node, _| self.members.contains(node) && !self.is_revoked(node));
        users
    }

    /// Replaces this node's roster, and tells the members if it has changed.
    pub(super) fn publish_roster(&mut self, cx: &mut Context<'_>, users: BTreeMap<NodeId, UserName>) {
        for (node, user) in self.rosters.get(&self.me).map(|it| it.users.clone()).unwrap_or_default() {
            if !users.contains_key(&node) && !self.is_revoked(&node) {
                cx.emit(Effect::Keep(record::lapsed(&node, Some(user))));
                self.lapsed.insert(node, user);
            }
        }
        let limits = users.values().filter_map(|user| Some((*user, *self.user_limits.get(user)?))).collect();
        if self.store_roster(cx, self.me, Roster { users, limits }) {
            self.send_news(cx);
        }
    }

    /// Adds this node's roster to a HELLO for a member.
    pub(super) fn add_roster(&self, hello: &mut Hello) {
        if let Some(roster) = self.rosters.get(&self.me) {
            hello.set(USERS, &codec::encode(roster));
        }
    }

    /// Learns the roster in a member's HELLO, if that member is an issuer.
    pub(super) fn learn_roster(&mut self, cx: &mut Context<'_>, from: NodeId, hello: &Hello) {
        let bytes = hello.get(USERS).filter(|_| self.trust.as_ref().is_some_and(|trust| trust.is_issuer(&from)));
        if let Some(roster) = bytes.and_then(|bytes| codec::decode(&bytes).ok()) {
            self.store_roster(cx, from, roster);
        }
    }

    /// Returns whether the roster has changed.
    fn store_roster(&mut self, cx: &mut Context<'_>, issuer: NodeId, roster: Roster) -> bool {
        if *self.rosters.get(&issuer).unwrap_or(&Roster::default()) == roster {
            return false;
        }
        cx.emit(Effect::Keep(record::roster(&issuer, roster.clone())));
        self.rosters.insert(issuer, roster);
        self.announce_user_limits(cx);
        true
    }
}
