//! `/v1/usage`: the hours and the cost of reserved capacity.

use rear_proto::price::{Currency, Money};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::EnumValue;

/// Which usage to report, and how to group it.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UsageQuery {
    /// The first UTC month or day, such as `2027-01` or `2027-01-15`.
    pub from: Option<String>,
    /// The last UTC month or day, inclusive.
    pub to: Option<String>,
    /// A comma-separated list of `month`, `day`, `partner` and `user`. The default is `month,partner,user`.
    /// Different directions and currencies are never added together.
    pub by: Option<String>,
    /// Only the capacity lent to or borrowed from this partner or domain member.
    pub partner: Option<String>,
    /// Only the usage of this user. A user's token never sees that of others.
    pub user: Option<String>,
    /// Leaves out the usage at a member's lab's node. Otherwise, the call fails if that node can't be reached.
    #[serde(default)]
    pub here: bool,
    /// Read by the code that pages all lists. It is named here so that only mistyped filters are refused.
    #[schemars(skip)]
    pub after: Option<String>,
    /// Like `after`.
    #[schemars(skip)]
    pub limit: Option<String>,
}

/// One row of a usage report. Usage is the reserved capacity multiplied by time. The month, day, partner and user are
/// `null` unless the report is grouped by them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UsageSum {
    /// The UTC month, such as `2027-01`.
    pub month: Option<String>,
    /// The UTC day, such as `2027-01-15`.
    pub day: Option<String>,
    /// `lent`, `borrowed`, `own` (this node's workloads on this node), or `relayed` (between two other members).
    pub direction: EnumValue,
    /// The partner or member that the capacity was lent to or came from: its name, or else its node id.
    pub partner: Option<String>,
    /// The user who ordered the capacity or, if there is no user, the domain member that ordered it. The users of other
    /// domains are unknown.
    pub user: Option<String>,
    /// The reserved CPU, in core-hours.
    pub core_hours: f64,
    /// The reserved memory, in GiB-hours.
    pub gib_hours: f64,
    /// The reserved GPUs, in GPU-hours.
    pub gpu_hours: f64,
    /// The cost, as a decimal string.
    pub amount: Money,
    /// The currency's three-letter code; `null` if the capacity was free of charge.
    pub currency: Option<Currency>,
}
