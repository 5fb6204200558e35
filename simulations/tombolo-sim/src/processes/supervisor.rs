//! Supervises the daemons: each has a supervisor, a task that owns its process and executes orders one after the other.
//!
//! Other tasks use a [`DaemonWatch`] to see whether the daemon is reachable, to get its API client, and to detect restarts. A
//! daemon that ends without an order is a finding.

use std::{process::ExitStatus, sync::Arc, time::Duration};

use daemon::api::schema::ApiError;
use parking_lot::Mutex;
use rear::offer::Offer;
use rear_proto::Code;
use serde_json::{Value, json};
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
    time::sleep,
};

use tombolo::sandbox::{ApiClient, Node};

/// Capacity of a supervisor's queue of orders; a plan has only a few per minute and node.
const ORDERS: usize = 4096;
/// Number of attempts if a temporary obstacle stops an order, and the pause between them. Daemons check their disk for
/// free space once a second.
const TRIES: u32 = 20;
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A free-space threshold in MiB that no disk meets.
const IMPOSSIBLE_FLOOR: u64 = 1 << 40;

/// An order for a daemon.
#[derive(Debug, Clone)]
pub(crate) enum DaemonOrder {
    /// Kill it (SIGKILL).
    Kill,
    /// Start it, unless it runs.
    Start,
    /// Start it after it had left.
    Return,
    /// Shut it down (SIGTERM), and wait for its end.
    End,
    /// Suspend it (SIGSTOP).
    Hold,
    /// Resume it (SIGCONT).
    GoOn,
    /// Fill its disk.
    Fill,
    /// Free its disk.
    Clear,
    /// Publish these offers.
    Offer(Vec<Offer>),
    /// Withdraw these offers.
    Withdraw(Vec<Offer>),
}

/// The state of a daemon.
#[derive(Debug, Clone)]
pub(crate) enum DaemonState {
    /// It does not run.
    Down,
    /// It runs and is reachable.
    Up(ApiClient),
    /// It is suspended.
    Held,
}

/// The state of a daemon, and its start number, from 1.
#[derive(Debug, Clone)]
pub(crate) struct ObservedState {
    pub(crate) state: DaemonState,
    pub(crate) number: u32,
}

/// Observes the state of a daemon; cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct DaemonWatch(watch::Receiver<ObservedState>);

impl DaemonWatch {
    /// Returns the API client and the daemon's start number, while it is reachable.
    pub(crate) fn client(&self) -> Option<(ApiClient, u32)> {
        let seen = self.0.borrow();
        match &seen.state {
            DaemonState::Up(client) => Some((client.clone(), seen.number)),
            DaemonState::Down | DaemonState::Held => None,
        }
    }

    /// Waits until the daemon is reachable. Returns `None` if its supervisor has ended.
    pub(crate) async fn up(&mut self) -> Option<(ApiClient, u32)> {
        self.0.wait_for(|seen| matches!(seen.state, DaemonState::Up(_))).await.ok()?;
        self.client()
    }

    /// Waits for `what`, which uses the daemon as of start number `life`. Returns `None` if the daemon ends or is
    /// suspended first.
    pub(crate) async fn while_up<T>(&mut self, start_number: u32, what: impl Future<Output = T>) -> Option<T> {
        let is_other = |seen: &ObservedState| seen.number != start_number || !matches!(seen.state, DaemonState::Up(_));
        tokio::select! {
            done = what => Some(done),
            _ = self.0.wait_for(is_other) => None,
        }
    }

    /// Returns whether the daemon is reachable and has not restarted since start number `life`.
    pub(crate) fn is_in(&self, start_number: u32) -> bool {
        self.client().is_some_and(|(_, number)| number == start_number)
    }
}

/// Findings of the supervisors: the node's number, and a sentence.
pub(crate) type Findings = Arc<Mutex<Vec<(usize, String)>>>;

/// Sends orders to the task that owns a daemon.
#[derive(Debug)]
pub(crate) struct Supervisor {
    orders: mpsc::Sender<(DaemonOrder, Option<tokio::sync::oneshot::Sender<()>>)>,
    watch: DaemonWatch,
    task: JoinHandle<Node>,
}

impl Supervisor {
    /// Takes over a running daemon. `number` identifies the node in findings.
    pub(crate) fn new(number: usize, node: Node, floor_mib: u64, findings: Findings) -> Self {
        let (orders, inbox) = mpsc::channel(ORDERS);
        let state = node.client().map_or(DaemonState::Down, DaemonState::Up);
        let (seen, watch) = watch::channel(ObservedState { state, number: 1 });
        let supervised = SupervisedDaemon { number, node, floor_mib, seen, findings, held: false };
        Self { orders, watch: DaemonWatch(watch), task: tokio::spawn(supervised.run(inbox)) }
    }

    /// Returns an observer of the daemon's state.
    pub(crate) fn watch(&self) -> DaemonWatch {
        self.watch.clone()
    }

    /// Sends an order, without waiting for it. Orders are executed in sequence.
    pub(crate) async fn order(&self, order: DaemonOrder) {
        // The task ends only when this sender is dropped, so sending can't fail.
        let _ = self.orders.send((order, None)).await;
    }

    /// Sends an order, and waits until it is executed.
    pub(crate) async fn execute(&self, order: DaemonOrder) {
        let (done, wait) = tokio::sync::oneshot::channel();
        let _ = self.orders.send((order, Some(done))).await;
        let _ = wait.await;
    }

