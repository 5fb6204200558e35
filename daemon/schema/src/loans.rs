//! `/v1/loans`: machines that this domain lends, or borrows, by one invitation.

use kernel::{FederationId, Span, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{AcceptedKind, Amounts, AmountsBody, Flavour, Limits, LoanDirection, LoanState, Partner, Rate};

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
    /// New limits for individual resources; the limits for other resources stay unchanged. The largest quantity,
    /// `9223372036854775807`, means unlimited. A request with `limit` or `change`, even an empty one, keeps the
    /// borrower's unused invitations valid. Any other request replaces them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<AmountsBody>,
    /// How long the invitation is valid; an hour by default.
    pub ttl: Option<Span>,
    /// Lend to all members of this pool instead of one borrower, each up to the limit. You can omit it if the machine is only
    /// lent to that pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// Whether to transfer the borrower's loans to a new domain key. The borrower's current key loses access
    /// immediately, and the next domain that joins under the borrower's name takes over the limits and data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace: bool,
    /// Whether a member of a pool keeps this machine after it has left the pool. Otherwise, it only gets a limit of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub separate: bool,
}

impl LoanBody {
    /// Returns how long the invitation is valid.
    pub fn ttl(&self) -> Span {
        self.ttl.unwrap_or(super::an_hour())
    }
}

/// The loan of a machine to one borrower or pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Loan {
    /// Your name for the borrower.
    pub to: String,
    /// The maximum resources that the borrower may use.
    pub limit: Limits,
    /// Whether the borrower is an existing partner that has been granted access to the machine, even if it hasn't
    /// accepted the loan yet. If this is `false`, the first domain to use the invitation gets access.
    pub partner: bool,
    /// Whether the borrower has joined, and so needs no invitation.
    pub joined: bool,
    /// When the borrower's unused invitation expires, in milliseconds since 1970.
    pub invited_until: Option<Time>,
    /// Whether the borrower is a pool, whose name is then in `to`.
    pub is_pool: bool,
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
    /// A token that the borrower can pass to `tombolo join` to learn this node's current addresses. Only set if the
    /// borrower has already joined.
    pub reconnection: Option<Reconnection>,
    /// Whether the borrower's key is being replaced, so that whoever accepts the invitation gets the data that was
    /// stored under the previous key.
    pub inherits: bool,
    /// Whether the borrower already had an unused invitation, which no longer works.
    pub was_invited: bool,
    /// Whether the borrower already had an unused invitation, which still works and has the new limit. Only one of the
    /// invitations can be used.
    pub kept_invitation: bool,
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

/// A token that tells a partner this node's current addresses. It is of no use to anybody else.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Reconnection {
    /// The token, for `tombolo join`.
    pub token: String,
    /// Whether the partner is connected, and so knows the addresses already.
    pub connected: bool,
}

/// The body of `POST /v1/loans/end`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EndLoanBody {
    /// The node in your domain that the loan applies to; by default this node.
    pub node: Option<String>,
    /// Your name for the borrower. You can omit it if the machine has only one borrower.
    pub to: Option<String>,
    /// Whether to delete the data that the borrower has stored under this loan, even if the loan has already ended. To
    /// delete data, you must set the `to` field, and send the request to the node on the lent machine.
    #[serde(default, rename = "deleteData", skip_serializing_if = "std::ops::Not::not")]
    pub delete_data: bool,
    /// The pool whose loan you want to end, as an alternative to naming a single borrower. You can omit this field if
    /// the machine is only lent to that pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
}

/// An ended loan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoanEnded {
    /// Your name for the borrower.
    pub to: String,
    /// Whether the borrower is a pool, whose name is then in `to`.
    pub is_pool: bool,
    /// Number of the borrower's contracts that have ended with the loan.
    pub contracts: usize,
    /// Number of the borrower's allocations whose data this node still keeps; `null` if the lent machine isn't this
    /// node.
    pub kept: Option<usize>,
    /// Number of the borrower's allocations and kept folders whose data this call has deleted.
    pub deleted: usize,
    /// The pool through which the borrower can still use the machine.
    pub through_pool: Option<String>,
    /// If the ended loan was to a pool, the borrowers that still have an individual loan of the machine.
    pub still_lent_to: Vec<String>,
    /// Zones through which the borrower can still use the machine.
    pub other_zones: Vec<String>,
}

/// The body of `POST /v1/loans/accept` and `POST /v1/loans/reply`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BorrowBody {
    /// The provider's invitation.
    pub token: String,
    /// Your name for the provider. Defaults to its current name if it is already a partner, or else to the name in the
    /// invitation.
    pub name: Option<String>,
}

/// The result of accepting another domain's token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TokenAccepted {
    /// The other domain.
    #[serde(flatten)]
    pub partner: Partner,
    /// The kind of token that was accepted: an `invitation`, a `reply` to an invitation that you sent, or a
    /// `reconnection` token with a partner's new addresses.
    pub token_kind: Option<AcceptedKind>,
    /// The id of the pool that the invitation is for.
    pub pool: Option<FederationId>,
}

/// The reply to an invitation whose sender can't be reached.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InvitationReply {
    /// A token that the sender of the invitation passes to `tombolo join` to connect to this node.
    pub token: String,
    /// Your name for the domain that sent the invitation.
    pub to: String,
}

/// A loan to or from another domain, or an open invitation to borrow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LoanStatus {
    /// `lent` or `borrowed`.
    pub direction: LoanDirection,
    /// Your name for the borrower or provider.
    pub partner: String,
    /// The zone that contains the lent machines.
    pub zone: String,
    /// The name of the machine, if this domain has lent it with `tombolo lend`.
    pub machine: Option<String>,
    /// `active`, `invited`, `pending` (the borrower is a partner, but hasn't accepted the loan yet), `paused` (by the
    /// provider, or because the time is outside the lending hours), `offline` (the partner isn't connected) or
    /// `suspended`.
    pub state: LoanState,
    /// The maximum resources that the borrower may use.
    pub limit: Limits,
    /// The resources that count towards the limit. These are the resources that the borrower's contracts reserve. If
    /// the borrower occupies more disk space than it has reserved, the provider's node reports the occupied space, while
    /// the borrower's node still reports the reserved amount.
    pub used: Amounts,
    /// The disk space that the borrower's data and images actually use, in bytes. Only reported if this node runs on
    /// the lent machine, and the loan has a storage limit.
    pub stored_bytes: Option<u64>,
    /// When the unused invitation expires, in milliseconds since 1970.
    pub invited_until: Option<Time>,
    /// When a paused loan resumes, if that is known, in milliseconds since 1970.
    pub resumes_at: Option<Time>,
    /// The pool through which this domain lends the zone; `null` if the borrower has an individual loan of the zone.
    pub pool: Option<String>,
    /// The price of each of the loan's offers that isn't free of charge. A workload pays for its share of the offer.
    pub prices: Vec<Rate>,
}

/// The response to `GET /v1/loans/limit`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LoanLimit {
    /// The resource limit of the borrower's current loan or invitation. If there is neither, this is the limit of the
    /// borrower's previous loan.
    pub limit: Limits,
}
