//! The Discovery Manager: finds offers, on this node and on others.
//!
//! The manager chooses the nodes to query when this node runs short of capacity, decides which offers in their
//! responses to accept and for how long, and answers the queries of other nodes. It owns one index over this node's own
//! offers (the manager `rear`, called REAR here, reports each change) and over *candidates*, the offers of other nodes.
//! An offer is only accepted from a party that may make it.
//!
//! It never ranks offers (REAR does, with its ratings), never reserves them, and never queries REAR. The index may be
//! slightly stale, because the provider checks its capacity again when it receives RESERVE_FLAVOUR.
//!
//! # Steps of the protocol
//!
//! **LIST_FLAVOURS** asks a node for offers. This crate performs both sides:
//!
//! 1. At the borrower, `discover` in `searches/start.rs` starts a search. In `searches/targets.rs`, `targets` chooses
//!    the nodes to query, and `send_list` sends the message to each of them.
//! 2. At the receiver, `handle_list` in `manager/requests.rs` checks the sender, `visible_matches` in `answers.rs`
//!    looks up the offers that the sender may see, and `respond` sends them. A supernode that knows too few offers
//!    first passes the query on to its partners and catalogues, with `forward` in `searches/start.rs`.
//! 3. Back at the borrower, `handle_response` in `searches/responses.rs` checks the offers and stores them, and
//!    `return_results` in `searches/results.rs` tells the caller that the search is over.
//!
//! **RESERVE_FLAVOUR** orders a part of an offer. The crate `contract` sends and answers it. This crate only takes
//! part at a supernode, where it tells `contract` where a received order must go: `resolve` in `offers/resolving.rs`
//! checks that the buyer may see the offer, and translates the flavour id into an offer of this node or of the next
//! seller.
//!
//! **ADVERTISE, REFRESH and WITHDRAW** form a *feed*: a snapshot of offers, followed by numbered changes. **SUBSCRIBE**
//! asks a node for a feed, and **CAPACITY_DIGEST** gives a partner a summary of this domain's free capacity. They are
//! sent from `advertiser.rs`, `manager/subscribing.rs` and `digests/partners.rs`, and are all received by
//! `handle_offer_message` in `manager/requests.rs`.
//!
//! # Structure
//!
//! ```text
//!  REAR ── OwnChanged, OwnGone ──► index ◄── offers accepted ── responses ◄── endpoints
//!   │                               ▲ │                                           ▲
//!   ├── Find ───────────────────────┘ └──► Found                                  │
//!   └── Discover ──► fan-out ── SendRequest{List} to each, in parallel ───────────┘
//!                       └── all responded, enough found, or deadline over ──► Discovered
//!
//!  another node ── PeerRequest{List} ──► own offers that match, cheapest first ──► Reply
//!
//!  index changes ──► feeds ── ADVERTISE, REFRESH, WITHDRAW ──► supernodes, catalogues, subscribers
//!  another node ── PeerRequest{ADVERTISE …} ──► inbox ──► index, or at a catalogue the offers for the viewer's domain
//!
//!  offers that partners may see ──► digests ── CAPACITY_DIGEST ──► partner supernodes, which then query only
//!                                                                   domains that may have a match
//! ```
//!
//! An *endpoint* is a node that can be queried, a *fan-out* is one query that is sent to many endpoints, and a *viewer*
//! is the party that an offer is shown to.
//!
//! The state is split into parts with private fields. A part's methods get the parts to its right as arguments.
//!
//! ```text
//! manager ─┬─► searches ─► answers ─────────────┬─► offers ─► peers
//!          └─► advertiser, digests, pull runs ──┘
//! ```
//!
//! | subject | files |
//! |---|---|
//! | passes inputs to the parts | `manager.rs`, `manager/` |
//! | queries to other nodes | `searches.rs`, `searches/` |
//! | queries from other nodes | `answers.rs`, `answers/` |
//! | how a query is translated for its receiver | `query.rs` |
//! | feeds to other nodes, and signed offers for catalogues | `advertiser.rs`, `advertiser/`, `feeds.rs`, `publishing.rs` |
//! | capacity digests: summaries of offers for partners | `digests.rs`, `digests/` |
//! | subscriptions that use a feed | `subscriptions.rs` |
//! | subscriptions that poll | `pulls.rs`, `pull_runs.rs` |
//! | the known offers: receiving, storing and searching them | `offers.rs`, `offers/`, `index.rs`, `index/` |
//! | domain border: visible offers, their ids and prices | `visibility.rs` |
//! | offers of lent machines, which run the workloads of other domains | `lending.rs` |
//! | other nodes, and the direct and relayed paths to them | `peers.rs`, `peers/` |

mod advertiser;
mod answers;
pub mod config;
mod digests;
mod feeds;
mod index;
mod lending;
mod manager;
pub mod messages;
mod offers;
mod peers;
mod publishing;
mod pull_runs;
pub mod pulls;
mod query;
mod record;
mod searches;
mod selector_text;
pub mod subscriptions;
mod view;
mod visibility;

pub use config::Config;
pub use manager::Manager;
pub use messages::{Effect, Input};
pub use offers::MemberRecord;
pub use view::{CandidateView, EndpointView, PartnerQueryCounts};
