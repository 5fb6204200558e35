//! Runs a plan: starts the daemons, executes all actions, and checks the invariants during the run and at the end.

use std::{
    collections::BTreeSet,
    fs,
    ops::ControlFlow,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Context as _;
use daemon::{
    api::schema::{ApiError, Candidate, Peer},
    audit,
};
use futures::{
    future::{BoxFuture, join_all},
    stream::{FuturesUnordered, StreamExt as _},
};
use kernel::{Resources, Span};
use simulations::{
    outcome::{DomainMeasures, Measures, Outcome},
    plan::{Arrival, Plan},
    run::Progress,
    scenario::Placement,
};
use system::clock::Stopwatch;
use tokio::time::{sleep, timeout};

use super::{
    Processes, RunResult,
    auditor::Auditor,
    cluster::DaemonCluster,
    observer::{Observer, POLL_INTERVAL},
    schedule::{self, RunAction, ScheduledAction},
    supervisor::{DaemonOrder, Findings, Supervisor},
    users,
};
use tombolo::sandbox::{Node, Sandbox};

/// Added to two leases, this is how long temporary violations may last: one lease until a restarted allocation is
/// active again, one until the other party notices that it is not, and this for a busy machine.
const SLACK: Span = Span::secs(8);
/// Interval of progress reports.
const PROGRESS: Duration = Duration::from_secs(1);
/// The number of intervals in the report's time series.
const BUCKETS: u64 = 120;

impl Processes {
    /// Runs a plan.
    ///
    /// # Errors
    /// If the daemons can't be created or do not connect.
    pub async fn run(
        &self,
        scenario: &str,
        seed: u64,
        plan: &Plan,
        watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
    ) -> anyhow::Result<RunResult> {
        let watch_all = Stopwatch::start();
        let (actions, mut left_out) = schedule::schedule(plan);
        let fills = |node| move |action: &ScheduledAction| matches!(action.what, RunAction::Order(other, DaemonOrder::Fill) if other == node);
        let mut cluster = DaemonCluster::build(&self.exe, plan, |node| actions.iter().any(fills(node))).await?;
        left_out.append(&mut cluster.deviations);
        for (number, node) in cluster.nodes.iter().enumerate() {
            if plan.arrivals.iter().any(|arrival| usize::try_from(arrival.node) == Ok(number)) {
                let client = node.client().context("a daemon is not running")?;
                client.upload("/v1/modules", users::COMPONENT.to_vec()).await?;
            }
        }
        let names: Vec<_> = plan.nodes.iter().map(|node| node.name.clone()).collect();
        let ids = cluster.nodes.iter().map(|node| Ok(node.id().parse()?)).collect::<anyhow::Result<Vec<_>>>()?;
        let lease = plan.domains.iter().map(|domain| domain.config.contract.lease).max().unwrap_or_default();
        let auditor = Auditor::new(names.iter().cloned().zip(ids), lease.plus(lease).plus(SLACK));
        let findings = Findings::default();
        let nodes = std::mem::take(&mut cluster.nodes).into_iter().zip(&cluster.free_space_floors).enumerate();
        let supervisors: Vec<_> =
            nodes.map(|(number, (node, floor))| Supervisor::new(number, node, *floor, findings.clone())).collect();
        let watches = supervisors.iter().map(Supervisor::watch).collect();
        let observer = Observer::new(names, watches, auditor, findings, self.filter.as_deref());
        for node in 0..observer.names().len() {
            let (tables, _) = observer.tables(node).await.context("a daemon is not running")?;
            observer.auditor().record_initial(node, &tables);
        }

        let plan_run = PlanRun { plan, observer: &observer, supervisors: &supervisors, quiet: self.release_timeout };
        let is_complete = tokio::select! {
            is_complete = plan_run.all(actions, watch) => is_complete,
            () = observer.watch_all() => anyhow::bail!("the simulator's task that monitors the daemons has stopped"),
        };
        // Check once more, for findings since the last check.
        observer.check_all().await;
        let mut nodes = Vec::new();
        for supervisor in supervisors {
            nodes.push(supervisor.finish().await?);
        }
        if is_complete {
            end_and_audit(&observer, &mut nodes).await?;
        }
        let mut outcome = outcome(plan, &observer);
        if !is_complete {
            // A user who interrupts the run on a terminal also ends the daemons, so those ends are no violations.
            outcome.violations.retain(|violation| violation.what != "daemon");
        }
        outcome.scenario = scenario.to_owned();
        outcome.seed = seed;
        outcome.wall_s = watch_all.elapsed().as_secs_f64();
        if self.keep && !outcome.violations.is_empty() {
            left_out.push(keep(&nodes, cluster.sandbox)?);
        }
        Ok(RunResult { outcome, left_out })
    }
}

/// A plan that is being executed.
struct PlanRun<'a> {
    plan: &'a Plan,
    observer: &'a Observer<'a>,
    supervisors: &'a [Supervisor],
    /// Timeout of each wait at the end.
    quiet: Span,
}

