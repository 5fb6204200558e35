//! The state of the search for capacity.
//!
//! Most methods of `Placer` are in the other files of this module, beside the replicas' methods on the same subject.

use std::collections::BTreeSet;

use kernel::Key;
use manager_messages::ClusterId;
use rear_proto::local::Placement;

use super::visits::Visits;
use crate::queue::entry::QueueEntry;

/// Finds capacity for the replicas of an intent, starts them, and replaces those that are lost.
#[derive(Debug, Default)]
pub(crate) struct Placer {
    pub(crate) queue: QueueEntry,
    /// The executors' accesses to volumes. These order contracts too, and must take turns with the replicas' orders.
    pub(crate) visits: Visits,
    /// The cluster that had no room for all replicas in the latest search.
    pub(super) tried_cluster: Option<ClusterId>,
    /// Number of replicas whose provider was lost since the start of this node.
    pub(super) lost_replicas: u32,
    /// The places of the services whose accounts the workloads have, in the order of the used services.
    pub(super) known_accounts: Vec<Placement>,
    /// The origins of the replicas whose standby orders were accepted.
    pub(super) standby_orders: BTreeSet<Key>,
}

impl Placer {
    /// Returns how many of the intent's replicas have lost their provider since the start of this node.
    pub(crate) const fn lost_replicas(&self) -> u32 {
        self.lost_replicas
    }
}
