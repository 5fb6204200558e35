//! The Discovery Manager: finds offers, on this node and on others.
//!
//! It answers LIST_FLAVOURS, chooses the nodes to query when this node runs short of capacity, and decides which offers
//! in the responses to accept and for how long. It owns one index over this node's own offers (REAR reports each
//! change) and over candidates, the offers of other nodes.
//!
//! It never ranks (REAR does, with its ratings), never reserves, and never queries REAR: the index may be slightly
//! stale, since RESERVE checks again at the provider. Each offer is accepted only from a party that may make it.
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
//! | the forms of a query on its way | `query.rs` |
//! | feeds to other nodes, and signed offers for catalogues | `advertiser.rs`, `advertiser/`, `feeds.rs`, `publishing.rs` |
//! | capacity digests: summaries of offers for partners | `digests.rs`, `digests/` |
//! | subscriptions that use a feed | `subscriptions.rs` |
//! | subscriptions that poll | `pulls.rs`, `pull_runs.rs` |
//! | the known offers: receiving, storing and searching them | `offers.rs`, `offers/`, `index.rs`, `index/` |
//! | domain border: visible offers, their ids and prices | `visibility.rs` |
//! | offers that have guests, or are closed to them | `lending.rs` |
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
pub use view::{CandidateView, EndpointView, PartnerQueryCounts};
