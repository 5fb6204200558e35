//! Checks of the running daemon: its warnings, its domain and its partners.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context as _, anyhow};
use client::{
    error::{NoDaemon, VersionMismatch},
    routes,
};
use daemon::{
    api::schema::{
        Flavour, FlavourKind, IncompatiblePeer, ListedPartner, NodeRole, Partnership, Peer, Status, VirtualNode,
        Warning, WarningKind,
    },
    config::{Config, ContainerEngine},
    measure,
};
use rear_proto::{
    flavour::DOMAIN_ONLY,
    gpu::{self, Share},
};
use serde_json::Value;

use super::{Check, limits, network};
use crate::cli::{Global, locator::CHECK_TIMEOUT, system_node::start_command};

/// The tables that the checks read.
type Tables = (Status, Vec<ListedPartner>, Vec<Peer>, Vec<Value>, Vec<VirtualNode>, Vec<Flavour>);

/// Time for other nodes to test the addresses of this one.
const REACHABILITY_TIMEOUT: Duration = Duration::from_secs(8);

/// Runs the checks; without a daemon, there is only one.
pub(super) async fn checks(global: &Global, config: Option<&Config>) -> Vec<Check> {
    let read = async {
        let client = global.client()?;
        let status: Vec<Status> = client.read(routes::status()).await?;
        let status = status.into_iter().next().context("the daemon doesn't belong to a domain")?;
        let zones: Vec<Value> = client::read(&client.get(routes::zones()).await?)?;
        let virtual_nodes = client.read(routes::virtual_nodes()).await?;
        let flavours: Vec<Flavour> = client.read(routes::flavours()).await?;
        let partners = client::read(&client.get(routes::partners()).await?)?;
        let peers = client.read(routes::peers()).await?;
        Ok::<_, anyhow::Error>((status, partners, peers, zones, virtual_nodes, flavours))
    };
    let test = async { global.client().ok()?.read(routes::reachability()).await.ok() };
    let (read, tests) =
        tokio::join!(tokio::time::timeout(CHECK_TIMEOUT, read), tokio::time::timeout(REACHABILITY_TIMEOUT, test));
    let tests = tests.ok().flatten().unwrap_or_default();
    let read = read.unwrap_or_else(|_| Err(anyhow!("the daemon did not answer within 5 s")));
    let (status, partners, peers, zones, virtual_nodes, flavours): Tables = match read {
        Ok(read) => read,
        Err(error) if error.is::<NoDaemon>() => {
            let start =
                format!("start it: `{}`; if it exits again, check its log for the reason", start_command(global));
            let mut checks = vec![Check::failed("daemon", "no daemon is running", start)];
            if let Some(config) = config {
                checks.extend(config.listen.iter().filter_map(|address| port(address)));
                let http = config.metrics.iter().map(|address| (address, "metrics")).chain([(&config.api, "api")]);
                checks.extend(http.filter_map(|(address, setting)| free("tcp", *address, setting)));
            }
            return checks;
        }
        Err(error) => {
            return vec![match error.downcast_ref() {
                Some(VersionMismatch { found, remedy }) => Check::failed("daemon", found, remedy),
                None => Check::failed("daemon", format!("{error:#}"), "read the daemon's log, and start it again"),
            }];
        }
    };
    let mut checks = vec![Check::ok("daemon", format!("version {} runs", status.version))];
    // These have checks of their own.
    let others = [WarningKind::Disk, WarningKind::Members, WarningKind::Partners, WarningKind::Supernodes];
    let kinds = WarningKind::ALL.iter().filter(|kind| !others.contains(kind));
    checks.extend(kinds.map(|kind| warning(*kind, &status.warnings)));
    checks.extend(status.incompatible.iter().map(|peer| Check::warning("version", &peer.text, &peer.remedy)));
    checks.extend([supernodes(&status), members(&status), overload(&status), restart(global)]);
    checks.extend(super::gpus::of_daemon(&status.gpus));
    let uses_machine = config.is_none_or(|config| config.runtime.containers != ContainerEngine::Kubernetes);
    checks.extend(offers(&flavours).filter(|_| uses_machine));
    checks.extend((!uses_machine).then(|| isolation(&flavours)));
    checks.extend(network::checks(&status, &peers, &tests));
    checks.extend(config.map(|config| limits::check(config, &status, &peers)));
    // The check `version` covers the others.
    let is_compatible =
        |listed: &&ListedPartner| listed.partner.supernodes.iter().all(|node| node.other_version.is_none());
    checks.extend(partners.iter().filter(is_compatible).map(partner));
    checks.extend(self::zones(&zones));
    checks.extend(virtual_nodes.iter().filter(|node| !node.ready).map(virtual_node));
    checks
}

