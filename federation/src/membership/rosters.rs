//! The users to whom members belong.
//!
//! Each issuer keeps a *roster* of the nodes that it has invited for a user, with the limits of those users, and sends
//! it to the members. A certificate would be the obvious place for the user's name, but nodes show their certificates
//! to strangers.

use std::collections::BTreeMap;

use kernel::{NodeId, Resources};
use manager_messages::{Roster, ToContract, ToOrchestrator};
use rear_proto::{
    Code, RecordError, Refusal, Table, limits::MAX_ROSTER, message::Hello, operator::Quota, record::decode,
    user::UserName,
};

use super::OwnDomain;
use crate::{
    messages::{Context, Effect},
    record::{self, RosterRecord, UserLimitRecord},
};

/// Maximum number of users with a limit: far more than a lab has people, but few enough to pass on all limits after
/// each change.
const MAX_LIMITED_USERS: usize = 4096;

/// The users of members, and their limits.
#[derive(Debug)]
pub struct Rosters {
    me: NodeId,
    /// The limits that were set at this node.
    user_limits: BTreeMap<UserName, Resources>,
    /// The roster of each issuer.
    rosters: BTreeMap<NodeId, Roster>,
    /// At an issuer: the users of members that have left its roster because their certificates have expired.
    lapsed: BTreeMap<NodeId, UserName>,
}

impl Rosters {
    pub(crate) const fn new(me: NodeId) -> Self {
        Self { me, user_limits: BTreeMap::new(), rosters: BTreeMap::new(), lapsed: BTreeMap::new() }
    }

    /// Returns whether a key of the table `membership` belongs to this part.
    pub(crate) fn has_key(key: &[u8]) -> bool {
        [record::USER_LIMIT, record::ROSTER, record::LAPSED].iter().any(|prefix| key.starts_with(prefix))
    }

    /// Returns the user of each member that was invited for one, including this node.
    pub fn member_users(&self) -> BTreeMap<NodeId, UserName> {
        self.rosters.values().flat_map(|roster| roster.users.clone()).collect()
    }

    /// Returns the user for whom this node was invited.
    pub fn node_user(&self) -> Option<UserName> {
        self.rosters.values().rev().find_map(|roster| roster.users.get(&self.me).copied())
    }

    /// Returns the issuer that has invited this node for its user.
    pub fn inviter(&self) -> Option<NodeId> {
        self.rosters.iter().rev().find(|(_, roster)| roster.users.contains_key(&self.me)).map(|(issuer, _)| *issuer)
    }

    /// Returns the user for whom this node has invited another one.
    pub(crate) fn user_of_invited(&self, node: &NodeId) -> Option<UserName> {
        self.rosters.get(&self.me)?.users.get(node).copied()
    }

    /// Refuses a node that [`Self::enrol`] would add to a full roster. Invitations for users stop well before that, but
    /// former members return with their users whatever their tokens say.
    pub(crate) fn check_room(
        &self,
        own_domain: &OwnDomain,
        node: &NodeId,
        user: Option<UserName>,
    ) -> Result<(), Refusal> {
        let users = self.invited_members(own_domain);
        let has_user = user.is_some() || self.lapsed.contains_key(node);
        if !has_user || users.contains_key(node) || users.len() < MAX_ROSTER {
            return Ok(());
        }
        let text = format!(
            "{MAX_ROSTER} member nodes are assigned to users, which is the maximum: ask the operator to remove unused \
             members with `tombolo domain remove`"
        );
        Err(Refusal::new(Code::Overloaded, text))
    }

    /// Records the user of a node that has just joined. A node that rejoins with a token that names no user keeps the
    /// user that it had. Returns whether the roster has changed.
    pub(crate) fn enrol(
        &mut self,
        cx: &mut Context<'_>,
        own_domain: &OwnDomain,
        node: NodeId,
        user: Option<UserName>,
    ) -> bool {
        let mut users = self.invited_members(own_domain);
        let earlier_user = self.lapsed.remove(&node);
        if earlier_user.is_some() {
            cx.emit(Effect::Keep(record::lapsed(&node, None)));
        }
        if let Some(user) = user.or(earlier_user) {
            users.insert(node, user);
        }
        self.publish_roster(cx, own_domain, users)
    }

    /// Returns the members in this node's own roster that haven't left.
    pub(super) fn invited_members(&self, own_domain: &OwnDomain) -> BTreeMap<NodeId, UserName> {
        let mut users = self.rosters.get(&self.me).map(|roster| roster.users.clone()).unwrap_or_default();
        users.retain(|node, _| own_domain.members().contains(node) && !own_domain.is_revoked(node));
        users
    }

