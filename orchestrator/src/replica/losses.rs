//! The ways in which a replica loses its provider.

mod eviction;
mod preemption;
mod silence;
