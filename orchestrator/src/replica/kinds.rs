//! Replicas that aren't ordinary workloads: the slots of a job, used services, and bought capacity.

pub(crate) mod capacity;
mod shared_slots;
mod slots;
mod uses;
