//! Ports of workloads: their protocols, and the abilities that they demand from providers.

use serde::{Deserialize, Serialize};

use super::{
    Ability, Component, DataRules, Deployment, Image, Intent, Workload,
    check::{Checked, check_image, wrong},
};

/// A port that a workload serves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Port {
    /// Name (`http`).
    pub name: String,
    /// Port number.
    pub port: u16,
    /// Its protocol.
    #[serde(default, skip_serializing_if = "Protocol::is_tcp")]
    pub protocol: Protocol,
    /// Whether the intent may also run at providers that lack the protocol; the port is closed there.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

/// The entry of a compose file that publishes a port.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PortSource {
    pub service: String,
    /// Whether it names a loopback address, as in `127.0.0.1:5432:5432`.
    pub loopback_only: bool,
}

/// The transport protocol of a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    #[default]
    Tcp,
    Udp,
}

impl Protocol {
    pub const fn is_tcp(&self) -> bool {
        matches!(self, Self::Tcp)
    }
}

impl Port {
    pub fn tcp(name: impl Into<String>, port: u16) -> Self {
        Self { name: name.into(), port, protocol: Protocol::Tcp, optional: false }
    }
}

impl Intent {
    /// Returns what it needs of the providers of all its containers. The providers of clients need them, too.
    pub fn abilities(&self) -> Vec<Ability> {
        let has_all = self.needs_all_ports();
        let mut ports = self.workloads.iter().flat_map(|component| &component.workload.ports);
        let has_udp = ports.any(|port| port.protocol == Protocol::Udp && !port.optional);
        let needs = [has_all.then_some(Ability::AllPorts), has_udp.then_some(Ability::Udp)];
        needs.into_iter().flatten().collect()
    }

    /// Returns whether its containers may connect to ports of each other that they haven't listed.
    pub fn needs_all_ports(&self) -> bool {
        self.has_names() && self.workloads.iter().any(|component| component.workload.all_ports)
    }

    /// Returns the protocol of a workload's port.
    pub fn protocol(&self, workload: &str, port: &str) -> Protocol {
        let mut ports = self.component(workload).into_iter().flat_map(|component| &component.workload.ports);
        ports.find(|known| known.name == port).map(|port| port.protocol).unwrap_or_default()
    }

    /// Removes the optional ports of each workload that `stored` has without them and otherwise unchanged, and the ports of services
    /// that lead to them. Earlier versions left out the UDP ports of manifests, and the same manifests must not replace a pod.
    #[must_use]
    pub fn with_stored_ports(mut self, stored: &Self) -> Self {
        for schedule in &mut self.schedules {
            let Some(known) = stored.schedules.iter().find(|known| known.name == schedule.name) else { continue };
            for component in &mut schedule.workloads {
                component.keep_stored_ports(&known.workloads);
            }
        }
        for component in &mut self.workloads {
            let removed = component.keep_stored_ports(&stored.workloads);
            self.services.retain_mut(|service| {
                let ports = &mut service.ports;
                if ports.is_empty() || !service.workloads.contains(&component.workload.name) {
                    return true;
                }
                ports.retain(|port| {
                    !removed.iter().any(|gone| (gone.port, gone.protocol) == (port.target, port.protocol))
                });
                !ports.is_empty()
            });
        }
        self
    }

    /// Checks that only containers ask for UDP or for all ports, and that the latter have their own names.
    pub(super) fn check_protocols(&self) -> Checked {
        for (at, component) in self.workloads.iter().enumerate() {
            let path = format!("spec.workloads[{at}]");
            let workload = &component.workload;
            let has_udp = workload.ports.iter().any(|port| port.protocol == Protocol::Udp);
            if matches!(workload.image, Image::Wasm { .. }) && (has_udp || workload.all_ports) {
                return wrong(
                    format!("{path}.ports"),
                    "a WebAssembly component serves only HTTP, and only on ports that you list: remove 'all' and \
                     'udp', or use an 'image'",
                );
            }
            if !workload.all_ports {
                continue;
            }
            if !self.services.is_empty() || !self.schedules.is_empty() || self.within.is_some() {
                let why = "an intent with services, schedules or 'within' cannot open all ports: list the ports \
                     that it needs";
                return wrong(format!("{path}.ports"), why);
            }
            let names = (1..=component.replicas).map(|number| component.replica_name(number));
            let is_taken = |name: &String| {
                *name != workload.name
                    && (self.component(name).is_some() || self.uses.iter().any(|used| used.name == *name))
            };
            if let Some(name) = names.into_iter().find(is_taken) {
                let why =
                    format!("the replica '{name}' has the same name as a workload or service: rename one of them");
                return wrong(format!("{path}.name"), why);
            }
            check_image(&path, &component.open_replica(component.replicas).image)?;
        }
        Ok(())
    }
}

impl Workload {
    /// Returns the workload without the settings that don't change a running copy.
    pub fn comparable(&self) -> Self {
        let ports = self.ports.iter().map(|port| Port { optional: false, ..port.clone() }).collect();
        Self { retries: None, kind: None, images: None, data: DataRules::default(), ports, ..self.clone() }
    }
}

impl Component {
    /// Removes and returns the optional ports, if the workload differs from a stored one only in them.
    pub(super) fn keep_stored_ports(&mut self, stored: &[Self]) -> Vec<Port> {
        // A user who gives a port a local number wants it.
        let is_dispensable = |port: &Port| port.optional && !self.local.contains_key(&port.name);
        let (removed, ports): (Vec<_>, Vec<_>) = self.workload.ports.iter().cloned().partition(is_dispensable);
        let without = Workload { ports, ..self.workload.clone() };
        let is_same =
            |known: &Self| known.workload.name == without.name && known.workload.comparable() == without.comparable();
        if !stored.iter().any(is_same) {
            return Vec::new();
        }
        self.workload = without;
        removed
    }

    /// Returns what the provider of a replica runs, under the replica's name.
    pub fn replica(&self, number: u16) -> Deployment {
        let workload = if self.workload.all_ports { self.open_replica(number) } else { self.workload.clone() };
        workload.deploy(self.replica_name(number))
    }

    /// Returns a replica as a pod that admits all ports. Its host name is that of the replica, since its programs announce it.
    fn open_replica(&self, number: u16) -> Workload {
        let mut workload = self.workload.clone();
        if let Some(pod) = workload.make_deployed_pod() {
            pod.all_ports = true;
            pod.hostname.get_or_insert_with(|| self.replica_name(number));
        }
        workload
    }
}

#[cfg(test)]
mod tests;
