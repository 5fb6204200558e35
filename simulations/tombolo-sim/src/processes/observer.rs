//! Observes the daemons of a run. Reads all tables whenever a daemon reports a change and passes them to the auditor;
//! follows the intents and passes their state to the simulated users.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use futures::future::join_all;
use kernel::Span;
use parking_lot::{Mutex, MutexGuard};
use simulations::outcome::Violation;
use system::clock::Stopwatch;
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};

use super::{
    TableFilter, auditor::Auditor, supervisor::DaemonWatch, supervisor::Findings, tables::Tables, users::SimulatedUsers,
};
use tombolo::sandbox::ApiClient;

/// Response timeout of a running daemon; only a hanging daemon reaches it.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Interval at which tables are read even without a reported change. Daemons don't report all changes, for example
/// capacity that becomes free when a workload ends.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// The same interval while the auditor has temporary violations.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Interval of checks while waiting for a state that daemons don't report.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Observes all daemons of a run.
pub(super) struct Observer<'a> {
    names: Vec<String>,
    watches: Vec<DaemonWatch>,
    filter: Option<&'a TableFilter>,
    began: Stopwatch,
    auditor: Mutex<Auditor>,
    users: Mutex<SimulatedUsers>,
    findings: Findings,
    /// Each daemon's start number when it was last seen; a higher one means that it has restarted.
    start_numbers: Mutex<Vec<u32>>,
    /// Notified after any change.
    changed: Notify,
    events: AtomicU64,
}

impl<'a> Observer<'a> {
    pub(super) fn new(
        names: Vec<String>,
        watches: Vec<DaemonWatch>,
        auditor: Auditor,
        findings: Findings,
        filter: Option<&'a TableFilter>,
    ) -> Self {
        let start_numbers = Mutex::new(vec![1; names.len()]);
        Self {
            names,
            watches,
            filter,
            began: Stopwatch::start(),
            auditor: Mutex::new(auditor),
            users: Mutex::default(),
            findings,
            start_numbers,
            changed: Notify::new(),
            events: AtomicU64::new(0),
        }
    }

    /// Returns the time since the run started.
    pub(super) fn age(&self) -> Span {
        Span::from_std(self.began.elapsed())
    }

    /// Returns how many changes the daemons have reported.
    pub(super) fn events(&self) -> u64 {
        self.events.load(Ordering::Relaxed)
    }

    pub(super) fn auditor(&self) -> MutexGuard<'_, Auditor> {
        self.auditor.lock()
    }

    pub(super) fn users(&self) -> MutexGuard<'_, SimulatedUsers> {
        self.users.lock()
    }

    pub(super) fn watch(&self, node: usize) -> Option<DaemonWatch> {
        self.watches.get(node).cloned()
    }

    pub(super) fn names(&self) -> &[String] {
        &self.names
    }

    /// Reports a violation.
    pub(super) fn report(&self, what: &str, node: usize, detail: String) {
        let node = self.names.get(node).cloned().unwrap_or_default();
        self.auditor().add_violation(Violation { what: what.to_owned(), at_ms: self.age().0, node, detail });
    }

    /// Observes the daemons until it is cancelled.
    pub(super) async fn watch_all(&self) {
        let followers = join_all((0..self.names.len()).map(|node| self.follow(node)));
        let looks = async {
            loop {
                self.check_all().await;
                let pause = if self.auditor().has_temporary() { RETRY_INTERVAL } else { IDLE_INTERVAL };
                tokio::select! {
                    () = self.changed.notified() => {}
                    () = sleep(pause) => {}
                }
            }
        };
        tokio::join!(followers, looks);
    }

    /// Reads the tables of all reachable daemons, and compares them.
    pub(super) async fn check_all(&self) {
        join_all((0..self.names.len()).map(|node| async move {
            let read = self.tables(node).await;
            let mut auditor = self.auditor();
            match read {
                Some((tables, start_number)) => {
                    if let Some(seen) = self.start_numbers.lock().get_mut(node)
                        && std::mem::replace(seen, start_number) != start_number
                    {
                        auditor.record_restart(node);
                    }
                    let at = self.age();
                    auditor.record_tables(node, tables, at);
                }
                None => auditor.record_down(node),
            }
        }))
        .await;
        let at = self.age();
        self.auditor().compare(at);
        for (node, what) in std::mem::take(&mut *self.findings.lock()) {
            self.report("daemon", node, what);
        }
    }

    /// Reads a daemon's tables, and returns them with its start number; `None` if it is not reachable.
    pub(super) async fn tables(&self, node: usize) -> Option<(Tables, u32)> {
        let mut watch = self.watch(node)?;
        let (client, start_number) = watch.client()?;
        let read = watch.while_up(start_number, timeout(TIMEOUT, Tables::read(&client))).await?;
        // Ignore a response that arrived while the daemon was ending.
        if !watch.is_in(start_number) {
            return None;
        }
        match read {
            Ok(Ok(mut tables)) => {
                if let Some(filter) = self.filter {
                    filter(node, &mut tables);
                }
                return Some((tables, start_number));
            }
            Ok(Err(error)) => self.report_unresponsive(&mut watch, node, start_number, &format!("{error:#}")).await,
            Err(_) => self.report_unresponsive(&mut watch, node, start_number, "it is not responding").await,
        }
        None
    }

    /// Reports a daemon that failed to respond, unless it turns out to have ended.
    async fn report_unresponsive(&self, watch: &mut DaemonWatch, node: usize, start_number: u32, what: &str) {
        if timeout(IDLE_INTERVAL, watch.while_up(start_number, std::future::pending::<()>())).await.is_err() {
            self.report("daemon", node, format!("cannot read the daemon's state: {what}"));
        }
    }

    /// Follows a daemon's events across restarts.
    async fn follow(&self, node: usize) {
        let Some(mut watch) = self.watch(node) else { return };
        while let Some((client, start_number)) = watch.up().await {
            let ended = watch.while_up(start_number, self.follow_run(node, &client)).await;
            self.changed.notify_one();
            if let Some(Err(error)) = ended {
                self.report_unresponsive(&mut watch, node, start_number, &format!("{error:#}")).await;
            }
        }
    }

    async fn follow_run(&self, node: usize, client: &ApiClient) -> anyhow::Result<()> {
        let mut events = client.events().await?;
        loop {
            self.intents(node, client).await?;
            self.changed.notify_one();
            if events.next().await?.is_none() {
                anyhow::bail!("the stream of events has ended");
            }
            self.events.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Reads the state of a daemon's intents.
    pub(super) async fn intents(&self, node: usize, client: &ApiClient) -> anyhow::Result<()> {
        let requested_at = self.age();
        let list = client.rows("/v1/intents").await?;
        let violations = self.users().record_list(node, &list, requested_at, self.age());
        for (node, what) in violations {
            self.report("durability", node, what);
        }
        Ok(())
    }
}
