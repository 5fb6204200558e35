//! The direct routes from one pod to the others of its intent. Each is created for the first connection to a port.
//!
//! Without a route, the daemon carries the connection. That happens in sandboxes, in pods of earlier versions, and on kernels that lack
//! a module.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;

use driver::network::Neighbours;
use kernel::Key;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

use super::current::CurrentRuns;
use super::rules::ROUTE_NETWORK;
use super::sockets::{self, Command, DirectRoute};

/// The most routes from one pod. Each costs the kernel a rule, and may cost it a link.
const MAX_ROUTES: usize = 256;

pub(super) struct Routes {
    /// The id of the pod.
    id: String,
    runs: Arc<CurrentRuns>,
    /// By the id of the other pod, and its port.
    known: Mutex<BTreeMap<(String, u16), Known>>,
}

struct Known {
    /// `None` if the route couldn't be created.
    address: Option<Ipv4Addr>,
    /// Cancelled when the other pod leaves its namespace.
    ended: CancellationToken,
}

impl Routes {
    pub(super) fn new(id: String, runs: Arc<CurrentRuns>) -> Self {
        Self { id, runs, known: Mutex::default() }
    }
}

#[async_trait::async_trait]
impl Neighbours for Routes {
    async fn address_of(&self, id: &str, port: u16) -> Option<Ipv4Addr> {
        let (own, other) = (self.runs.get(&self.id)?, self.runs.get(id).filter(|_| id != self.id)?);
        let (client, server) = (&own.workload, &other.workload);
        let is_sandboxed = client.spec.oci_runtime.is_some() || server.spec.oci_runtime.is_some();
        if is_sandboxed || !server.spec.accepts(port) || !server.is_serving() {
            return None;
        }
        let (mut known, to) = (self.known.lock().await, (id.to_owned(), port));
        known.retain(|_, route| !route.ended.is_cancelled());
        if !known.contains_key(&to) && known.len() < MAX_ROUTES {
            let address = match create(&client.folder, &server.folder, port).await {
                Ok(address) => Some(address),
                Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => return None,
                Err(error) => {
                    tracing::info!(from = self.id, to = id, %error, "cannot link two pods, so the daemon forwards their connections");
                    None
                }
            };
            known.insert(to.clone(), Known { address, ended: other.ended.clone() });
        }
        known.get(&to)?.address
    }
}

/// Creates a route between the pods with these folders. After a restart of the daemon, it arrives at the existing one.
async fn create(client: &Path, server: &Path, port: u16) -> io::Result<Ipv4Addr> {
    let (client_id, namespace) = sockets::exchange(client, Command::Identify, None).await?;
    let server_id = sockets::send(server, Command::Identify).await?;
    let link = Key::derive("link", &[&client_id.to_be_bytes(), &server_id.to_be_bytes()]);
    let Key([b, c, d, ..]) = Key::derive("route", &[&link.0, &port.to_be_bytes()]);
    let address = Ipv4Addr::new(ROUTE_NETWORK, b, c, d);
    let route = DirectRoute { link: format!("pod{}", hex::encode(&link.0[..6])), address, port };
    sockets::exchange(server, Command::AcceptRoute(route.clone()), namespace).await?;
    sockets::send(client, Command::UseRoute(route)).await?;
    Ok(address)
}
