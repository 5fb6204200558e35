//! The other workloads that one workload can reach by name.

use std::io;
use std::sync::Arc;

use driver::Stream;
use driver::network::{Names, Network};
use tokio::sync::{OnceCell, watch};

/// The names of one workload, which are asked for at its first use of one.
pub(crate) struct Neighbours {
    pub(crate) id: String,
    network: Arc<dyn Network>,
    names: OnceCell<watch::Receiver<Arc<Names>>>,
}

impl Neighbours {
    pub(crate) fn new(id: String, network: Arc<dyn Network>) -> Self {
        Self { id, network, names: OnceCell::new() }
    }

    /// Opens a connection to a port of another workload; `None` if the host is not the name of one.
    pub(crate) async fn open(&self, host: &str, port: u16) -> Option<io::Result<Box<dyn Stream>>> {
        let names = self.names.get_or_init(|| self.network.names(&self.id)).await;
        let names = Arc::clone(&names.borrow());
        let name = names.find(host)?.forms.first()?;
        Some(self.network.open(&self.id, name, port).await)
    }
}
