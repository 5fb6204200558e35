//! Shrinks a failing run while it fails in the same way: fewer nodes, a shorter run, fewer faults, fewer intents.
//!
//! The module knows nothing of worlds: two functions return the size of a run and its violations. Several smaller runs
//! are tested at the same time, and the smallest one that fails is chosen, so the result does not depend on the timing
//! of threads.

use std::{ops::ControlFlow, time::Duration};

use kernel::Span;

use super::{Stopwatch, first_failure::first_failure};
use crate::{outcome::Violation, plan::Trim};

/// The contents of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shape {
    /// Number of nodes.
    pub nodes: u32,
    /// Length.
    pub length: Span,
    /// Acts, by their numbers in the whole plan.
    pub acts: Vec<u32>,
    /// Intents, by their numbers in the whole plan.
    pub arrivals: Vec<u32>,
}

impl Shape {
    /// Returns the size of the run.
    pub fn size(&self) -> Size {
        let count = |list: &[u32]| u32::try_from(list.len()).unwrap_or(u32::MAX);
        Size { nodes: self.nodes, length: self.length, acts: count(&self.acts), arrivals: count(&self.arrivals) }
    }
}

/// The size of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Size {
    /// Number of nodes.
    pub nodes: u32,
    /// Length.
    pub length: Span,
    /// Number of acts.
    pub acts: u32,
    /// Number of intents.
    pub arrivals: u32,
}

/// The limits of a search.
#[derive(Debug, Clone, Copy)]
pub struct Budget {
    /// The most runs.
    pub runs: u32,
    /// The most time.
    pub time: Duration,
    /// The number of parallel runs.
    pub threads: usize,
}

/// The result of shrinking.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shrunk {
    /// The smallest trim that still fails.
    pub trim: Trim,
    /// Its violation.
    pub violation: Violation,
    /// The original size.
    pub from: Size,
    /// The final size.
    pub to: Size,
    /// The number of runs.
    pub runs: u32,
    /// Whether the search is complete; `false` if it reached a limit.
    pub done: bool,
}

/// Shorter runs are rounded up to tenths of a second, longer ones to whole seconds.
const LONG: Span = Span::secs(10);

/// Shrinks a run that fails with `violation`.
///
/// `shape` returns the contents of a run, or `None` if it is impossible. `run` returns the violations of a run; its
/// second argument returns `true` when the result is no longer needed. `go_on` is called regularly, and can stop the
/// search.
pub fn shrink(
    trim: &Trim,
    violation: &Violation,
    budget: Budget,
    shape: &impl Fn(&Trim) -> Option<Shape>,
    run: &(impl Fn(&Trim, &dyn Fn() -> bool) -> Vec<Violation> + Sync),
    go_on: &mut dyn FnMut() -> ControlFlow<()>,
) -> Shrunk {
    let stopwatch = Stopwatch::start();
    let none = Shape { nodes: 0, length: Span::ZERO, acts: Vec::new(), arrivals: Vec::new() };
    let at = shape(trim).unwrap_or(none);
    let from = at.size();
    let mut search = Search {
        trim: trim.clone(),
        violation: violation.clone(),
        at,
        runs: 0,
        passed: Vec::new(),
        is_exhausted: false,
        budget,
        stopwatch,
        shape,
        run,
        go_on,
    };
    // One reduction can make another one possible, so all are repeated.
    while !search.is_exhausted {
        let before = search.at.size();
        search.nodes();
        search.length();
        search.acts();
        search.arrivals();
        if search.at.size() == before {
            break;
        }
    }
    // Acts and intents that no longer occur in the smaller run are dropped from the trim.
    let Shape { acts, arrivals, .. } = search.at.clone();
    Shrunk {
        trim: Trim {
            acts: search.trim.acts.map(|_| acts),
            arrivals: search.trim.arrivals.map(|_| arrivals),
            ..search.trim
        },
        violation: search.violation,
        from,
        to: search.at.size(),
        runs: search.runs,
        done: !search.is_exhausted,
    }
}

/// The state of a search.
struct Search<'a, S, R> {
    /// The smallest trim that is known to fail.
    trim: Trim,
    violation: Violation,
    /// Its contents.
    at: Shape,
    runs: u32,
    /// Trims that ran to their end without failing in this way; they need no second run.
    passed: Vec<Trim>,
    /// Whether a limit was reached.
    is_exhausted: bool,
    budget: Budget,
    stopwatch: Stopwatch,
    shape: &'a S,
    run: &'a R,
    go_on: &'a mut dyn FnMut() -> ControlFlow<()>,
}

