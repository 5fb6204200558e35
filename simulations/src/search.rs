//! The search: runs many seeds on all processors, finds the first failure, and shrinks it to the smallest run that
//! still fails in the same way.
//!
//! A run has one thread and reads no clock; here several run side by side, and a stopwatch measures them. The result
//! does not depend on either: it is always the failure of the lowest seed.

mod catch_panic;
mod command;
mod first_failure;
mod indices;
mod shrink;
mod stopwatch;

use std::{
    collections::BTreeMap,
    num::NonZeroUsize,
    ops::{ControlFlow, Range},
    time::Duration,
};

use kernel::Span;
use parking_lot::Mutex;

pub use command::command;
pub use indices::{Indices, ParseIndicesError};
pub use shrink::{Budget, Shape, Shrunk, Size, shrink};
pub use stopwatch::Stopwatch;

use self::{catch_panic::catch_panic, first_failure::first_failure};
use crate::{
    outcome::{Outcome, Violation},
    plan::{Plan, PlanError, Trim},
    run::Progress,
    scenario::Scenario,
};

/// The number of successful runs whose outcomes are kept.
const MAX_OUTCOMES: u64 = 16;

/// A callback that receives the progress, and decides whether to continue.
pub type Watch<'a> = dyn FnMut(Progress) -> ControlFlow<()> + 'a;

/// The progress of a search.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct SearchProgress {
    /// Successful runs so far.
    pub passed: u64,
    /// All planned runs.
    pub of: u64,
    /// Events of all runs so far.
    pub events: u64,
    /// The completed share, from 0 to 1.
    pub share: f64,
}

/// The result of a search.
#[derive(Debug, Default)]
pub struct Found {
    /// Successful runs; if one has failed, only those of lower seeds.
    pub passed: u64,
    /// The outcomes of the first of them, by seed.
    pub outcomes: Vec<Outcome>,
    /// The failure of the lowest seed, if any.
    pub failed: Option<Failure>,
    /// The outcome so far of a single run that was stopped.
    pub stopped: Option<Outcome>,
}

/// A failed run.
#[derive(Debug, Clone)]
pub struct Failure {
    /// Its outcome.
    pub outcome: Outcome,
    /// The first violation.
    pub violation: Violation,
}

impl Failure {
    /// Returns whether a smaller run can fail in the same way. The conditions in `[hold]` are about the whole scenario.
    pub fn may_shrink(&self) -> bool {
        !self.violation.what.starts_with("hold.")
    }
}

