//! The replicas of an intent, and every change of their state. Other modules can read them, and call the operations here.
//!
//! There are three layers, and each calls only those before it: `Replica` (`state.rs`) is one replica, `ReplicaSet` (`set.rs`)
//! deploys and stops them, and `Placer` (`placer.rs`) searches for capacity. The other files each cover one subject in all layers.

pub(crate) mod backoff;
pub(crate) mod capacity;
pub(crate) mod custody;
mod data;
mod events;
mod eviction;
pub(crate) mod exit;
mod finished;
mod home;
mod identity;
mod idle;
mod idle_data;
mod in_place;
pub(crate) mod inventory;
pub(crate) mod keep;
mod lifecycle;
pub(crate) mod list;
mod moving;
mod notes;
mod order;
mod persistence;
mod pinned;
pub(crate) mod placer;
mod placing;
pub(crate) mod ports;
mod postponed;
mod preemption;
mod reasons;
mod releases;
pub(crate) mod relocation;
mod replaced;
mod replacing;
mod responses;
mod restarting;
pub(crate) mod set;
mod silence;
mod slots;
mod standby;
mod standing;
pub(crate) mod state;
mod stop_order;
pub(crate) mod succession;
mod timeline;
mod unstarted;
mod upgrade;
mod uses;
pub(crate) mod visits;
pub(crate) mod volumes;
mod waiting;
mod writable_files;
