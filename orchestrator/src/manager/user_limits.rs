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
        // On a user's own node, intents need no name.
        shares.of((shares.node_user != Some(user)).then_some(user)).placed
    }

    /// Returns whether an intent waits because of its user's limit.
    pub fn is_over_limit(&self, id: &IntentId) -> bool {
        self.intents.get(id).is_some_and(|state| state.set.replicas.is_over_limit())
    }

    /// Takes new limits. Slots beyond them close after their tasks, and everything else keeps running.
    pub(super) fn apply_limits(&mut self, cx: &mut kernel::Context<'_, Effect>, limits: BTreeMap<UserName, Resources>) {
        self.line.shares.limits = limits;
        self.line.nudge_all();
        let shares = &self.line.shares;
        let mut remaining = BTreeMap::new();
        let mut surplus = Vec::new();
        for (id, job) in self.known() {
            let user = job.intent().user;
            let held = remaining.entry(user).or_insert_with(|| shares.of(user).placed);
            for (slot, _) in working_slots(&job.set) {
                let size = job.set[slot].workload().resources;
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
        let mut needs = scheduled.chain(intent.capacity).chain([least_need(&intent.workloads)]);
        let Some(limit) = needs.find_map(|need| self.line.shares.exceeded(intent.user, &Resources::default(), &need))
        else {
            return Ok(());
        };
        Err(Refusal::new(Code::QuotaExceeded, format!("'{}' needs more than {limit}: {REMEDY}", intent.name)))
    }

    /// Refuses a change that doesn't fit beside the user's other intents, before it stops anything. Slots can give way.
    pub(super) fn check_growth_limit(&self, id: IntentId, next: &Revision) -> Result<(), Refusal> {
        let Some(state) = self.intents.get(&id).filter(|_| !self.line.shares.limits.is_empty()) else { return Ok(()) };
        let user = state.intent().user;
        let wanted = next.intent.clone().without_services(&next.stopped).workloads;
        // A replica whose size changes gives up its place. It must fit anew even if it shrinks, since the limit may have been lowered.
        let staying = |new: &Component| {
            let old = state.intent().component(&new.workload.name)?;
            let replicas = new.replicas.min(old.replicas);
            (old.workload.resources == new.workload.resources).then(|| Component { replicas, ..new.clone() })
        };
        let kept = least_need(&Vec::from_iter(wanted.iter().filter_map(staying)));
        let growth = least_need(&wanted).saturating_sub(&kept);
        let others = self.known().filter(|(other, it)| *other != id && it.intent().user == user);
        let held = others.map(|(_, other)| sum(&other.set, |it| it.on().is_some() && !it.is_slot()));
        let held = held.fold(kept, |all, it| all.saturating_add(&it));
        let Some(limit) = self.line.shares.exceeded(user, &held, &growth) else { return Ok(()) };
        Err(Refusal::new(Code::QuotaExceeded, format!("this change would exceed {limit}: {REMEDY}")))
    }
}

/// Returns the resources without which these workloads can't start. A job needs only one slot.
fn least_need(workloads: &[Component]) -> Resources {
    let copies = |it: &Component| if it.tasks.is_some() { it.replicas.min(1) } else { it.replicas };
    let replicas = workloads.iter().flat_map(|it| std::iter::repeat_n(&it.workload.resources, copies(it).into()));
    replicas.fold(Resources::default(), |all, it| all.saturating_add(it))
}