/// Checks whether another program uses an address of `listen`.
fn port(address: &str) -> Option<Check> {
    // The address looks like `/ip4/0.0.0.0/tcp/4001`.
    let mut parts = address.split('/').skip(2);
    let ip: std::net::IpAddr = parts.next()?.parse().ok()?;
    let protocol = parts.next()?;
    let port = parts.next()?.parse().ok()?;
    free(protocol, SocketAddr::new(ip, port), "listen")
}

/// Checks whether another program uses the port of a setting.
fn free(protocol: &str, address: SocketAddr, setting: &str) -> Option<Check> {
    let port = address.port();
    if port == 0 {
        return None;
    }
    let bound = if protocol == "udp" {
        std::net::UdpSocket::bind(address).map(drop)
    } else {
        std::net::TcpListener::bind(address).map(drop)
    };
    let found = |error| format!("cannot listen on {protocol} port {port}: {error}");
    let remedy =
        format!("stop the program that uses it (`ss -lnp | grep {port}`), or change `{setting}` in config.toml");
    bound.err().map(|error| Check::failed("listen", found(error), remedy))
}

fn warning(kind: WarningKind, warnings: &[Warning]) -> Check {
    let id = kind.name();
    match warnings.iter().find(|warning| warning.is(kind)) {
        Some(Warning { text, remedy, .. }) if kind.stops_work() => Check::failed(id, text, remedy),
        Some(Warning { text, remedy, nodes, .. }) => Check { nodes: nodes.clone(), ..Check::warning(id, text, remedy) },
        None => Check::ok(id, "no problem"),
    }
}

fn supernodes(status: &Status) -> Check {
    const ID: &str = "supernodes";
    if status.supernodes.is_empty() {
        return Check::skipped(ID, "the domain has no other supernode");
    }
    if status.warnings.iter().any(|warning| warning.is(WarningKind::Removed) || warning.is(WarningKind::DuplicateKey)) {
        return Check::skipped(ID, "the supernodes are rejecting this node");
    }
    let connected = status.supernodes.iter().filter(|supernode| supernode.connected).count();
    let found = format!("{connected} of {} are connected", status.supernodes.len());
    if connected > 0 {
        return Check::ok(ID, found);
    }
    let is_supernode = |peer: &&IncompatiblePeer| status.supernodes.iter().any(|supernode| supernode.node == peer.node);
    match status.incompatible.iter().find(is_supernode) {
        Some(peer) => Check::failed(ID, format!("{found}, because {}", peer.text), peer.other.remedy()),
        None => Check::failed(ID, found, "start one of them; `tombolo peers` lists their addresses"),
    }
}

/// Checks at a supernode whether the servers of its domain are connected.
fn members(status: &Status) -> Check {
    if status.role != Some(NodeRole::Supernode) && !status.supernodes.is_empty() {
        return Check::skipped(WarningKind::Members.name(), "this check only runs on a supernode");
    }
    warning(WarningKind::Members, &status.warnings)
}

fn overload(status: &Status) -> Check {
    match status.refused_requests {
        0 => Check::ok("overload", "no requests have been refused"),
        count => {
            let found = format!("{count} requests were refused since the daemon started, because its queue was full");
            Check::warning("overload", found, "add a supernode, or run this one on a faster machine")
        }
    }
}

/// Checks whether the configuration is newer than the daemon.
fn restart(global: &Global) -> Check {
    const ID: &str = "restart";
    match crate::cli::process::background::has_newer_config(&global.data_dir()) {
        Some(true) => Check::warning(ID, "config.toml has changed since the daemon started", "restart the daemon"),
        Some(false) => Check::ok(ID, "the daemon uses the current configuration"),
        None => Check::skipped(ID, "the daemon and this command use different data directories"),
    }
}

/// Checks the offers that the configuration doesn't have, too.
fn offers(flavours: &[Flavour]) -> Option<Check> {
    let slices = flavours.iter().filter(|flavour| flavour.kind == FlavourKind::K8Slice);
    let warning = measure::oversold_capacity(slices.map(|flavour| flavour.characteristics.base.0))?;
    Some(Check::warning("offers", warning, "withdraw an offer with `tombolo flavours withdraw`"))
}

/// Checks whether partners can use the capacity of a cluster.
fn isolation(flavours: &[Flavour]) -> Check {
    const ID: &str = "isolation";
    let (property, domain) = DOMAIN_ONLY;
    let is_closed =
        |flavour: &Flavour| flavour.properties.additional.get(property).is_some_and(|offered_to| offered_to == domain);
    // Time-sliced GPUs have another reason to stay in the domain.
    let is_time_sliced = |flavour: &&Flavour| {
        flavour.properties.additional.get(gpu::SHARE).is_some_and(|share| share == Share::TimeSliced.name())
    };
    if !flavours.iter().filter(|flavour| !is_time_sliced(flavour)).any(is_closed) {
        return Check::ok(ID, "partners may use the capacity of the cluster");
    }
    let found = "pod network isolation hasn't been confirmed in this cluster, so only this domain may use its capacity";
    let remedy = "install a network plugin that enforces NetworkPolicies, such as Calico or Cilium; if the cluster \
         already has one, set `runtime.isolates-pods = true`";
    Check::warning(ID, found, remedy)
}

