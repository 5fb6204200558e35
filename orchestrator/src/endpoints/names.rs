//! The names by which an intent's workloads reach each other, and the replicas that currently serve these names.

use std::collections::BTreeSet;

use super::{
    all_ports::{add_kept_names, open_all_ports},
    backends::serving,
    remote_replicas::remote_replicas,
};
use crate::{
    intent::{Component, Protocol, Service, ServicePort},
    replica::{set::ReplicaSet, state::Replica},
    services::{PortView, ServiceView, Services},
};

/// Returns the services with the replicas that serve them, as the replica `reader` sees them.
pub(crate) fn services(set: &ReplicaSet, reader: Option<&Replica>) -> Services {
    let intent = set.intent();
    let mut services = Vec::new();
    if intent.has_names() {
        services.extend(intent.services().iter().map(|service| service_view(set, service)));
        // The services of other nodes that the intent uses have names, too.
        services.extend(set.replicas.iter().filter(|replica| replica.is_service()).map(Replica::service_view));
        open_all_ports(set, &mut services);
        if let Some(reader) = reader {
            apply_segments(set, reader, &mut services);
        }
        add_kept_names(set, reader, &mut services);
    }

    let namespace = intent.namespace().to_owned();
    let replicas = remote_replicas(set);
    Services { intent: set.id(), namespace, services, replicas, networks: Vec::new(), network_names: Vec::new() }
}

/// Removes the names of the workloads that `reader` must not reach, and adds the aliases of its segments. Providers and this
/// node only connect a replica to the names in its list.
fn apply_segments(set: &ReplicaSet, reader: &Replica, services: &mut Vec<ServiceView>) {
    let intent = set.intent();
    let Some(own) = intent.component(reader.component()) else { return };
    let mut hidden: BTreeSet<_> = intent.strangers(reader.component()).flat_map(Component::host_names).collect();
    // A pod takes its address from its own name.
    hidden.remove(&own.replica_name(reader.number()));
    services.retain(|service| !hidden.contains(&service.name));

    for other in &intent.workloads {
        for alias in other.aliases_for(own) {
            let find = |name: &str| services.iter().find(|service| service.name == name);
            if let (Some(service), None) = (find(&other.workload.name), find(alias)) {
                let all_ports = service.all_ports.clone();
                services.push(ServiceView { all_ports, ..ServiceView::new(alias.clone(), Vec::new()) });
            }
        }
    }
}

fn service_view(set: &ReplicaSet, service: &Service) -> ServiceView {
    let mut view = ServiceView::new(service.name.clone(), Vec::new());
    for port in &service.ports {
        let port_view = PortView { port: port.port, backends: serving(set, service, *port) };
        match port.protocol {
            Protocol::Tcp => view.ports.push(port_view),
            Protocol::Udp => view.udp_ports.push(port_view),
        }
    }
    view
}

/// Returns the ports that a live intent shares in networks, each with the names of its network and its workload.
pub(crate) fn shared_ports(set: &ReplicaSet) -> impl Iterator<Item = (&str, &str, PortView)> {
    let sharing = set.intent().workloads.iter().filter(move |component| {
        !component.shared.is_empty() && set.is_live() && has_unended_replica(set, &component.workload.name)
    });
    sharing.flat_map(move |Component { workload, shared, .. }| {
        let name = &workload.name;
        let service = Service { name: name.clone(), ports: Vec::new(), workloads: vec![name.clone()], unready: false };
        workload.ports.iter().filter_map(move |port| {
            let network = shared.get(&port.name)?;
            let backends = serving(set, &service, ServicePort::tcp(port.port, port.port));
            Some((network.as_str(), name.as_str(), PortView { port: port.port, backends }))
        })
    })
}

fn has_unended_replica(set: &ReplicaSet, workload: &str) -> bool {
    set.replicas.iter().any(|replica| replica.component() == workload && replica.exit().is_none())
}
