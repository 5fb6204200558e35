//! Connects the networks of the Network Manager with the host, and with the tables of the other managers.

use std::collections::BTreeMap;

use federation::NetworkAccess;
use kernel::{ContractId, NodeId, Time};
use network::networks::{Members, Networks, Replica, SharedPorts, Tables, wire};
use orchestrator::services::{Backend, PortView};
use rear_proto::{Refusal, membership::Role};

use super::Agent;
use crate::{
    event::{Batch, Output, Watch},
    managers::{ManagerId, Managers},
};

// An announcement must be able to carry all the ports that an intent may share. The two crates don't know each other,
// so their limits are compared here.
const _: () = assert!(orchestrator::intent::MAX_SHARED_PORTS <= wire::MAX_SHARED_PORTS);

impl Agent {
    /// Tells the networks about the intents that a batch has changed.
    pub(super) fn note_changed_intents(&mut self, now: Time, batch: &Batch) {
        for output in &batch.outputs {
            if let Output::Changed(Watch::Intent(id)) = output {
                let shares_ports = self.managers.orchestrator.shares_ports(id);
                self.with_networks(now, |networks, _| networks.intent_changed(now, shares_ports));
            }
        }
    }

    /// Calls the networks with read access to the tables of the other managers.
    pub(super) fn with_networks(&mut self, now: Time, call: impl FnOnce(&mut Networks, &dyn Tables)) {
        let Managers { network, federation, orchestrator, vfabric, .. } = &mut self.managers;
        let (networks, sales) = network.networks_and_sales();
        call(networks, &OtherManagers { now, sales, federation, orchestrator, vfabric });
        self.changed[ManagerId::Network as usize] = true;
    }
}

/// The managers whose state the Network Manager reads directly, to look up host names. No other manager may bypass
/// messages like this.
struct OtherManagers<'a> {
    now: Time,
    sales: network::Sales<'a>,
    federation: &'a federation::Manager,
    orchestrator: &'a orchestrator::Manager,
    vfabric: &'a vfabric::Manager,
}

impl Tables for OtherManagers<'_> {
    fn now(&self) -> Time {
        self.now
    }

    fn role(&self, node: &NodeId) -> Option<Role> {
        self.federation.role_in_domain(self.now, node)
    }

    fn supernodes(&self) -> Vec<NodeId> {
        self.federation.usable_supernodes(self.now)
    }

    fn partners(&self) -> Vec<NodeId> {
        self.federation.partner_supernodes(self.now)
    }

    fn secret_of_sale(&self, contract: &ContractId) -> Option<[u8; 32]> {
        self.sales.secret(contract)
    }

    fn access(&self, peer: &NodeId, network: &str) -> Result<Option<Members>, Refusal> {
        match self.federation.network_access(self.now, peer, network)? {
            NetworkAccess::OwnNode { own_suffix, others } => Ok(Some(Members { own_suffix, others })),
            NetworkAccess::Partner => Ok(None),
        }
    }

    fn shared(&self) -> SharedPorts {
        let mut shared = SharedPorts::new();
        for shared_name in self.orchestrator.shared_names() {
            let mut ports = BTreeMap::new();
            for PortView { port, backends } in shared_name.ports {
                let replicas =
                    backends.into_iter().map(|Backend { on, workload, port }| (Replica { on, workload }, port));
                ports.insert(port, replicas.collect());
            }
            shared.insert((shared_name.network, shared_name.name), ports);
        }
        shared
    }

    fn networks_of(&self, replica: &Replica) -> Vec<String> {
        if let Some(request) = self.vfabric.borrower().request_at(replica.on, &replica.workload)
            && let Some(services) = self.orchestrator.services(request)
        {
            services.networks
        } else {
            Vec::new()
        }
    }
}