    /// Replaces this node's roster. Returns whether it has changed, so that the members must hear of it.
    fn publish_roster(
        &mut self,
        cx: &mut Context<'_>,
        own_domain: &OwnDomain,
        users: BTreeMap<NodeId, UserName>,
    ) -> bool {
        // A node that drops out of the roster without having been removed may rejoin, so remember its user.
        if let Some(previous) = self.rosters.get(&self.me) {
            for (node, user) in &previous.users {
                if !users.contains_key(node) && !own_domain.is_revoked(node) {
                    cx.emit(Effect::Keep(record::lapsed(node, Some(*user))));
                    self.lapsed.insert(*node, *user);
                }
            }
        }

        let mut limits = BTreeMap::new();
        for user in users.values() {
            if let Some(limit) = self.user_limits.get(user) {
                limits.insert(*user, *limit);
            }
        }
        self.store_roster(cx, self.me, Roster { users, limits })
    }

    /// Adds this node's roster to a HELLO for a member.
    pub(crate) fn add_roster(&self, hello: &mut Hello) {
        hello.roster = self.rosters.get(&self.me).cloned().map(Box::new);
    }

    /// Learns the roster in a member's HELLO, if that member is an issuer.
    pub(crate) fn learn_roster(&mut self, cx: &mut Context<'_>, own_domain: &OwnDomain, from: NodeId, hello: &Hello) {
        let is_from_issuer = own_domain.trust().is_some_and(|trust| trust.is_issuer(&from));
        if is_from_issuer && let Some(roster) = hello.roster.as_deref() {
            self.store_roster(cx, from, roster.clone());
        }
    }

    /// Stores an issuer's roster, and tells the other managers. Returns whether the roster has changed.
    fn store_roster(&mut self, cx: &mut Context<'_>, issuer: NodeId, roster: Roster) -> bool {
        if *self.rosters.get(&issuer).unwrap_or(&Roster::default()) == roster {
            return false;
        }
        cx.emit(Effect::Keep(record::roster(&issuer, roster.clone())));
        self.rosters.insert(issuer, roster);
        self.announce(cx);
        true
    }

    pub(crate) fn restore(&mut self, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        let table = Table::Membership;
        if key.starts_with(record::USER_LIMIT) {
            let UserLimitRecord { user, limit } = decode(table, value)?;
            self.user_limits.insert(user, limit);
        } else if let Some(issuer) = key.strip_prefix(record::ROSTER) {
            let RosterRecord { roster } = decode(table, value)?;
            self.rosters.insert(NodeId(record::key32(table, issuer)?), roster);
        } else if let Some(node) = key.strip_prefix(record::LAPSED) {
            let record::LapsedRecord { user } = decode(table, value)?;
            self.lapsed.insert(NodeId(record::key32(table, node)?), user);
        }
        Ok(())
    }

    pub(crate) fn resume(&self, cx: &mut Context<'_>) {
        if !self.user_limits.is_empty() || !self.rosters.is_empty() {
            self.announce(cx);
        }
    }

    /// Returns the limits of all users who have one. A resource without a limit is [`Quota::UNLIMITED`].
    pub const fn user_limits(&self) -> &BTreeMap<UserName, Resources> {
        &self.user_limits
    }

    /// Returns the lowest of the limits that this node and the issuers have set for each user.
    pub fn effective_limits(&self) -> BTreeMap<UserName, Resources> {
        let mut limits = self.user_limits.clone();
        for (user, limit) in self.rosters.values().flat_map(|roster| &roster.limits) {
            let lowest = limits.entry(*user).or_insert(*limit);
            *lowest = limit.min(lowest);
        }
        limits
    }

    /// Tells Contract and the orchestrator about the users and their limits.
    pub(crate) fn announce(&self, cx: &mut Context<'_>) {
        let limits = self.effective_limits();
        cx.emit(Effect::Contract(ToContract::Roster(Roster { users: self.member_users(), limits: limits.clone() })));
        cx.emit(Effect::Orchestrator(ToOrchestrator::NodeUser(self.node_user())));
        cx.emit(Effect::Orchestrator(ToOrchestrator::UserLimits(limits)));
    }

    /// Stores a user's limit, or deletes it if it limits nothing. Returns whether this node's roster has changed.
    pub(crate) fn set_limit(
        &mut self,
        cx: &mut Context<'_>,
        own_domain: &OwnDomain,
        user: UserName,
        limit: Resources,
    ) -> Result<bool, Refusal> {
        if limit == Quota::whole().limit {
            self.user_limits.remove(&user);
        } else if self.user_limits.len() < MAX_LIMITED_USERS || self.user_limits.contains_key(&user) {
            self.user_limits.insert(user, limit);
        } else {
            let text = format!(
                "{MAX_LIMITED_USERS} users already have limits, which is the maximum: remove the limits of users who have left"
            );
            return Err(Refusal::new(Code::Overloaded, text));
        }
        cx.emit(Effect::Keep(record::user_limit(user, self.user_limits.get(&user).copied())));
        Ok(self.publish_roster(cx, own_domain, self.invited_members(own_domain)))
    }
}
