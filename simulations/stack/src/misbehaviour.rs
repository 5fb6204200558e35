//! Carries out the simulator's misbehaviour on the real stack, and shows honest nodes to its watch.
//!
//! ```text
//!  host ── all outputs ──► disk ──► Byzantine ──► host ──► executors, libp2p
//! ```

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use agent::{Batch, Managers, Output};
use daemon::{config::Config, host::AgentHandle};
use kernel::{Rng, Span, Time};
use parking_lot::{Mutex, MutexGuard};
use rear_proto::{Request, membership::Role};
use simulations::{
    misbehaviour::{Byzantine, IntentTime, Watch},
    outcome::Violation,
    plan::NodeNo,
    scenario::Misbehaviour,
};
use tokio::sync::mpsc;

use crate::{clock::START_MS, disk::Disk, input::SimulationInput, users::IntentOutcome};

/// Time between two looks at a node.
const SAMPLE_INTERVAL: Span = Span::secs(1);

/// The state that all machines of a world with misbehaviour share.
pub(crate) struct Witness {
    /// The time of the misbehaviour.
    during: Range<Time>,
    watch: Mutex<Watch>,
    /// The first allowance that an honest node has exceeded.
    violation: Mutex<Option<Violation>>,
}

/// What the witness knows about a machine.
pub(crate) struct Observed<'a> {
    pub(crate) number: NodeNo,
    pub(crate) name: &'a str,
    pub(crate) role: Role,
    pub(crate) is_honest: bool,
    pub(crate) config: &'a Config,
    pub(crate) disk: &'a Disk,
}

impl Witness {
    pub(crate) fn new(watch: Watch, input: &SimulationInput) -> Self {
        let begin = Time(START_MS) + input.phases.settle;
        Self { during: begin..begin + input.plan.length, watch: Mutex::new(watch), violation: Mutex::new(None) }
    }

    /// Counts the orders in a node's batch, and looks at the node if `next_sample` has come.
    pub(crate) fn see(&self, machine: &Observed<'_>, batch: &Batch, managers: &Managers, next_sample: &mut Time) {
        let now = now();
        for output in batch.outputs.iter().filter(|_| machine.is_honest) {
            if let Output::SendRequest { to, body, .. } = output
                && matches!(body.request, Request::Reserve(_))
            {
                self.watch.lock().count_order(&to.node, machine.role == Role::Node);
            }
        }
        if now >= *next_sample && now < self.during.end {
            *next_sample = now + SAMPLE_INTERVAL;
            let sampled = self.watch.lock().sample(machine.number, managers, &machine.config.agent(), now);
            self.record(machine, now, sampled);
        }
    }

    /// Counts the rows of the honest machines; returns the watch, and the first exceeded allowance.
    pub(crate) fn finish<'a>(
        &self,
        machines: impl Iterator<Item = Observed<'a>>,
    ) -> (MutexGuard<'_, Watch>, Option<Violation>) {
        for machine in machines.filter(|machine| machine.is_honest) {
            let tables = machine.disk.rows();
            let rows: Vec<_> = tables.all().map(|(_, key, value)| (key, value)).collect();
            let counted = self.watch.lock().count_rows(&rows, &machine.config.agent());
            self.record(&machine, self.during.end, counted);
        }
        (self.watch.lock(), self.violation.lock().take())
    }

    fn record(&self, machine: &Observed<'_>, at: Time, checked: Result<(), String>) {
        if let Err(detail) = checked {
            let at_ms = at.since(Time(START_MS)).0;
            let node = machine.name.to_owned();
            self.violation.lock().get_or_insert(Violation { what: "allowance".to_owned(), at_ms, node, detail });
        }
    }

    /// Puts a node's misbehaviour behind its disk, so that `stored` has the outputs that really leave. Returns it for [`operate`].
    pub(crate) fn intercept(
        &self,
        all: &[Misbehaviour],
        seed: [u8; 32],
        stored: &mut mpsc::UnboundedReceiver<Vec<Output>>,
    ) -> Arc<Mutex<Byzantine>> {
        let byzantine = Arc::new(Mutex::new(Byzantine::new(all, self.during.clone(), Rng::from_seed(seed))));
        #[allow(clippy::disallowed_methods, reason = "the disk before it limits the outputs")]
        let (leaving, passed) = mpsc::unbounded_channel();
        tokio::spawn(pass_on(Arc::clone(&byzantine), std::mem::replace(stored, passed), leaving));
        byzantine
    }
}

/// Passes outputs through the misbehaviour until the disk is closed.
async fn pass_on(
    byzantine: Arc<Mutex<Byzantine>>,
    mut stored: mpsc::UnboundedReceiver<Vec<Output>>,
    leaving: mpsc::UnboundedSender<Vec<Output>>,
) {
    let mut ticks = tokio::time::interval(Byzantine::TICK.to_std());
    loop {
        let outputs: Vec<Output> = tokio::select! {
            biased;
            _ = ticks.tick() => byzantine.lock().due(now()),
            outputs = stored.recv() => match outputs {
                Some(outputs) => outputs.into_iter().filter_map(|output| byzantine.lock().pass(now(), output)).collect(),
                None => return,
            },
        };
        if !outputs.is_empty() && leaving.send(outputs).is_err() {
            return;
        }
    }
}

/// Gives the commands of a misbehaving operator until the node ends.
pub(crate) async fn operate(byzantine: Arc<Mutex<Byzantine>>, agent: AgentHandle) {
    loop {
        tokio::time::sleep(Byzantine::TICK.to_std()).await;
        let byzantine = Arc::clone(&byzantine);
        let read = agent.read(move |managers, now| byzantine.lock().commands(now, managers));
        let Ok(commands) = read.await else { return };
        for command in commands {
            agent.report(command).await;
        }
    }
}

/// Returns the times of the intents that the misbehaviour must spare, by their numbers.
pub(crate) fn intent_times(input: &SimulationInput, outcomes: &[IntentOutcome]) -> BTreeMap<u32, IntentTime> {
    let spared = input.plan.arrivals.iter().filter(|arrival| input.misbehaving.spares(&input.plan, arrival.node));
    let times = spared.filter_map(|arrival| {
        let outcome = outcomes.iter().find(|outcome| outcome.number == arrival.number && outcome.taken)?;
        let ran_after = outcome.ran_at_ms.map(|at| Span(at).minus(input.phases.settle.plus(arrival.at)));
        Some((arrival.number, IntentTime { at: arrival.at, lives: Span::from_std(outcome.lives), ran_after }))
    });
    times.collect()
}

/// Returns the time of the world.
fn now() -> Time {
    Time(START_MS) + Span::from_std(turmoil::sim_elapsed().unwrap_or_default())
}
