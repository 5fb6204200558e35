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
//! | subject | files |
//! |---|---|
//! | domain border: visible offers, their ids and prices | `visibility.rs` |
//! | offers that have guests, or are closed to them | `lending.rs` |
//! | queries to other nodes, and their receivers | `manager/querying.rs`, `manager/query_targets.rs` |
//! | how a supernode chooses between direct and relayed paths | `addresses.rs` |
//! | how a consumer chooses a path | `manager/paths.rs` |
//! | next hop for the flavour id of an order | `manager/resolving.rs` |
//! | feeds to and from other nodes | `feeds.rs`, `inbox.rs` |
//! | offers at a catalogue, and signed offers for it | `catalogue.rs`, `publishing.rs` |
//! | capacity digests: summaries of offers for partners | `digests.rs` |
//! | subscriptions that use a feed | `subscriptions.rs` |
//! | subscriptions that poll | `pulls.rs` |

mod addresses;
mod answering;
mod catalogue;
pub mod config;
mod deferred;
mod digests;
mod endpoints;
mod fan_out;
mod feeds;
mod inbox;
mod index;
mod lending;
mod manager;
pub mod messages;
mod offer_checks;
mod persistence;
mod publishing;
pub mod pulls;
mod record;
mod selector_text;
pub mod subscriptions;
mod unreachable;
mod view;
mod visibility;

pub use config::Config;
pub use manager::Manager;
pub use messages::{Effect, Input};
pub use view::{CandidateView, EndpointView, PartnerQueryCounts};
