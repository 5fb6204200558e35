//! The Federation Manager: members of this node's domain, partner domains, and access control for requests.
//!
//! It verifies that peers are members (HELLO), admits new nodes (JOIN, with a token), drops members that were removed
//! or whose certificates have expired, and renews this node's own certificate. At a supernode it also manages the
//! domain's partners (ACCEPT, with a token) and knows their supernodes; at a catalogue it tracks visitors.
//! [`Manager::authorise`] is the only place that decides which requests a node may make.
//!
//! It never looks at offers or contracts: it reports which nodes are connected, and the other managers act on that.
//! Signatures that lead back to a domain's key prove every claim about the domain; names are not proven.
//!
//! ```text
//!  PeerUp ──► Ask{Hello} ──► credentials, descriptor ──► proven? ──► MemberUp, KeepConnected
//!                                    │                     └── no ──► a stranger: it gets our credentials, no more
//!                                    └── a newer issuer list, descriptor or removal ──► passed on in our HELLOs
//!                                                                                 └──► MemberGone
//!  Invite ──► token ·····► Asked{Join} ──► certificate ──► Joined
//!  half of the certificate's life ──► Ask{Join} without a token ──► a new one
//!
//!  PartnerInvite ──► token ·····► PartnerAccept ──► Ask{Accept} ──► Asked{Accept} ──► Accepted ──► records on both
//!  a new or changed record ──► Partners to the other managers; Ask{Partners} to this domain's nodes
//!                        └──► KeepConnected to its supernodes ──► HELLO ──► MemberUp{realm: Partner}
//! ```
//!
//! | subject | files |
//! |---|---|
//! | founding and joining a domain | `genesis.rs` |
//! | certificates | `domain_trust.rs`, `manager/issuing.rs`, `manager/renewal.rs`, `manager/rejoining.rs` |
//! | partners by invitation, and by request | `manager/inviting.rs`, `manager/partnerships.rs`, `manager/partner_requests.rs`, `manager/http_requests.rs` |
//! | loans, which are invitations that include a shared zone | `manager/loans.rs`, `manager/successions.rs` |
//! | pools, whose members become partners by themselves | `manager/pools.rs` |
//! | signed monthly sums | `receipt.rs`, `manager/receipts.rs` |
//! | automatic registration of a lender's zones | `interconnect/borrowing.rs` |
//! | nodes of other domains | `manager/foreign_nodes.rs` |
//! | the addresses revealed to other domains | `manager/outer_addresses.rs` |
//! | operator commands, and reasons to refuse them | `manager/zone_commands.rs`, `interconnect/changes.rs` |
//! | state of the link to each partner | `interconnect/partner_link.rs` |
//! | replication between supernodes (KEEPING), and take-over | `manager/replication.rs` |
//! | proposals and votes | `governance/state.rs` |
//! | counting votes | `rear-proto/src/governance/tally.rs` |
//! | decisions, and the resulting members | `governance/decision_log.rs`, `governance/membership.rs` |
//! | removing absent members from a pool | `governance/absence.rs`, `manager/pools/vanished.rs` |
//! | the members of a network | `governance/network.rs` |
//! | proposals that conflict with existing networks | `governance/state/networks.rs` |
//! | zones for all members of a federation | `manager/federation_zones.rs`, `interconnect/federation_zones.rs` |
//! | MINUTES, and business that a federation forbids | `manager/federations.rs` (`Manager::business_ban`) |

mod authorise;
mod catalogues;
mod clocks;
pub mod commands;
pub mod config;
mod domain_trust;
pub mod genesis;
pub mod governance;
pub mod interconnect;
mod invitations;
mod manager;
mod member_table;
pub mod messages;
mod partners;
mod quota_use;
pub mod receipt;
mod record;
mod secrets;
mod timers;
mod tokens;
mod visitors;
mod warning;

pub use authorise::LibraryReader;
pub use catalogues::{CatalogueAddress, ParseCatalogueError};
pub use clocks::ClockProblem;
pub use config::Config;
pub use manager::{
    Duplicate, IntroducedDomain, Loan, MAX_POOL_MEMBERS, Manager, NetworkAccess, NetworkCaller, PartnerRequestView,
    PoolView, Status, TokenKind, is_node_name, loan_zone,
};
pub use messages::{Effect, Input};
pub use record::{owner, owner_role};
pub use warning::{Warning, WarningKind};
