//! The published ports of an intent, as far as the agent knows them.

use std::net::{IpAddr, SocketAddr};

use agent::Managers;
use daemon_schema::{PortProtocol, PublishedPort};
use federation::{Warning, WarningKind};
use kernel::IntentId;
use orchestrator::intent::{Component, Port};

const REMEDY: &str =
    "remove `expose` from config.toml, restart the node, and open individual ports with `tombolo port open`";

/// Returns the ports of an intent. `expose` is that setting; without it, only the ports of running services show its effect.
pub fn published(managers: &Managers, id: &IntentId, expose: Option<IpAddr>) -> Vec<PublishedPort> {
    let Some(intent) = managers.orchestrator.definition(id) else { return Vec::new() };
    let addresses = managers.orchestrator.intent(id).map(|view| view.addresses).unwrap_or_default();
    let row = |(service, component, port): (&str, &Component, &Port)| {
        let found =
            addresses.iter().find(|address| address.workload == component.workload.name && address.name == port.name);
        let address = found.and_then(|endpoint| endpoint.url.split('/').nth(2)?.parse::<SocketAddr>().ok());
        let open_at = expose.or(address.map(|address| address.ip())).filter(|ip| !ip.is_loopback());
        let is_restricted = component.port_sources.get(&port.name).is_some_and(|source| source.loopback_only);
        PublishedPort {
            service: service.to_owned(),
            name: port.name.clone(),
            port: port.port,
            protocol: if port.protocol.is_tcp() { PortProtocol::Tcp } else { PortProtocol::Udp },
            address: address.map(|address| address.to_string()),
            local_port: address.map(|address| address.port()).or(component.local.get(&port.name).copied()),
            open_at,
            warning: open_at
                .filter(|_| is_restricted)
                .map(|_| format!("{}: {REMEDY}", overruled(&intent.name, service, port.port))),
        }
    };
    intent.service_ports().map(row).collect()
}

/// Warns about the first port that `expose` opens against its compose file.
pub(crate) fn warning(managers: &Managers) -> Option<Warning> {
    managers.orchestrator.ids().find_map(|id| {
        let intent = managers.orchestrator.definition(&id)?;
        intent
            .workloads
            .iter()
            .flat_map(|workload| workload.port_sources.values())
            .find(|source| source.loopback_only)?;
        let port = published(managers, &id, None).into_iter().find(|port| port.warning.is_some())?;
        Some(Warning::new(WarningKind::Ports, overruled(&intent.name, &port.service, port.port), REMEDY))
    })
}

fn overruled(intent: &str, service: &str, port: u16) -> String {
    format!(
        "the setting `expose` opens port {port} of {service} in {intent} to other machines, although the compose \
         file restricts that port to 127.0.0.1"
    )
}
