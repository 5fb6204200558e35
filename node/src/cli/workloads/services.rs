//! What commands say about the services of an intent beside their main output.

use std::net::SocketAddr;

use client::{Client, routes};
use daemon::api::schema::{IntentServices, PublishedPort, Workload};
use kernel::IntentId;
use orchestrator::intent::{current_name, label};

use crate::{cells::Cell as _, terminal};

/// Returns the services of an intent; none if they can't be read, which doesn't fail the command.
pub(super) async fn of(client: &Client, id: IntentId) -> IntentServices {
    client.read(routes::services(id)).await.unwrap_or_default()
}

/// Returns the workload of a service. Any other name stays as it is.
pub(super) fn workload_of<'a>(all: &'a IntentServices, name: &'a str) -> &'a str {
    all.services.iter().find(|service| service.name == label(name)).map_or(name, |service| &service.workload)
}

/// Returns the name by which commands find a replica.
pub(super) fn name_of<'a>(all: &IntentServices, Workload { name, workload, .. }: &'a Workload) -> &'a str {
    if all.services.iter().any(|service| service.workload == *workload) { current_name(name, workload) } else { name }
}

/// Names the services that restart because the list of stopped ones has changed.
pub(super) fn print_restarts(IntentServices { services, .. }: &IntentServices, before: &[String], after: &[String]) {
    for service in services.iter().filter(|service| !before.contains(&service.name) && !after.contains(&service.name)) {
        let mut changed =
            services.iter().filter(|service| before.contains(&service.name) != after.contains(&service.name));
        if let Some(other) = changed.find(|other| other.workload == service.workload) {
            let [name, other] = [service, other].map(|service| service.name.cell());
            terminal::eprint_line(&format!("note: {name} will restart too, because it shares a workload with {other}"));
        }
    }
}

/// Lists the services of a workload, if it has several.
pub(super) fn sharing(all: &IntentServices, workload: &str) -> Option<String> {
    let names: Vec<_> =
        all.services.iter().filter(|service| service.workload == workload).map(|service| service.name.cell()).collect();
    (names.len() > 1).then(|| names.join(", "))
}

/// Returns the address at which other machines reach a port.
pub(super) fn public_address(port: &PublishedPort) -> Option<String> {
    let address = port.open_at?;
    Some(port.local_port.map_or_else(|| address.to_string(), |number| SocketAddr::new(address, number).to_string()))
}

/// Says who can reach a port.
pub(super) fn access(port: &PublishedPort) -> String {
    let state = match (public_address(port), &port.address) {
        (None, _) => "can only be reached from this machine".to_owned(),
        (Some(address), Some(_)) => format!("is open to other machines at {address}"),
        (Some(address), None) => format!("will be open to other machines at {address} when the service runs"),
    };
    format!("{}: port {}/{} {state}", port.service.cell(), port.port, port.protocol.cell())
}

pub(super) fn print_warnings(ports: &[PublishedPort]) {
    for warning in ports.iter().filter_map(|port| port.warning.as_ref()) {
        terminal::eprint_line(&format!("warning: {}", warning.cell()));
    }
}
