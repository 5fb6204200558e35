//! Guests on a lent machine: their notices, and the programs that compete with them.

use kernel::{Quantity, Resources, Time};
use rear_proto::lending::NoticeCause;
use serde::{Deserialize, Serialize};

/// The processor time of a collector: a worker that only hands over results. A paused provider still sells this much.
pub const COLLECTOR_CPU: Quantity = Quantity::millis(100);
/// The memory of a collector.
pub const COLLECTOR_MEMORY: Quantity = Quantity::bytes(128 << 20);

/// Returns whether a partition has nothing but storage. A full provider runs a collector on that, outside its offer.
pub fn is_storage_only(partition: &Resources) -> bool {
    !partition.is_zero() && Resources { storage: Quantity::ZERO, ..*partition }.is_zero()
}

/// A notice that a guest has been given. It is never withdrawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    pub given: Time,
    /// When anything that still runs is killed.
    pub deadline: Time,
    pub cause: NoticeCause,
}

kernel::rebase!(Notice: given, deadline);

/// One measurement of the programs on this machine that Tombolo has not started.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OutsideUse {
    /// All cores and memory of the machine.
    pub machine: Resources,
    /// The cores and memory that these programs use.
    pub used: Resources,
    pub is_memory_low: bool,
    /// The names of the GPUs that they compute on.
    pub gpus: Vec<String>,
}
