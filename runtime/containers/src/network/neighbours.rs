//! The direct routes from one pod to the others of its intent. Each is created for the first connection to a port.
//!
//! Without a route, the daemon carries the connection. That happens in sandboxes, in pods of earlier versions, and on kernels that lack
//! a module.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use driver::clock::now;
use driver::network::Neighbours;
use kernel::Key;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::namespace::rules::ROUTE_NETWORK;
use crate::namespace::sockets::{self, Command, DirectRoute};
use crate::pod::current_runs::CurrentRuns;

/// The most routes from one pod. Each costs the kernel a rule, and may cost it a link.
const MAX_ROUTES: usize = 256;
/// How long a connection waits for a server that is starting, as it does between machines, and the pause between two looks.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(5);
const LISTEN_RETRY_PAUSE: Duration = Duration::from_millis(200);

pub(crate) struct Routes {
    /// The id of the pod.
    id: String,
    runs: Arc<CurrentRuns>,
    /// By the id of the other pod, and its port.
    known: Mutex<BTreeMap<(String, u16), Known>>,
    /// Held while a route is created, so that a pod keeps only one thread busy with that.
    creating: tokio::sync::Mutex<()>,
}

#[derive(Clone, Default)]
struct Known {
    /// `None` if the route couldn't be created.
    address: Option<Ipv4Addr>,
    /// Cancelled when the other pod leaves its namespace.
    ended: CancellationToken,
}

impl Routes {
    pub(crate) fn new(id: String, runs: Arc<CurrentRuns>) -> Self {
        Self { id, runs, known: Mutex::default(), creating: tokio::sync::Mutex::default() }
    }

    /// Returns `None` if the route is still to be created.
    fn find(&self, id: &str, port: u16) -> Option<Known> {
        let mut known = self.known.lock();
        known.retain(|_, route| !route.ended.is_cancelled());
        known.get(&(id.to_owned(), port)).cloned().or_else(|| (known.len() >= MAX_ROUTES).then(Known::default))
    }

    async fn find_or_create(&self, id: &str, port: u16) -> io::Result<Option<Ipv4Addr>> {
        let (Some(own), Some(other)) = (self.runs.get(&self.id), self.runs.get(id)) else { return Ok(None) };
        let client = &own.workload;
        let server = &other.workload;
        let is_sandboxed = client.spec.oci_runtime.is_some() || server.spec.oci_runtime.is_some();
        if id == self.id || is_sandboxed || !server.spec.accepts(port) || !server.is_serving() {
            return Ok(None);
        }
        if let Some(known) = self.find(id, port) {
            return Ok(known.address);
        }
        let _turn = self.creating.lock().await;
        if let Some(known) = self.find(id, port) {
            return Ok(known.address);
        }
        let address = match create(&client.folder, &server.folder, port).await {
            Ok(address) => Some(address),
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => return Err(error),
            Err(error) => {
                tracing::info!(from = self.id, to = id, %error, "cannot connect two pods directly, so the daemon forwards their connections");
                None
            }
        };
        self.known.lock().insert((id.to_owned(), port), Known { address, ended: other.ended.clone() });
        Ok(address)
    }
}

#[async_trait::async_trait]
impl Neighbours for Routes {
    async fn address_of(&self, id: &str, port: u16) -> io::Result<Option<Ipv4Addr>> {
        let since = now();
        loop {
            match self.find_or_create(id, port).await {
                Err(_) if now() - since < LISTEN_TIMEOUT => tokio::time::sleep(LISTEN_RETRY_PAUSE).await,
                result => return result,
            }
        }
    }
}

/// Creates a route between the pods with these folders. After a restart of the daemon, it arrives at the existing one.
async fn create(client: &Path, server: &Path, port: u16) -> io::Result<Ipv4Addr> {
    let (client_id, namespace) = sockets::exchange(client, Command::Identify, None).await?;
    let server_id = sockets::send(server, Command::Identify).await?;
    let veth = Key::derive("link", &[&client_id.to_be_bytes(), &server_id.to_be_bytes()]);
    let Key([b, c, d, ..]) = Key::derive("route", &[&veth.0, &port.to_be_bytes()]);
    let address = Ipv4Addr::new(ROUTE_NETWORK, b, c, d);
    let route = DirectRoute { veth: format!("pod{}", hex::encode(&veth.0[..6])), address, port };
    sockets::exchange(server, Command::AcceptRoute(route.clone()), namespace).await?;
    sockets::send(client, Command::UseRoute(route)).await?;
    Ok(address)
}
