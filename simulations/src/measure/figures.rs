//! The figures of a run for people: a few numbers computed from the measures.

use kernel::Span;
use serde::Serialize;

use crate::outcome::{Measures, Outcome};

/// A few numbers about a run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Figures {
    /// Events per second of wall time.
    pub events_per_second: f64,
    /// Times from submission to running.
    pub to_running: Percentiles,
    /// Messages per intent; keepalives and advertisements count too.
    pub messages_per_intent: f64,
    /// Bytes of messages per intent.
    pub bytes_per_intent: f64,
    /// LIST_FLAVOURS requests per intent.
    pub lists_per_intent: f64,
    /// The allocated share of the offered capacity while intents arrived, from 0 to 1.
    pub utilisation: f64,
    /// Fairness between domains: Jain's index of the share of each domain's intents that ran, from 1/n to 1.
    pub fairness: Option<f64>,
    /// The median price of a core for an hour, in millionths of a euro.
    pub price: Option<u32>,
}

/// Percentiles of times; `None` if no intent ran.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Percentiles {
    /// The median.
    pub p50: Option<Span>,
    /// The 95th percentile.
    pub p95: Option<Span>,
    /// The 99th percentile.
    pub p99: Option<Span>,
}

impl Outcome {
    /// Returns the figures of the run.
    pub fn figures(&self) -> Figures {
        let measures = &self.measures;
        let (messages, bytes) =
            measures.messages.values().fold((0, 0), |(count, sum), (messages, bytes)| (count + messages, sum + bytes));
        let lists = measures.messages.get("LIST_FLAVOURS").map_or(0, |(count, _)| *count);
        let per_intent = |count: u64| ratio(count, self.intents.total);
        let mut prices = measures.prices.concat();
        prices.sort_unstable();
        Figures {
            events_per_second: if self.wall_s > 0.0 { to_f64(self.events) / self.wall_s } else { 0.0 },
            to_running: measures.to_running(),
            messages_per_intent: per_intent(messages),
            bytes_per_intent: per_intent(bytes),
            lists_per_intent: per_intent(lists),
            utilisation: measures.utilisation(),
            fairness: measures.fairness(),
            price: percentile(&prices, 50),
        }
    }
}

impl Measures {
    /// Returns the percentiles of the times from submission to running.
    pub fn to_running(&self) -> Percentiles {
        let mut times = self.to_running.concat();
        times.sort_unstable();
        let at = |percent| percentile(&times, percent).map(|time| Span(time.into()));
        Percentiles { p50: at(50), p95: at(95), p99: at(99) }
    }

    /// Returns the fairness between domains; `None` if there were no intents.
    pub fn fairness(&self) -> Option<f64> {
        let served: Vec<_> = self
            .domains
            .iter()
            .filter(|domain| domain.intents > 0)
            .map(|domain| ratio(domain.ran, domain.intents))
            .collect();
        jain(&served)
    }

    /// Returns how often intents stopped running after they had run, and the mean time of that in seconds; `None` if none did.
    pub fn interruptions(&self) -> Option<(f64, f64)> {
        let sum = |name| self.series.get(name).map_or(0.0, |values: &Vec<f64>| values.iter().sum());
        let count = sum("interruptions");
        (count > 0.0).then(|| (count, sum("interrupted") * to_f64(self.bucket.0) / 1000.0 / count))
    }

    fn utilisation(&self) -> f64 {
        let Some(series) = self.series.get("utilisation") else { return 0.0 };
        let arrival_buckets = usize::try_from(self.length.0 / self.bucket.0.max(1)).unwrap_or(usize::MAX);
        let series = &series[..series.len().min(arrival_buckets.max(1))];
        if series.is_empty() { 0.0 } else { series.iter().sum::<f64>() / to_f64(series.len() as u64) }
    }
}

/// Returns a percentile of sorted values by the nearest-rank method.
pub fn percentile(sorted: &[u32], percent: usize) -> Option<u32> {
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted.get(rank - 1).copied()
}

/// Returns Jain's fairness index, (Σx)² / (n·Σx²): 1 if all shares are equal, 1/n if one has everything (Jain, Chiu,
/// Hawe: *A Quantitative Measure of Fairness*, DEC-TR-301, 1984). `None` if all shares are 0.
pub fn jain(shares: &[f64]) -> Option<f64> {
    let (sum, squares) = shares.iter().fold((0.0, 0.0), |(sum, squares), x| (sum + x, squares + x * x));
    (squares > 0.0).then(|| sum * sum / (to_f64(shares.len() as u64) * squares))
}

/// Returns `count / of`; 0 if `of` is 0.
pub(crate) fn ratio(count: u64, of: u64) -> f64 {
    if of == 0 { 0.0 } else { to_f64(count) / to_f64(of) }
}

/// Converts a number for display; the lost precision does not matter there.
#[allow(clippy::cast_precision_loss, reason = "a figure for display")]
pub(crate) const fn to_f64(number: u64) -> f64 {
    number as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_existing_values() {
        let values: Vec<u32> = (1..=200).collect();
        assert_eq!(
            [50, 95, 99, 100].map(|percent| percentile(&values, percent)),
            [Some(100), Some(190), Some(198), Some(200)]
        );
        assert_eq!(percentile(&[7], 99), Some(7));
        assert_eq!(percentile(&[7, 9], 0), Some(7));
        assert_eq!(percentile(&[], 50), None);
    }

    #[test]
    fn fairness_is_one_for_equal_shares() {
        assert_eq!(jain(&[0.5, 0.5, 0.5]), Some(1.0));
        assert_eq!(jain(&[1.0, 0.0, 0.0, 0.0]), Some(0.25));
        assert_eq!(jain(&[0.0]), None);
        assert_eq!(jain(&[]), None);
    }
}