    /// Waits until all orders are executed, ends the task, and returns the node.
    pub(crate) async fn finish(self) -> anyhow::Result<Node> {
        drop(self.orders);
        Ok(self.task.await?)
    }
}

/// The state of a supervisor's task.
struct SupervisedDaemon {
    number: usize,
    node: Node,
    /// The node's usual free-space threshold in MiB.
    floor_mib: u64,
    seen: watch::Sender<ObservedState>,
    findings: Findings,
    held: bool,
}

impl SupervisedDaemon {
    async fn run(mut self, mut inbox: mpsc::Receiver<(DaemonOrder, Option<tokio::sync::oneshot::Sender<()>>)>) -> Node {
        loop {
            tokio::select! {
                order = inbox.recv() => {
                    let Some((order, done)) = order else { return self.node };
                    if let Err(error) = self.follow(&order).await {
                        self.find(format!("{order:?}: {error:#}"));
                    }
                    if let Some(done) = done {
                        // The caller may have stopped waiting.
                        let _ = done.send(());
                    }
                }
                ended = self.node.wait_for_exit() => self.ended(ended),
            }
        }
    }

    async fn follow(&mut self, order: &DaemonOrder) -> anyhow::Result<()> {
        let runs = self.node.client().is_some();
        match order {
            DaemonOrder::Kill if runs => {
                self.set_state(DaemonState::Down);
                self.held = false;
                self.node.kill().await
            }
            DaemonOrder::End if runs => self.shut_down().await,
            DaemonOrder::Start | DaemonOrder::Return if !runs => self.start().await,
            DaemonOrder::Hold if runs && !self.held => {
                self.set_state(DaemonState::Held);
                self.held = true;
                self.node.suspend().await
            }
            DaemonOrder::GoOn => {
                self.go_on();
                Ok(())
            }
            DaemonOrder::Fill => self.set_disk_space(false).await,
            DaemonOrder::Clear => self.set_disk_space(true).await,
            DaemonOrder::Offer(offers) => self.offer(offers).await,
            DaemonOrder::Withdraw(offers) => self.withdraw(offers).await,
            DaemonOrder::Kill | DaemonOrder::End | DaemonOrder::Start | DaemonOrder::Return | DaemonOrder::Hold => {
                Ok(())
            }
        }
    }

    async fn start(&mut self) -> anyhow::Result<()> {
        let mut started = self.node.start().await;
        for _ in 0..TRIES {
            // While the daemon was down, another connection may have received its port, so retry.
            if started.is_ok() || !self.node.log().contains("in use") {
                break;
            }
            sleep(POLL_INTERVAL).await;
            started = self.node.start().await;
        }
        started?;
        let state = self.node.client().map_or(DaemonState::Down, DaemonState::Up);
        self.seen.send_modify(|seen| *seen = ObservedState { state, number: seen.number + 1 });
        Ok(())
    }

    fn go_on(&mut self) {
        if std::mem::replace(&mut self.held, false) {
            self.node.resume();
            self.set_state(self.node.client().map_or(DaemonState::Down, DaemonState::Up));
        }
    }

    /// Frees or fills the node's disk. Without a small file system, restarts the daemon with another free-space
    /// threshold.
    async fn set_disk_space(&mut self, is_there: bool) -> anyhow::Result<()> {
        if let Some(disk) = self.node.disk() {
            return if is_there { disk.clear() } else { disk.fill(self.floor_mib) };
        }
        let runs = self.node.client().is_some();
        if runs {
            self.shut_down().await?;
        }
        let floor = if is_there { self.floor_mib } else { IMPOSSIBLE_FLOOR };
        self.node.configure(&format!("[storage]\nfloor-mib = {floor}\n"))?;
        if runs { self.start().await } else { Ok(()) }
    }

    async fn shut_down(&mut self) -> anyhow::Result<()> {
        self.go_on();
        self.set_state(DaemonState::Down);
        self.node.stop().await
    }

    async fn offer(&self, offers: &[Offer]) -> anyhow::Result<()> {
        let Some(client) = self.node.client().filter(|_| !self.held) else { return Ok(()) };
        for offer in offers {
            let body = json!(offer);
            retry(|| client.post("/v1/flavours", &body)).await?;
        }
        Ok(())
    }

    async fn withdraw(&self, offers: &[Offer]) -> anyhow::Result<()> {
        let Some(client) = self.node.client().filter(|_| !self.held) else { return Ok(()) };
        let me: kernel::NodeId = self.node.id().parse()?;
        for offer in offers {
            let path = format!("/v1/flavours/{}", offer.flavour(&me));
            retry(|| client.delete(&path)).await?;
        }
        Ok(())
    }

    fn ended(&mut self, status: std::io::Result<ExitStatus>) {
        self.held = false;
        self.set_state(DaemonState::Down);
        let how = status.map_or_else(|error| error.to_string(), |status| status.to_string());
        self.find(format!("the daemon exited unexpectedly ({how}): {}", self.node.log()));
    }

    fn set_state(&self, state: DaemonState) {
        self.seen.send_modify(|seen| seen.state = state);
    }

    fn find(&self, what: String) {
        self.findings.lock().push((self.number, what));
    }
}

/// Repeats a call while the daemon's disk is full or it is overloaded. Other refusals are ignored.
async fn retry<F: Future<Output = anyhow::Result<Value>>>(call: impl Fn() -> F) -> anyhow::Result<()> {
    for _ in 0..TRIES {
        let Err(error) = call().await else { break };
        if !matches!(error.downcast::<ApiError>()?.code(), Some(Code::Storage | Code::Overloaded)) {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
