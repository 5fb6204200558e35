//! A port of a workload at the lab's node, and the URL by which that node describes it to the member.

use std::{fmt::Debug, io, ops::Range};

use driver::Stream;
use futures::future::BoxFuture;
use kernel::{Digest, IntentId};
use orchestrator::intent::Protocol;
use rear_proto::local::LocalPort;

/// The numbers for ports that the user hasn't chosen. They are below those that systems give to outgoing connections.
const FREE_PORTS: Range<u16> = 20_000..32_768;

/// A port of a workload at the lab's node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ForwardedPort {
    pub intent: IntentId,
    pub workload: String,
    pub name: String,
    pub(super) protocol: Protocol,
    chosen: Option<u16>,
}

/// Opens connections to a port of a workload through the lab's node.
pub trait Connector: Debug + Send + Sync + 'static {
    fn connect(&self) -> BoxFuture<'_, io::Result<Box<dyn Stream>>>;
}

/// Returns the URL that the lab's node shows for a port that opens at the member.
pub(super) fn url_at_member(protocol: Protocol, chosen: Option<u16>) -> String {
    let scheme = if protocol.is_tcp() { "tcp" } else { "udp" };
    let port = chosen.map(|number| format!(":{number}")).unwrap_or_default();
    format!("{scheme}://member{port}")
}

impl ForwardedPort {
    /// Reads an address of the lab's node. Returns `None` if that node listens on it.
    pub fn parse(intent: IntentId, workload: &str, name: &str, url: &str) -> Option<Self> {
        let (scheme, port) = url.split_once("://member")?;
        let protocol = if scheme == "udp" { Protocol::Udp } else { Protocol::Tcp };
        let chosen = port.strip_prefix(':').and_then(|number| number.parse().ok());
        Some(Self { intent, workload: workload.to_owned(), name: name.to_owned(), protocol, chosen })
    }

    /// Unless the user has chosen a number, it is derived from the port, so that it stays the same after a restart.
    pub(super) fn local(&self) -> LocalPort {
        if let Some(number) = self.chosen {
            return LocalPort::Chosen(number);
        }
        let Digest([high, low, ..]) = Digest::of(format!("{} {} {}", self.intent, self.workload, self.name).as_bytes());
        LocalPort::Last(FREE_PORTS.start + u16::from_be_bytes([high, low]) % (FREE_PORTS.end - FREE_PORTS.start))
    }
}
