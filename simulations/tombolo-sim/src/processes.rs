//! Runs a scenario of the simulator with real daemons, each a process of its own on loopback.
//!
//! ```text
//! Scenario ─► Plan ─┬─► cluster    daemons that know each other
//!                   ├─► schedule ─► supervisors ── signals, starts, full disks ──► daemons
//!                   └─► arrivals ─► users ── submit, delete ─────────────────────► daemons
//!                                                                                    │ their tables, at each change
//!                                                                 auditor ◄────────────┘
//! ```
//! `runner.rs` runs all of it. `observer.rs` reads the daemons' tables after each change, into the structs of `tables.rs`.
//!
//! The plan's times are real times here, for which the runner waits with a timer. For everything else it waits for an
//! event (a printed line, a notification of a change, the end of a process), and a deadline only detects failures. All
//! decisions come from the plan, but two runs still differ, since the machine schedules the processes.

mod auditor;
mod cluster;
mod observer;
mod runner;
mod schedule;
mod supervisor;
mod tables;
mod users;

use std::{ops::ControlFlow, path::PathBuf};

use anyhow::Context as _;
use simulations::{
    outcome::Outcome,
    plan::{Plan, Trim},
    run::Progress,
    scenario::Scenario,
};
use tombolo::program;

pub use auditor::Auditor;
pub use tables::Tables;

/// The result of a run with real daemons.
#[derive(Debug, Clone)]
pub struct RunResult {
    /// The run's outcome. The trace hash is empty, since runs are not reproducible.
    pub outcome: Outcome,
    /// The parts of the scenario that were left out or done differently, one sentence each.
    pub left_out: Vec<String>,
}

/// Runs scenarios with real daemons.
pub struct Processes {
    exe: PathBuf,
    release_timeout: kernel::Span,
    filter: Option<Box<TableFilter>>,
    keep: bool,
}

/// Changes a node's tables before the auditor sees them; for tests of the auditor.
pub type TableFilter = dyn Fn(usize, &mut Tables) + Send + Sync;

/// Runs a scenario with daemons of the program `tombolo`. Calls `watch` regularly with the progress; it may stop the run.
///
/// # Errors
/// If the scenario asks for something impossible, or daemons can't be created. Errors of a running daemon are
/// violations in the outcome instead.
pub async fn run(
    scenario: &Scenario,
    seed: u64,
    trim: &Trim,
    watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
) -> anyhow::Result<RunResult> {
    let program = program::find("tombolo").context("cannot find the program tombolo: build or install it first")?;
    Processes::of(program).run_scenario(scenario, seed, trim, watch).await
}

impl Processes {
    /// Prepares a run with daemons of the program `exe`.
    pub fn of(exe: impl Into<PathBuf>) -> Self {
        Self { exe: exe.into(), release_timeout: kernel::Span::secs(180), filter: None, keep: false }
    }

    /// Sets how long it may take at the end until all resources are released.
    pub const fn release_within(mut self, quiet: kernel::Span) -> Self {
        self.release_timeout = quiet;
        self
    }

    /// Passes all tables through a filter before the auditor sees them.
    pub fn with_filter(mut self, filter: impl Fn(usize, &mut Tables) + Send + Sync + 'static) -> Self {
        self.filter = Some(Box::new(filter));
        self
    }

    /// Keeps the daemons' data if there were violations, so that it can be examined.
    pub const fn keeping_data(mut self) -> Self {
        self.keep = true;
        self
    }

    /// Runs a scenario, like [`run`].
    ///
    /// # Errors
    /// See [`run`].
    pub async fn run_scenario(
        self,
        scenario: &Scenario,
        seed: u64,
        trim: &Trim,
        watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
    ) -> anyhow::Result<RunResult> {
        let plan = Plan::new(scenario, seed, trim)?;
        let mut result = self.release_within(scenario.quiet).run(&scenario.name, seed, &plan, watch).await?;
        let conditions = scenario.hold;
        if conditions.running > 0.0 || conditions.within.is_some() || conditions.stated_within.is_some() {
            result.left_out.push(
                "hold: success rates and timings in [hold] are not checked, because they depend on this machine"
                    .to_owned(),
            );
        }
        Ok(result)
    }
}
