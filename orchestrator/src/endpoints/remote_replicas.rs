//! The replicas of an intent that run at providers, with the ports on which they serve each other.

use manager_messages::{RemoteReplica, ServedPort, ServedPorts};
use rear_proto::{local::Placement, workload::Status};

use crate::{
    intent::{Intent, Protocol},
    replica::{set::ReplicaSet, state::State},
};

/// Returns the replicas that are deployed at providers; none if the intent's workloads have no names for each other.
pub(crate) fn remote_replicas(set: &ReplicaSet) -> Vec<RemoteReplica> {
    let mut replicas = Vec::new();
    if !set.intent().has_names() {
        return replicas;
    }

    for replica in set.replicas.iter() {
        let State::Deployed { place, run, .. } = replica.state() else { continue };
        let Placement::Remote(contract) = place.on else { continue };
        if replica.is_service() || replica.exit().is_some() {
            continue;
        }
        replicas.push(RemoteReplica {
            contract,
            provider: place.node,
            workload: replica.workload().name.clone(),
            component: replica.component().to_owned(),
            strangers: set.intent().strangers(replica.component()).map(|other| other.workload.name.clone()).collect(),
            ports: served_ports(set.intent(), replica.component()),
            is_running: run.status == Status::Running,
        });
    }
    replicas
}

/// Returns the ports of a workload that the intent's names lead to.
fn served_ports(intent: &Intent, component: &str) -> ServedPorts {
    let mut ports = ServedPorts::default();
    for service in intent.services().iter() {
        if service.workloads.iter().any(|name| name == component) {
            ports.listed.extend(service.ports.iter().map(|port| served_port(port.protocol, port.target)));
        }
    }
    ports.has_all_tcp_ports = intent.component(component).is_some_and(|component| component.workload.all_ports);
    ports
}

const fn served_port(protocol: Protocol, port: u16) -> ServedPort {
    match protocol {
        Protocol::Tcp => ServedPort::Tcp(port),
        Protocol::Udp => ServedPort::Udp(port),
    }
}
