//! Faults, as a scenario describes them.

use kernel::Span;

use super::{LinkSpec, Range};

/// A fault at a fixed or random time.
#[derive(Debug, Clone, PartialEq)]
pub struct Fault {
    /// The time.
    pub when: Schedule,
    /// The duration, if the fault has one.
    pub lasts: Range<Span>,
    /// The possible targets.
    pub who: FaultTarget,
    /// The number of targets at a time.
    pub count: u32,
    /// The kind of fault.
    pub trouble: FaultKind,
}

impl Fault {
    /// Returns whether it cuts off whole domains instead of striking single nodes.
    pub(crate) const fn cuts_whole_domains(&self) -> bool {
        matches!(self.trouble, FaultKind::Partition | FaultKind::Hold) && self.who.takes_whole_domains()
    }
}

/// The time of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Schedule {
    /// Once, at this time after the beginning.
    At(Span),
    /// Repeatedly, with random pauses.
    Every(Range<Span>),
    /// Once for each possible target, one after the other with random pauses, beginning at this time.
    Rolling(Span, Range<Span>),
}

/// The possible targets of a fault.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FaultTarget {
    /// Any node.
    Anybody,
    /// An ordinary node.
    Nodes,
    /// A supernode.
    Supernodes,
    /// A catalogue.
    Catalogues,
    /// Nodes of a domain, by its name; without the number at its end, the name stands for all copies of the domain.
    Domain(String),
    /// One node, by its name, such as `alpha-2/3` or `alpha/s1`.
    Node(String),
}

/// The kind of a fault.
#[derive(Debug, Clone, PartialEq)]
pub enum FaultKind {
    /// Cuts the targets off from all other nodes; messages across the cut are lost. If the target is any node or a
    /// domain, it cuts off whole domains, and the count is the number of domains; otherwise only the nodes themselves.
    Partition,
    /// Cuts the targets off, but messages across the cut arrive when it ends.
    Hold,
    /// Changes the links of the targets.
    Line(LinkSpec),
    /// Crashes the targets, which lose unsynced rows and restart afterwards.
    Crash,
    /// Stops the targets in order and restarts them at once.
    Bounce,
    /// Stops the targets in order and restarts them afterwards; for good, if `lasts` exceeds the end of the run. Other
    /// nodes notice it.
    Churn,
    /// Suspends the targets: they and their workloads stand still.
    Sleep,
    /// Restarts those of the targets that have left for good.
    Return,
    /// Sets the targets' clocks ahead or behind by this much for the duration.
    Skew(Range<Span>),
    /// Leaves the targets' disks without room for promises.
    FullDisk,
    /// Slows syncs down to this duration.
    SlowDisk(Range<Span>),
    /// Deletes all rows on the targets' disks; the nodes restart with nothing but their keys and their membership. In a
    /// world with databases, providers without users of their own are restored from an older backup.
    LostDisk,
    /// Makes this percentage of the targets' responses false.
    Lie(u64),
    /// Restarts the targets with the next version of the program.
    Upgrade,
    /// Changes the targets' prices by up to this percentage, up or down.
    Reprice(u64),
    /// Withdraws the targets' offers, and offers them again afterwards.
    Withdraw,
    /// Removes the targets from their domains for good, by the operator.
    Remove,
    /// Lets the operators of the targets' domains run a command about zones, partners or loans.
    Deal,
    /// Lets the operators of the targets' domains make a proposal; the duration is the voting period.
    Propose,
    /// Lets the operators of the targets' domains publish a revision for their partners, which subscribe to it.
    Publish,
    /// Gives the targets' domains a partner that uses HTTP, and makes it unreachable for the duration.
    HttpOutage,
}
