//! Measures one pod until it must stop: regularly, and at once when the engine's disk has lost as much space as the pod has left.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use driver::clock::now;
use driver::lifecycle::Ended;
use driver::pod::LEAST_DISK;
use driver::{Cause, Reason};
use kernel::Quantity;

use super::accounts::{Excess, NOTABLE};
use super::floor::Level;
use crate::pod::Workload;
use crate::volumes::PlannedVolume;

/// Longest and shortest time between two measurements.
const MEASURE_INTERVAL: Duration = Duration::from_secs(10);
const LEAST_PAUSE: Duration = Duration::from_secs(1);
/// The pause after a measurement is this many times as long as it, so that many files don't keep the engine busy.
const REST: u32 = 4;
/// The bytes of kept volumes that can't be measured: beyond every limit, but other writes must still raise the sum.
const UNMEASURABLE: u64 = 1 << 62;
/// The time in which the task of a worker that is over its limit must have stopped writing.
const OVERRUN_STOPPING: Duration = Duration::from_secs(10);
/// The time in which the worker must be within its limit again. Its result may be the only copy of somebody's work, and has to wait
/// for a slow connection or a sleeping laptop.
const OVERRUN_HANDING_OVER: Duration = Duration::from_hours(24);

impl Excess {
    /// Returns the reason for the pod's owner.
    pub(crate) fn reason(self, workload: &Workload) -> Reason {
        let (cause, text) = match self {
            Self::Own(bytes) => {
                let limit = Quantity::bytes(bytes);
                (Cause::DiskLimit, format!("exceeded its disk limit of {limit}: {}", workload.disk_remedy()))
            }
            Self::Contract(bytes) => {
                let storage = Quantity::bytes(bytes);
                (
                    Cause::DiskLimit,
                    format!(
                        "the pods that share this workload's contract exceeded their combined storage limit of \
                         {storage}: request more storage"
                    ),
                )
            }
            Self::Budget(overuse) => return overuse.reason(Cause::DiskLimit),
            Self::Floor => (
                Cause::Lost,
                "the provider stopped the workload, because the provider's disk is nearly full".to_owned(),
            ),
        };
        Reason::new(cause, text)
    }
}

impl Workload {
    /// Opens the pod's account before its containers run, and decides whether they may write to its kept volumes.
    ///
    /// # Errors
    /// If they may not, and keep their files: only new containers can get read-only mounts. Also while the pod waits for room
    /// in its budget.
    pub(crate) async fn open_account(&self, is_adopted: bool) -> Result<(), Ended> {
        let disk = &self.engine.disk;
        let id = &self.spec.id;
        let kept = if is_adopted { None } else { Some(self.measure_data().await) };
        self.update_budget().await;
        if !is_adopted {
            disk.budgets().start(id).map_err(|overuse| Ended::Failure(overuse.reason(Cause::DiskLimit)))?;
        }
        let is_writable = disk.accounts().start(&self.spec, self.data.options().allowance, kept, disk.age());
        if !is_writable && self.keeps_files() {
            let mut accounts = disk.accounts();
            accounts.stopped(id, kept.unwrap_or_default());
            let limit = Quantity::bytes(accounts.limit(id));
            let text = format!("its files keep growing beyond its disk limit of {limit}: {}", self.disk_remedy());
            return Err(Ended::Failure(Reason::new(Cause::DiskLimit, text)));
        }
        self.is_frozen.store(!is_writable, Ordering::Relaxed);
        if !is_writable {
            let remedy = self.disk_remedy();
            let text =
                format!("its persistent volumes are read-only, because they kept growing beyond their limit: {remedy}");
            self.logs.note(&text);
            self.data.note_kill(text);
        }
        Ok(())
    }

