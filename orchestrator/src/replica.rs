//! The replicas of an intent, and every change of their state. Other modules can read the replicas, and change them
//! only through the operations here.
//!
//! There are four layers, and each calls only the layers before it:
//!
//! | layer | files |
//! |---|---|
//! | one `Replica` | `state.rs` |
//! | parts that own their state | `list.rs`, `old_copies.rs`, `releases.rs`, `shared_places.rs`, `custody.rs`, `inventory.rs`, `reasons.rs`, `timeline.rs`, `events.rs`, `log_history.rs` |
//! | `ReplicaSet`, which connects the parts, and deploys and stops replicas | `set.rs` |
//! | `Placer`, which searches for capacity, and its `Visits` to volumes | `placer.rs`, `visits.rs` |
//!
//! The folders `search`, `lifecycle`, `losses`, `updates`, `data`, `kinds`, `status` and `rows` each cover one subject
//! in all layers.
//!
//! These terms are used throughout:
//!
//! - A replica's *place* is the capacity on which it runs: an allocation on this node, or a contract with another node.
//!   The place of its *data* (`DataPlace`) is where a provider keeps that data, and outlasts the contract.
//! - An *order* is a request to a provider for a contract.
//! - The *owner* of an intent is the user who submitted it.
//! - The *row* of an intent is the record from which it is restored when this node restarts. `cx.is_dirty` has the row
//!   written again, `cx.changed` notifies the intent's watchers, and `cx.mark_changed` does both.
//! - A *slot* is a replica that runs the tasks of a job, one after another.
//! - A *guest* is a workload on borrowed capacity that the provider may take back after giving *notice*.
//! - Data is *idle* while a provider keeps it and no replica uses it. A replica *claims* idle data to start on it. Data
//!   is *overdue* if its provider still keeps it after the promised time, and may delete it at any moment.
//!
//! Where a replica's index is expected, `usize::MAX` stands for no replica.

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
pub(crate) mod log_history;
mod losses;
mod old_copies;
pub(crate) mod placer;
mod reasons;
mod releases;
mod rows;
mod search;
pub(crate) mod set;
pub(crate) mod shared_places;
pub(crate) mod state;
mod status;
mod stop_order;
mod timeline;
pub(crate) mod updates;
mod visits;
