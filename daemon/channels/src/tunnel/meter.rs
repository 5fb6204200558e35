//! Counts the traffic of each contract, and reports changes at a limited rate.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU8, AtomicU32, AtomicU64, Ordering},
    },
    time::Duration,
};

use kernel::ContractId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::environment::{Environment, TrafficReport};

/// The directions of traffic, as bits.
const UP: u8 = 1;
const DOWN: u8 = 2;

/// The meters with unreported changes.
#[derive(Default)]
pub(super) struct MeterReporter {
    changed: Mutex<BTreeMap<ContractId, Arc<Meter>>>,
    news: Notify,
    /// Meters of relays whose contracts have just come into use. They don't wait for the next report: a contract that ends before
    /// it would count as unused, and leave the ledger.
    urgent: Mutex<Vec<Arc<Meter>>>,
    urgent_news: Notify,
    /// The bytes of all contracts so far.
    up: AtomicU64,
    down: AtomicU64,
}

/// The traffic of one contract, in bytes of the underlying stream: including headers, tags and lengths.
pub(super) struct Meter {
    contract: ContractId,
    up: AtomicU64,
    down: AtomicU64,
    streams: AtomicU32,
    /// Whether the reporter lists it.
    listed: AtomicBool,
    /// At a relay: the directions that have had no traffic yet.
    awaited: AtomicU8,
    reporter: Arc<MeterReporter>,
}

impl Meter {
    pub(super) fn new(contract: ContractId, reporter: Arc<MeterReporter>) -> Arc<Self> {
        Arc::new(Self {
            contract,
            up: AtomicU64::new(0),
            down: AtomicU64::new(0),
            streams: AtomicU32::new(0),
            listed: AtomicBool::new(false),
            awaited: AtomicU8::new(0),
            reporter,
        })
    }

    /// Makes it the meter of a relay, which reports at once when both directions have had traffic.
    pub(super) fn at_relay(self: Arc<Self>) -> Arc<Self> {
        self.awaited.store(UP | DOWN, Ordering::Relaxed);
        self
    }

    /// Counts bytes: `up` towards the provider, `down` towards the borrower.
    pub(super) fn count(self: &Arc<Self>, up: u64, down: u64) {
        if up + down > 0 {
            self.up.fetch_add(up, Ordering::Relaxed);
            self.down.fetch_add(down, Ordering::Relaxed);
            self.reporter.up.fetch_add(up, Ordering::Relaxed);
            self.reporter.down.fetch_add(down, Ordering::Relaxed);
            self.list();
            self.note_directions((u8::from(up > 0) * UP) | (u8::from(down > 0) * DOWN));
        }
    }

    fn note_directions(self: &Arc<Self>, seen: u8) {
        if self.awaited.load(Ordering::Relaxed) == 0 {
            return;
        }
        let before = self.awaited.fetch_and(!seen, Ordering::AcqRel);
        if before != 0 && (before & !seen) == 0 {
            self.reporter.urgent.lock().push(Arc::clone(self));
            self.reporter.urgent_news.notify_one();
        }
    }

    /// Counts an opened stream.
    pub(super) fn opened(self: &Arc<Self>) {
        self.streams.fetch_add(1, Ordering::Relaxed);
        self.list();
    }

    /// Counts a closed stream.
    pub(super) fn closed(self: &Arc<Self>) {
        self.streams.fetch_sub(1, Ordering::Relaxed);
        self.list();
    }

    fn list(self: &Arc<Self>) {
        // If it is listed already, the reporter has yet to read it, and will see this count.
        if !self.listed.swap(true, Ordering::AcqRel) {
            let mut changed = self.reporter.changed.lock();
            changed.insert(self.contract, Arc::clone(self));
            drop(changed);
            self.reporter.news.notify_one();
        }
    }

    fn read(&self) -> TrafficReport {
        self.listed.swap(false, Ordering::AcqRel);
        TrafficReport {
            up: self.up.swap(0, Ordering::Relaxed),
            down: self.down.swap(0, Ordering::Relaxed),
            streams: self.streams.load(Ordering::Relaxed),
        }
    }
}

impl MeterReporter {
    /// Returns the bytes of all contracts so far: towards their providers, and towards their borrowers.
    pub(super) fn total(&self) -> (u64, u64) {
        (self.up.load(Ordering::Relaxed), self.down.load(Ordering::Relaxed))
    }

    /// Reports changes at once, then again after `every` at the earliest. Sleeps while nothing changes.
    pub(super) async fn report(
        self: Arc<Self>,
        environment: Arc<dyn Environment>,
        every: Duration,
        stop: CancellationToken,
    ) {
        let reporting = async {
            loop {
                self.news.notified().await;
                let changed = std::mem::take(&mut *self.changed.lock());
                for (contract, meter) in changed {
                    environment.metered(contract, meter.read()).await;
                }
                let mut pause = pin!(tokio::time::sleep(every));
                loop {
                    tokio::select! {
                        biased;
                        () = &mut pause => break,
                        () = self.urgent_news.notified() => {}
                    }
                    let urgent = std::mem::take(&mut *self.urgent.lock());
                    for meter in urgent {
                        if meter.listed.load(Ordering::Acquire) {
                            environment.metered(meter.contract, meter.read()).await;
                        }
                    }
                }
            }
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = reporting => {}
        }
    }
}
