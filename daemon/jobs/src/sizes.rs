//! Measures what the results of each job take on the disk, and reports that to the agent.

use std::{collections::BTreeSet, os::unix::fs::MetadataExt as _, path::Path, time::Duration};

use agent::Command;
use futures::future::BoxFuture;
use kernel::IntentId;
use orchestrator::messages::ResultSizes;
use parking_lot::Mutex;
use system::clock::Stopwatch;
use tokio::{
    sync::Notify,
    task::spawn_blocking,
    time::{sleep, timeout},
};

use crate::Jobs;

/// The least time between two measurements, in which a fast link brings a few hundred megabytes.
const MEASURE_INTERVAL: Duration = Duration::from_secs(2);
/// Measuring many files takes at most one part in so many of the time.
const PAUSE_FACTOR: u32 = 20;
/// The time after which the free space is measured even if no job has changed, since other programs use the disk too.
const IDLE_INTERVAL: Duration = Duration::from_mins(1);
/// The unit in which the system counts a file's blocks.
const BLOCK: u64 = 512;

/// The jobs whose folders may have changed since their last measurement.
#[derive(Default)]
pub(crate) struct Unmeasured {
    jobs: Mutex<BTreeSet<IntentId>>,
    added: Notify,
}

impl Unmeasured {
    pub(crate) fn add(&self, job: IntentId) {
        self.jobs.lock().insert(job);
        self.added.notify_one();
    }
}

impl Jobs {
    /// Keeps the agent's figures current.
    pub fn measure_regularly(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let unmeasured = &self.0.unmeasured;
            loop {
                let _ = timeout(IDLE_INTERVAL, unmeasured.added.notified()).await;
                sleep(MEASURE_INTERVAL).await;
                let jobs = std::mem::take(&mut *unmeasured.jobs.lock());
                // A job that is still being written has to be measured again.
                for (id, _) in self.0.jobs.lock().iter().filter(|(_, job)| job.is_in_use()) {
                    unmeasured.add(*id);
                }

                let begun = Stopwatch::start();
                let folder = self.0.parts.folder.clone();
                let floor = self.0.parts.floor;
                if let Ok(Some(sizes)) = spawn_blocking(move || measure(&folder, floor, jobs)).await {
                    self.0.parts.agent.report(Command::MeasureResults(sizes)).await;
                }
                sleep(begun.elapsed() * PAUSE_FACTOR).await;
            }
        })
    }
}

/// Returns `None` before the first job has created the folder.
fn measure(folder: &Path, floor: u64, jobs: BTreeSet<IntentId>) -> Option<ResultSizes> {
    let jobs = jobs.into_iter().map(|job| (job, size_of(&folder.join(job.to_string())))).collect();
    let disk = rustix::fs::statvfs(folder).ok()?;
    Some(ResultSizes { free: disk.f_bavail.saturating_mul(disk.f_frsize).saturating_sub(floor), jobs })
}

fn size_of(folder: &Path) -> u64 {
    let entries = walkdir::WalkDir::new(folder).into_iter().flatten();
    let files = entries.filter(|entry| entry.file_type().is_file());
    files.filter_map(|file| file.path().symlink_metadata().ok()).map(|file| file.blocks() * BLOCK).sum()
}
