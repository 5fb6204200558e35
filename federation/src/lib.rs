//! The Federation Manager: members of this node's domain, partner domains, and access control for requests.
//!
//! The manager verifies that peers are members, admits new nodes, drops members that were removed or whose certificates
//! have expired, and renews this node's own certificate. At a supernode, it also manages the domain's partners and
//! knows their supernodes. At a catalogue, it tracks *visitors*, which are the connected nodes of other domains.
//!
//! The manager doesn't trade: it reports which nodes are connected, and the other managers act on that. Every claim
//! about a domain is proven by signatures that lead back to the domain's key. Names are not proven.
//!
//! # Steps of the protocol
//!
//! `handle_request` in `manager.rs` dispatches the requests that this manager answers itself:
//!
//! | request | purpose | handler |
//! |---|---|---|
//! | HELLO | peers prove their membership, and exchange news | `handle_hello` in `manager/hello.rs` |
//! | JOIN | a node joins with a token, or renews its certificate | `certify_node` in `manager/certificates.rs` |
//! | ACCEPT | two domains become partners, usually with a token | `accept_domain` in `manager/partnerships.rs` |
//! | PARTNERS | a supernode tells its domain about the partners | `handle_partners` in `manager/partners.rs` |
//! | STATEMENT | partners share, request and grant zones | `handle_statement` in `zones/relationships.rs` |
//! | KEEPING | a domain's supernodes replicate zones and relationships | `handle_keeping` in `replicas.rs` |
//! | MINUTES | supernodes sync a federation's votes and decisions | `handle_sync` in `manager/federations.rs` |
//!
//! Other managers answer the requests that trade capacity, but this manager has a part in them:
//!
//! - **Every request** first passes [`Manager::authorise`] in `manager/authorise.rs`, which is the only place that
//!   decides which requests a node may make.
//! - **LIST_FLAVOURS** is answered by the crate `discovery`. `update_visible_zones` in `zones/quotas.rs` tells
//!   Discovery in advance which zones each partner may see, and how much is left of the partner's quotas.
//! - **RESERVE_FLAVOUR** is answered by the crate `contract`. `check_term` in `manager/authorise.rs` refuses an order
//!   that is shorter than a federation allows. If a partner orders in a zone, `take_quota` in `zones/quotas.rs` counts
//!   the order against the partner's quota (`QuotaTable::take` in `quota_use.rs`) before the order is forwarded.
//!   `return_quota` gives the quota back once neither the order nor its contract is left.
//!
//! The main workflows, with the inputs and effects that they consist of:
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
//! # Parts
//!
//! The state is divided into parts with private fields. A part may get the parts in earlier rows of this table as
//! arguments. If a part in a later row has to react to a change, the earlier part says so in its return value.
//! `manager/` dispatches the inputs, and holds the workflows that change several parts, such as HELLO, ACCEPT and
//! lending. No part depends on `manager/`.
//!
//! | module | parts | state |
//! |---|---|---|
//! | `env` | `Env` | timers, random numbers and pending requests |
//! | `peers` | [`Peers`] | connected nodes, kept connections, clocks and duplicates |
//! | `membership` | [`OwnDomain`], [`Rosters`], `Issuer` | credentials, members, their names, addresses and users; join tokens |
//! | `partners` | `Partners`, `Invitations`, [`PartnerRequests`] | partner records and the nodes of other domains; invitations; requests |
//! | `reports` | `Reports` | the names of pools and partners, which supernodes report to the other members |
//! | `federations` | `Federations` | governance messages and their sync (MINUTES); undecided admissions to pools |
//! | `replicas` | `Replicas` | the zones and relationships of the domain's other supernodes (KEEPING) |
//! | `zones` | [`Zones`], `Successions`, [`Receipts`] | zones, relationships, quotas and statements; replaced borrowers; receipts |
//! | `pools` | `Pools` | meetings with the members of pools, and the nodes to relay for |
//!
//! `zones` and `pools` read the earlier parts through `view.rs`. The rules that the parts apply are in modules of their
//! own, which emit no effects: `domain_trust`, `interconnect`, `quota_use`, `receipt` and `governance`.
//!
//! # Where to find what
//!
//! | subject | files |
//! |---|---|
//! | founding and joining a domain | `genesis.rs` |
//! | certificates | `domain_trust.rs`, `membership/issuing.rs`, `membership/renewal.rs`, `membership/rejoining.rs` |
//! | partners by invitation, and by request | `manager/inviting.rs`, `manager/partnerships.rs`, `manager/partner_requests.rs` |
//! | loans, which are invitations that include a shared zone | `manager/loans.rs`, `zones/loans.rs`, `zones/successions.rs` |
//! | pools, whose members become partners by themselves | `pools.rs`, `manager/pools.rs` |
//! | signed monthly sums | `receipt.rs`, `zones/receipts.rs` |
//! | automatic registration of a provider's zones | `interconnect/borrowing.rs` |
//! | nodes of other domains | `partners/foreign_nodes.rs`, `manager/foreign_nodes.rs` |
//! | the addresses revealed to other domains | `membership/addresses.rs` |
//! | operator commands, and reasons to refuse them | `manager/commands.rs`, `zones/commands.rs`, `interconnect/changes.rs` |
//! | state of the relationship with each partner | `interconnect/relationship.rs` |
//! | replication between supernodes (KEEPING), and take-over | `zones/replication.rs`, `replicas.rs` |
//! | proposals and votes | `governance/state.rs` |
//! | counting votes | `rear-proto/src/governance/tally.rs` |
//! | decisions, and the resulting members | `governance/decision_log.rs`, `governance/membership.rs` |
//! | removing absent members from a pool | `governance/absence.rs`, `manager/pool_commands.rs` |
//! | the members of a network | `governance/network.rs` |
//! | proposals that conflict with existing networks | `governance/state/networks.rs` |
//! | zones for all members of a federation | `zones/federation_shares.rs`, `interconnect/federation_zones.rs` |
//! | MINUTES, and business that a federation forbids | `federations/sync.rs`, `federations.rs` (`business_ban`) |

mod catalogues;
pub mod commands;
pub mod config;
mod domain_trust;
mod env;
mod federations;
pub mod genesis;
pub mod governance;
pub mod interconnect;
mod manager;
mod membership;
pub mod messages;
mod partners;
mod peers;
mod pools;
mod quota_use;
pub mod receipt;
mod record;
mod replicas;
mod reports;
mod secrets;
mod timers;
mod view;
mod warning;
mod zones;

pub use catalogues::{CatalogueAddress, ParseCatalogueError};
pub use config::Config;
pub use federations::MAX_POOL_MEMBERS;
pub use manager::{
    IntroducedDomain, LibraryReader, Loan, Manager, NetworkAccess, NetworkCaller, PoolView, Status, TokenKind,
};
pub use membership::{OwnDomain, Rosters, is_node_name};
pub use messages::{Effect, Input};
pub use partners::{PartnerRequestView, PartnerRequests};
pub use peers::{ClockProblem, Duplicate, Peers};
pub use record::{owner, owner_role};
pub use warning::{Warning, WarningKind};
pub use zones::{Receipts, Zones, is_loan_name, loan_zone};
