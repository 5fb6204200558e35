//! The addresses at which a Service makes this program reachable from outside the cluster.

use std::net::IpAddr;
use std::sync::Arc;

use futures::TryStreamExt as _;
use k8s_openapi::api::core::v1::{Node, Service, ServicePort};
use kube::api::ListParams;
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Error};
use tokio::sync::watch;

use crate::cluster::Cluster;
use crate::cluster::errors::message;

/// Machines to name for a port that all of them have.
const MACHINES: u32 = 3;

/// Follows the Service until nobody receives `addresses`, which are multiaddresses.
pub(crate) async fn follow(cluster: Arc<Cluster>, name: String, addresses: watch::Sender<Vec<String>>) {
    let services = Api::<Service>::default_namespaced(cluster.client.clone());
    let only = watcher::Config::default().fields(&format!("metadata.name={name}"));
    let mut events = std::pin::pin!(watcher::watcher(services, only).default_backoff());
    loop {
        let event = tokio::select! {
            event = events.try_next() => event,
            () = addresses.closed() => return,
        };
        let service = match event {
            Ok(Some(Event::Apply(service) | Event::InitApply(service))) => service,
            Ok(Some(_)) => continue,
            Ok(None) => return,
            Err(error) => {
                tracing::debug!(%error, "the cluster's updates about this node's Service were interrupted");
                continue;
            }
        };
        match of(&cluster, &service).await {
            Ok(found) => drop(addresses.send_if_modified(|last| {
                let is_new = *last != found;
                *last = found;
                is_new
            })),
            Err(error) => tracing::warn!(error = message(&error), "cannot find this node's addresses"),
        }
    }
}

async fn of(cluster: &Cluster, service: &Service) -> Result<Vec<String>, Error> {
    let spec = service.spec.clone().unwrap_or_default();
    let ingress = service.status.iter().filter_map(|status| status.load_balancer.as_ref()?.ingress.as_ref()).flatten();
    let mut hosts: Vec<_> = ingress.filter_map(|entry| entry.hostname.clone().or_else(|| entry.ip.clone())).collect();
    hosts.extend(spec.external_ips.iter().flatten().cloned());
    let ports = spec.ports.unwrap_or_default();
    let mut found = multiaddresses(&hosts, &ports, |port| Some(port.port));
    if found.is_empty() && ports.iter().any(|port| port.node_port.is_some()) {
        let nodes = Api::<Node>::all(cluster.client.clone()).list(&ListParams::default().limit(MACHINES)).await?;
        let machines: Vec<_> = nodes.iter().filter_map(address).collect();
        found = multiaddresses(&machines, &ports, |port| port.node_port);
    }
    Ok(found)
}

/// Returns the address of a machine, preferably one that other networks reach.
fn address(node: &Node) -> Option<String> {
    let addresses = node.status.as_ref()?.addresses.as_ref()?;
    let of = |kind: &str| addresses.iter().find(|address| address.type_ == kind).map(|found| found.address.clone());
    of("ExternalIP").or_else(|| of("InternalIP"))
}

fn multiaddresses(
    hosts: &[String],
    ports: &[ServicePort],
    number: impl Fn(&ServicePort) -> Option<i32>,
) -> Vec<String> {
    let on = |host: &String| {
        let host = match host.parse() {
            Ok(IpAddr::V4(address)) => format!("/ip4/{address}"),
            Ok(IpAddr::V6(address)) => format!("/ip6/{address}"),
            Err(_) => format!("/dns/{host}"),
        };
        let of = |port: &ServicePort| {
            let number = number(port)?;
            let is_udp = port.protocol.as_deref() == Some("UDP");
            Some(if is_udp { format!("{host}/udp/{number}/quic-v1") } else { format!("{host}/tcp/{number}") })
        };
        ports.iter().filter_map(of).collect::<Vec<_>>()
    };
    hosts.iter().flat_map(on).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_and_ports_become_multiaddresses() {
        let port =
            |protocol: &str, port| ServicePort { port, protocol: Some(protocol.to_owned()), ..ServicePort::default() };
        let hosts = ["192.0.2.1", "2001:db8::1", "lb.example.org"].map(str::to_owned);
        let found = multiaddresses(&hosts, &[port("TCP", 7401), port("UDP", 7402)], |port| Some(port.port));
        let expected = [
            "/ip4/192.0.2.1/tcp/7401",
            "/ip4/192.0.2.1/udp/7402/quic-v1",
            "/ip6/2001:db8::1/tcp/7401",
            "/ip6/2001:db8::1/udp/7402/quic-v1",
            "/dns/lb.example.org/tcp/7401",
            "/dns/lb.example.org/udp/7402/quic-v1",
        ];
        assert_eq!(found, expected);
    }
}
