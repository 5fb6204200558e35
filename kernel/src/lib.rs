//! Types that all crates share: ids, time, quantities, randomness, and the trait [`Manager`].
//!
//! This crate reads no clock, opens no file or socket, and asks the system for no randomness: callers pass in the time
//! and the seeded generator.
//!
//! | subject | files |
//! |---|---|
//! | managers and their settings | `manager.rs`, `settings.rs` |
//! | ids | `id.rs` |
//! | amounts | `quantity.rs`, `resources.rs` |
//! | time | `time.rs`, `timers.rs`, `backoff.rs`, `rate.rs` |
//! | changes of the system clock | `jump.rs`, `rebase.rs` |
//! | seeded randomness | `random.rs` |
//! | where an address can be reached from | `reach.rs` |
//! | bugs that the simulator must find | `planted.rs` |
#![warn(missing_docs)]

mod backoff;
mod id;
mod jump;
mod manager;
pub mod planted;
mod quantity;
mod random;
mod rate;
mod reach;
mod rebase;
mod resources;
#[cfg(feature = "schema")]
mod schema;
mod settings;
mod time;
mod timers;

pub use backoff::{Backoff, Pauses};
pub use id::{
    AllocationId, ContractId, Digest, DomainKey, FederationId, FlavourId, IntentId, Key, NodeId, OutgoingRequestId,
    ParseIdError, QueryId, RequestId, Ticket,
};
pub use jump::{Jump, JumpDetector, STORE_TIME_EVERY};
pub use manager::{Context, Manager, Wake};
pub use quantity::{ParseQuantityError, Quantity, readable_size};
pub use random::Rng;
pub use rate::RateLimit;
pub use reach::{Reach, ip_of};
pub use rebase::{ClockCorrection, Rebase};
pub use resources::{Resource, Resources, Shortage};
pub use settings::Settings;
pub use time::{ParseSpanError, Span, Time};
pub use timers::{TimerKey, Timers};
