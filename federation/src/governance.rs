//! The decisions of federations of domains, and the membership and the statute (the rules) that result from them.
//!
//! A domain, the *initiator*, makes a *proposal*. The proposal's *ballot* says which domains may vote (the *electors*)
//! and how many of them must agree. The node that signed the proposal is its *teller*: it counts the votes, and signs
//! the *decision*, which contains the proposal and the votes so that anybody can verify it. A proposal is identified by
//! its digest, and a federation by the digest of the proposal to create it.
//!
//! Each proposal names its *parents*, the decisions that it builds on. Two decisions are *concurrent* if neither builds
//! on the other, and then both are valid:
//!
//! ```text
//!  create ──► add beta ──┬──► remove alpha ──┬──► …
//!                        └──► add gamma  ────┘
//! ```
//!
//! All domains that have received the same decisions, in any order, derive the same membership: each domain applies a
//! decision after its parents, and concurrent decisions in the order in which they were proposed.

mod absence;
mod decision_log;
mod error;
mod membership;
mod network;
mod state;

pub use absence::{ABSENCE_PERIOD, absent_member, replaced_name};
pub use decision_log::{AddOutcome, DecisionLog};
pub use error::GovernanceError;
pub use membership::{FederationStatus, FormerMember, Member, Membership, Network};
pub use state::{ActingIssuer, EndedFederation, GRACE, GovernanceChanges, GovernanceState, State};

/// Maximum number of networks of one federation. A limit is needed because the federation's status lists every network
/// with its members.
const MAX_NETWORKS: usize = 64;