    /// Returns what the pod's owner can do about its limit.
    fn disk_remedy(&self) -> &'static str {
        if self.spec.pod.keeps_data() && !self.spec.pod.has_worker() {
            "enlarge a volume with `tombolo volume resize`"
        } else if self.data.options().resumes {
            "raise `disk` under `x-tombolo`, up to what the provider allows"
        } else if self.keeps_files() {
            "raise `--disk`, up to what the provider allows"
        } else {
            "request more storage"
        }
    }

    /// Notes that the pod's containers have stopped, so that only its data counts.
    pub(crate) async fn settle_account(&self) {
        let bytes = self.measure_data().await;
        self.engine.disk.accounts().stopped(&self.spec.id, bytes);
    }

    /// Returns the numbers of the volumes that containers may only read, also through writable mounts.
    pub(crate) fn frozen_volumes(&self) -> Vec<usize> {
        self.volume_numbers(|volume| self.is_frozen.load(Ordering::Relaxed) && self.is_persistent(volume))
    }

    /// Returns the bytes in the persistent volumes at the pod's last start or end, if it has measured just these.
    pub(crate) fn bytes_in(&self, volumes: &BTreeSet<String>) -> Option<BTreeMap<String, u64>> {
        self.kept_bytes.borrow().filter(|bytes| *bytes < UNMEASURABLE)?;
        Some(self.volume_bytes.lock().clone()).filter(|measured| measured.keys().eq(volumes))
    }

    /// Notes and returns the bytes that survive a restart. Only the program in the namespace can read the volumes.
    async fn measure_data(&self) -> u64 {
        let volumes = self.volume_numbers(|volume| self.is_persistent(volume));
        if !volumes.is_empty() {
            let measured = self.measure_mounted(&volumes);
            if let Ok(Ok(bytes)) = tokio::time::timeout(MEASURE_INTERVAL, measured).await {
                self.kept_bytes.send_replace(Some(bytes.min(UNMEASURABLE)));
            }
        }
        let containers = self.container_names().filter(|_| self.keeps_files()).collect();
        let in_containers = self.engine.measure_containers(&containers).await;
        let in_volumes = self.unmounted_bytes().saturating_add(self.kept_bytes.borrow().unwrap_or_default());
        let bytes = in_containers.saturating_add(in_volumes);
        self.report_size(bytes);
        bytes
    }

    fn report_size(&self, bytes: u64) {
        if bytes < UNMEASURABLE {
            self.data.measured(bytes);
            self.engine.disk.budgets().holds(&self.spec.id, bytes);
        }
    }

    /// Completes when the pod must stop.
    pub(crate) async fn until_excess(&self) -> Excess {
        let disk = &self.engine.disk;
        let id = &self.spec.id;
        let mut readings = disk.readings.subscribe();
        let mut before = *readings.borrow();
        let mut pause = LEAST_PAUSE;
        // Read-only volumes don't grow, and one that can't be measured would hide the growth of the others.
        let frozen = self.frozen_volumes();
        let fixed = if frozen.is_empty() { 0 } else { self.kept_bytes.borrow().unwrap_or_default() };
        let mut volumes = self.volume_numbers(PlannedVolume::is_on_disk);
        volumes.retain(|number| !frozen.contains(number));
        // A part that can't be measured keeps its last size.
        let mut layers = vec![0; self.numbering.count()];
        let mut in_volumes = 0;
        let mut overrun = None;
        loop {
            tokio::time::sleep(pause).await;
            let headroom = disk.headroom(id).unwrap_or_default();
            let headroom = if before.level == Level::Room { headroom } else { headroom.min(NOTABLE) };
            let due = readings.wait_for(|now| now.level != before.level || now.taken - before.taken > headroom);
            let longest = if overrun.is_some() { Duration::ZERO } else { MEASURE_INTERVAL.saturating_sub(pause) };
            drop(tokio::time::timeout(longest, due).await);
            before = *readings.borrow();
            let began = now();
            for (name, layer) in self.container_names().zip(&mut layers) {
                *layer = self.engine.disk_use(&name).await.unwrap_or(*layer);
            }
            in_volumes = self.measure_mounted(&volumes).await.unwrap_or(in_volumes);
            pause = ((now() - began) * REST).clamp(LEAST_PAUSE, MEASURE_INTERVAL);
            let bytes =
                layers.iter().copied().chain([in_volumes, self.unmounted_bytes()]).fold(fixed, u64::saturating_add);
            self.report_size(bytes);
            self.update_budget().await;
            let Some(excess) = disk.judge(id, bytes) else {
                overrun = None;
                continue;
            };
            let is_tolerated = overrun.get_or_insert_with(|| Overrun::new(disk.age())).tolerates(bytes, disk.age());
            if !(is_tolerated && before.level == Level::Room && self.end_task().await) {
                if matches!(excess, Excess::Budget(_)) {
                    disk.budgets().block(id);
                }
                return excess;
            }
            if let Excess::Budget(overuse) = excess {
                // The worker can't tell this limit from the task's own.
                self.data.note_kill(format!("a task was stopped: {}", overuse.reason(Cause::DiskLimit)));
            }
        }
    }

    /// Tells the pod's worker to end its task because of the disk limit. Returns whether there is a worker.
    async fn end_task(&self) -> bool {
        let Some(worker) = self.spec.pod.all_containers().find(|container| container.worker) else { return false };
        self.engine.signal(&self.name_of(worker), "SIGXFSZ").await.is_ok()
    }
}

/// The time since a job's worker was last within its limit. It may end its task and hand over the result, instead of being killed.
#[derive(Debug, Clone, Copy)]
struct Overrun {
    since: Duration,
    /// Its most bytes while the task was stopping.
    peak: u64,
    is_stopping: bool,
}

impl Overrun {
    const fn new(since: Duration) -> Self {
        Self { since, peak: 0, is_stopping: true }
    }

    /// Records a measurement, and returns whether the worker can keep running.
    fn tolerates(&mut self, bytes: u64, now: Duration) -> bool {
        let age = now.saturating_sub(self.since);
        if std::mem::replace(&mut self.is_stopping, age < OVERRUN_STOPPING) {
            self.peak = self.peak.max(bytes);
        }
        // The headers of the result's archive come on top: up to a quarter of the disk block that each file takes.
        age < OVERRUN_HANDING_OVER && bytes <= self.peak.saturating_add(LEAST_DISK.max(self.peak / 4))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worker_may_neither_keep_growing_nor_stay_over_its_limit() {
        let mut overrun = Overrun::new(Duration::ZERO);
        assert!(overrun.tolerates(1 << 30, Duration::ZERO));
        assert!(overrun.tolerates(2 << 30, OVERRUN_STOPPING));
        assert!(overrun.tolerates(2 << 30, OVERRUN_STOPPING * 2));
        assert!(!overrun.tolerates(3 << 30, OVERRUN_STOPPING * 2));
        assert!(!overrun.tolerates(1 << 30, OVERRUN_HANDING_OVER));
    }
}
