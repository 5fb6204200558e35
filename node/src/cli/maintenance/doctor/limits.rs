//! Checks whether this node comes close to a limit of its configuration.

use daemon::{
    api::schema::{Peer, Status},
    config::Config,
};

use super::Check;

pub(super) fn check(config: &Config, status: &Status, peers: &[Peer]) -> Check {
    const ID: &str = "limits";
    let connections = peers.iter().filter(|peer| peer.connected).count();
    let most = usize::try_from(config.transport.max_connections).unwrap_or(usize::MAX);
    let all = [
        (status.members, config.federation.members, "members of the domain", "federation.members"),
        (status.partners, config.federation.partners, "partners", "federation.partners"),
        (status.intents, config.orchestrator.intents, "workloads", "orchestrator.intents"),
        (connections, most, "connections", "transport.max-connections"),
    ];
    let close = all.iter().filter(|(count, limit, ..)| count.saturating_mul(5) > limit.saturating_mul(4));
    let (found, settings): (Vec<_>, Vec<_>) =
        close.map(|(count, limit, name, setting)| (format!("{count} of {limit} {name}"), *setting)).unzip();
    if found.is_empty() {
        return Check::ok(ID, "no limit is more than 80 % used");
    }
    let remedy = format!("raise {} in config.toml, and restart the daemon", settings.join(" and "));
    Check::warning(ID, found.join(", "), remedy)
}
