//! Applies users' limits to commands and to running jobs. Each search checks the limit, too.

use std::collections::BTreeMap;

use kernel::{IntentId, Resources};
use rear_proto::{Code, Refusal, user::UserName};

use super::Manager;
use crate::{
    batch::turns::working_slots,
    intent::{Component, Intent},
    messages::Effect,
    queue::demand::sum,
    rollout::revision::Revision,
};

const REMEDY: &str = "request less, or ask the node's owner to raise the limit with `tombolo user limit`";

impl Manager {
    /// Returns the resources of a user's replicas that have a place.
    pub fn held_by(&self, user: UserName) -> Resources {
        let shares = &self.line.shares;
        // On the node that was invited for this user, the user's intents carry no user name.
        let name = if shares.node_user == Some(user) { None } else { Some(user) };
        shares.of(name).placed
    }

    /// Returns whether an intent waits because of its user's limit.
    pub fn is_over_limit(&self, id: &IntentId) -> bool {
        self.intents.get(id).is_some_and(|state| state.set.replicas.is_over_limit())
    }

    /// Applies new limits. Slots that exceed a limit close after their tasks, and everything else keeps running.
    pub(super) fn apply_limits(&mut self, cx: &mut kernel::Context<'_, Effect>, limits: BTreeMap<UserName, Resources>) {
        self.line.shares.limits = limits;
        self.line.nudge_all();

        let shares = &self.line.shares;
        // What each user will hold once the surplus slots have closed.
        let mut remaining = BTreeMap::new();
        let mut surplus = Vec::new();
        for (id, job) in self.known() {
            let user = job.intent().user;
            let held = remaining.entry(user).or_insert_with(|| shares.of(user).placed);
            // The slots in a place leave together, so one stands for all.
            for (slot, _) in working_slots(&job.set).filter(|(slot, _)| job.set.neighbours(*slot)[0] == *slot) {
                let size = job.set.size_of_place(&job.set[slot]);
                let others = held.saturating_sub(&size);
                if held.holds(&size).is_ok() && shares.exceeded(user, &others, &size).is_some() {
                    *held = others;
                    surplus.push((id, slot));
                }
            }
        }

        for (id, slot) in surplus {
            self.retire(cx, id, &[slot]);
        }
    }

    /// Refuses an intent that exceeds its user's limit on its own.
    pub(super) fn check_submission_limit(&self, intent: &Intent) -> Result<(), Refusal> {
        let scheduled = intent.schedules.iter().map(|schedule| least_need(&schedule.workloads));
        for need in scheduled.chain(intent.capacity).chain([least_need(&intent.workloads)]) {
            if let Some(limit) = self.line.shares.exceeded(intent.user, &Resources::default(), &need) {
                let text = format!("'{}' needs more than {limit}: {REMEDY}", intent.name);
                return Err(Refusal::new(Code::QuotaExceeded, text));
            }
        }
        Ok(())
    }

    /// Refuses a change that doesn't fit beside the user's other intents, before the change stops anything.
    pub(super) fn check_growth_limit(&self, id: IntentId, next: &Revision) -> Result<(), Refusal> {
        if self.line.shares.limits.is_empty() {
            return Ok(());
        }
        let Some(state) = self.intents.get(&id) else { return Ok(()) };
        let user = state.intent().user;
        let wanted = next.intent.clone().without_services(&next.stopped).workloads;

        // A replica whose size changes gives up its place. It must fit anew even if it shrinks, since the limit may
        // have been lowered.
        let mut staying = Vec::new();
        for new in &wanted {
            if let Some(old) = state.intent().component(&new.workload.name)
                && old.workload.resources == new.workload.resources
            {
                staying.push(Component { replicas: new.replicas.min(old.replicas), ..new.clone() });
            }
        }
        let kept = least_need(&staying);
        let growth = least_need(&wanted).saturating_sub(&kept);

        // The slots of the user's other intents don't count, since they can give way.
        let mut held = kept;
        for (other_id, other) in self.known() {
            if other_id != id && other.intent().user == user {
                held = held.saturating_add(&sum(&other.set, |replica| replica.on().is_some() && !replica.is_slot()));
            }
        }

        match self.line.shares.exceeded(user, &held, &growth) {
            Some(limit) => {
                Err(Refusal::new(Code::QuotaExceeded, format!("this change would exceed {limit}: {REMEDY}")))
            }
            None => Ok(()),
        }
    }
}

/// Returns the resources without which these workloads can't start. A job needs only one slot.
fn least_need(workloads: &[Component]) -> Resources {
    let mut total = Resources::default();
    for component in workloads {
        let replicas = if component.tasks.is_some() { component.replicas.min(1) } else { component.replicas };
        for _ in 0..replicas {
            total = total.saturating_add(&component.need(component.workload.resources));
        }
    }
    total
}
