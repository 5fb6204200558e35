//! Smooths the reports about the owner's programs outside Tombolo, so that guests don't come and go with every spike.

use std::collections::{BTreeSet, VecDeque};

use kernel::{Quantity, Resources, Span, Time};
use manager_messages::OutsideUse;

/// Cores are no longer lent once they have been busy for this long. Until then, the guests' low priority is enough.
const CORES_WITHHELD_AFTER: Span = Span::secs(30);
/// Guests lose cores that have been busy for this long; most builds end sooner.
const CORES_RECLAIMED_AFTER: Span = Span::secs(300);
/// Resources are lent again after this long without use: people often repeat a run after a short break.
const QUIET: Span = Span::secs(300);
/// The same for memory that has never run low. Linkers and browsers have short peaks.
const MEMORY_QUIET: Span = Span::secs(60);
/// Memory counts in this many steps of the machine's total, since each change is announced to other nodes.
const MEMORY_STEPS: u64 = 32;
/// Once memory has run low, this many further steps are cleared, so that it is no longer low afterwards.
const SPARE_MEMORY_STEPS: u64 = 4;

/// The recent reports, oldest first. Each holds until the next.
#[derive(Debug, Default)]
pub(crate) struct OutsideHistory(VecDeque<Sample>);

/// What outside programs need of the machine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct OutsideNeed {
    /// All cores and memory of the machine.
    pub(crate) machine: Resources,
    /// The cores and memory that new guests can't have.
    pub(crate) withheld: Resources,
    /// The part of these for which guests must leave.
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
kernel::rebase!(OutsideHistory: 0);

impl OutsideHistory {
    /// Adds a report. An empty one means that the measurements have ended.
    pub(crate) fn record(&mut self, now: Time, report: OutsideUse) {
        if report == OutsideUse::default() {
            return self.0.clear();
        }
        let OutsideUse { machine, used, is_memory_low, gpus } = report;
        let cores = Quantity::units(used.cpu.saturating_add(Quantity::millis(500)).to_units());
        let stays_low = is_memory_low && self.0.back().is_some_and(|it| it.is_memory_low);
        let step = (machine.memory.to_units() / MEMORY_STEPS).max(1);
        let steps = (used.memory.to_units() / step).saturating_add(if stays_low { SPARE_MEMORY_STEPS } else { 0 });
        let memory = Quantity::bytes(steps.saturating_mul(step));
        let busy_for = |span| self.busy_cores(now, span).min(cores);
        let withheld = Resources { cpu: busy_for(CORES_WITHHELD_AFTER), memory, ..Resources::default() };
        let reclaimed = Resources {
            cpu: busy_for(CORES_RECLAIMED_AFTER),
            memory: if stays_low { memory } else { Quantity::ZERO },
            ..Resources::default()
        };
        self.0.push_back(Sample { at: now, cores, is_memory_low, gpus, withheld, reclaimed, machine });
        while self.0.get(1).is_some_and(|next| now.since(next.at) >= QUIET.max(CORES_RECLAIMED_AFTER)) {
            self.0.pop_front();
        }
    }

    /// Returns the cores that were busy throughout the past `span`.
    fn busy_cores(&self, now: Time, span: Span) -> Quantity {
        let first = self.0.iter().rposition(|it| now.since(it.at) >= span);
        first.and_then(|first| self.0.range(first..).map(|it| it.cores).min()).unwrap_or_default()
    }

    /// Returns when the reports become too old to count, unless another one comes.
    pub(crate) fn expires(&self) -> Option<Time> {
        self.0.back().map(|it| it.at + QUIET)
    }

    pub(crate) fn expire(&mut self, now: Time) {
        if self.expires().is_some_and(|at| at <= now) {
            self.0.clear();
        }
    }

    /// Returns the need as of the latest report.
    pub(crate) fn need(&self) -> OutsideNeed {
        let Some(latest) = self.0.back() else { return OutsideNeed::default() };
        let recent = |span| self.0.iter().filter(move |it| latest.at.since(it.at) < span);
        let peak = |span, amount: fn(&Sample) -> Quantity| recent(span).map(amount).max().unwrap_or_default();
        let withheld = Resources {
            cpu: peak(QUIET, |it| it.withheld.cpu),
            memory: peak(MEMORY_QUIET, |it| it.withheld.memory).max(peak(QUIET, |it| it.reclaimed.memory)),
            ..Resources::default()
        };
        let gpus: BTreeSet<_> = recent(QUIET).flat_map(|it| &it.gpus).collect();
        let gpus = gpus.into_iter().cloned().collect();
        OutsideNeed { machine: latest.machine, withheld, reclaimed: latest.reclaimed, gpus }
    }
}
