//! The scan budget: limits the work for one query, so that no query blocks the node, even if it is unselective or has
//! thousands of words to compare with each offer.
//!
//! The unit of work is a *check*: matching one average offer against one average selector.

use rear_proto::{
    Flavour, Selector,
    gpu::GpuFilter,
    selector::{Filter, WordTest},
};

/// Up to this number of possible matches, all are checked, so that the result contains the cheapest. A check takes some
/// microseconds.
pub(crate) const EXACT_LIMIT: usize = 4096;

/// Above `EXACT_LIMIT`, a search stops once it has found this many matches for each place in the result. The result has
/// the cheapest of those matches.
const FOUND_PER_RESULT: usize = 2;

/// Maximum number of offers checked, even if none has matched, so that an unselective query blocks the node for some
/// tens of milliseconds at most.
pub(crate) const SCAN_LIMIT: usize = 32_768;

/// This many word comparisons take as long as the rest of a check.
const WORDS_PER_CHECK: usize = 64;

/// Counts the work of one query, in average checks.
#[derive(Debug, Default)]
pub(crate) struct ScanBudget {
    /// Number of words that the query compares with those of each offer.
    words: usize,
    done: usize,
}

impl ScanBudget {
    pub(crate) fn of(selector: &Selector) -> Self {
        Self { words: words(selector), done: 0 }
    }

    /// Counts a check of an offer.
    pub(crate) fn charge(&mut self, flavour: &Flavour) {
        let properties = &flavour.properties;
        let hosts = flavour.hosts.entries().count();
        let offer_words = 8 + properties.tags.len() + properties.security_standards.len() + hosts;
        self.done = self.done.saturating_add(1 + self.words * offer_words / WORDS_PER_CHECK);
    }

    /// Returns the work done so far, in average checks.
    pub(crate) const fn done(&self) -> usize {
        self.done
    }

    /// Returns whether the budget of the query is used up.
    pub(crate) const fn is_over(&self) -> bool {
        self.done >= SCAN_LIMIT
    }

    /// Returns whether to stop a search that has `found` matches for a result of `most` offers. `possible` is the
    /// number of offers that may match.
    pub(crate) const fn is_enough(&self, found: usize, most: usize, possible: usize) -> bool {
        let has_full_result = self.done >= EXACT_LIMIT && found >= most;
        let has_enough_choice = possible > EXACT_LIMIT && found >= most.saturating_mul(FOUND_PER_RESULT);
        self.is_over() || has_full_result || has_enough_choice
    }
}

/// Returns the number of words that a query compares with those of each offer.
pub(crate) fn words(selector: &Selector) -> usize {
    selector.filters.iter().map(words_in_filter).sum()
}

fn words_in_filter(filter: &Filter) -> usize {
    match filter {
        Filter::Word(_, WordTest::Is(_)) | Filter::Reach(_) => 1,
        Filter::Word(_, WordTest::In(list) | WordTest::NotIn(list)) => list.len(),
        Filter::Gpu(GpuFilter::Model(test) | GpuFilter::Vendor(test) | GpuFilter::Share(test)) => test.words().len(),
        Filter::Gpu(GpuFilter::Memory(_) | GpuFilter::Driver(_) | GpuFilter::Compute(_)) => 1,
        Filter::Amount(..) | Filter::Price(_) | Filter::Latency(_) => 0,
    }
}
