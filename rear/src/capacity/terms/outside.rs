//! Smooths the reports on the owner's programs outside Tombolo, so that guests don't come and go with every spike.

use std::collections::{BTreeSet, VecDeque};

use kernel::{Quantity, Resources, Span, Time};
use manager_messages::OutsideUse;

/// Cores are no longer lent once they have been busy for this long. Until then, the guests' low priority is enough.
const CORES_WITHHELD_AFTER: Span = Span::secs(30);
/// Guests lose cores once outside programs have kept them busy for this long. Most builds end sooner.
const CORES_RECLAIMED_AFTER: Span = Span::secs(300);
/// Resources are lent again after this long without use, since people often repeat a run after a short break.
const QUIET: Span = Span::secs(300);
/// Memory that has never run low is lent again after this shorter time, since linkers and browsers have short peaks.
const MEMORY_QUIET: Span = Span::secs(60);
/// Memory use is rounded down to one of this many steps of the machine's total, since each change is announced to other
/// nodes.
const MEMORY_STEPS: u64 = 32;
/// Once memory has run low, guests have to free this many further steps, so that memory is no longer low afterwards.
const SPARE_MEMORY_STEPS: u64 = 4;

#[derive(Debug, Default)]
pub(crate) struct OutsideHistory {
    /// The recent reports, oldest first. Each report is taken to be true until the next.
    samples: VecDeque<Sample>,
}

/// What outside programs need of the machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct OutsideNeed {
    /// All cores and memory of the machine.
    pub(crate) machine: Resources,
    /// The cores and memory that new guests can't have.
    pub(crate) withheld: Resources,
    /// The part of `withheld` for which guests must leave.
    pub(crate) reclaimed: Resources,
    /// The GPUs that no guest may have.
    pub(crate) gpus: Vec<String>,
}

#[derive(Debug)]
struct Sample {
    at: Time,
    cores: Quantity,
    is_memory_low: bool,
    gpus: Vec<String>,
    withheld: Resources,
    reclaimed: Resources,
    machine: Resources,
}

kernel::rebase!(Sample: at);
kernel::rebase!(OutsideHistory: samples);

impl OutsideHistory {
    /// Adds a report. An empty report means that the measurements have ended.
    pub(crate) fn record(&mut self, now: Time, report: OutsideUse) {
        if report == OutsideUse::default() {
            self.samples.clear();
            return;
        }
        let OutsideUse { machine, used, is_memory_low, gpus } = report;

        // Round to the nearest whole core.
        let cores = Quantity::units(used.cpu.saturating_add(Quantity::millis(500)).to_units());
        let withheld_cores = self.busy_cores(now, CORES_WITHHELD_AFTER).min(cores);
        let reclaimed_cores = self.busy_cores(now, CORES_RECLAIMED_AFTER).min(cores);

        // Memory is withheld at once, but only reclaimed if it is low in two reports in a row.
        let stays_low = is_memory_low && self.samples.back().is_some_and(|previous| previous.is_memory_low);
        let step = (machine.memory.to_units() / MEMORY_STEPS).max(1);
        let spare_steps = if stays_low { SPARE_MEMORY_STEPS } else { 0 };
        let steps = (used.memory.to_units() / step).saturating_add(spare_steps);
        let withheld_memory = Quantity::bytes(steps.saturating_mul(step));
        let reclaimed_memory = if stays_low { withheld_memory } else { Quantity::ZERO };

        let withheld = Resources { cpu: withheld_cores, memory: withheld_memory, ..Resources::default() };
        let reclaimed = Resources { cpu: reclaimed_cores, memory: reclaimed_memory, ..Resources::default() };
        self.samples.push_back(Sample { at: now, cores, is_memory_low, gpus, withheld, reclaimed, machine });

        // Keep one sample from before the longest period that matters, because that sample covers the period's start.
        while self.samples.get(1).is_some_and(|next| now.since(next.at) >= QUIET.max(CORES_RECLAIMED_AFTER)) {
            self.samples.pop_front();
        }
    }

    /// Returns the cores that were busy throughout the past `span`; none if the reports don't reach back that far.
    fn busy_cores(&self, now: Time, span: Span) -> Quantity {
        let Some(first) = self.samples.iter().rposition(|sample| now.since(sample.at) >= span) else {
            return Quantity::ZERO;
        };
        self.samples.range(first..).map(|sample| sample.cores).min().unwrap_or_default()
    }

    /// Returns when the reports become too old to count, unless another one comes.
    pub(crate) fn expires(&self) -> Option<Time> {
        self.samples.back().map(|latest| latest.at + QUIET)
    }

    pub(crate) fn expire(&mut self, now: Time) {
        if self.expires().is_some_and(|at| at <= now) {
            self.samples.clear();
        }
    }

    /// Returns what outside programs need, as of the latest report.
    pub(crate) fn need(&self) -> OutsideNeed {
        let Some(latest) = self.samples.back() else { return OutsideNeed::default() };

        // A resource stays withheld at its recent peak, until it has been quiet for long enough.
        let mut withheld = Resources::default();
        let mut gpus = BTreeSet::new();
        for sample in &self.samples {
            let age = latest.at.since(sample.at);
            if age < QUIET {
                withheld.cpu = withheld.cpu.max(sample.withheld.cpu);
                withheld.memory = withheld.memory.max(sample.reclaimed.memory);
                gpus.extend(&sample.gpus);
            }
            if age < MEMORY_QUIET {
                withheld.memory = withheld.memory.max(sample.withheld.memory);
            }
        }

        let gpus = gpus.into_iter().cloned().collect();
        OutsideNeed { machine: latest.machine, withheld, reclaimed: latest.reclaimed, gpus }
    }
}
