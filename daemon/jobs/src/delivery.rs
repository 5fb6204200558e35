//! Brings the results that allocations have left on a cluster's disk to the node of their job.
//!
//! ```text
//!  sender ── Offer ──► borrower ── wanted? ──► sender ── ready ──► borrower ── Call, as to a worker ──► sender
//! ```
//! The sender removes a folder once the borrower has stored its results, or no longer has their job. If the two nodes
//! aren't connected, a supernode of their domain passes the streams on.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use daemon_channels::net::TunnelAcceptor;
use driver::Stream;
use futures::future::{BoxFuture, join_all};
use kernel::{Key, NodeId};
use orchestrator::messages::DELIVERY;
use rear_proto::{
    membership::Role,
    tasks::{INCOMPLETE_EXTENSION, ReturnAddress},
};
use serde::{Deserialize, Serialize};
use tokio::{
    net::UnixStream,
    sync::watch,
    task::spawn_blocking,
    time::{sleep, timeout},
};
use transport::{Handle, Tunnel};
use worker::Undelivered;

use crate::{
    Jobs, Parts,
    calls::{Worker, read, write},
    slot::SlotSession,
};

/// The time between two looks at the shared disk; well below the time for which a job waits for a delivery.
const DELIVERY_INTERVAL: Duration = Duration::from_secs(5);
/// The time between two checks of whether the borrower has stored everything.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The longest wait for an envelope or for its response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// No allocation has this long to save its results. One that was killed meanwhile may have left some that are whole.
const SAVING_TIMEOUT: Duration = Duration::from_secs(3600);

/// The first message of a stream. The response is `false` if the job no longer exists.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Envelope {
    from: NodeId,
    to: NodeId,
    job: Key,
    purpose: Purpose,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
enum Purpose {
    /// The sender has results. The stream stays open while the borrower fetches them.
    Offer,
    /// One of the borrower's calls follows.
    Call,
}

impl Envelope {
    /// Opens a stream through a connected node, and returns it with the response of its other end.
    async fn send(self, transport: &Handle, via: NodeId) -> io::Result<(Tunnel, bool)> {
        let mut stream = transport.open_results(via).await.map_err(io::Error::other)?;
        write(&mut stream, &self).await?;
        let response = timeout(RESPONSE_TIMEOUT, read(&mut stream)).await??;
        Ok((stream, response))
    }
}

