//! The gateway: exchanges the interconnect's HTTP calls with partners that don't use the protocol between nodes, and lets
//! them read the library.
//!
//! ```text
//!  a partner ── mutual TLS ──► served: /operator/…  ──► agent: the partner's news
//!                              library: /library, /v2/… ──► the library's registry
//!  agent: news for a partner ──► notification ──► client ── mutual TLS ──► the partner's /operator/…
//!  a subscription to a partner's library ──► client ── mutual TLS ──► the partner's /library, /v2/…
//! ```
//! The gateway gives no access to anything else. It identifies a partner only by its certificate, accepts only the
//! interconnect's seven calls and those that read the library, and reveals only zones and items that are shared with that
//! partner. The local API has a separate listener.
//!
//! | file | purpose |
//! |---|---|
//! | `served.rs` | serves the seven calls |
//! | `library.rs` | serves the library |
//! | `notification.rs` | sends news to a partner |
//! | `certificates.rs` | finds partners with a new certificate |

mod certificates;
mod library;
mod notification;
mod served;

use std::{collections::BTreeSet, net::SocketAddr, sync::Arc};

use anyhow::Context as _;
use daemon_files::data_dir::DataDir;
use daemon_host::host::AgentHandle;
use daemon_library::Library;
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

/// Returns the names and addresses at which partners may reach the gateway, for its certificate.
fn names(listen: &[SocketAddr], own: &[String]) -> Vec<String> {
    let hosts = own.iter().filter_map(|address| {
        let mut parts = address.split('/').skip(1);
        let (kind, host) = (parts.next()?, parts.next()?);
        matches!(kind, "ip4" | "ip6" | "dns" | "dns4" | "dns6").then(|| host.to_owned())
    });
    let listens = listen.iter().map(SocketAddr::ip).filter(|ip| !ip.is_unspecified()).map(|ip| ip.to_string());
    let names: BTreeSet<String> = hosts.chain(listens).chain(["localhost".to_owned()]).collect();
    // Certificates have always started with this name.
    ["tombolo".to_owned()].into_iter().chain(names).collect()
}

/// Starts the gateway; returns `None` if no address is configured.
///
/// # Errors
/// When it can't listen on one of the addresses, or its certificate can't be read or created.
pub async fn start(listen: &[SocketAddr], data: &DataDir, node: Node<'_>) -> anyhow::Result<Option<Gateway>> {
    let Node { agent, library, addresses: own, tasks, stop, identity: _ } = node;
    let identity = match listen {
        [] => None,
        _ => Some(Arc::new(Identity::open(data, names(listen, own))?)),
    };
    node.identity.set(identity.clone());
    let Some(identity) = identity else { return Ok(None) };
    let (mut first, unknown) = (None, Arc::new(Notify::new()));
    for at in listen {
        let listener =
            daemon_http::listener::listen(*at).await.with_context(|| format!("cannot listen on {at} for partners"))?;
        first = first.or(Some(listener.local_addr()?));
        let secured = tls::listen(listener, &identity, &unknown, agent, tasks, stop)?;
        tasks.spawn(served::serve(secured, agent.clone(), library.cloned(), stop.clone()));
    }
    let fingerprint = identity.fingerprint;
    tasks.spawn(stop.clone().run_until_cancelled_owned(certificates::watch(agent.clone(), identity, unknown)));
    Ok(first.map(|address| Gateway { address: reachable(address, own), fingerprint }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_certificate_is_for_every_address_that_is_shown_to_partners() {
        let listen = ["0.0.0.0:7443".parse().unwrap(), "127.0.0.1:7443".parse().unwrap()];
        let own = ["/ip4/192.0.2.7/udp/7401/quic-v1", "/dns4/op.example/tcp/7401", "/ip6/2001:db8::1/tcp/7401"];
        let own = own.map(str::to_owned);
        let names = names(&listen, &own);
        assert_eq!(names, ["tombolo", "127.0.0.1", "192.0.2.7", "2001:db8::1", "localhost", "op.example"]);
        assert!(names.contains(&reachable(listen[0], &own).ip().to_string()));
    }
}