impl<'a> PlanRun<'a> {
    /// Executes all actions, and waits until all resources are released. Returns `false` if the user stopped the run.
    async fn all(&self, actions: Vec<ScheduledAction>, watch: &mut dyn FnMut(Progress) -> ControlFlow<()>) -> bool {
        let mut requests = FuturesUnordered::new();
        for action in actions {
            // Faults that outlast the plan are undone at its end.
            let due = action.at.min(self.plan.length);
            if self.wait(due, &mut requests, watch).await.is_break() {
                return false;
            }
            match action.what {
                RunAction::Order(node, order) => {
                    if let Some(supervisor) = self.supervisors.get(node) {
                        supervisor.order(order).await;
                    }
                }
                RunAction::Submit(arrival) => requests.push(self.submit(arrival)),
                RunAction::Delete(arrival) => requests.push(self.delete(arrival)),
            }
        }
        if self.wait(self.plan.length, &mut requests, watch).await.is_break() {
            return false;
        }
        while requests.next().await.is_some() {}
        self.wait_for_orders().await;
        self.wait_for_results().await;
        self.delete_all().await;
        self.wait_until_released().await;
        true
    }

    /// Waits until a time of the plan, and handles submissions and deletions meanwhile.
    async fn wait(
        &self,
        due: Span,
        requests: &mut FuturesUnordered<BoxFuture<'a, ()>>,
        watch: &mut dyn FnMut(Progress) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        loop {
            let age = self.observer.age();
            watch(Progress { age, of: self.plan.length, events: self.observer.events() })?;
            let left = due.minus(age).to_std();
            if left.is_zero() {
                return ControlFlow::Continue(());
            }
            let mut timer = std::pin::pin!(sleep(left.min(PROGRESS)));
            loop {
                tokio::select! {
                    () = &mut timer => break,
                    Some(()) = requests.next() => {}
                }
            }
        }
    }

