//! Measures one pod until it must stop: regularly, and at once when the engine's disk has lost as much space as the pod has left.

use std::sync::atomic::Ordering;
use std::time::Duration;

use driver::clock::now;
use driver::{Cause, Reason};
use kernel::Quantity;

use super::accounts::{Excess, NOTABLE};
use super::floor::Level;
use crate::errors::is_missing;
use crate::sockets::{self, Command};
use crate::workload::Workload;

/// Longest and shortest time between two measurements.
const MEASURE_INTERVAL: Duration = Duration::from_secs(10);
const LEAST_PAUSE: Duration = Duration::from_secs(1);
/// The pause after a measurement is this many times as long as it, so that many files don't keep the engine busy.
const REST: u32 = 4;
/// The bytes of kept volumes that can't be measured: beyond every limit, but other writes must still raise the sum.
const UNMEASURABLE: u64 = 1 << 62;

impl Excess {
    /// Returns the reason for the pod's owner.
    pub(crate) fn reason(self) -> Reason {
        let (cause, text) = match self {
            Self::Own(bytes) => {
                (Cause::DiskLimit, format!("exceeded the limit of {} on the disk", Quantity::bytes(bytes)))
            }
            Self::Contract(bytes) => {
                let storage = Quantity::bytes(bytes);
                (Cause::DiskLimit, format!("the pods of its contract exceeded their storage of {storage}: buy more"))
            }
            Self::Floor => (Cause::Lost, "the provider stopped it, because its disk is nearly full".to_owned()),
        };
        Reason::new(cause, text)
    }
}

impl Workload {
    /// Opens the pod's account before its containers run, and decides whether they may write to its kept volumes.
    pub(crate) async fn open_account(&self, is_adopted: bool) {
        let disk = &self.engine.disk;
        let kept = if is_adopted { None } else { Some(self.measure_kept().await.min(UNMEASURABLE)) };
        let is_writable = disk.accounts().start(&self.spec, kept, disk.age());
        self.is_frozen.store(!is_writable, Ordering::Relaxed);
        if !is_writable {
            self.logs.note(
                "its persistent volumes are read-only, since they have kept growing beyond their storage: copy the files with \
                 `tombolo cp`, or run `tombolo delete` and `tombolo intents restore` for another chance to delete some",
            );
        }
    }

    /// Returns the numbers of the volumes that containers may only read, also through writable mounts.
    pub(crate) fn frozen_volumes(&self) -> &[usize] {
        self.kept_volumes.get().filter(|_| self.is_frozen.load(Ordering::Relaxed)).map_or(&[], Vec::as_slice)
    }

    /// Notes and returns the bytes of the volumes that stay. Only the program in the namespace can read them.
    pub(crate) async fn measure_kept(&self) -> u64 {
        if let Some(volumes) = self.kept_volumes.get().filter(|volumes| !volumes.is_empty()) {
            let measured = sockets::send(&self.folder, Command::Measure(volumes.clone()));
            if let Ok(Ok(bytes)) = tokio::time::timeout(MEASURE_INTERVAL, measured).await {
                self.kept_bytes.store(bytes, Ordering::Relaxed);
            }
        }
        self.kept_bytes.load(Ordering::Relaxed)
    }

    /// Completes when the pod must stop. `volumes` has the numbers of those on the disk.
    pub(crate) async fn until_excess(&self, volumes: &[usize]) -> Excess {
        let (disk, id) = (&self.engine.disk, &self.spec.id);
        let mut readings = disk.readings.subscribe();
        let (mut before, mut pause) = (*readings.borrow(), LEAST_PAUSE);
        // Read-only volumes don't grow, and one that can't be measured would hide the growth of the others.
        let frozen = self.frozen_volumes();
        let fixed = if frozen.is_empty() { 0 } else { self.kept_bytes.load(Ordering::Relaxed).min(UNMEASURABLE) };
        let volumes: Vec<_> = volumes.iter().copied().filter(|number| !frozen.contains(number)).collect();
        // A part that can't be measured keeps its last size.
        let (mut layers, mut in_volumes) = (vec![0; self.spec.pod.all_containers().count()], 0);
        loop {
            tokio::time::sleep(pause).await;
            let headroom = disk.accounts().headroom(id).unwrap_or_default();
            let headroom = if before.level == Level::Room { headroom } else { headroom.min(NOTABLE) };
            let due = readings.wait_for(|now| now.level != before.level || now.taken - before.taken > headroom);
            drop(tokio::time::timeout(MEASURE_INTERVAL.saturating_sub(pause), due).await);
            before = *readings.borrow();
            let began = now();
            for (number, layer) in layers.iter_mut().enumerate() {
                *layer = match self.engine.disk_use(&self.engine.container(id, number)).await {
                    Ok(bytes) => bytes,
                    Err(error) if is_missing(&error) => 0,
                    Err(_) => *layer,
                };
            }
            if !volumes.is_empty() {
                in_volumes = sockets::send(&self.folder, Command::Measure(volumes.clone())).await.unwrap_or(in_volumes);
            }
            pause = ((now() - began) * REST).clamp(LEAST_PAUSE, MEASURE_INTERVAL);
            let bytes = layers.iter().copied().fold(fixed.saturating_add(in_volumes), u64::saturating_add);
            if let Some(excess) = disk.judge(id, bytes) {
                return excess;
            }
        }
    }
}
