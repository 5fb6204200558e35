//! The networks of federations that the workloads of an intent use, or in which they share ports.

use super::{
    Component, Intent, Protocol,
    check::{Checked, label, most, wrong},
};

/// Maximum number of shared ports of a workload: each takes a socket in every pod of the network.
pub const MAX_SHARED_PORTS: usize = 16;
/// Maximum number of networks that a workload uses: its node asks for the names of each.
const MAX_NETWORKS: usize = 8;

impl Intent {
    /// Returns the networks that a workload uses.
    pub fn networks_of(&self, workload: &str) -> &[String] {
        self.component(workload).map_or(&[], |component| &component.networks)
    }

    pub(super) fn check_networks(&self) -> Checked {
        for (at, Component { workload, networks, shared, .. }) in self.workloads.iter().enumerate() {
            let path = format!("spec.workloads[{at}]");
            if (self.within.is_some() || self.run.is_some()) && !(networks.is_empty() && shared.is_empty()) {
                return wrong(
                    path,
                    "neither scheduled jobs nor pods on virtual nodes can take part in Tombolo networks, which \
                     connect the workloads of several domains",
                );
            }
            most(&format!("{path}.networks"), "networks", networks.len(), MAX_NETWORKS)?;
            for (at, network) in networks.iter().enumerate() {
                label(&format!("{path}.networks[{at}]"), network)?;
            }
            most(&format!("{path}.ports"), "shared ports", shared.len(), MAX_SHARED_PORTS)?;
            for (name, network) in shared {
                let Some((at, port)) = workload.ports.iter().enumerate().find(|(_, port)| port.name == *name) else {
                    let why = format!("workload '{}' has no port '{}'", workload.name, name.escape_debug());
                    return wrong(format!("{path}.ports"), why);
                };
                let path = format!("{path}.ports[{at}].share");
                label(&path, network)?;
                if port.protocol != Protocol::Tcp {
                    return wrong(path, "networks carry only TCP: remove 'share' from this UDP port");
                }
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use crate::parse::{ParseError, parse};

    use super::*;

    fn workload(fields: &str) -> Result<Component, ParseError> {
        let text = format!(
            "{{ apiVersion: tombolo/v1, kind: Intent, metadata: {{ name: a }}, spec: {{ workloads: [{{ name: trainer, \
             image: trainer, resources: {{ cpu: 1, memory: 1Gi }}, {fields} }}] }} }}"
        );
        Ok(parse(&text)?.resolve(|_| Err(())).unwrap().workloads.remove(0))
    }

    #[test]
    fn workloads_name_networks_and_share_tcp_ports() {
        let read =
            workload("networks: [lab], ports: [{ name: a, port: 1 }, { name: b, port: 2, share: ward }]").unwrap();
        assert_eq!((read.networks, read.shared), (vec!["lab".to_owned()], [("b".into(), "ward".into())].into()));
        for (fields, path) in [
            ("networks: [Lab]", "networks[0]"),
            ("ports: [{ name: a, port: 1, share: a.b }]", "ports[0].share"),
            ("ports: [{ name: a, port: 1, protocol: udp, share: lab }]", "ports[0].share"),
        ] {
            assert_eq!(workload(fields).unwrap_err().path, format!("spec.workloads[0].{path}"));
        }
    }
}
