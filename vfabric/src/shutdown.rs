//! Divides the time for an application's shutdown among its ranks.
//!
//! A *rank* is a group of workloads that stop at the same time. The ranks stop one after the other, lowest first, so a
//! dependency has a higher rank than its dependents.

use std::collections::BTreeMap;

use kernel::Span;

/// How long a dependency waits to see which of its dependents stop with it. One command stops several workloads, and
/// the orders to stop them arrive in any sequence.
pub(crate) const GATHERING: Span = Span::millis(50);
/// How often a replica checks whether the replicas that it waits for have ended. This adds little to the time that a
/// container takes to stop.
pub(crate) const ORDER_INTERVAL: Span = Span::millis(200);

/// The time that each rank gets to stop.
#[derive(Debug)]
pub(crate) struct Shutdown(BTreeMap<u8, Span>);

impl Shutdown {
    /// Gives each rank the longest grace period of its workloads.
    pub(crate) fn new(graces: impl IntoIterator<Item = (u8, Span)>) -> Self {
        let mut ranks = BTreeMap::new();
        for (rank, grace) in graces {
            let longest = ranks.entry(rank).or_insert(grace);
            *longest = grace.max(*longest);
        }
        Self(ranks)
    }

    /// Shortens the shutdown to fit into the time that is `left`. The ranks get equal shares, and a rank that needs
    /// less than its share leaves the rest to the others.
    pub(crate) fn within(mut self, mut left: Span) -> Self {
        // Serve the shortest times first, so that whatever they don't use is known when the longer ones get theirs.
        let mut times = Vec::from_iter(self.0.values_mut());
        times.sort();

        let mut ranks_left = times.len() as u64;
        for time in times {
            let share = left.divided(ranks_left);
            *time = share.min(*time);
            left = left.minus(*time);
            ranks_left -= 1;
        }
        self
    }

    /// Returns the time for a rank and all later ones.
    pub(crate) fn time_from(&self, rank: u8) -> Span {
        self.0.range(rank..).map(|(_, time)| *time).fold(Span::ZERO, Span::plus)
    }

    pub(crate) fn total(&self) -> Span {
        self.time_from(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_grace_period_takes_nothing_from_a_short_one() {
        let shutdown = Shutdown::new([(0, Span::secs(10)), (0, Span::secs(2)), (1, Span::secs(300))]);
        assert_eq!(shutdown.total(), Span::secs(310));
        assert_eq!(shutdown.within(Span::secs(40)).time_from(1), Span::secs(30));
    }
}
