//! Clock jumps and wrong clocks: all managers adjust their times, and users learn when a clock may have caused a
//! failure.

use kernel::{ClockCorrection, Rebase as _, Time};
use manager_messages::ToOrchestrator;
use orchestrator::Input;
use rear_proto::{Code, Refusal};

use super::Agent;
use crate::{event::Batch, managers::ALL, route::ManagerInput};

impl Agent {
    /// Tells Federation that the clock has jumped, and returns the same input for Contract, which the caller queues.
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
        for (_, sent) in self.fabric_requests.values_mut() {
            sent.rebase(set);
        }
    }

    /// Adds a note on a wrong clock to the reason why a workload was not placed, if the clock may be the cause.
    pub(super) fn add_clock_hint(&self, mut input: ManagerInput) -> ManagerInput {
        let Some(trouble) = self.managers.federation.peers().clock_trouble() else { return input };
        let ManagerInput::Orchestrator(boxed) = &mut input else { return input };
        let Input::Manager(ToOrchestrator::Failed { refusal, .. }) = &mut **boxed else { return input };

        let code = refusal.code();
        let may_be_own_clock = trouble.may_be_own() && matches!(code, Code::Unavailable | Code::Timeout);
        if code == Code::ClockSkew || may_be_own_clock {
            // Replace the general advice in the refusal. The refusing node could only compare two clocks, whereas this
            // node knows which of the two differs from the clocks of its other peers.
            let text = refusal.text().replace(contract::CLOCK_REMEDY, "");
            let mut explained = Refusal::new(code, format!("{text}; {trouble}"));
            explained.retry_after = refusal.retry_after;
            *refusal = explained;
        }
        input
    }
}
