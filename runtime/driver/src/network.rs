//! Connections of workloads to each other, as the caller of the drivers provides them.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::watch;

use crate::Stream;

/// The names that a workload can open.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Names(pub Vec<Name>);

/// A name that leads to other workloads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name {
    /// The name for [`Network::open`], which comes first, and its other forms.
    pub forms: Vec<String>,
    /// Its ports.
    pub ports: Vec<NamedPort>,
}

/// A port of a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NamedPort {
    /// The port's number.
    pub port: u16,
    /// Whether a workload accepts connections there now.
    pub is_ready: bool,
}

/// The ports of a name besides its listed TCP ports.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MorePorts {
    /// Set if the name has all TCP ports: its address of 10.0.0.0/8, which is the same for all workloads of the intent.
    pub address: Option<Ipv4Addr>,
    /// Its UDP ports.
    pub udp: Vec<u16>,
}

/// The replicas behind a name that has all TCP ports.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Replicas {
    /// The ids of those that are workloads of this node.
    pub here: Vec<String>,
    /// Whether there are others. They may be about to arrive.
    pub has_others: bool,
}

/// The way that a new connection takes to a replica.
pub enum Route {
    /// Through this node.
    Stream(Box<dyn Stream>),
    /// Through the kernel, to the address that [`Neighbours`] has returned.
    Direct(Ipv4Addr),
}

/// A driver's own paths from one workload to the others of its intent on this node.
#[async_trait]
pub trait Neighbours: Send + Sync {
    /// Returns an address that leads to a port of another workload; `None` if there is no such path.
    ///
    /// # Errors
    /// If nothing listens there.
    async fn address_of(&self, id: &str, port: u16) -> io::Result<Option<Ipv4Addr>>;
}

/// Connects workloads to each other.
#[async_trait]
pub trait Network: Send + Sync {
    /// Returns the names that a workload can open, with all later changes; waits until they are known.
    async fn names(&self, id: &str) -> watch::Receiver<Arc<Names>>;

    /// Opens a connection from a workload to a port of a name.
    ///
    /// # Errors
    /// If the workload has no such name, or nothing accepts connections there.
    async fn open(&self, id: &str, name: &str, port: u16) -> io::Result<Box<dyn Stream>>;

    /// Chooses a replica as [`open`](Self::open) does, but opens no stream to one of the workload's `neighbours`.
    ///
    /// # Errors
    /// As for `open`.
    async fn route(&self, id: &str, name: &str, port: u16, _neighbours: &dyn Neighbours) -> io::Result<Route> {
        self.open(id, name, port).await.map(Route::Stream)
    }

    /// Returns the further ports of one of a workload's names, by its first form. They change together with the names.
    fn more_ports(&self, _id: &str, _name: &str) -> MorePorts {
        MorePorts::default()
    }

    /// Returns the replicas that accept connections to one of a workload's names with all ports, by its first form.
    async fn replicas(&self, _id: &str, _name: &str) -> Replicas {
        Replicas::default()
    }

    /// Opens a stream for the [`datagrams`](crate::datagrams) of one sender in a workload to a UDP port of a name.
    ///
    /// # Errors
    /// If the workload has no such name, or no replica serves the port.
    async fn open_udp(&self, _id: &str, _name: &str, _port: u16) -> io::Result<Box<dyn Stream>> {
        Err(io::ErrorKind::ConnectionRefused.into())
    }
}

/// A network without other workloads.
#[derive(Debug, Clone, Copy, Default)]
pub struct Isolated;

#[async_trait]
impl Network for Isolated {
    async fn names(&self, _id: &str) -> watch::Receiver<Arc<Names>> {
        watch::Sender::new(Arc::default()).subscribe()
    }

    async fn open(&self, _id: &str, _name: &str, _port: u16) -> io::Result<Box<dyn Stream>> {
        Err(io::ErrorKind::ConnectionRefused.into())
    }
}

impl Names {
    /// Returns the name that a form belongs to. A trailing dot only marks a complete name.
    pub fn find(&self, form: &str) -> Option<&Name> {
        let form = form.trim_suffix('.');
        self.0.iter().find(|name| name.forms.iter().any(|known| known.eq_ignore_ascii_case(form)))
    }
}
