//! Carries out the orchestrator's orders to copy volumes, one attempt for each. The data passes through this node, but isn't
//! stored here.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use agent::Command;
use orchestrator::{
    messages::ExecutorReport,
    volumes::{CopyAttempt, CopyFailure, CopyOrder, CopySource},
};
use rear_proto::local::Placement;
use tokio::{sync::SetOnce, time::timeout};
use tokio_util::task::AbortOnDropHandle;
use volume_sync::{Error, Progress, Transfer, VolumeId, Volumes};

use crate::{access::Providers, backups::Backups};

/// Often enough for a person who watches the progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// The backups, which the daemon opens after its agent has started. A restore waits for that.
pub type LateBackups = Arc<SetOnce<Arc<Backups>>>;

/// Runs the attempts to copy volumes. Dropping it aborts them.
pub struct Copier {
    providers: Providers,
    backups: LateBackups,
    running: BTreeMap<u64, AbortOnDropHandle<()>>,
}

impl Copier {
    pub const fn new(providers: Providers, backups: LateBackups) -> Self {
        Self { providers, backups, running: BTreeMap::new() }
    }

    /// Carries out an order of the agent, without waiting.
    pub fn perform(&mut self, order: CopyOrder) {
        self.running.retain(|_, task| !task.is_finished());
        match order {
            CopyOrder::Start(attempt) => {
                let number = attempt.number;
                let task = tokio::spawn(run(self.providers.clone(), Arc::clone(&self.backups), *attempt));
                self.running.insert(number, AbortOnDropHandle::new(task));
            }
            CopyOrder::Cancel(number) => drop(self.running.remove(&number)),
        }
    }
}

async fn run(providers: Providers, backups: LateBackups, attempt: CopyAttempt) {
    let intent = attempt.copy.intent;
    let progress = Progress::default();
    let mut work = pin!(copy(&providers, &backups, &attempt, &progress));
    let result = loop {
        if let Ok(result) = timeout(REPORT_INTERVAL, &mut work).await {
            break result;
        }
        let bytes = (progress.compared.load(Relaxed), progress.total.load(Relaxed));
        let report = ExecutorReport::Copying { attempt: attempt.number, bytes };
        providers.agent.report(Command::Control(intent, report.into())).await;
    };
    if let Err(failure) = &result {
        tracing::debug!(%intent, ?failure, "an attempt to copy volumes has failed");
    }
    let report = ExecutorReport::Copied { attempt: attempt.number, result };
    providers.agent.report(Command::Control(intent, report.into())).await;
}

async fn copy(
    providers: &Providers,
    backups: &LateBackups,
    attempt: &CopyAttempt,
    progress: &Progress,
) -> Result<(), CopyFailure> {
    let (on, workload) = &attempt.copy.to;
    let sink = connect(providers, *on, workload, true);
    match &attempt.copy.from {
        CopySource::Replica(on, workload) => {
            let (source, sink) = tokio::try_join!(connect(providers, *on, workload, false), sink)?;
            transfer(attempt, &source, &sink.with_sizes(attempt.sizes.clone()), progress).await
        }
        CopySource::Backup { application, number } => {
            let keys = attempt.copy.keys.clone().unwrap_or_default();
            let sink = sink.await?.with_sizes(attempt.sizes.clone());
            let restored = backups.wait().await.restore(application, *number, &keys, &sink, progress).await;
            restored.map_err(|error| failure(&error, progress))
        }
    }
}

async fn connect(providers: &Providers, on: Placement, workload: &str, writes: bool) -> Result<Volumes, CopyFailure> {
    providers.stream(on, workload, writes).await.map(Volumes::connect).map_err(CopyFailure::Refused)
}

async fn transfer(
    attempt: &CopyAttempt,
    source: &Volumes,
    sink: &Volumes,
    progress: &Progress,
) -> Result<(), CopyFailure> {
    let copy = &attempt.copy;
    // Each provider starts a container for its first request.
    let (listing, _) = tokio::try_join!(source.list(), sink.list()).map_err(|error| failure(&error, progress))?;
    if copy.is_final && listing.is_running {
        return Err(failure(&Error::InUse, progress));
    }
    for key in &attempt.required {
        if !listing.volumes.iter().any(|volume| volume.id == VolumeId::of(key)) {
            return Err(CopyFailure::Missing(key.clone()));
        }
    }
    let mut ids = Vec::new();
    for volume in &listing.volumes {
        let target = match &copy.keys {
            Some(keys) => keys.iter().find(|(from, _)| VolumeId::of(from) == volume.id).map(|(_, to)| VolumeId::of(to)),
            None => Some(volume.id),
        };
        ids.extend(target.map(|target| (volume.id, target)));
    }
    let transfer = Transfer { source, sink, volumes: &ids, progress };
    let result = if copy.is_final { transfer.run().await.map(drop) } else { transfer.precopy().await };
    result.map_err(|error| failure(&error, progress))
}

fn failure(error: &Error, progress: &Progress) -> CopyFailure {
    let text = error.to_string();
    if *error == Error::Disconnected {
        CopyFailure::Disconnected { text, has_sent: progress.sent.load(Relaxed) > 0 }
    } else if error.is_transient() || *error == Error::InUse {
        CopyFailure::Disturbed(text)
    } else {
        CopyFailure::Permanent(text)
    }
}
