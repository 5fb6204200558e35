//! Stores the limits of users, and passes them to the managers that enforce them.

use std::collections::BTreeMap;

use kernel::Resources;
use manager_messages::ToOrchestrator;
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

    pub(super) fn limit_user(&mut self, cx: &mut Context<'_>, user: UserName, limit: Resources) -> Result<(), Refusal> {
        if limit == Quota::whole().limit {
            self.user_limits.remove(&user);
        } else if self.user_limits.len() < MAX_LIMITED_USERS || self.user_limits.contains_key(&user) {
            self.user_limits.insert(user, limit);
        } else {
            let text = format!("{MAX_LIMITED_USERS} users already have limits: lift those of users who have left");
            return Err(Refusal::new(Code::Overloaded, text));
        }
        cx.emit(Effect::Keep(record::user_limit(user, self.user_limits.get(&user).copied())));
        self.announce_user_limits(cx);
        Ok(())
    }

    pub(super) fn announce_user_limits(&self, cx: &mut Context<'_>) {
        cx.emit(Effect::Orchestrator(ToOrchestrator::UserLimits(self.user_limits.clone())));
    }
}