/// Checks whether each zone has nodes, and the capacity that partners are guaranteed.
fn zones(zones: &[Value]) -> Vec<Check> {
    let remedy = "start the zone's missing nodes (see `tombolo domain members`), or change the zone";
    let warnings = zones.iter().filter_map(|zone| zone["warning"].as_str());
    warnings.map(|warning| Check::warning("zones", warning, remedy)).collect()
}

fn virtual_node(node: &VirtualNode) -> Check {
    let phase = node.phase.to_lowercase();
    let why = node.reason.as_deref().unwrap_or("its provider hasn't responded yet");
    let found = format!("a virtual node with {} CPU cores is {phase}: {why}", node.resources.0.cpu);
    Check::warning("virtual-nodes", found, "run `tombolo candidates` to see which offers are available")
}

fn partner(listed: &ListedPartner) -> Check {
    let partner = &listed.partner;
    let found = format!("{} is {}", partner.name, partner.state.name().to_lowercase());
    if let Some(reason) = &partner.barred {
        let remedy = "find the federation with `tombolo federation show`; a member can ask to change its rules with \
             `tombolo federation propose policy`";
        return Check::warning("partner", format!("{found}, but a federation forbids new contracts: {reason}"), remedy);
    }
    // A partner that uses HTTP has no supernodes, and this domain need not have registered with it.
    if partner.uses == Some(false) && partner.state == Partnership::Active && !partner.supernodes.is_empty() {
        let found = format!("{found}, but does not let this domain use its offers");
        return Check::warning("partner", found, "ask the partner's operator to run `tombolo partner resume`");
    }
    if let Some(trouble) = &listed.trouble {
        let remedy = format!("run `tombolo partner ping {}` to try again", partner.name);
        // The trouble of a partner that uses HTTP names its own remedy.
        let remedy = if partner.supernodes.is_empty() {
            format!("fix that problem, or ask the partner's operator to fix it; then {remedy}")
        } else {
            remedy
        };
        return Check::warning("partner", format!("{found}: {trouble}"), remedy);
    }
    if partner.state == Partnership::Silent {
        let remedy = format!(
            "ask the partner's operator whether its supernode is running, then run `tombolo partner ping {}` to \
             try again",
            partner.name
        );
        return Check::warning("partner", found, remedy);
    }
    Check::ok("partner", found)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use serde_json::json;

    use super::{super::Outcome, *};

    #[test]
    fn supernodes_name_lost_nodes_and_others_where_there_is_none() {
        let status = |role: &str, supernodes: &[Value]| -> Status {
            let lost = json!({ "kind": "members", "text": "edge is not connected", "remedy": "start it" });
            let status = json!({
                "id": kernel::NodeId([1; 32]), "role": role, "domain": { "name": "a", "key": "07".repeat(32) }, "issuer": true,
                "members": 2, "supernodes": supernodes, "partners": 0, "catalogued": 0, "contracts": 0, "intents": 0, "starts": 1,
                "version": "1", "refusedRequests": 3, "warnings": [lost], "federations": [],
                "pools": [], "states": {}, "unfinishedJobs": 0, "jobs": [], "kept": 0, "keptBytes": 0, "gpus": [],
            });
            serde_json::from_value(status).unwrap()
        };
        let supernode = status("supernode", &[]);
        assert_eq!(members(&supernode).found, "edge is not connected");
        assert_eq!(members(&Status { warnings: Vec::new(), ..status("supernode", &[]) }).result, Outcome::Ok);
        assert_eq!(members(&status("node", &[])).result, Outcome::Warning);
        let other = json!({ "node": kernel::NodeId([3; 32]), "connected": true });
        assert_eq!(members(&status("node", &[other])).result, Outcome::Skipped);
        assert_eq!(overload(&supernode).result, Outcome::Warning);
    }

    #[test]
    fn zones_tell_their_problems() {
        let all = json!([{ "zone": "turin", "warning": "the nodes of zone turin lack cpu 1" }, { "zone": "rome", "warning": null }]);
        let found: Vec<_> = zones(all.as_array().unwrap()).into_iter().map(|check| check.found).collect();
        assert_eq!(found, ["the nodes of zone turin lack cpu 1"]);
    }
}
