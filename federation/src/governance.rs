//! Decisions of federations of domains, and the membership and statute that result from them.
//!
//! ```text
//!  create ──► add beta ──┬──► remove alpha ──┬──► …      each names the decisions that it builds on
//!                        └──► add gamma  ────┘           two concurrent decisions are both valid
//! ```
//! All domains that have received the same decisions, in any order, derive the same membership: each applies decisions
//! after those that they build on, and concurrent ones in the order of their proposals.

mod absence;
mod decision_log;
mod error;
mod membership;
mod network;
mod state;

pub use absence::{ABSENCE_PERIOD, absent_member, replaced_name};
pub use decision_log::{AddOutcome, DecisionLog};
pub use error::GovernanceError;
pub use membership::{FederationStatus, FormerMember, Member, Membership};
pub use network::Network;
pub use state::{ActingIssuer, EndedFederation, GRACE, GovernanceChanges, GovernanceState, State};
