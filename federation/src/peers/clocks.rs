//! Detects wrong clocks: every HELLO contains its sender's time. Sellers refuse the orders of a buyer whose clock is
//! too far off, so the operator gets a warning.

use std::fmt;

use kernel::{NodeId, Span, Time};

use crate::warning::{Warning, WarningKind};

/// Maximum accepted difference between two clocks: sellers refuse orders from buyers whose clocks differ more.
const MAX_OFFSET: Span = Span::secs(30);

/// Another node's clock minus this node's, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Offset(i64);

impl Offset {
    /// Compares two readings that were taken at the same time.
    pub(crate) fn new(own: Time, theirs: Time) -> Self {
        // `since` stops at zero, so at most one of these two isn't zero.
        let ahead = i64::try_from(theirs.since(own).0).unwrap_or(i64::MAX);
        let behind = i64::try_from(own.since(theirs).0).unwrap_or(i64::MAX);
        Self(ahead - behind)
    }

    /// Returns whether the difference is too large for the two nodes to trade.
    pub(crate) const fn prevents_trade(self) -> bool {
        self.0.unsigned_abs() > MAX_OFFSET.0
    }
}

/// A clock that is so far off that orders are refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockProblem {
    clock: WrongClock,
    /// How far the clock is off, in whole seconds.
    by: Span,
    /// Whether the wrong clock is ahead. If it isn't known which clock is wrong, this refers to this node's.
    is_ahead: bool,
}

/// The wrong clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WrongClock {
    /// This node's clock. The fields are the number of peers that it differs from, and the number of all compared
    /// peers.
    Own(usize, usize),
    /// Either this clock or the other node's: there is no third one to compare with.
    Either(NodeId),
    /// The other node's clock: most peers agree with this node.
    Other(NodeId),
}

impl ClockProblem {
    /// Compares this node's clock with those of its peers. Returns `None` if all differences are small enough to trade.
    pub(crate) fn find(clocks: impl Iterator<Item = (NodeId, Offset)>) -> Option<Self> {
        let clocks: Vec<(NodeId, Offset)> = clocks.collect();
        let mut outliers: Vec<(Offset, NodeId)> = clocks
            .iter()
            .filter(|(_, offset)| offset.prevents_trade())
            .map(|(node, offset)| (*offset, *node))
            .collect();
        outliers.sort_unstable();

        // Report the median of the outliers, because a single wrong clock hardly affects it.
        let (Offset(millis), node) = *outliers.get(outliers.len() / 2)?;
        let by = Span::secs(millis.unsigned_abs().saturating_add(500) / 1000);
        let peer_is_ahead = millis > 0;

        let problem = if clocks.len() == 1 {
            Self { clock: WrongClock::Either(node), by, is_ahead: !peer_is_ahead }
        } else if outliers.len() * 2 > clocks.len() {
            Self { clock: WrongClock::Own(outliers.len(), clocks.len()), by, is_ahead: !peer_is_ahead }
        } else {
            Self { clock: WrongClock::Other(node), by, is_ahead: peer_is_ahead }
        };
        Some(problem)
    }

    /// Returns whether this node's own clock may be the wrong one.
    pub const fn may_be_own(&self) -> bool {
        match self.clock {
            WrongClock::Own(..) | WrongClock::Either(_) => true,
            WrongClock::Other(_) => false,
        }
    }

    /// Returns the warning for the operator.
    pub(crate) fn advice(&self) -> Warning {
        let Self { clock, by, is_ahead } = self;
        let off = if *is_ahead { "ahead of" } else { "behind" };
        let (text, remedy) = match clock {
            WrongClock::Own(count, all) => (
                format!("this node's clock is {by} {off} the clocks of {count} of {all} connected nodes"),
                "synchronise this node's clock, for example with NTP",
            ),
            WrongClock::Either(node) => (
                format!("this node's clock is {by} {off} the clock of node {}", node.short()),
                "synchronise whichever clock is wrong, for example with NTP",
            ),
            WrongClock::Other(node) => (
                format!(
                    "the clock of node {} is {by} {off} this node's clock, so the two nodes can't reserve capacity \
                     from each other (this node's clock agrees with most others)",
                    node.short()
                ),
                "synchronise the clock of that node, for example with NTP",
            ),
        };
        Warning::new(WarningKind::Clock, text, remedy)
    }
}

impl fmt::Display for ClockProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.advice().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the message for peers whose clocks are ahead by so many seconds.
    fn trouble(clocks: &[i64]) -> String {
        let clocks = (1..).zip(clocks).map(|(node, seconds)| (NodeId([node; 32]), Offset(seconds * 1000 + 400)));
        ClockProblem::find(clocks).map_or_else(String::new, |trouble| trouble.to_string())
    }

    #[test]
    fn minority_clock_is_reported_as_wrong() {
        for (clocks, expected) in [
            (&[][..], ""),
            (&[0, 25, -25], ""),
            (&[-7200, -7199, 0], "this node's clock is 1h59m59s ahead of the clocks of 2 of 3 connected nodes"),
            (&[7200, 7200], "this node's clock is 2h behind the clocks of 2 of 2 connected nodes"),
            (&[-7200], "this node's clock is 2h ahead of the clock of node "),
            (&[0, 7200, 1], " is 2h ahead of this node's clock, so the two nodes can't reserve"),
        ] {
            let text = trouble(clocks);
            assert!(text.contains(expected), "{clocks:?}: {text}");
            assert!(text.is_empty() == expected.is_empty(), "{clocks:?}: {text}");
        }
    }

    #[test]
    fn extreme_offsets_do_not_overflow() {
        assert!(Offset::new(Time(0), Time::MAX).prevents_trade());
        assert!(Offset::new(Time::MAX, Time(0)).prevents_trade());
    }
}
