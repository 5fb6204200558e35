//! Metrics for Prometheus, in the OpenMetrics format.
//!
//! | file | contents |
//! |---|---|
//! | `observer.rs` | counts the agent's events and answers, beside the agent |
//! | `tables.rs` | sums of the tables: one short read for each scrape |
//!
//! No label has an id of a node, an intent or a contract: their number grows without end.

mod gpus;
mod observer;
mod tables;
pub mod traces;

use std::{
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use daemon_channels::tunnel::Tunnels;
use daemon_host::host::{AgentHandle, NodeStopping, Observer};
use daemon_schema::WarningKind;
use ledger::commit::{Metrics as LedgerMetrics, SyncTimer, free_space};
use prometheus_client::{
    encoding::text::encode,
    metrics::{
        counter::{ConstCounter, Counter},
        family::Family,
        gauge::{ConstGauge, Gauge},
        histogram::Histogram,
    },
    registry::Registry,
};
use system::clock::Stopwatch;

/// The labels of a metric.
type Labels = Vec<(&'static str, String)>;
/// A gauge that may have a fraction.
type Float = Gauge<f64, std::sync::atomic::AtomicU64>;

/// Reads the statistics of the ledger.
type LedgerReader = Arc<dyn Fn() -> LedgerMetrics + Send + Sync>;

/// The metrics of a node; cheap to clone.
#[derive(Clone)]
pub struct Metrics(Arc<Inner>);

/// What the executors know, and the agent doesn't.
pub struct Readings {
    pub warnings: Vec<WarningKind>,
    pub relayed_connections: usize,
    pub relayed_bytes: u64,
    /// The most bytes that the library can hold.
    pub library_size: u64,
    pub library_used: u64,
}

struct Inner {
    started: f64,
    data: PathBuf,
    ledger: LedgerReader,
    tunnels: OnceLock<Tunnels>,
    counted: Counted,
}

/// The numbers that grow while the node runs.
#[derive(Clone)]
struct Counted {
    events: Counter,
    requests: Family<Labels, Counter>,
    request_duration: Family<Labels, Histogram>,
    round_trip: Family<Labels, Histogram>,
    contracts_ended: Family<Labels, Counter>,
    phases: Family<Labels, Histogram>,
    replicas_lost: Counter,
    syncs: Histogram,
}

impl Default for Counted {
    fn default() -> Self {
        // A rate needs a value before the first event.
        let contracts_ended = Family::<Labels, Counter>::default();
        for role in ["consumer", "provider", "forwarder"] {
            for state in ["Released", "Expired", "Lost"] {
                drop(contracts_ended.get_or_create(&vec![("role", role.to_owned()), ("state", state.to_owned())]));
            }
        }
        let seconds = || Histogram::new([0.001, 0.005, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 20.0, 60.0]);
        Self {
            events: Counter::default(),
            requests: Family::default(),
            request_duration: Family::new_with_constructor(seconds),
            round_trip: Family::new_with_constructor(seconds),
            contracts_ended,
            phases: Family::new_with_constructor(seconds),
            replicas_lost: Counter::default(),
            syncs: seconds(),
        }
    }
}

impl Metrics {
    /// Creates the metrics of a node that has started at this time, in seconds since 1970.
    pub fn new(started: f64, data: PathBuf, ledger: LedgerReader) -> Self {
        Self(Arc::new(Inner { started, data, ledger, tunnels: OnceLock::new(), counted: Counted::default() }))
    }

    /// Returns an observer that counts events and answers, and passes them on to `next`.
    pub fn observe(&self, next: Box<dyn Observer>) -> Box<dyn Observer> {
        Box::new(observer::Counting::new(self.0.counted.clone(), next))
    }

    /// Returns a function that takes the time of the ledger's syncs.
    pub fn sync_timer(&self) -> SyncTimer {
        let syncs = self.0.counted.syncs.clone();
        Box::new(move || {
            let syncs = syncs.clone();
            let watch = Stopwatch::start();
            Box::new(move || syncs.observe(watch.elapsed().as_secs_f64()))
        })
    }

    /// Adds the traffic of these tunnels.
    pub fn connect(&self, tunnels: Tunnels) {
        // The daemon creates them once.
        let _ = self.0.tunnels.set(tunnels);
    }

    /// Returns all metrics as text.
    ///
    /// # Errors
    /// When the node is shutting down.
    pub async fn text(&self, agent: &AgentHandle, readings: Readings) -> Result<String, NodeStopping> {
        let Inner { started, data, ledger, tunnels, counted } = &*self.0;
        let traffic = tunnels.get().map(Tunnels::traffic).unwrap_or_default();
        let mut sums = agent.read(tables::sums).await?;
        sums.warnings.extend(readings.warnings);
        let mut out = Registry::default();
        out.register(
            "process_start_time_seconds",
            "When the daemon started, in seconds since 1970",
            ConstGauge::new(*started),
        );
        let mut registry = Registry::with_prefix("tombolo");
        let to = &mut registry;
        to.register(
            "agent_queue_length",
            "Events queued for the agent, the node's main event loop",
            whole(agent.queued() as u64),
        );
        to.register("agent_events", "Events handled by the agent, the node's main event loop", counted.events.clone());
        to.register(
            "requests",
            "Requests received from other nodes; the outcome is `ok` or an error code",
            counted.requests.clone(),
        );
        let text = "Time taken to answer requests from other nodes, by kind";
        to.register("request_duration_seconds", text, counted.request_duration.clone());
        to.register("peer_round_trip_seconds", "Round-trip times to other nodes", counted.round_trip.clone());
        to.register(
            "contracts_ended",
            "Ended contracts, by state and by this node's role in them: `consumer`, `provider` or `forwarder`",
            counted.contracts_ended.clone(),
        );
        let text = "Time that intents spent in each phase before running";
        to.register("intent_phase_duration_seconds", text, counted.phases.clone());
        to.register(
            "replicas_lost",
            "Replicas of this node's intents whose provider was lost",
            counted.replicas_lost.clone(),
        );
        to.register("ledger_sync_duration_seconds", "Time taken to sync the ledger to disk", counted.syncs.clone());
        let LedgerMetrics { commits, syncs, durable, applied, .. } = ledger();
        to.register("ledger_batches", "Batches of changes written to the ledger", ConstCounter::new(commits));
        to.register("ledger_syncs", "Number of times that the ledger was synced to disk", ConstCounter::new(syncs));
        let text = "Batches of changes that are in the ledger but not yet in the database tables; run `tombolo repair` if this stays above 0";
        to.register("ledger_unapplied_batches", text, whole(durable.0.saturating_sub(applied.0)));
        let free = free_space(data).unwrap_or_default();
        to.register("storage_free_bytes", "Free space on the disk of the data directory", whole(free));
        let text = "The most that the library can hold: `library.size`, or less if its disk is too full for that";
        to.register("library_size_bytes", text, whole(readings.library_size));
        let text = "Size of the library's files, including unused ones that it would delete to make room";
        to.register("library_used_bytes", text, whole(readings.library_used));
        let bytes = Family::<Labels, Counter>::default();
        for (direction, count) in [("to_provider", traffic.0), ("to_consumer", traffic.1)] {
            bytes.get_or_create(&vec![("direction", direction.to_owned())]).inc_by(count);
        }
        to.register("router_bytes", "Bytes of network traffic carried for contracts", bytes);
        to.register(
            "relayed_connections",
            "Connections that this node is relaying between other members of a pool",
            whole(readings.relayed_connections as u64),
        );
        to.register(
            "relayed_bytes",
            "Bytes relayed between other members of a pool",
            ConstCounter::new(readings.relayed_bytes),
        );
        sums.add_to(to);
        let mut text = String::new();
        // A String accepts everything.
        let _ = encode(&mut text, &out).and_then(|()| {
            text.truncate(text.len() - "# EOF\n".len());
            encode(&mut text, &registry)
        });
        Ok(text)
    }
}

fn whole(value: u64) -> ConstGauge {
    ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX))
}

/// Returns one gauge for each row.
fn family(rows: impl IntoIterator<Item = (Labels, f64)>) -> Family<Labels, Float> {
    let family = Family::<Labels, Float>::default();
    for (labels, value) in rows {
        family.get_or_create(&labels).set(value);
    }
    family
}
