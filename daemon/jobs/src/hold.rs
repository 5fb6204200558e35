//! A provider's connection to a worker on its own machine. The worker starts no task while it is open.

use std::{convert::Infallible, io, sync::Arc, time::Duration};

use agent::Event;
use daemon_channels::backends::Backends;
use daemon_host::host::AgentHandle;
use driver::backend::Connection;
use futures::future::BoxFuture;
use kernel::{Key, Span};
use rear_proto::tasks::WORKER_PORT;
use tokio::io::AsyncWriteExt as _;
use vfabric::messages::{Instance, RuntimeEvent};
use worker::messages::{Call, Opening, encode};

use crate::calls::read;

/// The pause before another connection. It is short, because a worker that has restarted soon gets new tasks.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Holds a worker until the future is dropped or the agent stops, and tells the agent when the worker is idle.
pub fn hold_worker(
    backends: Arc<Backends>,
    agent: AgentHandle,
    instance: Instance,
    key: Key,
    grace: Span,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let opening = Opening { key, call: Call::Hold { grace } };
        loop {
            tokio::select! {
                Err(error) = connect(&backends, &agent, &instance, &opening) => {
                    tracing::debug!(%instance, %error, "lost the connection to a worker that is being drained");
                }
                () = agent.closed() => return,
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    })
}

async fn connect(
    backends: &Backends,
    agent: &AgentHandle,
    instance: &Instance,
    opening: &Opening,
) -> io::Result<Infallible> {
    let mut stream =
        backends.connect(&instance.to_string(), WORKER_PORT, Connection::Tcp).await.map_err(io::Error::other)?;
    stream.write_all(&encode(opening)).await?;
    stream.flush().await?;
    read::<bool>(&mut stream).await?;
    let _ = agent.send_event(Event::Runtime(RuntimeEvent::Held { instance: instance.clone() })).await;
    // The worker sends nothing more.
    read::<bool>(&mut stream).await.and(Err(io::ErrorKind::InvalidData.into()))
}
