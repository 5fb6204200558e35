//! Stores the limits of users, and passes them to the managers that enforce them.

use std::collections::BTreeMap;

use kernel::Resources;
use manager_messages::{Roster, ToContract, ToOrchestrator};
use rear_proto::{Code, Refusal, operator::Quota, user::UserName};

use super::Manager;
use crate::{
    messages::{Context, Effect},
    record,
};

/// Far more than a lab has people, but few enough to pass on all limits after each change.
const MAX_LIMITED_USERS: usize = 4096;

impl Manager {
    /// Returns the limits of all users who have one. A resource without a limit is [`Quota::UNLIMITED`].
    pub const fn user_limits(&self) -> &BTreeMap<UserName, Resources> {
        &self.user_limits
    }

    /// Returns the lowest of the limits that this node and the issuers have set for each user.
    pub fn effective_limits(&self) -> BTreeMap<UserName, Resources> {
        let mut limits = self.user_limits.clone();
        for (user, limit) in self.rosters.values().flat_map(|it| &it.limits) {
            limits.entry(*user).and_modify(|lowest| *lowest = limit.min(lowest)).or_insert(*limit);
        }
        limits
    }

    pub(super) fn limit_user(&mut self, cx: &mut Context<'_>, user: UserName, limit: Resources) -> Result<(), Refusal> {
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
        self.publish_roster(cx, self.invited_members());
        self.announce_user_limits(cx);
        Ok(())
    }

    pub(super) fn announce_user_limits(&self, cx: &mut Context<'_>) {
        let limits = self.effective_limits();
        cx.emit(Effect::Contract(ToContract::Roster(Roster { users: self.member_users(), limits: limits.clone() })));
        cx.emit(Effect::Orchestrator(ToOrchestrator::NodeUser(self.node_user())));
        cx.emit(Effect::Orchestrator(ToOrchestrator::UserLimits(limits)));
    }
}
