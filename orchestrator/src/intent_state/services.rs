//! The replicas that serve the services of an intent now.

use rear_proto::workload::Status;

use super::{IntentState, Replica, State, TargetState};
use crate::{
    intent::{Component, Protocol, Service, ServicePort},
    services::{Backend, PortView, ServiceView, Services},
};

impl IntentState {
    /// Returns the services with the replicas that serve them.
    pub(crate) fn services(&self) -> Services {
        let intent = self.intent();
        let namespace = intent.namespace().to_owned();
        let all = |services| Services {
            intent: self.id(),
            namespace,
            services,
            networks: Vec::new(),
            network_names: Vec::new(),
        };
        if !intent.has_names() {
            return all(Vec::new());
        }
        let service = |service: &Service| {
            let port = |port: &ServicePort| PortView { port: port.port, backends: self.serving(service, *port) };
            let of = |protocol| service.ports.iter().filter(|port| port.protocol == protocol).map(port).collect();
            ServiceView { udp_ports: of(Protocol::Udp), ..ServiceView::new(service.name.clone(), of(Protocol::Tcp)) }
        };
        let used = self.replicas().iter().filter(|replica| replica.is_service()).map(Replica::service_view);
        let mut services = intent.services().iter().map(service).chain(used).collect();
        self.open_all_ports(&mut services);
        all(services)
    }

    /// Returns the ports that a live intent shares, each with its network and its workload.
    pub(crate) fn shared_ports(&self) -> impl Iterator<Item = (&str, &str, PortView)> {
        let is_over = |name: &String| self.replicas().iter().all(|it| it.component != *name || it.exit.is_some());
        let sharing = self.intent.workloads.iter().filter(move |component| {
            !component.shared.is_empty() && self.target == TargetState::Live && !is_over(&component.workload.name)
        });
        sharing.flat_map(move |Component { workload, shared, .. }| {
            let name = &workload.name;
            let service =
                Service { name: name.clone(), ports: Vec::new(), workloads: vec![name.clone()], unready: false };
            workload.ports.iter().filter_map(move |port| {
                let network = shared.get(&port.name)?;
                let backends = self.serving(&service, ServicePort::tcp(port.port, port.port));
                Some((network.as_str(), name.as_str(), PortView { port: port.port, backends }))
            })
        })
    }

    fn serving(&self, service: &Service, ServicePort { port, target, protocol }: ServicePort) -> Vec<Backend> {
        let may_serve = |status: &Status| match status {
            Status::Running => true,
            Status::Starting => service.unready,
            Status::BackingOff { .. } | Status::Succeeded | Status::Failed { .. } | Status::Stopped => false,
        };
        let workloads = &service.workloads;
        let replicas = self.replicas().iter().filter(|replica| workloads.contains(&replica.component));
        let backend = replicas.filter_map(|replica| match &replica.state {
            State::Deployed { place, run, .. } if may_serve(&run.status) && replica.exit.is_none() => {
                Some(Backend { on: place.on, workload: replica.workload.name.clone(), port: target })
            }
            _ => None,
        });
        let mut backends: Vec<_> = backend.chain(self.replaced(workloads, &service.name, (protocol, port))).collect();
        if backends.is_empty() {
            let own = (0..self.replicas.len()).filter(|index| workloads.contains(&self.replicas[*index].component));
            backends.extend(own.filter_map(|index| Some(Backend { port: target, ..self.unready_backend(index)? })));
        }
        backends
    }
}