    /// Submits an arrival; records an error if its node is down.
    fn submit(&self, number: usize) -> BoxFuture<'a, ()> {
        let plan = self.plan;
        let observer = self.observer;
        Box::pin(async move {
            let Some(arrival) = plan.arrivals.get(number) else { return };
            let Ok(node) = usize::try_from(arrival.node) else { return };
            let Some(mut watch) = observer.watch(node) else { return };
            let name = name(arrival);
            observer.users().record_submission(name.clone(), node, observer.age());
            let result = match watch.client() {
                None => Err(anyhow::anyhow!("Away: the node is not running")),
                Some((client, start_number)) => {
                    let intent = users::intent(plan, arrival, &name);
                    let result = watch.while_up(start_number, users::submit(&client, &intent)).await;
                    result.unwrap_or_else(|| Err(anyhow::anyhow!("Away: the node stopped during the request")))
                }
            };
            if let Some(refused) = result.as_ref().err().and_then(|error| error.downcast_ref::<ApiError>())
                && refused.code() == Some(rear_proto::Code::Malformed)
            {
                observer.report("plan", node, format!("intent {name} was rejected as invalid: {}", refused.detail));
            }
            observer.users().record_response(&name, result, observer.age());
        })
    }

    /// Deletes an intent. If its node is down, it is deleted at the end.
    fn delete(&self, number: usize) -> BoxFuture<'a, ()> {
        let plan = self.plan;
        let observer = self.observer;
        Box::pin(async move {
            let Some(arrival) = plan.arrivals.get(number) else { return };
            let Some((node, id)) = observer.users().record_deletion(&name(arrival)) else { return };
            let Some(mut watch) = observer.watch(node) else { return };
            if let Some((client, start_number)) = watch.client() {
                // If this fails, the intent is deleted at the end.
                let _ = watch.while_up(start_number, users::delete(&client, id)).await;
            }
        })
    }

    /// Waits until all orders are executed, which means that all faults are undone.
    async fn wait_for_orders(&self) {
        join_all(self.supervisors.iter().map(|supervisor| supervisor.execute(DaemonOrder::GoOn))).await;
    }

    /// Waits until each intent has a definite state: it runs, has ended, or was refused with a reason.
    async fn wait_for_results(&self) {
        let mut undecided = Vec::new();
        let waited = timeout(self.quiet.to_std(), async {
            loop {
                self.read_intents().await;
                let available = self.available_resources().await;
                undecided = self.observer.users().without_result(|name| self.fits(name, &available));
                if undecided.is_empty() {
                    return;
                }
                sleep(POLL_INTERVAL).await;
            }
        });
        if waited.await.is_err() {
            for (node, what) in undecided {
                let what = format!("{what}; {}", self.describe_knowledge(node).await);
                self.observer.report("liveness", node, what);
            }
        }
    }

    /// Returns the available capacity of each flavour at all reachable nodes.
    async fn available_resources(&self) -> Vec<Resources> {
        let all = join_all((0..self.observer.names().len()).map(|node| self.observer.tables(node))).await;
        all.into_iter().flatten().flat_map(|(tables, _)| tables.flavours).map(|flavour| flavour.available.0).collect()
    }

    /// Returns whether there is capacity for a replica of this intent, as far as is known. Intents that demand a place
    /// or a price may be refused although there is capacity, so this returns `false` for them.
    fn fits(&self, intent: &str, available: &[Resources]) -> bool {
        let arrival = self.plan.arrivals.iter().find(|arrival| name(arrival) == intent);
        arrival.is_some_and(|arrival| {
            let anything = arrival.place == Placement::Anywhere && arrival.ceiling.is_none();
            anything && available.iter().any(|capacity| capacity.holds(&arrival.need).is_ok())
        })
    }

    /// Describes which peers and offers a node knows, to explain why it finds no provider.
    async fn describe_knowledge(&self, node: usize) -> String {
        let Some((client, _)) = self.observer.watch(node).and_then(|watch| watch.client()) else {
            return "its node is not running".to_owned();
        };
        let peers: Vec<Peer> = client.rows("/v1/peers").await.unwrap_or_default();
        let peers: Vec<_> = peers.iter().map(|peer| format!("{} {}", peer.node, peer.connected)).collect();
        let candidates: Vec<Candidate> = client.rows("/v1/candidates").await.unwrap_or_default();
        let offers = candidates.iter().map(|candidate| &candidate.seen.flavour);
        let offers: Vec<_> = offers.map(|offer| format!("{} {}", offer.owner, offer.available)).collect();
        format!("peers: [{}], candidates: [{}]", peers.join(", "), offers.join(", "))
    }

    /// Deletes all remaining intents, and waits until they are gone.
    async fn delete_all(&self) {
        let waited = timeout(self.quiet.to_std(), async {
            let mut reported = BTreeSet::new();
            loop {
                let remaining = self.observer.users().remaining();
                let is_reported = |name: &String| reported.contains(name);
                let to_delete: Vec<_> = remaining.iter().filter(|(name, _)| !is_reported(name)).cloned().collect();
                for (name, node) in to_delete {
                    let id = self.observer.users().record_deletion(&name);
                    let client = self.observer.watch(node).and_then(|watch| watch.client());
                    if let (Some((_, id)), Some((client, _))) = (id, client)
                        && users::delete(&client, id).await.is_ok()
                    {
                        reported.insert(name);
                    }
                }
                self.read_intents().await;
                if self.observer.users().undeleted().iter().all(|(node, _)| !self.is_up(*node)) {
                    return;
                }
                sleep(POLL_INTERVAL).await;
            }
        });
        if waited.await.is_err() {
            let undeleted = self.observer.users().undeleted();
            for (node, what) in undeleted {
                self.observer.report("liveness", node, what);
            }
        }
    }

    /// Waits until all resources are released everywhere, and checks the invariants for that state.
    async fn wait_until_released(&self) {
        let mut last = Vec::new();
        let waited = timeout(self.quiet.to_std(), async {
            loop {
                let all = (0..self.observer.names().len()).map(|node| self.observer.tables(node));
                last = join_all(all).await;
                if last.iter().flatten().all(|(tables, _)| tables.remaining().is_none()) {
                    return;
                }
                sleep(POLL_INTERVAL).await;
            }
        });
        // After a timeout, the check below reports capacity that is still held.
        let _ = waited.await;
        let at = self.observer.age();
        for (node, read) in last.into_iter().enumerate() {
            if let Some((tables, _)) = read {
                self.observer.auditor().check_quiet(node, &tables, at);
            }
        }
    }

    async fn read_intents(&self) {
        join_all((0..self.observer.names().len()).map(|node| async move {
            if let Some((client, start_number)) = self.observer.watch(node).and_then(|watch| watch.client())
                && let Some(mut watch) = self.observer.watch(node)
            {
                // Failed responses are reported where tables are read.
                let _ = watch.while_up(start_number, self.observer.intents(node, &client)).await;
            }
        }))
        .await;
    }

    fn is_up(&self, node: usize) -> bool {
        self.observer.watch(node).is_some_and(|watch| watch.client().is_some())
    }
}

