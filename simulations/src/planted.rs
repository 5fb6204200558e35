//! The mutation check: plants bugs in the managers, which the shipped scenarios must find.
//!
//! A search that finds nothing proves little by itself, so this tests the simulator. It exists only with the feature
//! `planted`, which no shipped build enables.

use std::ops::{ControlFlow, Range};

use kernel::planted::Bug;

use crate::{
    outcome::Violation,
    plan::{PlanError, Trim},
    run,
    search::search,
    shipped,
};

/// A search for a planted bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BugSearch {
    /// The bug.
    pub bug: Bug,
    /// The name of the shipped scenario.
    pub scenario: &'static str,
    /// The most seeds to try, from 1.
    pub seeds: u64,
}

/// A planted bug that was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FoundBug {
    /// The first seed that found it, which is also the number of seeds tried.
    pub seed: u64,
    /// The violation.
    pub violation: Violation,
}

impl BugSearch {
    /// Searches for the bug; returns `None` if all seeds pass.
    ///
    /// # Errors
    /// Fails if there is no such scenario, or it can't be planned.
    pub fn run(&self) -> Result<Option<FoundBug>, PlanError> {
        first(self.scenario, Some(self.bug), 1..self.seeds.saturating_add(1))
    }
}

/// Runs a scenario with one seed and no bug, and returns the violation, if any.
///
/// # Errors
/// Fails if there is no such scenario, or it can't be planned.
pub fn without(scenario: &str, seed: u64) -> Result<Option<FoundBug>, PlanError> {
    first(scenario, None, seed..seed.saturating_add(1))
}

fn first(name: &str, bug: Option<Bug>, seeds: Range<u64>) -> Result<Option<FoundBug>, PlanError> {
    let scenario = shipped::by_name(name).ok_or_else(|| PlanError(format!("unknown scenario {name}")))?;
    // A bug is planted on a single thread, but a search runs on others; so each run plants it.
    let run = |seed, watch: &mut crate::search::Watch<'_>| {
        let _planted = bug.map(Bug::plant);
        run::run(&scenario, seed, &Trim::default(), watch)
    };
    let found = search(&run, seeds, 1, &mut |_| ControlFlow::Continue(()))?;
    Ok(found.failed.map(|failure| FoundBug { seed: failure.outcome.seed, violation: failure.violation }))
}
