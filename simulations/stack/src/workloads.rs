//! Simulated workloads: a store of components, and a driver whose workloads all serve a page.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use daemon::modules::Modules;
use driver::{
    ConnectError, Event, StartError, Status, Stream, Usage,
    backend::{Backend, Connection, Start},
    data::{BackendError, ContainerFiles, Halted},
    logs::Logs,
    spec::Spec,
};
use kernel::Digest;
use parking_lot::Mutex;
use rear_proto::{Code, Refusal};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream},
    sync::mpsc,
};

/// Time that a workload takes to start.
const START_TIME: Duration = Duration::from_millis(30);
/// The buffer size of a connection, and the maximum size of a request.
const BUFFER: usize = 16 << 10;

/// A machine's components. Like files, they persist across restarts of the node.
#[derive(Default)]
pub(crate) struct ComponentStore(Mutex<BTreeMap<Digest, Vec<u8>>>);

impl ComponentStore {
    /// Stores a component.
    pub(crate) fn put(&self, bytes: Vec<u8>) {
        self.0.lock().insert(Digest::of(&bytes), bytes);
    }
}

/// The access of one run of the node to its machine's components.
pub(crate) struct StoreAccess(pub(crate) Arc<ComponentStore>);

#[async_trait::async_trait]
impl Modules for StoreAccess {
    fn has(&self, digest: &Digest) -> bool {
        self.0.0.lock().contains_key(digest)
    }

    async fn load(&self, digest: Digest) -> Result<Vec<u8>, Refusal> {
        self.0.0.lock().get(&digest).cloned().ok_or_else(|| Code::NotFound.into())
    }

    async fn keep(&self, digest: Digest, bytes: Vec<u8>) -> Result<(), Refusal> {
        if Digest::of(&bytes) != digest {
            return Err(Code::Malformed.into());
        }
        self.0.put(bytes);
        Ok(())
    }
}

/// A workload driver that ignores the component. Each workload serves a page that names the node or domain for which it
/// runs.
pub(crate) struct PageDriver {
    components: Arc<ComponentStore>,
    reports: mpsc::Sender<Event>,
    running: Arc<Mutex<BTreeMap<String, RunningWorkload>>>,
}

struct RunningWorkload {
    spec: Spec,
    serves: bool,
    log: Arc<Logs>,
}

impl PageDriver {
    /// Creates the driver for one run of the node.
    pub(crate) fn new(components: Arc<ComponentStore>, reports: mpsc::Sender<Event>) -> Self {
        Self { components, reports, running: Arc::default() }
    }
}

#[async_trait::async_trait]
impl Backend for PageDriver {
    async fn start(&self, start: Start) -> Result<(), StartError> {
        let (spec, _mounts) = start.into_component()?;
        if !self.components.0.lock().contains_key(&Digest(spec.component.0)) {
            return Err(StartError::UnknownModule(spec.component));
        }
        let id = spec.id.clone();
        {
            let mut running = self.running.lock();
            if running.contains_key(&id) {
                return Err(StartError::AlreadyExists(id));
            }
            running.insert(id.clone(), RunningWorkload { spec, serves: false, log: Arc::new(Logs::new(0, None)) });
        }
        let reports = self.reports.clone();
        let running = Arc::clone(&self.running);
        tokio::spawn(async move {
            let _ = reports.send(Event { id: id.clone(), status: Status::Starting }).await;
            tokio::time::sleep(START_TIME).await;
            let serves = running.lock().get_mut(&id).map(|workload| workload.serves = true).is_some();
            if serves {
                let _ = reports.send(Event { id, status: Status::Running }).await;
            }
        });
        Ok(())
    }

    async fn stop(&self, id: &str, _: Duration, _: ContainerFiles) -> Result<Halted, BackendError> {
        if self.running.lock().remove(id).is_some() {
            let _ = self.reports.send(Event { id: id.to_owned(), status: Status::Stopped }).await;
        }
        Ok(Halted::default())
    }

    async fn connect(&self, id: &str, port: u16, kind: Connection) -> Result<Box<dyn Stream>, ConnectError> {
        if kind == Connection::Udp {
            return Err(ConnectError::UnknownPort { id: id.to_owned(), port });
        }
        let page = match self.running.lock().get(id) {
            None => return Err(ConnectError::UnknownWorkload(id.to_owned())),
            Some(workload) if !workload.spec.ports.contains(&port) => {
                return Err(ConnectError::UnknownPort { id: id.to_owned(), port });
            }
            Some(workload) if !workload.serves => return Err(ConnectError::NotServing(id.to_owned())),
            Some(workload) => {
                format!("run by {}\n", workload.spec.env.get("TOMBOLO_NODE").map_or("nobody", String::as_str))
            }
        };
        let (local, remote) = tokio::io::duplex(BUFFER);
        tokio::spawn(serve_page(remote, page));
        Ok(Box::new(local))
    }

    fn log(&self, id: &str) -> Option<Arc<Logs>> {
        self.running.lock().get(id).map(|workload| Arc::clone(&workload.log))
    }

    async fn sweep(&self, keep: &BTreeSet<String>) {
        let unneeded: Vec<_> = self.running.lock().keys().filter(|id| !keep.contains(*id)).cloned().collect();
        for id in unneeded {
            let _ = self.stop(&id, Duration::ZERO, ContainerFiles::Remove).await;
        }
    }

    fn running(&self) -> Vec<String> {
        self.running.lock().keys().cloned().collect()
    }

    fn usage(&self, id: &str) -> Option<Usage> {
        self.running.lock().contains_key(id).then(Usage::default)
    }

    async fn shutdown(&self) {
        self.running.lock().clear();
    }
}

/// Serves the page for one HTTP/1.1 request, and closes the connection.
async fn serve_page(mut stream: DuplexStream, page: String) {
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") {
        match stream.read_u8().await {
            Ok(byte) if request.len() < BUFFER => request.push(byte),
            Ok(_) | Err(_) => return,
        }
    }
    let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\nconnection: close\r\n\r\n", page.len());
    // The client may have disconnected.
    let _ = stream.write_all(format!("{head}{page}").as_bytes()).await;
    let _ = stream.shutdown().await;
}