/// Returns the name of an arrival's intent.
fn name(arrival: &Arrival) -> String {
    format!("i{}", arrival.number)
}

/// Shuts all daemons down, and audits their ledgers, each alone and against all others.
async fn end_and_audit(observer: &Observer<'_>, nodes: &mut [Node]) -> anyhow::Result<()> {
    let ended = join_all(nodes.iter_mut().map(Node::stop)).await;
    for (node, result) in ended.into_iter().enumerate() {
        if let Err(error) = result {
            observer.report("daemon", node, format!("the daemon did not shut down cleanly: {error:#}"));
        }
    }
    let ledgers: Vec<PathBuf> = nodes.iter().map(|node| node.dir().join("ledger")).collect();
    for (node, ledger) in ledgers.iter().enumerate() {
        audited(observer, node, ledger, None).await?;
    }
    for (node, ledger) in ledgers.iter().enumerate() {
        for (_, against) in ledgers.iter().enumerate().filter(|(other, _)| *other != node) {
            audited(observer, node, ledger, Some(against)).await?;
        }
    }
    Ok(())
}

/// Audits a ledger, alone or against another one.
async fn audited(observer: &Observer<'_>, node: usize, ledger: &Path, against: Option<&PathBuf>) -> anyhow::Result<()> {
    let ledger = ledger.to_owned();
    let other = against.cloned();
    let report = tokio::task::spawn_blocking(move || audit::audit(&ledger, other.as_deref(), &[])).await?;
    let against = against.map(|other| format!("when compared with {}: ", other.display())).unwrap_or_default();
    match report {
        Ok(report) if report.ok => {}
        Ok(report) => observer.report("audit", node, format!("{against}{}", report.problems.join("; "))),
        Err(error) => observer.report("audit", node, format!("{against}{error:#}")),
    }
    Ok(())
}

/// Keeps the daemons' data, and returns a sentence with its path.
fn keep(nodes: &[Node], sandbox: Sandbox) -> anyhow::Result<String> {
    for node in nodes.iter().filter(|node| node.disk().is_some()) {
        // This node's file system disappears with the run, so copy the ledger.
        let name = node.name();
        fs::copy(node.dir().join("ledger"), sandbox.path().join(format!("{name}.ledger")))
            .with_context(|| format!("cannot copy the ledger of {name}"))?;
    }
    Ok(format!("the daemons' data is in {}", sandbox.keep().display()))
}

fn outcome(plan: &Plan, observer: &Observer<'_>) -> Outcome {
    let users = observer.users();
    let bucket = Span((plan.length.0 / BUCKETS).max(1));
    let mut domains: Vec<_> = plan
        .domains
        .iter()
        .map(|domain| DomainMeasures { name: domain.name.clone(), ..DomainMeasures::default() })
        .collect();
    let domain_of = |node: usize| plan.nodes.get(node).and_then(|node| usize::try_from(node.domain).ok());
    for node in 0..plan.nodes.len() {
        if let Some(domain) = domain_of(node).and_then(|at| domains.get_mut(at)) {
            domain.nodes += 1;
        }
    }
    let mut to_running = vec![Vec::new(); usize::try_from(BUCKETS).unwrap_or_default()];
    for (node, submitted_at, ran_after) in users.times() {
        if let Some(domain) = domain_of(node).and_then(|at| domains.get_mut(at)) {
            domain.intents += 1;
            domain.ran += u64::from(ran_after.is_some());
        }
        let at = usize::try_from(submitted_at.0 / bucket.0).unwrap_or(usize::MAX).min(to_running.len() - 1);
        if let (Some(ran_after), Some(bucket)) = (ran_after, to_running.get_mut(at)) {
            bucket.push(u32::try_from(ran_after.0).unwrap_or(u32::MAX));
        }
    }
    let measures = Measures { bucket, to_running, refusals: users.refusals(), domains, ..Measures::default() };
    Outcome {
        scenario: String::new(),
        seed: 0,
        nodes: u32::try_from(plan.nodes.len()).unwrap_or(u32::MAX),
        virtual_s: observer.age().0 as f64 / 1000.0,
        wall_s: 0.0,
        events: observer.events(),
        trace_hash: String::new(),
        violations: observer.auditor().violations().to_vec(),
        intents: users.tally(),
        measures,
    }
}
