//! Chooses one of several replicas for each connection.
//!
//! The agent needs a lease to notice that a provider is silent. Until then, a connection goes on to the next replica if one refuses
//! it or is slow to accept it. The client's bytes go only to the replica that accepts first, so no request runs twice.

use std::{
    io,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use driver::Stream;
use futures::{StreamExt as _, stream::FuturesUnordered};
use kernel::{Backoff, Span};
use orchestrator::{intent::Protocol, services::Backend};
use parking_lot::Mutex;
use system::clock::Stopwatch;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use super::{Opener, target_of};

/// How long a connection waits for one replica before it also tries the next: several round trips to another continent.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(1);
/// Time between two connections that try a replica which has failed. Each of them may be late by [`ACCEPT_TIMEOUT`].
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
/// First and longest pause after all replicas have failed.
const RETRY_BACKOFF: Backoff = Backoff { first: Span::millis(50), longest: Span::millis(500) };

/// The replicas behind one address.
#[derive(Debug, Default)]
pub(super) struct Spread {
    ready: watch::Sender<Vec<Backend>>,
    /// The number of choices so far.
    turn: AtomicUsize,
    /// The ready replicas whose latest connection has failed, each with the time since then.
    failed: Mutex<Vec<(Backend, Stopwatch)>>,
}

impl Spread {
    /// Replaces the list of ready replicas.
    pub(super) fn update(&self, ready: Vec<Backend>) {
        self.ready.send_if_modified(|known| std::mem::replace(known, ready) != *known);
    }

    /// Returns whether there are replicas, and none has room for another connection.
    pub(super) fn is_full(&self, opener: &dyn Opener) -> bool {
        let ready = self.ready.borrow().clone();
        !ready.is_empty() && ready.iter().all(|backend| opener.is_full(&target_of(backend)))
    }

    /// Opens a stream to one of the replicas, and waits for up to `max_wait` until one accepts it.
    pub(super) async fn open(
        &self,
        opener: &dyn Opener,
        protocol: Protocol,
        max_wait: Duration,
    ) -> io::Result<Box<dyn Stream>> {
        let mut failure = io::Error::new(io::ErrorKind::ConnectionRefused, "no replica is accepting connections");
        let trying = async {
            let mut changes = self.ready.subscribe();
            let mut pauses = RETRY_BACKOFF.pauses();
            loop {
                let order = self.order(&changes.borrow_and_update());
                let patience = ACCEPT_TIMEOUT.min(max_wait / 2);
                if let Some(stream) = self.try_each(opener, protocol, &order, patience, &mut failure).await {
                    return stream;
                }
                // A new list ends the pause.
                let _ = timeout(pauses.after_failure(), changes.changed()).await;
            }
        };
        let opened = timeout(max_wait, trying).await;
        opened.map_err(|_| failure)
    }

    /// Returns the replicas in the order in which the next connection tries them: in turn, and those that have failed last.
    fn order(&self, ready: &[Backend]) -> Vec<Backend> {
        let mut failed = self.failed.lock();
        failed.retain(|(backend, _)| ready.contains(backend));
        let (mut last, mut first): (Vec<_>, Vec<_>) =
            ready.iter().cloned().partition(|backend| failed.iter().any(|(known, _)| known == backend));
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        for part in [&mut first, &mut last] {
            let by = turn.checked_rem(part.len()).unwrap_or(0);
            part.rotate_left(by);
        }
        if let Some((due, since)) = failed.iter_mut().find(|(_, since)| since.elapsed() >= PROBE_INTERVAL) {
            *since = Stopwatch::start();
            last.retain(|backend| backend != due);
            first.insert(0, due.clone());
        }
        first.append(&mut last);
        first
    }

    /// Tries each replica once, and returns the first stream. The next try begins after a failure, or after `patience`.
    async fn try_each(
        &self,
        opener: &dyn Opener,
        protocol: Protocol,
        order: &[Backend],
        patience: Duration,
        failure: &mut io::Error,
    ) -> Option<Box<dyn Stream>> {
        let mut tries = FuturesUnordered::new();
        let mut untried = order.iter();
        loop {
            let latest = untried.next();
            if let Some(backend) = latest {
                tries.push(async move {
                    (backend, opener.open_with(protocol, &target_of(backend), backend.port, Duration::ZERO).await)
                });
            }
            let (backend, opened) = tokio::select! {
                biased;
                ended = tries.next() => ended?,
                () = sleep(patience), if latest.is_some() => {
                    latest.into_iter().for_each(|backend| self.note(backend, false));
                    continue;
                }
            };
            self.note(backend, opened.is_ok());
            match opened {
                Ok(stream) => return Some(stream),
                Err(error) => *failure = error,
            }
        }
    }

    /// Notes whether a replica has accepted a connection.
    fn note(&self, backend: &Backend, has_accepted: bool) {
        let mut failed = self.failed.lock();
        failed.retain(|(known, _)| known != backend);
        failed.extend((!has_accepted).then(|| (backend.clone(), Stopwatch::start())));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use kernel::ContractId;
    use rear_proto::local::Placement;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use vfabric::messages::Target;

    use super::*;

    const GONE: u16 = 1;
    const SILENT: u16 = 2;
    const MAX_WAIT: Duration = Duration::from_secs(30);

    /// Replicas that behave as their ports say; the others send their port. Records the tried ports.
    #[derive(Default)]
    struct Replicas(Mutex<Vec<u16>>);

    #[async_trait::async_trait]
    impl Opener for Replicas {
        async fn open_with(&self, _: Protocol, _: &Target, port: u16, _: Duration) -> io::Result<Box<dyn Stream>> {
            self.0.lock().push(port);
            match port {
                GONE => Err(io::Error::other("it has gone")),
                SILENT => std::future::pending().await,
                _ => {
                    let (near, mut far) = tokio::io::duplex(2);
                    far.write_u16(port).await?;
                    Ok(Box::new(near))
                }
            }
        }
    }

    fn backends(ports: &[u16]) -> Vec<Backend> {
        let on = Placement::Remote(ContractId([7; 16]));
        ports.iter().map(|port| Backend { on, workload: format!("web-{port}"), port: *port }).collect()
    }

    async fn visit(spread: &Spread, replicas: &Replicas) -> io::Result<u16> {
        spread.open(replicas, Protocol::Tcp, MAX_WAIT).await?.read_u16().await
    }

    #[tokio::test(start_paused = true)]
    async fn connections_skip_failed_replicas_and_reach_the_others_in_turn() {
        let spread = Spread::default();
        let replicas = Replicas::default();
        spread.update(backends(&[GONE, SILENT, 80, 81]));
        let mut reached = Vec::new();
        for _ in 0..6 {
            reached.push(visit(&spread, &replicas).await.unwrap());
        }
        assert_eq!(reached, [80, 81, 80, 81, 80, 81]);
        assert_eq!(replicas.0.lock()[..4], [GONE, SILENT, 80, 81]);
        assert_eq!(replicas.0.lock().len(), 8, "only the first connection tries the failed replicas");
    }

    #[tokio::test(start_paused = true)]
    async fn connection_waits_for_a_replica_and_otherwise_gets_the_last_failure() {
        let spread = Spread::default();
        let replicas = Replicas::default();
        spread.update(backends(&[GONE]));
        assert_eq!(visit(&spread, &replicas).await.unwrap_err().to_string(), "it has gone");
        let (reached, ()) = tokio::join!(visit(&spread, &replicas), async { spread.update(backends(&[80])) });
        assert_eq!(reached.unwrap(), 80);
    }
}
