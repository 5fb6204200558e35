//! When this machine is lent, and how its owner gets it back.

use kernel::{AllocationId, Span, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, EnumValue};

/// The terms on which other domains can use this machine, and their current use of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LendingStatus {
    /// Whether the machine is lent, has hosted workloads from other domains (guests), or has a notice period set.
    pub lent: bool,
    /// How much time borrowers' workloads are given to shut down when the owner needs the machine; `null` if they can't
    /// be preempted. The notice only applies to capacity that is lent free of charge, and changing it only affects new
    /// workloads.
    pub notice: Option<Span>,
    /// The lending hours with their time zone; `null` if the machine is lent at all times.
    pub hours: Option<String>,
    /// Whether the owner has paused lending.
    pub paused: bool,
    /// When the pause ends, in milliseconds since 1970; `null` if there is no pause, or if it has no end.
    pub paused_until: Option<Time>,
    /// Whether the machine refuses new workloads from other domains, because lending is paused or the time is outside
    /// the lending hours.
    pub closed: bool,
    /// When lending resumes, in milliseconds since 1970; `null` if the machine is already available, or if the pause
    /// has no end. A period in `hours` is skipped unless it is longer than `notice`, so this field is also `null` if
    /// all the periods are too short.
    pub resumes_at: Option<Time>,
    /// The capacity that isn't lent because programs outside Tombolo are using it.
    pub withheld: Amounts,
    /// The allocations of other domains on this machine.
    pub guests: Vec<Guest>,
}

/// Capacity of this machine that another domain is using.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Guest {
    /// The allocation's id.
    pub allocation: AllocationId,
    /// Your name for the borrower, if this node knows it.
    pub borrower: Option<String>,
    /// The allocated capacity.
    pub resources: Amounts,
    /// How much time the borrower's workloads are given to shut down when they are preempted; `null` if their contract
    /// doesn't allow preemption.
    pub notice: Option<Span>,
    /// The time by which the borrower's workloads must leave, in milliseconds since 1970; `null` unless they are being
    /// preempted.
    pub deadline: Option<Time>,
    /// Why the borrower's workloads were told to leave: `Owner` (the owner's workloads need the capacity), `Pause`
    /// (lending is paused), `Hours` (the lending hours are over), `OutsideUse` (programs outside Tombolo need the
    /// capacity) or `Turn` (it is another borrower's turn).
    pub cause: Option<EnumValue>,
}

/// The body of `POST /v1/loans/terms`. Fields that you leave out keep their current values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LendingTermsBody {
    /// How much time borrowers' workloads are given to shut down when you need the machine: `0s` to `1h`, or `none` to
    /// never preempt them. This only applies to new workloads.
    pub notice: Option<String>,
    /// The lending hours, such as `19:00-08:00, Sat-Sun (Europe/Rome)`, or `always`. The default time zone is UTC.
    pub hours: Option<String>,
}

/// The body of `POST /v1/loans/pause`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PauseBody {
    /// How long the pause lasts; by default, until lending is resumed.
    pub duration: Option<Span>,
}
