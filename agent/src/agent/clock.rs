//! Clock jumps and wrong clocks: all managers adjust their times, and users learn when a clock may have caused a
//! failure.

use kernel::{ClockCorrection, Rebase as _, Time};
use manager_messages::ToOrchestrator;
use orchestrator::Input;
use rear_proto::{Code, Refusal};

use super::Agent;
use crate::{event::Batch, managers::ALL, route::ManagerInput};

impl Agent {
    /// Tells Federation and Contract that the clock jumped.
    pub(super) fn clock_jumped(&mut self) -> ManagerInput {
        self.queue.push(ManagerInput::Federation(federation::Input::ClockJumped));
        ManagerInput::Contract(contract::Input::ClockJumped)
    }

    /// Adjusts all remembered times to the new clock, before any manager compares them with it.
    pub(super) fn rebase_times(&mut self, now: Time, set: &ClockCorrection, batch: &mut Batch) {
        for &manager in ALL {
            let destinations = self.managers.clock_set(set, manager);
            self.deliver(now, destinations, batch);
        }
        self.changed = [true; ALL.len()];
        self.stories.rebase(set);
        self.requests.rebase(set);
        self.fabric_requests.values_mut().for_each(|(_, at)| at.rebase(set));
    }

    /// Adds a note on a wrong clock to the reason why a workload was not placed, if the clock may be the cause.
    pub(super) fn add_clock_hint(&self, input: ManagerInput) -> ManagerInput {
        let Some(trouble) = self.managers.federation.peers().clock_trouble() else { return input };
        let ManagerInput::Orchestrator(input) = input else { return input };
        let explained = match *input {
            Input::Manager(ToOrchestrator::Failed { request, refusal })
                if refusal.code() == Code::ClockSkew
                    || (trouble.may_be_own() && matches!(refusal.code(), Code::Unavailable | Code::Timeout)) =>
            {
                // The refusing node compares only two clocks; this node knows which of them differs from the others.
                let text = refusal.text().replace(contract::CLOCK_REMEDY, "");
                let mut explained = Refusal::new(refusal.code(), format!("{text}; {trouble}"));
                explained.retry_after = refusal.retry_after;
                Input::Manager(ToOrchestrator::Failed { request, refusal: explained })
            }
            other => other,
        };
        ManagerInput::Orchestrator(Box::new(explained))
    }
}
