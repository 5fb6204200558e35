//! Names under which the workloads of an intent reach each other, as the Services of Kubernetes.

use std::borrow::Cow;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::check::{Checked, label, most, wrong};
use super::{DEFAULT_NAMESPACE, Intent, MAX_WORKLOADS, Port, Protocol};

/// Maximum number of ports of a service.
const MAX_PORTS: usize = 64;
/// Maximum number of services of an intent: some workloads have several.
const MAX_SERVICES: usize = 2 * MAX_WORKLOADS;

/// A name that leads to workloads of the same intent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Service {
    /// The name; it may have several parts (`db-0.db`).
    pub name: String,
    pub ports: Vec<ServicePort>,
    /// Names of the workloads that serve it.
    pub workloads: Vec<String>,
    /// Whether it also leads to replicas that are not ready, such as members of a database that look for each other.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unready: bool,
}

/// A port of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ServicePort {
    /// The port that clients open.
    pub port: u16,
    /// The port on which the workloads listen.
    pub target: u16,
    #[serde(default, skip_serializing_if = "Protocol::is_tcp")]
    pub protocol: Protocol,
}

impl ServicePort {
    pub const fn tcp(port: u16, target: u16) -> Self {
        Self { port, target, protocol: Protocol::Tcp }
    }
}

impl Intent {
    /// Returns the services that the user has set. Unless one of them has a TCP port, each workload with ports has its own, too.
    pub fn services(&self) -> Cow<'_, [Service]> {
        if self.services.iter().flat_map(|service| &service.ports).any(|port| port.protocol.is_tcp()) {
            return Cow::Borrowed(&self.services);
        }
        let workloads = self.workloads.iter().map(|component| &component.workload);
        let same = |port: &Port| ServicePort { port: port.port, target: port.port, protocol: port.protocol };
        let own_name =
            workloads.filter(|workload| !workload.ports.is_empty() || workload.all_ports).map(|workload| Service {
                name: workload.name.clone(),
                ports: workload.ports.iter().map(same).collect(),
                workloads: vec![workload.name.clone()],
                unready: false,
            });
        let mut services = self.services.clone();
        for own in own_name {
            match services.iter_mut().find(|service| service.name == own.name) {
                None => services.push(own),
                Some(service) if service.workloads == own.workloads => {
                    service.ports.extend(own.ports.into_iter().filter(|port| port.protocol.is_tcp()));
                }
                // The name leads to other workloads, which may lack these ports.
                Some(_) => {}
            }
        }
        Cow::Owned(services)
    }

    /// Returns whether workloads have names to reach each other. A single replica has nobody to reach, and only the runs of
    /// schedules reach it, or its own containers by its aliases. A workload without replicas counts, since it may get some.
    pub fn has_names(&self) -> bool {
        let has_aliases = self.workloads.iter().any(|component| !component.all_aliases().is_empty());
        let has_users = self.requests().max(self.workloads.len()) > 1 || !self.schedules.is_empty() || has_aliases;
        !self.services.is_empty() || !self.uses.is_empty() || (has_users && !self.services().is_empty())
    }

    /// Returns the namespace in the full names of its services.
    pub fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE)
    }

    pub(super) fn check_services(&self) -> Checked {
        self.namespace.as_deref().map_or(Ok(()), |namespace| label("namespace", namespace))?;
        most("services", "services", self.services.len(), MAX_SERVICES)?;
        let mut names = BTreeSet::new();
        for (at, Service { name, ports, workloads, unready: _ }) in self.services.iter().enumerate() {
            let path = format!("services[{at}]");
            name.split('.').try_for_each(|part| label(&format!("{path}.name"), part))?;
            if name == "localhost" || !names.insert(name) {
                return wrong(format!("{path}.name"), format!("the name '{name}' is already in use"));
            }
            most(&format!("{path}.ports"), "ports", ports.len(), MAX_PORTS)?;
            let numbers: BTreeSet<_> = ports.iter().map(|port| (port.port, port.protocol)).collect();
            if numbers.len() < ports.len() || ports.iter().any(|port| port.port == 0) {
                return wrong(format!("{path}.ports"), "ports must be unique numbers from 1 to 65535");
            }
            for workload in workloads {
                let served = self.workloads.iter().find(|component| component.workload.name == *workload);
                let Some(served) = served else {
                    return wrong(
                        format!("{path}.workloads"),
                        format!("there is no workload '{}'", workload.escape_debug()),
                    );
                };
                let has = |wanted: &ServicePort| {
                    served
                        .workload
                        .ports
                        .iter()
                        .any(|port| (port.port, port.protocol) == (wanted.target, wanted.protocol))
                };
                if let Some(port) = ports.iter().find(|port| !has(port)) {
                    return wrong(
                        format!("{path}.ports"),
                        format!("workload '{workload}' has no port {}", port.target),
                    );
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    fn sample() -> Intent {
        let mut intent: Intent = serde_json::from_str(include_str!("forms/intent.json")).unwrap();
        intent.workloads[0].workload.resources.gpu = kernel::Quantity::ZERO;
        intent
    }

    #[test]
    fn workloads_have_their_own_names_unless_services_are_set() {
        let mut intent = sample();
        let names = |intent: &Intent| intent.services().iter().map(|service| service.name.clone()).collect::<Vec<_>>();
        assert_eq!(names(&intent), ["web"], "a workload without ports has no name");
        let ports = vec![ServicePort::tcp(8000, 80)];
        intent.services = vec![Service { name: "shop".into(), ports, workloads: vec!["web".into()], unready: false }];
        assert_eq!(names(&intent), ["shop"]);
        intent.check().unwrap();
    }

    #[test]
    fn services_with_only_udp_leave_workloads_their_own_names() {
        let mut intent = sample();
        let own = intent.services()[0].clone();
        let udp = ServicePort { protocol: Protocol::Udp, ..ServicePort::tcp(53, 53) };
        let dns = Service { name: "dns".into(), ports: vec![udp], ..own.clone() };
        intent.services = vec![dns.clone()];
        assert_eq!(*intent.services(), [dns, own.clone()]);
        intent.services[0].name.clone_from(&own.name);
        let ports = [vec![udp], own.ports.clone()].concat();
        assert_eq!(*intent.services(), [Service { ports, ..own }], "one name has the ports of both");
    }

    #[test]
    fn services_name_existing_workloads_and_ports() {
        let refused = |name: &str, target: u16, workload: &str| {
            let mut intent = sample();
            let ports = vec![ServicePort::tcp(80, target)];
            intent.services =
                vec![Service { name: name.into(), ports, workloads: vec![workload.into()], unready: false }];
            intent.check().unwrap_err().why
        };
        assert!(refused("shop", 80, "store").contains("no workload 'store'"));
        assert!(refused("shop", 81, "web").contains("no port 81"));
        assert!(refused("localhost", 80, "web").contains("already in use"));
        assert!(refused("Shop", 80, "web").contains("invalid name"));
    }
}
