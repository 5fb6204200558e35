//! The starts, restarts and ends of replicas.

mod finished;
pub(crate) mod ports;
mod restarting;
mod start_order;
mod unstarted;
mod whole_intent;
