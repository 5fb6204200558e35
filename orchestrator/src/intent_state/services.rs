//! The replicas that serve the services of an intent now.

use rear_proto::workload::Status;

use super::{IntentState, Replica, State};
use crate::{
    intent::{Protocol, Service, ServicePort},
    services::{Backend, PortView, ServiceView, Services},
};

impl IntentState {
    /// Returns the services with the replicas that serve them.
    pub(crate) fn services(&self) -> Services {
        let serving = |service: &Service, ServicePort { port, target, protocol }: ServicePort| {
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
            backend.chain(self.replaced(workloads, &service.name, (protocol, port))).collect()
        };
        let intent = self.intent();
        let namespace = intent.namespace().to_owned();
        if !intent.has_names() {
            return Services { intent: self.id(), namespace, services: Vec::new() };
        }
        let service = |service: &Service| {
            let port = |port: &ServicePort| PortView { port: port.port, backends: serving(service, *port) };
            let of = |protocol| service.ports.iter().filter(|port| port.protocol == protocol).map(port).collect();
            ServiceView { udp_ports: of(Protocol::Udp), ..ServiceView::new(service.name.clone(), of(Protocol::Tcp)) }
        };
        let used = self.replicas().iter().filter(|replica| replica.is_service()).map(Replica::service_view);
        let mut services = intent.services().iter().map(service).chain(used).collect();
        self.open_all_ports(&mut services);
        Services { intent: self.id(), namespace, services }
    }
}
