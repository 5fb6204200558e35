//! The input of a simulation: the plan, the simulated devices, the durations of the phases, and the limits to check.

use kernel::Span;
use simulations::{
    misbehaviour::Misbehaving,
    plan::{Plan, PlanError, Trim},
    scenario::{Disks, Links, Scenario},
};

/// The durations of a simulation's phases.
#[derive(Debug, Clone, Copy)]
pub struct PhaseDurations {
    /// Time for nodes to connect before the plan starts.
    pub settle: Span,
    /// Time for all resources to be released, after faults have ended and intents are deleted.
    pub quiet: Span,
    /// The step of virtual time between two deliveries of messages. No message is faster than this.
    pub tick: Span,
}

impl Default for PhaseDurations {
    /// Uses ticks of 10 ms; shorter ones take longer and reveal nothing more.
    fn default() -> Self {
        Self { settle: Span::secs(6), quiet: Span::secs(30), tick: Span::millis(10) }
    }
}

/// The input of a simulation.
#[derive(Debug, Clone)]
pub struct SimulationInput {
    /// The name.
    pub name: String,
    /// The nodes, intents and faults.
    pub plan: Plan,
    /// The nodes of the plan that misbehave.
    pub misbehaving: Misbehaving,
    /// The properties of the network.
    pub links: Links,
    /// The properties of the disks.
    pub disks: Disks,
    /// The durations of the phases.
    pub phases: PhaseDurations,
    /// The minimum share of intents that must run, from 0 to 1.
    pub running: f64,
    /// The maximum time until an intent must have run, failed, or been refused.
    pub stated_within: Span,
}

/// Enough for several attempts if timeouts are a few seconds.
const STATED_WITHIN: Span = Span::secs(60);

impl SimulationInput {
    /// Creates the input of a scenario and a seed; `trim` leaves parts of it out.
    ///
    /// # Errors
    /// If the scenario asks for something impossible.
    pub fn of(scenario: &Scenario, seed: u64, trim: &Trim) -> Result<Self, PlanError> {
        let plan = Plan::new(scenario, seed, trim)?;
        Ok(Self {
            name: scenario.name.clone(),
            misbehaving: Misbehaving::new(scenario, &plan),
            plan,
            links: scenario.links,
            disks: scenario.disks,
            phases: PhaseDurations { quiet: scenario.quiet, ..PhaseDurations::default() },
            running: scenario.hold.running,
            stated_within: scenario.hold.stated_within.unwrap_or(STATED_WITHIN),
        })
    }
}
