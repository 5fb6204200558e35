//! The replicas that serve the services of an intent now.

use super::{
    all_ports::{add_kept_names, open_all_ports},
    backends::serving,
};
use crate::{
    intent::{Component, Protocol, Service, ServicePort},
    replica::{set::ReplicaSet, state::Replica},
    services::{PortView, ServiceView, Services},
};

/// Returns the services with the replicas that serve them, as `reader` sees them.
pub(crate) fn services(set: &ReplicaSet, reader: Option<&Replica>) -> Services {
    let intent = set.intent();
    let namespace = intent.namespace().to_owned();
    let all =
        |services| Services { intent: set.id(), namespace, services, networks: Vec::new(), network_names: Vec::new() };
    if !intent.has_names() {
        return all(Vec::new());
    }
    let service = |service: &Service| {
        let port = |port: &ServicePort| PortView { port: port.port, backends: serving(set, service, *port) };
        let of = |protocol| service.ports.iter().filter(|port| port.protocol == protocol).map(port).collect();
        ServiceView { udp_ports: of(Protocol::Udp), ..ServiceView::new(service.name.clone(), of(Protocol::Tcp)) }
    };
    let used = set.replicas.iter().filter(|replica| replica.is_service()).map(Replica::service_view);
    let mut services = intent.services().iter().map(service).chain(used).collect();
    open_all_ports(set, &mut services);
    add_kept_names(set, reader, &mut services);
    all(services)
}

/// Returns the ports that a live intent shares, each with its network and its workload.
pub(crate) fn shared_ports(set: &ReplicaSet) -> impl Iterator<Item = (&str, &str, PortView)> {
    let is_over = |name: &String| set.replicas.iter().all(|it| it.component() != *name || it.exit().is_some());
    let sharing =
        set.intent().workloads.iter().filter(move |component| {
            !component.shared.is_empty() && set.is_live() && !is_over(&component.workload.name)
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
