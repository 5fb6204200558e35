//! Moves opaque bytes between nodes over libp2p. This is the only crate that uses libp2p, and it knows nothing of REAR.
//!
//! ```text
//!  Handle ──commands──►┌────────┐──one-way events──► Events
//!                      │ driver │                      ▲
//!  other nodes ◄──────►│ Swarm  │──streams──► serving ─┘   (one task for each inbound request)
//!                      └────────┘
//! ```
//! One task (`driver`) owns the swarm and only polls it: it does no disk operations, reads no streams, and never
//! blocks. A request uses one stream: the caller writes one frame, closes its side, and reads one frame or one marker.
//! This happens in the caller's own future, so dropping it cancels the request, and its deadline is exact. The receiver
//! handles each request in a separate task, so the swarm never waits for a response. The wire format is that of
//! libp2p's request-response protocol.
//!
//! Noise or TLS has verified the key of each `peer` in this crate. The transport never retries a request; that is up to
//! the caller.
//!
//! | subject | files |
//! |---|---|
//! | the application's interface | `start.rs`, `config.rs`, `handle.rs`, `event.rs` |
//! | the task that polls libp2p, and its streams | `driver.rs`, `swarm.rs`, `streams.rs` |
//! | requests | `request.rs`, `serve.rs`, `frame.rs` |
//! | one stream for many requests | `session.rs` |
//! | tunnels, with credit and budgets for unread data | `tunnel.rs` |
//! | listening | `listen.rs`, `entrance.rs`, `reach.rs` |
//! | dialling | `address_book.rs`, `redial.rs`, `named.rs`, `proxy.rs` |
//! | QUIC, and its congestion control | `quic.rs`, `quic/congestion.rs` |
//! | hole punching | `driver/introductions.rs`, `circuits.rs` |
//! | connections through a member of a pool | `relay.rs`, `relaying.rs`, `pool.rs`, `driver/relays.rs` |
//! | changes of the public address | `driver/moves.rs` |
//! | restarted and copied nodes | `node_instance.rs`, `driver/instances.rs` |
//! | peers with another protocol | `version.rs`, `driver/versions.rs` |
//! | simulated networks | `carrier.rs` |
#![warn(missing_docs)]

mod address_book;
#[cfg(feature = "bare")]
pub mod bare;
mod behaviour;
mod carrier;
mod circuits;
mod config;
mod driver;
mod entrance;
mod event;
mod filtered;
mod frame;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod handle;
mod id;
mod listen;
mod named;
mod network;
mod node_instance;
mod peer_stream;
mod pool;
mod proxy;
mod quic;
mod reach;
mod redial;
mod relay;
mod relaying;
mod request;
mod serve;
mod session;
mod start;
mod streams;
mod swarm;
mod tunnel;
mod version;

pub use carrier::{ByteStream, Carrier, Incoming};
pub use circuits::Membership;
pub use config::{Config, Limits};
pub use event::{Event, Events, Responder, ResponseError};
pub use frame::FrameError;
pub use handle::{DialError, Handle};
pub use listen::{StartError, check_address};
pub use node_instance::NodeInstance;
pub use pool::RelayUse;
pub use proxy::{Proxy, UnusableProxy};
pub use request::RequestError;
pub use start::{start, start_over};
pub use streams::{OpenError, Protocol};
pub use tunnel::{Grouping, Tunnel};
pub use version::{Incompatible, PROTOCOL};
