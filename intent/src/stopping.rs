//! Works out what is left to run of an intent while some of its services are stopped.

use std::collections::BTreeSet;

use kernel::{Quantity, Resources};
use rear_proto::pod::{Container, Pod};

use super::{Component, Image, Intent};

impl Intent {
    /// Returns the intent without the named services, and with the named schedules suspended.
    #[must_use]
    pub fn without_services(mut self, names: &BTreeSet<String>) -> Self {
        self.workloads.iter_mut().for_each(|component| component.leave_out(names));
        self.schedules.iter_mut().for_each(|schedule| schedule.suspended |= names.contains(&schedule.name));
        self
    }
}

impl Component {
    fn leave_out(&mut self, names: &BTreeSet<String>) {
        let services = self.service_names();
        if !services.iter().any(|name| names.contains(*name)) {
            return;
        }
        let is_shared = services.len() > 1;
        let stays = |container: &Container| !names.contains(&container.name);
        let goes_on = |pod: &Pod| {
            pod.init_containers.iter().filter(|container| container.sidecar).chain(&pod.containers).any(stays)
        };
        let pod = match &mut self.workload.image {
            Image::Pod(pod) if is_shared && goes_on(pod) => pod,
            Image::Pod(_) | Image::Oci(_) | Image::Wasm { .. } => {
                self.replicas = 0;
                return;
            }
        };
        for &Container { cpu, memory, gpus, .. } in pod.all_containers().filter(|container| !stays(container)) {
            let freed = Resources { cpu, memory, gpu: Quantity::units(gpus.into()), ..Resources::default() };
            self.workload.resources = self.workload.resources.saturating_sub(&freed);
        }
        pod.init_containers.retain(stays);
        pod.containers.retain(stays);
        // A pod needs a main container, and nothing waits for the last sidecar any more.
        while pod.containers.is_empty()
            && let Some(last) = pod.init_containers.pop()
        {
            pod.containers.extend(last.sidecar.then_some(Container { sidecar: false, ..last }));
        }
        // A provider would wait for these ports to open.
        let is_closed =
            |port: &String| self.port_sources.get(port).is_some_and(|source| names.contains(&source.service));
        self.workload.ports.retain(|port| !is_closed(&port.name));
    }
}
