//! The managers of a node, by name and by number.

use std::collections::BTreeSet;

use kernel::{Manager as _, Rng, Wake};
use rear_proto::{RecordError, Table, local::NodeIdentity};

use crate::config::Config;

/// The number of managers.
pub(crate) const MANAGERS: usize = 8;

/// The managers, for reading their tables.
#[derive(Debug)]
pub struct Managers {
    /// Intents.
    pub orchestrator: orchestrator::Manager,
    /// Flavours, allocations, ratings.
    pub rear: rear::Manager,
    /// Candidates, endpoints.
    pub discovery: discovery::Manager,
    /// Reservations, contracts.
    pub contract: contract::Manager,
    /// Routers.
    pub network: network::Manager,
    /// Peerings, workloads.
    pub vfabric: vfabric::Manager,
    /// Members.
    pub federation: federation::Manager,
    /// Models, images and components.
    pub library: library::Manager,
}

impl Managers {
    /// Returns the name of a workload that may lose the data of its volumes if this node is drained: its contract keeps none, or
    /// kept data would take more storage than it may.
    pub fn endangered_by_drain(&self) -> Option<String> {
        let mut ending = BTreeSet::new();
        let mut with_data = self.vfabric.with_data();
        let first =
            with_data.find(|instance| ending.insert(instance.allocation) && !self.rear.has_room_to_keep(&ending));
        first.map(|instance| instance.workload)
    }

    /// Creates all managers with empty state.
    pub(crate) fn new(mut config: Config, identity: NodeIdentity, mut rng: Rng) -> Self {
        let me = identity.signer.id();
        (config.orchestrator.lease, config.vfabric.lease) = (config.contract.lease, config.contract.lease);
        config.orchestrator.keep_data = config.rear.keep_data;
        Self {
            orchestrator: orchestrator::Manager::new(config.orchestrator, me),
            rear: rear::Manager::new(config.rear, me, identity.domain),
            discovery: discovery::Manager::new(config.discovery, identity.clone(), rng.fork()),
            contract: contract::Manager::new(config.contract, identity.clone(), rng.fork()),
            network: network::Manager::new(config.network, identity.signer.clone()),
            vfabric: vfabric::Manager::new(config.vfabric, me, rng.fork()),
            federation: federation::Manager::new(config.federation, identity.signer.clone(), rng.fork()),
            library: library::Manager::new(identity.signer.clone(), identity.domain),
        }
    }

    /// Restores a row of the manager that stores it.
    pub(crate) fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        match table {
            Table::Starts => Ok(()),
            Table::Intents | Table::Ended => self.orchestrator.restore(table, key, value),
            Table::Flavours | Table::Allocations | Table::Ratings => self.rear.restore(table, key, value),
            Table::Candidates | Table::Subscriptions => self.discovery.restore(table, key, value),
            Table::Reservations | Table::Contracts | Table::Renewals | Table::Keys => {
                self.contract.restore(table, key, value)
            }
            Table::Peerings | Table::Workloads => self.vfabric.restore(table, key, value),
            Table::Membership
            | Table::Members
            | Table::Tokens
            | Table::Partners
            | Table::Interconnect
            | Table::Governance => self.federation.restore(table, key, value),
            Table::Library => self.library.restore(table, key, value),
        }
    }

    /// Returns when a manager's next timer is due, by the number of the manager.
    pub(crate) fn next_wake(&self, number: usize) -> Option<Wake> {
        match number {
            0 => self.orchestrator.next_wake(),
            1 => self.rear.next_wake(),
            2 => self.discovery.next_wake(),
            3 => self.contract.next_wake(),
            4 => self.network.next_wake(),
            5 => self.vfabric.next_wake(),
            6 => self.federation.next_wake(),
            _ => self.library.next_wake(),
        }
    }
}
