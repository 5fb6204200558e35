//! An hour of measurements: of this node's capacity, and of the use of each intent.
//!
//! An intent costs 3 kB for its hour, and about 100 bytes for each replica. One that has never run costs nothing.

use std::collections::{BTreeMap, VecDeque};

use kernel::{IntentId, Span, Time};
use rear_proto::pod::PodUsage;

use crate::schema::{NodePoint, UsagePoint};

/// The least time between two points.
pub(crate) const POINT_INTERVAL: Span = Span::secs(30);
/// The time that the points cover.
const HOUR: Span = Span::secs(3600);
/// The most points of one series, even if the clock is set.
const MAX_POINTS: usize = 121;

/// The measurements.
#[derive(Debug, Default)]
pub(crate) struct History {
    node: VecDeque<NodePoint>,
    intents: BTreeMap<IntentId, Series>,
}

#[derive(Debug, Default)]
struct Series {
    /// The time of the latest readings.
    at: Time,
    latest: BTreeMap<String, Reading>,
    points: VecDeque<UsagePoint>,
}

/// The use of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reading {
    /// The processor time of its containers since their start, in nanoseconds.
    cpu_time: Option<u64>,
    pub(crate) millicores: Option<u64>,
    pub(crate) memory_bytes: u64,
}

impl Reading {
    /// Converts a provider's answer; `before` is the previous reading, with its age.
    pub(crate) fn new(usage: &PodUsage, before: Option<(Self, Span)>) -> Option<Self> {
        let containers = Some(&usage.containers).filter(|containers| !containers.is_empty())?;
        let cpu_time = containers.iter().try_fold(0, |sum, container| Some(container.cpu_time?.saturating_add(sum)));
        let millicores = match cpu_time {
            // The counter of a program that has restarted is smaller than before.
            Some(time) => before
                .and_then(|(earlier, age)| time.checked_sub(earlier.cpu_time?)?.checked_div(age.0))
                .map(|rate| rate / 1000),
            None => {
                Some(containers.iter().fold(0, |sum, container| container.cpu_rate.saturating_add(sum)) / 1_000_000)
            }
        };
        let memory_bytes = containers.iter().fold(0, |sum, container| container.memory.saturating_add(sum));
        Some(Self { cpu_time, millicores, memory_bytes })
    }
}

impl History {
    /// Adds a point of this node, and forgets everything that is older than an hour.
    pub(crate) fn add_node(&mut self, point: NodePoint) {
        push(&mut self.node, point);
        let is_recent = |at: Time| at <= point.at + POINT_INTERVAL && point.at.since(at) <= HOUR;
        self.node.retain(|sample| is_recent(sample.at));
        self.intents.retain(|_, series| {
            series.points.retain(|point| is_recent(point.at));
            is_recent(series.at)
        });
    }

    /// Forgets the intents other than these.
    pub(crate) fn keep_only(&mut self, is_known: impl Fn(&IntentId) -> bool) {
        self.intents.retain(|id, _| is_known(id));
    }

    pub(crate) fn node(&self) -> impl Iterator<Item = NodePoint> {
        self.node.iter().copied()
    }

    /// Adds the answers of an intent's providers, by replica.
    pub(crate) fn add(&mut self, id: IntentId, now: Time, answers: Vec<(String, PodUsage)>) {
        let series = self.intents.entry(id).or_default();
        let age = now.since(series.at);
        let reading = |(replica, usage): (String, PodUsage)| {
            let reading = Reading::new(&usage, series.latest.get(&replica).map(|before| (*before, age)))?;
            Some((replica, reading))
        };
        series.latest = answers.into_iter().filter_map(reading).collect();
        series.at = now;
        let millicores = series.latest.values().filter_map(|reading| reading.millicores).reduce(u64::saturating_add);
        let is_due = series.points.back().is_none_or(|last| now.since(last.at) >= POINT_INTERVAL);
        if let Some(millicores) = millicores.filter(|_| is_due) {
            let memory_bytes = series.latest.values().fold(0, |sum, reading| reading.memory_bytes.saturating_add(sum));
            push(&mut series.points, UsagePoint { at: now, millicores, memory_bytes });
        }
    }

    /// Returns the time of the latest readings of an intent.
    pub(crate) fn read_at(&self, id: &IntentId) -> Option<Time> {
        self.intents.get(id).map(|series| series.at)
    }

    pub(crate) fn reading(&self, id: &IntentId, replica: &str) -> Option<Reading> {
        self.intents.get(id)?.latest.get(replica).copied()
    }

    pub(crate) fn points(&self, id: &IntentId) -> Vec<UsagePoint> {
        self.intents.get(id).into_iter().flat_map(|series| series.points.iter().copied()).collect()
    }
}

fn push<T>(points: &mut VecDeque<T>, point: T) {
    if points.len() >= MAX_POINTS {
        points.pop_front();
    }
    points.push_back(point);
}

#[cfg(test)]
mod tests {
    use rear_proto::pod::ContainerUsage;

    use super::*;

    const ID: IntentId = IntentId([1; 16]);

    /// Returns the answer for a replica that has computed for some milliseconds.
    fn used(replica: &str, millis: u64) -> (String, PodUsage) {
        let container = ContainerUsage { cpu_time: Some(millis * 1_000_000), memory: 7, ..ContainerUsage::default() };
        (replica.to_owned(), PodUsage { containers: vec![container] })
    }

    #[test]
    fn two_readings_give_a_rate_and_a_restart_gives_none() {
        let mut history = History::default();
        let rate = |history: &History, replica| history.reading(&ID, replica).and_then(|reading| reading.millicores);
        history.add(ID, Time(0), vec![used("a", 500), used("b", 9000)]);
        assert_eq!((rate(&history, "a"), history.points(&ID)), (None, vec![]));
        history.add(ID, Time(10_000), vec![used("a", 3000), used("b", 20)]);
        assert_eq!((rate(&history, "a"), rate(&history, "b")), (Some(250), None));
        assert_eq!(history.points(&ID), [UsagePoint { at: Time(10_000), millicores: 250, memory_bytes: 14 }]);
    }

    #[test]
    fn the_history_has_one_hour_however_often_clients_ask() {
        let mut history = History::default();
        for second in (0..=7200).step_by(5) {
            history.add(ID, Time(second * 1000), vec![used("a", second)]);
            if second % 30 == 0 {
                history.add_node(NodePoint { at: Time(second * 1000), ..NodePoint::default() });
            }
        }
        assert_eq!((history.points(&ID).len(), history.node().count()), (120, MAX_POINTS));
        history.add_node(NodePoint { at: Time(10_801_000), ..NodePoint::default() });
        assert_eq!((history.intents.len(), history.node().count()), (0, 1));
    }
}