impl<S, R> Search<'_, S, R>
where
    S: Fn(&Trim) -> Option<Shape>,
    R: Fn(&Trim, &dyn Fn() -> bool) -> Vec<Violation> + Sync,
{
    /// Applies the first candidate that is smaller and fails in the same way; returns its index.
    fn try_candidates(&mut self, candidates: Vec<Trim>) -> Option<usize> {
        let size = self.at.size();
        let smaller: Vec<(usize, Trim, Shape)> = candidates
            .into_iter()
            .enumerate()
            .filter(|(_, trim)| !self.passed.contains(trim))
            .filter_map(|(index, trim)| (self.shape)(&trim).map(|shape| (index, trim, shape)))
            .filter(|(_, _, shape)| is_smaller(&shape.size(), &size))
            .collect();
        for batch in smaller.chunks(self.budget.threads.max(1)) {
            let remaining_runs = self.budget.runs.saturating_sub(self.runs);
            let batch = batch.get(..usize::try_from(remaining_runs).unwrap_or(usize::MAX)).unwrap_or(batch);
            let mut check_budget = || {
                let in_time = self.stopwatch.elapsed() < self.budget.time;
                if in_time { (self.go_on)() } else { ControlFlow::Break(()) }
            };
            if batch.is_empty() || check_budget().is_break() {
                self.is_exhausted = true;
                return None;
            }
            let mut stopped = false;
            let what = &self.violation.what;
            let same = |number: u64, is_unneeded: &dyn Fn() -> bool| {
                let (_, trim, _) = batch.get(usize::try_from(number).ok()?)?;
                (self.run)(trim, is_unneeded).into_iter().find(|violation| violation.what == *what)
            };
            let count = u64::try_from(batch.len()).unwrap_or(u64::MAX);
            let found = first_failure(count, batch.len(), &same, &mut || {
                let flow = check_budget();
                stopped |= flow.is_break();
                flow
            });
            self.runs = self.runs.saturating_add(u32::try_from(batch.len()).unwrap_or(u32::MAX));
            self.is_exhausted |= stopped;
            // Higher numbers than the result were told to stop.
            let ended = found.as_ref().map_or(count, |(number, _)| *number);
            if !stopped {
                let ended = usize::try_from(ended).unwrap_or_default();
                self.passed.extend(batch.iter().take(ended).map(|(_, trim, _)| trim.clone()));
            }
            if let Some((number, violation)) = found {
                let (index, trim, shape) = batch.get(usize::try_from(number).ok()?)?;
                (self.trim, self.at, self.violation) = (trim.clone(), shape.clone(), violation);
                return Some(*index);
            }
            if self.is_exhausted {
                return None;
            }
        }
        None
    }

    /// Reduces the number of nodes as far as possible.
    fn nodes(&mut self) {
        loop {
            let nodes = u64::from(self.at.nodes);
            let with = |nodes: u64| Trim { nodes: u32::try_from(nodes).ok(), ..self.trim.clone() };
            let candidates = parts(nodes).into_iter().map(with).collect();
            if self.try_candidates(candidates).is_none() {
                break;
            }
        }
    }

    /// Reduces the length; one of the candidates ends just after the violation.
    fn length(&mut self) {
        loop {
            let just_after = Span::millis(self.violation.at_ms).plus(Span::millis(1));
            let mut lengths: Vec<Span> = parts(self.at.length.0).into_iter().map(Span).map(rounded).collect();
            lengths.push(rounded(just_after));
            lengths.sort_unstable();
            lengths.dedup();
            let with = |length: Span| Trim { length: Some(length), ..self.trim.clone() };
            if self.try_candidates(lengths.into_iter().map(with).collect()).is_none() {
                break;
            }
        }
    }

    fn acts(&mut self) {
        self.list(self.at.acts.clone(), |trim, acts| Trim { acts: Some(acts), ..trim.clone() });
    }

    fn arrivals(&mut self) {
        self.list(self.at.arrivals.clone(), |trim, arrivals| Trim { arrivals: Some(arrivals), ..trim.clone() });
    }

    /// Removes unnecessary items from a list: first all of them, then halves, quarters and so on, and finally one by
    /// one until all remaining ones are necessary.
    fn list(&mut self, mut all: Vec<u32>, with: impl Fn(&Trim, Vec<u32>) -> Trim) {
        if all.is_empty() || self.try_candidates(vec![with(&self.trim, Vec::new())]).is_some() {
            return;
        }
        let mut part = all.len().div_ceil(2);
        // The index from which on parts are removed next.
        let mut from = 0;
        let mut since = 0;
        while !self.is_exhausted && all.len() > 1 {
            let starts: Vec<usize> = (from..all.len()).step_by(part).collect();
            let without = |start: &usize| {
                let rest = all.iter().enumerate().filter(|(at, _)| *at < *start || *at >= start.saturating_add(part));
                rest.map(|(_, index)| *index).collect::<Vec<u32>>()
            };
            let candidates = starts.iter().map(|start| with(&self.trim, without(start))).collect();
            if let Some(index) = self.try_candidates(candidates) {
                let start = starts.get(index).copied().unwrap_or_default();
                all = without(&start);
                from = start;
                since += 1;
            } else if part > 1 {
                (part, from, since) = (part.div_ceil(2), 0, 0);
            } else if since > 0 && from > 0 {
                // Something was removed since the last pass over the whole list.
                (from, since) = (0, 0);
            } else {
                break;
            }
        }
    }
}

/// Returns whether a run is smaller in some respect and larger in none.
fn is_smaller(a: &Size, b: &Size) -> bool {
    a != b && a.nodes <= b.nodes && a.length <= b.length && a.acts <= b.acts && a.arrivals <= b.arrivals
}

/// Returns an eighth, a quarter, half, three quarters and seven eighths of a number, and the number minus one.
fn parts(whole: u64) -> Vec<u64> {
    let mut parts: Vec<u64> = [1, 2, 4, 6, 7].iter().map(|part| whole.saturating_mul(*part) / 8).collect();
    parts.push(whole.saturating_sub(1));
    parts.retain(|part| *part > 0);
    parts.dedup();
    parts
}

/// Rounds a length up to a readable value.
fn rounded(length: Span) -> Span {
    let step = if length < LONG { 100 } else { 1000 };
    Span::millis(length.0.div_ceil(step).saturating_mul(step))
}

#[cfg(test)]
mod tests;