impl Jobs {
    /// Delivers the results in the subfolders of a folder, for as long as the node runs.
    pub fn deliver(self, parent: PathBuf) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                let listed = parent.clone();
                let waiting = spawn_blocking(move || list(&listed)).await.unwrap_or_default();
                join_all(waiting.iter().map(|(address, folders)| self.deliver_job(*address, folders))).await;
                if !waiting.is_empty() {
                    // This fails while anything is left.
                    let _ = fs::remove_dir(&parent);
                }
                sleep(DELIVERY_INTERVAL).await;
            }
        })
    }

    async fn deliver_job(&self, address: ReturnAddress, folders: &[PathBuf]) {
        let mut left = folders;
        for via in self.neighbours(address.node).await {
            while let [folder, others @ ..] = left {
                let result = self.offer(via, address, folder.clone()).await;
                self.0.offered.lock().remove(&address.job);
                if let Err(error) = result {
                    tracing::debug!(%via, %error, "cannot deliver the results in {}", folder.display());
                    break;
                }
                left = others;
            }
        }
    }

    /// Returns the nodes to which a stream for a member can be opened: that member if it is connected, or the supernodes.
    async fn neighbours(&self, member: NodeId) -> Vec<NodeId> {
        let reading = self.0.parts.agent.read(move |managers, _| {
            let connected = || managers.federation.members().filter(|other| other.connected && !other.revoked);
            if connected().any(|other| other.node == member) {
                return vec![member];
            }
            connected().filter(|other| other.role == Role::Supernode).map(|other| other.node).collect()
        });
        reading.await.unwrap_or_default()
    }

    /// Lets the borrower fetch the results in a folder, and removes that.
    async fn offer(&self, via: NodeId, ReturnAddress { node, job }: ReturnAddress, folder: PathBuf) -> io::Result<()> {
        let transport = &self.0.parts.transport;
        let envelope = Envelope { from: transport.id(), to: node, job, purpose: Purpose::Offer };
        let (mut stream, is_wanted) = envelope.send(transport, via).await?;
        if is_wanted {
            // The borrower accepts one offer for a job at a time, so no other node has this folder open.
            let opened = folder.clone();
            let results = spawn_blocking(move || Undelivered::open(&opened, job)).await??;
            self.0.offered.lock().insert(job, results.clone());
            write(&mut stream, &()).await?;
            while !results.is_empty() {
                if timeout(CHECK_INTERVAL, until_closed(&mut stream)).await.is_ok() {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
        }
        spawn_blocking(move || fs::remove_dir_all(folder)).await?
    }

    async fn respond(&self, peer: NodeId, mut stream: Tunnel) -> io::Result<()> {
        let Parts { agent, transport, .. } = &self.0.parts;
        let is_member = agent.read(move |managers, now| managers.federation.own_domain().is_live(now, &peer));
        if !is_member.await.map_err(io::Error::other)? {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        let envelope: Envelope = timeout(RESPONSE_TIMEOUT, read(&mut stream)).await??;
        if envelope.to != transport.id() {
            // A stream is passed on only once, so it can't go round in circles.
            if envelope.from != peer || self.neighbours(envelope.to).await != [envelope.to] {
                return Err(io::ErrorKind::HostUnreachable.into());
            }
            let (mut onward, response) = envelope.send(transport, envelope.to).await?;
            write(&mut stream, &response).await?;
            return proxying::forward(&mut stream, &mut onward).await;
        }
        match envelope.purpose {
            Purpose::Offer => self.accept(peer, envelope, stream).await,
            Purpose::Call => {
                let results = self.0.offered.lock().get(&envelope.job).cloned();
                let socket = results.ok_or(io::ErrorKind::NotFound)?.connect()?;
                socket.set_nonblocking(true)?;
                write(&mut stream, &true).await?;
                proxying::forward(&mut stream, &mut UnixStream::from_std(socket)?).await
            }
        }
    }

    /// Fetches offered results in the same way as those of a slot.
    async fn accept(&self, via: NodeId, offer: Envelope, mut stream: Tunnel) -> io::Result<()> {
        // The job may be deleted or replaced at any time from here on. A sender whose job is still there offers again.
        let forgotten = self.0.forgetting.notified();
        let found = self.0.parts.agent.read(move |managers, _| managers.orchestrator.addressee(offer.job));
        let Some((intent, brief)) = found.await.map_err(io::Error::other)? else {
            write(&mut stream, &false).await?;
            return timeout(RESPONSE_TIMEOUT, until_closed(&mut stream)).await.map_err(io::Error::from);
        };
        let job = self.job(intent);
        let _accepting = Arc::clone(&job.deliveries).try_acquire_owned().map_err(io::Error::other)?;
        write(&mut stream, &true).await?;
        timeout(RESPONSE_TIMEOUT, read::<()>(&mut stream)).await??;

        let call = Envelope { from: offer.to, to: offer.from, purpose: Purpose::Call, ..offer };
        let transport = self.0.parts.transport.clone();
        let worker = Worker::new(offer.job, move || {
            let transport = transport.clone();
            Box::pin(async move { Ok(Box::new(call.send(&transport, via).await?.0) as Box<dyn Stream>) })
        });
        let plans = watch::Sender::new(None);
        let session = SlotSession::new(job, DELIVERY, offer.from, worker, brief, plans.subscribe());
        tokio::select! {
            biased;
            () = forgotten => Ok(()),
            () = until_closed(&mut stream) => Ok(()),
            Err(error) = session.connect(&self.0.inputs, None) => Err(error),
        }
    }
}

impl TunnelAcceptor for Jobs {
    fn admit(&self, peer: NodeId, stream: Tunnel) {
        let jobs = self.clone();
        let responding = async move {
            if let Err(error) = jobs.respond(peer, stream).await {
                tracing::debug!(%peer, %error, "a delivery of results has ended early");
            }
        };
        self.0.parts.tasks.spawn(self.0.parts.stop.clone().run_until_cancelled_owned(Box::pin(responding)));
    }
}

/// Waits for the end of a stream on which nothing more is sent.
async fn until_closed(stream: &mut Tunnel) {
    let _ = read::<()>(stream).await;
}

/// Returns the subfolders with results, by the job to which they belong.
fn list(parent: &Path) -> BTreeMap<ReturnAddress, Vec<PathBuf>> {
    let mut waiting = BTreeMap::<_, Vec<_>>::new();
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let folder = entry.path();
        let age = entry.metadata().and_then(|metadata| metadata.modified()).ok().and_then(|time| time.elapsed().ok());
        let is_incomplete = folder.extension().is_some_and(|extension| extension == INCOMPLETE_EXTENSION);
        let is_being_saved = is_incomplete && age.is_none_or(|age| age < SAVING_TIMEOUT);
        if !is_being_saved && let Some(address) = Undelivered::address(&folder) {
            waiting.entry(address).or_default().push(folder);
        }
    }
    waiting
}
