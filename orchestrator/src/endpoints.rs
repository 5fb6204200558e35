//! The addresses and names at which workloads are reached, and the replicas behind them.

pub(crate) mod addresses;
mod all_ports;
mod backends;
pub(crate) mod names;
pub(crate) mod remote_replicas;
