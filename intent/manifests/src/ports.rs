//! Ports: those that a pod's containers declare, and those that Services lead to.

use std::collections::BTreeSet;

use intent::{Port, Protocol};
use k8s_openapi::{
    api::core::v1::{Container, ContainerPort, PodSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};
use rear_proto::limits::MAX_PORTS;

use crate::report::At;

/// The note on ports of other protocols.
const NO_SCTP: &str = "SCTP ports are left out: only TCP and UDP are supported";
/// The note on UDP ports that no Service targets. Many applications have some that they can do without.
const OPTIONAL_UDP: &str =
    "UDP doesn't work on Kubernetes clusters: to avoid them, add the annotation tombolo.io/selector: runtime=udp";

/// The ports of a pod.
#[derive(Debug, Default)]
pub(crate) struct Ports(Vec<Listed>);

#[derive(Debug)]
struct Listed {
    name: Option<String>,
    number: u16,
    protocol: Protocol,
    /// Whether a Service leads to it.
    is_served: bool,
}

impl Ports {
    /// Reads the ports of all containers.
    pub(crate) fn read(spec: &PodSpec, at: &At) -> Self {
        let mut ports = Self::default();
        let sidecars = spec
            .init_containers
            .iter()
            .flatten()
            .enumerate()
            .map(|(index, container)| (at.field("initContainers").item(index), container));
        let containers = spec
            .containers
            .iter()
            .enumerate()
            .map(|(index, container)| (at.field("containers").item(index), container));
        for (at, container) in containers.chain(sidecars) {
            let list = at.field("ports");
            for (index, port) in container.ports.iter().flatten().enumerate() {
                let at = list.item(index);
                let ContainerPort { container_port, host_ip: _, host_port, name, protocol } = port;
                if host_port.is_some_and(|port| port != 0) {
                    list.note("hostPort is left out: the port is reachable on this machine anyway");
                }
                let Some(protocol) = protocol_of(protocol.as_deref()) else {
                    list.note(NO_SCTP);
                    continue;
                };
                match number(*container_port) {
                    Some(number) => ports.add(number, protocol, name.as_deref()),
                    None => at.field("containerPort").refuse("ports are numbers from 1 to 65535"),
                }
            }
        }
        if !ports.0.iter().any(|port| port.protocol.is_tcp()) {
            // Nothing else tells where a program without declared ports listens.
            spec.containers.iter().flat_map(probed).for_each(|port| ports.add(port, Protocol::Tcp, None));
        }
        ports
    }

    fn add(&mut self, number: u16, protocol: Protocol, name: Option<&str>) {
        let name = name.filter(|name| !name.is_empty()).map(str::to_owned);
        match self.0.iter_mut().find(|port| (port.number, port.protocol) == (number, protocol)) {
            Some(port) => port.name = port.name.take().or(name),
            None => self.0.push(Listed { name, number, protocol, is_served: false }),
        }
    }

    /// Marks a port as served by a Service, whose port has this name.
    pub(crate) fn serve(&mut self, number: u16, protocol: Protocol, name: Option<&str>) {
        self.add(number, protocol, name);
        self.0
            .iter_mut()
            .filter(|port| (port.number, port.protocol) == (number, protocol))
            .for_each(|port| port.is_served = true);
    }

    /// Returns the number of a port, which a text can name or contain; `None` if no container has the name.
    pub(crate) fn resolve(&self, port: &IntOrString) -> Option<u16> {
        match port {
            IntOrString::Int(port) => number(*port),
            IntOrString::String(text) => match text.parse::<u16>() {
                Ok(port) => Some(port),
                Err(_) => self.0.iter().find(|port| port.name.as_ref() == Some(text)).map(|port| port.number),
            },
        }
    }

    /// Returns all numbers with their protocols.
    pub(crate) fn numbers(&self) -> impl Iterator<Item = (u16, Protocol)> {
        self.0.iter().map(|port| (port.number, port.protocol))
    }

    /// Removes ports beyond the limit, those of UDP first; the ports of Services stay.
    pub(crate) fn limit(&mut self, at: &At) {
        // The first port is the one that users open, and those of TCP keep their names.
        self.0.sort_by_key(|port| port.protocol);
        if self.0.len() <= MAX_PORTS {
            return;
        }
        if self.0.iter().skip(MAX_PORTS).any(|port| port.is_served) {
            self.0.sort_by_key(|port| (!port.is_served, port.protocol));
        }
        let left_out: Vec<_> = self.0.iter().skip(MAX_PORTS).map(|port| port.number.to_string()).collect();
        if self.0.iter().skip(MAX_PORTS).any(|port| port.is_served) {
            at.refuse(format!("Services target more than {MAX_PORTS} of this workload's ports: remove some"));
        }
        at.note(format!(
            "left out: ports {}, because a workload can have at most {MAX_PORTS} ports",
            left_out.join(", ")
        ));
        self.0.truncate(MAX_PORTS);
        self.0.sort_by_key(|port| port.protocol);
    }

    /// Returns the ports of the workload, with unique names.
    pub(crate) fn named(&self) -> Vec<Port> {
        let mut taken = BTreeSet::new();
        let ports = self.0.iter().map(|Listed { name, number, protocol, is_served }| {
            let is_label = |name: &String| {
                let is_inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
                name.chars().all(is_inner) && !name.starts_with('-') && !name.ends_with('-')
            };
            let name = name.clone().filter(is_label).filter(|name| !taken.contains(name));
            let suffix = if protocol.is_tcp() { "" } else { "-udp" };
            let name = name.unwrap_or_else(|| format!("port-{number}{suffix}"));
            // The number alone is no valid name in Kubernetes, so no other port has it.
            let name = if taken.contains(&name) { format!("{number}{suffix}") } else { name };
            taken.insert(name.clone());
            Port { name, port: *number, protocol: *protocol, optional: !protocol.is_tcp() && !is_served }
        });
        ports.collect()
    }
}

/// Returns the ports that a container's probes ask.
fn probed(container: &Container) -> Vec<u16> {
    let probes = [&container.startup_probe, &container.readiness_probe, &container.liveness_probe];
    let ports = probes.into_iter().flatten().filter_map(|probe| {
        let http = probe.http_get.as_ref().map(|check| &check.port);
        http.or(probe.tcp_socket.as_ref().map(|check| &check.port)).and_then(|port| Ports::default().resolve(port))
    });
    ports.collect()
}

/// Returns the protocol of a port; `None` for one that workloads can't use.
pub(crate) fn protocol_of(protocol: Option<&str>) -> Option<Protocol> {
    match protocol {
        None | Some("" | "TCP") => Some(Protocol::Tcp),
        Some("UDP") => Some(Protocol::Udp),
        Some(_) => None,
    }
}

/// Makes all UDP ports necessary if the application needs UDP, and otherwise says that some may not work.
pub(crate) fn settle_udp(ports: &mut [Port], needs_udp: bool, at: &At) {
    ports.iter_mut().for_each(|port| port.optional &= !needs_udp);
    if ports.iter().any(|port| port.optional) {
        at.note(OPTIONAL_UDP);
    }
}

/// Returns a valid port number.
pub(crate) fn number(port: i32) -> Option<u16> {
    u16::try_from(port).ok().filter(|port| *port != 0)
}
