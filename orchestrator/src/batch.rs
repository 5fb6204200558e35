//! Runs the tasks of a job in the replicas that are its slots. `state.rs` is the place to start.

pub(crate) mod after;
mod deliveries;
mod ending;
mod evidence;
mod failures;
mod growth;
pub(crate) mod instances;
mod lifetimes;
mod providers;
mod retry;
pub(crate) mod rows;
mod shortages;
pub(crate) mod slot;
mod slots;
pub(crate) mod spending;
pub(crate) mod state;
mod stopping;
mod tasks;
pub(crate) mod turns;
mod waits;
mod workers;
