//! The replicas of an intent, and every change of their state. Other modules can read them, and call the operations here.
//!
//! There are four layers, and each calls only those before it:
//!
//! | layer | files |
//! |---|---|
//! | one `Replica` | `state.rs` |
//! | parts that own their state | `list.rs`, `old_copies.rs`, `releases.rs`, `custody.rs`, `inventory.rs`, `reasons.rs`, `timeline.rs`, `events.rs` |
//! | `ReplicaSet`, which connects the parts, and deploys and stops replicas | `set.rs` |
//! | `Placer`, which searches for capacity, and its `Visits` to volumes | `placer.rs`, `visits.rs` |
//!
//! The folders `search`, `lifecycle`, `losses`, `updates`, `data`, `kinds`, `status` and `rows` each cover one subject in all layers.

pub(crate) mod backoff;
pub(crate) mod custody;
pub(crate) mod data;
mod events;
pub(crate) mod exit;
mod identity;
mod idle;
pub(crate) mod inventory;
pub(crate) mod kinds;
pub(crate) mod lifecycle;
pub(crate) mod list;
mod losses;
mod old_copies;
pub(crate) mod placer;
mod reasons;
mod releases;
mod rows;
mod search;
pub(crate) mod set;
pub(crate) mod state;
mod status;
mod stop_order;
mod timeline;
pub(crate) mod updates;
mod visits;
