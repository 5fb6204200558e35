//! Replicas that their provider has accepted and doesn't start: they move after `start-within`.
//!
//! Nobody can tell such a provider from a slow one, so each further provider gets twice the time. A replica with `restart: never` may
//! have begun, so it fails instead. One with data or on a given contract can't move, so its owner is told. The time is counted in
//! checks, so that a night in which this node sleeps counts as one.

use manager_messages::{ToRear, ToVfabric};
use rear_proto::{
    local::Placement,
    workload::{Cause, Image, Reason},
};

use super::{
    IntentState, TargetState,
    replica::{Replica, Run, State},
    standing::Trouble,
};
use crate::{
    context::{Context, TimerKind},
    messages::Effect,
};

/// Number of checks within `start-within`.
const CHECKS: u64 = 60;
/// A component has no image to pull, and starts after a tenth of them.
const COMPONENT_CHECKS: u64 = CHECKS / 10;
/// How often the time doubles at most; by then it is days.
const MAX_DOUBLINGS: u32 = 6;

impl IntentState {
    /// Plans the next check while a replica waits for its start.
    pub(crate) fn watch_starts(&self, context: &mut Context<'_>) {
        let (timer, interval) = (self.timer(TimerKind::Starts), context.config.start_within.divided(CHECKS));
        if interval.0 > 0 && self.replicas.iter().any(|replica| self.awaits_start(replica)) {
            context.timers.set_earlier(timer, context.now + interval);
        } else {
            context.timers.cancel(&timer);
        }
    }

    /// Moves the replicas whose time to start is over.
    pub(crate) fn check_starts(&mut self, context: &mut Context<'_>) {
        for index in 0..self.replicas.len() {
            if !self.awaits_start(&self.replicas[index]) {
                continue;
            }
            let replica = &mut self.replicas[index];
            let is_component = matches!(replica.workload.image, Image::Wasm { .. } | Image::Component { .. });
            let most = if is_component { COMPONENT_CHECKS } else { CHECKS } << replica.unprepared.min(MAX_DOUBLINGS);
            let State::Deployed { run: Run { start_checks: Some(checks), .. }, .. } = &mut replica.state else {
                continue;
            };
            *checks += 1;
            // The first check may have come at once.
            if *checks <= most {
                continue;
            }
            let time = context.config.start_within.divided(CHECKS).times(most);
            self.start_overdue(context, index, format!("its provider has not started it within {time}"));
        }
    }

    fn start_overdue(&mut self, context: &mut Context<'_>, index: usize, why: String) {
        let replica = &mut self.replicas[index];
        let State::Deployed { request, run, .. } = &mut replica.state else { return };
        run.start_checks = None;
        let request = *request;
        if replica.slot.is_some() {
            replica.unprepared += 1;
            self.slot_overdue(context, index, &Reason::new(Cause::NotStarted, why));
        } else if self.contract.is_some() || replica.has_volumes() || replica.needed_data().is_some() {
            let tie = if self.contract.is_some() { "contract" } else { "data" };
            let text = format!(
                "is overdue: {why}. It can't move because of its {tie}: check 'tombolo logs', or ask the provider"
            );
            self.reason = Some(format!("workload '{}' {text}", replica.workload.name).into());
            self.note_trouble(context.now, index, Trouble::Data(text));
            self.changed = true;
        } else if replica.policy.runs_once() {
            let reason = Reason::new(Cause::Lost, format!("{why}, and 'restart: never' prevents another attempt"));
            context.emit(Effect::Vfabric(ToVfabric::GiveUp { request, reason }));
        } else {
            // The intent doesn't fail for it.
            (replica.unprepared, replica.losses) = (replica.unprepared + 1, 0);
            self.avoid_offer(context, index, request);
            context.emit(Effect::Rear(ToRear::GiveUp { request }));
            self.replace(context, index, why);
        }
    }

    fn awaits_start(&self, replica: &Replica) -> bool {
        let State::Deployed { place, run: Run { start_checks: Some(_), .. }, .. } = &replica.state else {
            return false;
        };
        // A cluster watches the pods of its virtual node itself.
        let is_of_cluster = self.intent.within.is_some() || self.buys_capacity();
        self.target == TargetState::Live
            && (matches!(place.on, Placement::Remote(_)) || replica.slot.is_some())
            && !is_of_cluster
            && replica.silence.is_none()
            && !replica.lacks_data()
    }
}
