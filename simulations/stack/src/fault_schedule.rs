//! Schedules the faults of a plan: when each begins, and when it ends.

use std::time::Duration;

use kernel::Span;
use simulations::{
    plan::{FaultAct, NodeNo, Plan},
    scenario::Range,
};

/// A change to the simulation at a scheduled time.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ScheduledChange {
    /// Cuts these nodes off from all others; messages between them are lost.
    Partition(Vec<NodeNo>),
    /// Ends such a partition.
    EndPartition(Vec<NodeNo>),
    /// Delays all messages between these nodes and all others.
    Hold(Vec<NodeNo>),
    /// Delivers the delayed messages.
    Release(Vec<NodeNo>),
    /// Sets the latency of these nodes' connections; `None` restores the usual one.
    SetLatency(Vec<NodeNo>, Option<Range<Span>>),
    /// Crashes a node.
    Crash {
        /// The node.
        node: NodeNo,
        /// Whether its disk loses everything but the membership.
        loses_disk: bool,
    },
    /// Shuts a node down.
    End(NodeNo),
    /// Starts a node, unless it runs.
    Start(NodeNo),
    /// Sets how many milliseconds a node's clock is ahead.
    SetClock(NodeNo, i64),
    /// Sets whether a node's disk is full.
    SetDiskFull(NodeNo, bool),
    /// Sets the duration of a disk's syncs; `None` restores the usual one.
    SetSyncTime(NodeNo, Option<Range<Span>>),
}

/// Time that a node has to shut down before it is started again.
const SHUTDOWN_TIME: Duration = Duration::from_secs(5);

/// The schedule of all faults.
pub(crate) struct FaultSchedule {
    /// The scheduled changes, the latest first.
    changes: Vec<(Duration, ScheduledChange)>,
    /// The parts of the plan that can't be simulated here.
    pub(crate) left_out: Vec<String>,
}

impl FaultSchedule {
    /// Creates the schedule of a plan that starts after `settle`. All faults end at `end` at the latest.
    pub(crate) fn new(plan: &Plan, settle: Duration, end: Duration) -> Self {
        let mut changes = Vec::new();
        let mut left_out = Vec::new();
        for planned in &plan.acts {
            let at = (settle + planned.at.to_std()).min(end);
            let after = |lasts: &Span| (at + lasts.to_std()).min(end);
            match &planned.act {
                FaultAct::Partition { side, lasts } => {
                    changes.extend([
                        (at, ScheduledChange::Partition(side.clone())),
                        (after(lasts), ScheduledChange::EndPartition(side.clone())),
                    ]);
                }
                FaultAct::Hold { side, lasts } => {
                    changes.extend([
                        (at, ScheduledChange::Hold(side.clone())),
                        (after(lasts), ScheduledChange::Release(side.clone())),
                    ]);
                }
                FaultAct::Line { nodes, line, lasts } => {
                    if (line.lost, line.twice, line.late, line.bandwidth) != (0, 0, 0, 0) {
                        left_out.push(
                            "packet loss, duplication, reordering and bandwidth limits: they \
                                 have no effect on the simulated TCP connections"
                                .to_owned(),
                        );
                    }
                    changes.push((at, ScheduledChange::SetLatency(nodes.clone(), Some(line.latency))));
                    changes.push((after(lasts), ScheduledChange::SetLatency(nodes.clone(), None)));
                }
                FaultAct::Crash { node, back_after } => {
                    changes.push((at, ScheduledChange::Crash { node: *node, loses_disk: false }));
                    changes.push((after(back_after), ScheduledChange::Start(*node)));
                }
                FaultAct::LostDisk { node, back_after } => {
                    changes.push((at, ScheduledChange::Crash { node: *node, loses_disk: true }));
                    changes.push((after(back_after), ScheduledChange::Start(*node)));
                }
                FaultAct::Bounce { node } | FaultAct::Upgrade { node } => {
                    changes.extend([
                        (at, ScheduledChange::End(*node)),
                        (at + SHUTDOWN_TIME, ScheduledChange::Start(*node)),
                    ]);
                }
                FaultAct::Leave { node, back_after } => {
                    changes.extend([
                        (at, ScheduledChange::End(*node)),
                        (after(back_after).max(at + SHUTDOWN_TIME), ScheduledChange::Start(*node)),
                    ]);
                }
                // Here a node stands still with its links.
                FaultAct::Sleep { node, lasts } => {
                    changes.extend([
                        (at, ScheduledChange::Hold(vec![*node])),
                        (after(lasts), ScheduledChange::Release(vec![*node])),
                    ]);
                }
                FaultAct::Return { node } => changes.push((at, ScheduledChange::Start(*node))),
                FaultAct::Skew { node, ahead, lasts } => {
                    changes.extend([
                        (at, ScheduledChange::SetClock(*node, *ahead)),
                        (after(lasts), ScheduledChange::SetClock(*node, 0)),
                    ]);
                }
                FaultAct::FullDisk { node, lasts } => {
                    changes.extend([
                        (at, ScheduledChange::SetDiskFull(*node, true)),
                        (after(lasts), ScheduledChange::SetDiskFull(*node, false)),
                    ]);
                }
                FaultAct::SlowDisk { node, sync, lasts } => {
                    changes.extend([
                        (at, ScheduledChange::SetSyncTime(*node, Some(*sync))),
                        (after(lasts), ScheduledChange::SetSyncTime(*node, None)),
                    ]);
                }
                FaultAct::Lie { .. } => {
                    left_out.push("lies: this simulator can't make nodes send false information".to_owned())
                }
                FaultAct::Reprice { .. } | FaultAct::Withdraw { .. } => {
                    left_out.push("changes of offers: use `tombolo sim` to simulate them".to_owned());
                }
                FaultAct::Deal { .. }
                | FaultAct::Propose { .. }
                | FaultAct::Publish { .. }
                | FaultAct::HttpOutage { .. } => {
                    left_out.push("zones and proposals: operators are not simulated here".to_owned());
                }
                FaultAct::Remove { .. } => left_out.push("removals: operators are not simulated here".to_owned()),
            }
        }
        left_out.sort();
        left_out.dedup();
        // The sort is stable, so simultaneous changes stay in the plan's order.
        changes.sort_by_key(|(at, _)| *at);
        changes.reverse();
        Self { changes, left_out }
    }

    /// Returns the next change if it is due at this age of the simulation.
    pub(crate) fn next_due(&mut self, age: Duration) -> Option<ScheduledChange> {
        let (at, _) = self.changes.last()?;
        if *at > age { None } else { self.changes.pop().map(|(_, change)| change) }
    }
}