/// Calls `run` with many seeds, until one fails or `on_progress` breaks.
///
/// # Errors
/// Fails if the scenario can't be planned.
pub fn search(
    run: &(impl Fn(u64, &mut Watch<'_>) -> Result<Outcome, PlanError> + Sync),
    seeds: Range<u64>,
    threads: usize,
    on_progress: &mut dyn FnMut(&SearchProgress) -> ControlFlow<()>,
) -> Result<Found, PlanError> {
    let of = seeds.end.saturating_sub(seeds.start);
    let shared = Mutex::new(SharedResults::default());
    let test = |number: u64, is_unneeded: &dyn Fn() -> bool| {
        let seed = seeds.start.saturating_add(number);
        let mut gave_up = false;
        let memory = MemoryGrowth::new(of == 1);
        let result = run_once(run, seed, memory, &mut |progress| {
            shared.lock().running.insert(number, progress);
            gave_up = is_unneeded();
            if gave_up { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        let mut shared = shared.lock();
        shared.running.remove(&number);
        let outcome = match result {
            Ok(outcome) => outcome,
            Err(error) => return Some(Err(error)),
        };
        shared.events = shared.events.saturating_add(outcome.events);
        if let Some(violation) = outcome.violations.first().cloned() {
            return Some(Ok(Failure { outcome, violation }));
        }
        if gave_up {
            shared.stopped.get_or_insert(outcome);
            return None;
        }
        shared.passed.push(number);
        if number < MAX_OUTCOMES {
            shared.outcomes.insert(number, outcome);
        }
        None
    };
    let failed = first_failure(of, threads, &test, &mut || {
        let progress = shared.lock().progress(of);
        on_progress(&progress)
    });
    let mut shared = shared.into_inner();
    let (until, failed) = match failed {
        Some((_, Err(error))) => return Err(error),
        Some((number, Ok(failure))) => (number, Some(failure)),
        None => (of, None),
    };
    // Results of higher seeds depend on the timing of the threads, so they are not counted.
    let passed = shared.passed.iter().filter(|number| **number < until).count();
    Ok(Found {
        passed: u64::try_from(passed).unwrap_or(u64::MAX),
        outcomes: shared.outcomes.extract_if(..until, |_, _| true).map(|(_, outcome)| outcome).collect(),
        stopped: shared.stopped.filter(|_| of == 1 && failed.is_none()),
        failed,
    })
}

/// Shrinks a failed run while it fails in the same way.
pub fn shrink_failure(
    scenario: &Scenario,
    run: &(impl Fn(u64, &Trim, &mut Watch<'_>) -> Result<Outcome, PlanError> + Sync),
    failure: &Failure,
    trim: &Trim,
    budget: Budget,
    go_on: &mut dyn FnMut() -> ControlFlow<()>,
) -> Shrunk {
    let seed = failure.outcome.seed;
    let shape = |trim: &Trim| {
        let plan = catch_panic(|| Plan::new(scenario, seed, trim)).ok()?.ok()?;
        Some(Shape {
            nodes: u32::try_from(plan.nodes.len()).unwrap_or(u32::MAX),
            length: plan.length,
            acts: plan.acts.iter().map(|act| act.number).collect(),
            arrivals: plan.arrivals.iter().map(|arrival| arrival.number).collect(),
        })
    };
    let violations = |trim: &Trim, is_unneeded: &dyn Fn() -> bool| {
        let outcome = run_once(
            &|seed, watch: &mut Watch<'_>| run(seed, trim, watch),
            seed,
            MemoryGrowth::new(false),
            &mut |_| {
                if is_unneeded() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            },
        );
        outcome.map(|outcome| outcome.violations).unwrap_or_default()
    };
    shrink(trim, &failure.violation, budget, &shape, &violations, go_on)
}

/// Returns the number of available processors.
pub fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, NonZeroUsize::get)
}

/// Runs once with a stopwatch; a panic counts as a violation.
fn run_once(
    run: &impl Fn(u64, &mut Watch<'_>) -> Result<Outcome, PlanError>,
    seed: u64,
    mut memory: MemoryGrowth,
    watch: &mut Watch<'_>,
) -> Result<Outcome, PlanError> {
    let stopwatch = Stopwatch::start();
    let mut last = Progress { age: Span::ZERO, of: Span::ZERO, events: 0 };
    let result = catch_panic(|| {
        run(seed, &mut |progress| {
            last = progress;
            memory.measure();
            watch(progress)
        })
    });
    let mut outcome = match result {
        Ok(result) => result?,
        Err(panicked) => {
            let violation = Violation {
                what: format!("panic at {}", panicked.place),
                at_ms: last.age.0,
                node: String::new(),
                detail: panicked.message,
            };
            let virtual_s = Duration::from_millis(last.age.0).as_secs_f64();
            Outcome { seed, virtual_s, events: last.events, violations: vec![violation], ..Outcome::default() }
        }
    };
    outcome.wall_s = stopwatch.elapsed().as_secs_f64();
    outcome.measures.bytes_per_node = memory.most / u64::from(outcome.nodes.max(1));
    Ok(outcome)
}

/// The largest growth of the process's memory during a run; not measured while other runs share the process.
struct MemoryGrowth {
    before: Option<u64>,
    most: u64,
}

impl MemoryGrowth {
    fn new(is_alone: bool) -> Self {
        Self { before: is_alone.then(stopwatch::memory).flatten(), most: 0 }
    }

    fn measure(&mut self) {
        if let Some(before) = self.before {
            self.most = self.most.max(stopwatch::memory().map_or(0, |now| now.saturating_sub(before)));
        }
    }
}

/// The shared results of a search's threads.
#[derive(Default)]
struct SharedResults {
    running: BTreeMap<u64, Progress>,
    passed: Vec<u64>,
    outcomes: BTreeMap<u64, Outcome>,
    stopped: Option<Outcome>,
    events: u64,
}

impl SharedResults {
    #[allow(clippy::cast_precision_loss, reason = "a share for display")]
    fn progress(&self, of: u64) -> SearchProgress {
        let part = |progress: &Progress| progress.age.0 as f64 / progress.of.0.max(1) as f64;
        let passed = self.passed.len() as u64;
        let done = passed as f64 + self.running.values().map(|progress| part(progress).min(1.0)).sum::<f64>();
        let events = self.running.values().fold(self.events, |sum, progress| sum.saturating_add(progress.events));
        SearchProgress { passed, of, events, share: (done / of.max(1) as f64).min(1.0) }
    }
}

#[cfg(test)]
mod tests;
