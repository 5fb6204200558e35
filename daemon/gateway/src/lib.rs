//! The gateway: exchanges the interconnect's HTTP calls with partners that don't use the protocol between nodes, and lets
//! them read the library.
//!
//! ```text
//!  a partner ── mutual TLS ──► served: /operator/…  ──► agent: the partner's news
//!                              library: /library, /v2/… ──► the library's registry
//!                              peers: /ping, /peers, /peer/register ──► agent
//!  agent: news for a partner ──► notification ──► client ── mutual TLS ──► the partner's /operator/…
//!  a subscription to a partner's library ──► client ── mutual TLS ──► the partner's /library, /v2/…
//! ```
//! The gateway gives no access to anything else. It identifies a partner only by its certificate, accepts only the
//! interconnect's seven calls, three about peers and those that read the library, and reveals only zones and items that are
//! shared with that partner. The local API has a separate listener.
//!
//! | file | purpose |
//! |---|---|
//! | `served.rs` | serves the seven calls |
//! | `library.rs` | serves the library |
//! | `peers.rs` | serves status, introductions, and requests to become a partner |
//! | `notification.rs` | sends news to a partner |
//! | `certificates.rs` | checks the certificates of partners |

mod certificates;
mod library;
mod notification;
mod peers;
mod served;

use std::{
    collections::BTreeSet,
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use anyhow::Context as _;
use daemon_files::data_dir::DataDir;
use daemon_host::host::AgentHandle;
use daemon_library::Library;
use kernel::Reach;
use tokio::sync::Notify;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use daemon_http::partners::{
    address::Gateway,
    tls::{self, GatewayIdentity, Identity},
};

pub use self::notification::notify;

/// The parts of a running node that the gateway uses.
pub struct Node<'a> {
    /// Its agent.
    pub agent: &'a AgentHandle,
    /// Its library.
    pub library: Option<&'a Library>,
    /// Gets the gateway's certificate, for the node's calls to partners.
    pub identity: &'a GatewayIdentity,
    /// The addresses at which other nodes reach it.
    pub addresses: &'a [String],
    /// The only addresses that other domains may learn; none if they may learn all.
    pub outer_addresses: &'a [String],
    /// Its tasks.
    pub tasks: &'a TaskTracker,
    /// Ends these tasks.
    pub stop: &'a CancellationToken,
}

/// Replaces an unspecified address by one of this machine, chosen from those at which other nodes reach it.
fn reachable(listens: SocketAddr, own: &[String]) -> SocketAddr {
    if !listens.ip().is_unspecified() {
        return listens;
    }
    let ips = own.iter().filter_map(|address| kernel::ip_of(address));
    let best = ips.max_by_key(|ip| (!ip.is_loopback(), ip.is_ipv4()));
    best.map_or(listens, |ip| SocketAddr::new(ip, listens.port()))
}

/// Returns the host and port to show to partners. With outer addresses, that is never a private address of the listener.
fn authority(listens: SocketAddr, own: &[String], outer: &[String]) -> String {
    let is_outer = hosts(outer).any(|host| host.parse() == Ok(listens.ip()))
        || (!listens.ip().is_unspecified() && Reach::of(listens.ip()) == Reach::World);
    match hosts(outer).next() {
        Some(host) if !is_outer && host.contains(':') => format!("[{host}]:{}", listens.port()),
        Some(host) if !is_outer => format!("{host}:{}", listens.port()),
        Some(_) | None => reachable(listens, own).to_string(),
    }
}

fn hosts(addresses: &[String]) -> impl Iterator<Item = String> {
    addresses.iter().filter_map(|address| {
        let mut parts = address.split('/').skip(1);
        let kind = parts.next()?;
        let host = parts.next()?;
        matches!(kind, "ip4" | "ip6" | "dns" | "dns4" | "dns6").then(|| host.to_owned())
    })
}

/// Returns the names and addresses at which partners may reach the gateway, for its certificate.
fn names(listen: &[SocketAddr], own: &[String], outer: &[String]) -> Vec<String> {
    let is_shown = |ip: &IpAddr| !ip.is_unspecified() && (outer.is_empty() || Reach::of(*ip) == Reach::World);
    let listens = listen.iter().map(SocketAddr::ip).filter(is_shown).map(|ip| ip.to_string());
    let hosts = hosts(if outer.is_empty() { own } else { outer });
    let names: BTreeSet<String> = hosts.chain(listens).chain(["localhost".to_owned()]).collect();
    // Certificates have always started with this name.
    ["tombolo".to_owned()].into_iter().chain(names).collect()
}

/// Starts the gateway; returns `None` if no address is configured.
///
/// # Errors
/// When it can't listen on one of the addresses, or its certificate can't be read or created.
pub async fn start(listen: &[SocketAddr], data: &DataDir, node: Node<'_>) -> anyhow::Result<Option<Gateway>> {
    let Node { agent, library, addresses: own, outer_addresses: outer, tasks, stop, identity: _ } = node;
    let identity = match listen {
        [] => None,
        _ => Some(Arc::new(Identity::open(data, names(listen, own, outer), agent.clone())?)),
    };
    node.identity.set(identity.clone());
    let Some(identity) = identity else { return Ok(None) };
    let mut first = None;
    let unknown = Arc::new(Notify::new());
    for at in listen {
        let listener =
            daemon_http::listener::listen(*at).await.with_context(|| format!("cannot listen on {at} for partners"))?;
        let authority = authority(listener.local_addr()?, own, outer);
        let gateway = first.get_or_insert_with(|| Gateway { authority, identity: Arc::clone(&identity) }).clone();
        let secured = tls::listen(listener, &identity, &unknown, tasks, stop)?;
        tasks.spawn(served::serve(secured, agent.clone(), gateway, library.cloned(), stop.clone()));
    }
    let checking = certificates::check_regularly(agent.clone(), Arc::clone(&identity));
    tasks.spawn(stop.clone().run_until_cancelled_owned(checking));
    tasks.spawn(stop.clone().run_until_cancelled_owned(certificates::watch(agent.clone(), identity, unknown)));
    Ok(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_certificate_is_for_every_address_that_is_shown_to_partners() {
        let listen = ["0.0.0.0:7443".parse().unwrap(), "127.0.0.1:7443".parse().unwrap()];
        let own = ["/ip4/192.0.2.7/udp/7401/quic-v1", "/dns4/op.example/tcp/7401", "/ip6/2001:db8::1/tcp/7401"];
        let own = own.map(str::to_owned);
        let names = names(&listen, &own, &[]);
        assert_eq!(names, ["tombolo", "127.0.0.1", "192.0.2.7", "2001:db8::1", "localhost", "op.example"]);
        assert!(names.contains(&reachable(listen[0], &own).ip().to_string()));
    }

    #[test]
    fn outer_addresses_replace_inner_ones() {
        let own = ["/ip4/10.0.0.7/tcp/7401".to_owned()];
        let outer = ["/dns/edge.example/tcp/7401".to_owned()];
        let listen = ["0.0.0.0:7443".parse().unwrap(), "10.0.0.7:7443".parse().unwrap()];
        assert_eq!(names(&listen, &own, &outer), ["tombolo", "edge.example", "localhost"]);
        assert_eq!(listen.map(|at| authority(at, &own, &outer)), ["edge.example:7443"; 2]);
        assert_eq!(authority(listen[0], &own, &[]), "10.0.0.7:7443");
    }
}
