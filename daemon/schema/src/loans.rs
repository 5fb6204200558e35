//! `/v1/loans`: machines that this domain lends, or borrows, by one invitation.

use kernel::{Span, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, AmountsBody, EnumValue, Flavour, Limits};

/// The body of `POST /v1/loans`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LoanBody {
    /// The node in your domain that the loan applies to; by default this node.
    pub node: Option<String>,
    /// Your name for the borrower. You can omit it if the machine has only one borrower. For a first loan, the default
    /// is the name that the borrower uses for itself.
    pub to: Option<String>,
    /// The maximum resources that the borrower may use; defaults to the previous limit, or else to everything that the
    /// machine offers.
    pub limit: Option<AmountsBody>,
    /// Amounts of the limit to change, leaving the others as they are. The largest quantity, `9223372036854775807`, means
    /// unlimited.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<AmountsBody>,
    /// How long the invitation is valid; an hour by default.
    pub ttl: Option<Span>,
}

impl LoanBody {
    /// Returns how long the invitation is valid.
    pub fn ttl(&self) -> Span {
        self.ttl.unwrap_or(super::an_hour())
    }
}

/// A borrower of a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Loan {
    /// Your name for the borrower.
    pub to: String,
    /// The maximum resources that the borrower may use.
    pub limit: Limits,
    /// Whether the borrower is already a partner with access to the machine. Otherwise, the first domain to use the
    /// invitation gets access.
    pub partner: bool,
    /// Whether the borrower has joined, and so needs no invitation.
    pub joined: bool,
    /// When the borrower's unused invitation expires, in milliseconds since 1970.
    pub invited_until: Option<Time>,
}

/// A new or changed loan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Lent {
    /// The borrower.
    #[serde(flatten)]
    pub loan: Loan,
    /// The invitation, for `tombolo join`; `null` if the borrower has joined.
    pub token: Option<String>,
    /// Whether the borrower already had an unused invitation, which no longer works.
    #[serde(default)]
    pub was_invited: bool,
    /// Why the borrower might be unable to reach this node.
    pub warning: Option<String>,
    /// The zone that contains the lent machine.
    pub zone: String,
    /// Other zones through which the borrower can use the machine, each with a limit of its own.
    pub other_zones: Vec<String>,
    /// The machine's offers that borrowers see.
    pub offers: Vec<Flavour>,
    /// The machine's other borrowers.
    pub others: Vec<Loan>,
}

/// The body of `POST /v1/loans/end`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EndLoanBody {
    /// The node in your domain that the loan applies to; by default this node.
    pub node: Option<String>,
    /// Your name for the borrower. You can omit it if the machine has only one borrower.
    pub to: Option<String>,
    /// Whether to delete the data that the borrower has stored under this loan, even if the loan has already ended. This
    /// needs `to`, and only works for this node's own machine.
    #[serde(default, rename = "deleteData", skip_serializing_if = "std::ops::Not::not")]
    pub delete_data: bool,
}

/// An ended loan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoanEnded {
    /// Your name for the borrower.
    pub to: String,
    /// Number of the borrower's contracts that have ended with the loan.
    pub contracts: usize,
    /// Number of the borrower's allocations whose data this node still keeps; `null` if the lent machine isn't this
    /// node.
    #[serde(default)]
    pub kept: Option<usize>,
    /// Number of the borrower's allocations whose data this call has deleted.
    #[serde(default)]
    pub deleted: usize,
    /// Zones through which the borrower can still use the machine.
    pub other_zones: Vec<String>,
}

/// The body of `POST /v1/loans/accept`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BorrowBody {
    /// The lender's invitation.
    pub token: String,
    /// Your name for the lender. Defaults to its current name if it is already a partner, or else to the name in the
    /// invitation.
    pub name: Option<String>,
}

/// A loan to or from another domain, or an open invitation to borrow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoanStatus {
    /// `lent` or `borrowed`.
    pub direction: EnumValue,
    /// Your name for the borrower or lender.
    pub partner: String,
    /// The zone that contains the lent machines.
    pub zone: String,
    /// The name of the machine, if this domain has lent it with `tombolo lend`.
    pub machine: Option<String>,
    /// `active`, `invited`, `pending` (the borrower hasn't registered the zone), `paused` (also outside the lending
    /// hours), `offline` (the partner isn't connected) or `suspended`.
    pub state: EnumValue,
    /// The maximum resources that the borrower may use.
    pub limit: Limits,
    /// The resources that count towards the limit. A borrower only knows what its contracts reserve.
    pub used: Amounts,
    /// The bytes that the borrower's data and images really take. Only known for a loan of this node's own machine that has a
    /// storage limit.
    #[serde(default)]
    pub stored_bytes: Option<u64>,
    /// When the unused invitation expires, in milliseconds since 1970.
    pub invited_until: Option<Time>,
    /// When a paused loan resumes, if that is known, in milliseconds since 1970.
    pub resumes_at: Option<Time>,
}

/// The response to `GET /v1/loans/limit`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LoanLimit {
    /// The limit of the borrower's loan or invitation, or else of its ended loan.
    pub limit: Limits,
}
