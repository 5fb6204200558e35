//! Connects the networks of the Network Manager with the host, and with the tables of the other managers.

use federation::NetworkAccess;
use kernel::{NodeId, Time};
use network::networks::{Action, Input, Members, Networks, Replica, SharedPorts, Tables, wire};
use orchestrator::services::{Backend, PortView};
use rear_proto::{Refusal, membership::Role};

use super::Agent;
use crate::{
    event::{Batch, Output, Watch},
    managers::{ManagerId, Managers},
};

const _: () = assert!(orchestrator::intent::MAX_SHARED_PORTS <= wire::MAX_SHARED_PORTS);

impl Agent {
    /// Handles an input about the networks of federations. It changes no rows, but may change [`next_wake`](Self::next_wake).
    pub fn handle_network_input(&mut self, now: Time, input: Input) {
        self.with_networks(now, |networks, tables| networks.handle(tables, input));
        self.plan_wakes();
    }

    /// Returns the work for networks that has come up since the last call. A host with networks calls this after each batch and
    /// each network input; others can ignore it.
    pub fn take_network_actions(&mut self) -> Vec<Action> {
        self.managers.network.networks.take_actions()
    }

    /// Tells the networks about the intents that a batch has changed.
    pub(super) fn note_changed_intents(&mut self, now: Time, batch: &Batch) {
        for output in &batch.outputs {
            if let Output::Changed(Watch::Intent(id)) = output {
                let shares_ports = self.managers.orchestrator.shares_ports(id);
                self.with_networks(now, |networks, _| networks.intent_changed(now, shares_ports));
            }
        }
    }

    pub(super) fn with_networks(&mut self, now: Time, call: impl FnOnce(&mut Networks, &dyn Tables)) {
        let Managers { network, federation, orchestrator, vfabric, .. } = &mut self.managers;
        call(&mut network.networks, &OtherManagers { now, federation, orchestrator, vfabric });
        self.changed[ManagerId::Network as usize] = true;
    }
}

struct OtherManagers<'a> {
    now: Time,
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

    fn access(&self, peer: &NodeId, network: &str) -> Result<Option<Members>, Refusal> {
        Ok(match self.federation.network_access(self.now, peer, network)? {
            NetworkAccess::OwnNode { own_suffix, others } => Some(Members { own_suffix, others }),
            NetworkAccess::Partner => None,
        })
    }

    fn shared(&self) -> SharedPorts {
        let replica = |Backend { on, workload, port }| (Replica { on, workload }, port);
        let port = |PortView { port, backends }| (port, backends.into_iter().map(replica).collect());
        let names = self.orchestrator.shared_names().into_iter();
        names.map(|it| ((it.network, it.name), it.ports.into_iter().map(port).collect())).collect()
    }

    fn networks_of(&self, replica: &Replica) -> Vec<String> {
        let request = self.vfabric.consumer().request_at(replica.on, &replica.workload);
        request.and_then(|request| self.orchestrator.services(request)).map(|it| it.networks).unwrap_or_default()
    }
}
