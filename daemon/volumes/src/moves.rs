//! Runs the copies that the orchestrator needs to move volumes. The data passes through this node, but isn't stored here.

use std::{
    collections::BTreeMap,
    pin::pin,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use agent::Command;
use daemon_host::clock::Stopwatch;
use futures::future::BoxFuture;
use orchestrator::{
    messages::ExecutorReport,
    volumes::{CopySource, DataCopy, VolumeUse},
};
use rear_proto::{Code, Refusal};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use volume_sync::{Error, Progress, Transfer, VolumeId, Volumes};

use crate::{access::Providers, backups::Backups};

/// The shortest time between two checks for new copies. It adds to a service's downtime.
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(20);
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(10);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a copy may keep failing without progress: enough for a provider to reboot.
const STALL_TIMEOUT: Duration = Duration::from_secs(300);

/// Starts each copy that the orchestrator lists, and cancels it when it leaves the list.
pub fn follow_moves(providers: Providers, backups: Arc<Backups>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut running = BTreeMap::<u64, AbortOnDropHandle<()>>::new();
        loop {
            let mut changes = providers.agent.watch();
            running.retain(|_, task| !task.is_finished());
            let Ok(wanted) = providers.agent.read(|managers, _| managers.orchestrator.data_copies()).await else {
                return;
            };
            running.retain(|id, _| wanted.iter().any(|copy| copy.id == *id));
            for copy in wanted {
                running.entry(copy.id).or_insert_with(|| {
                    AbortOnDropHandle::new(tokio::spawn(run(providers.clone(), Arc::clone(&backups), copy)))
                });
            }
            let _ = tokio::join!(timeout(MAX_CHECK_INTERVAL, changes.recv()), sleep(MIN_CHECK_INTERVAL));
        }
    })
}

async fn run(providers: Providers, backups: Arc<Backups>, copy: DataCopy) {
    let mut failing_since = None;
    let result = loop {
        let progress = Progress::default();
        let mut work = pin!(attempt(&providers, &backups, &copy, &progress));
        let outcome = loop {
            if let Ok(outcome) = timeout(REPORT_INTERVAL, &mut work).await {
                break outcome;
            }
            let bytes = (progress.compared.load(Relaxed), progress.total.load(Relaxed));
            providers
                .agent
                .report(Command::Control(copy.intent, ExecutorReport::Copying { id: copy.id, bytes }.into()))
                .await;
        };
        let (reason, is_transient) = match outcome {
            Ok(Ok(())) => break Ok(()),
            // A provider that has just restarted may not know the contract yet.
            Err(refusal) => (refusal.text(), refusal.code() != Code::UnsupportedVersion),
            Ok(Err(error)) => {
                if error == Error::Disconnected && progress.sent.load(Relaxed) > 0 {
                    failing_since = None;
                }
                (error.to_string(), error.is_transient() || error == Error::InUse)
            }
        };
        if !is_transient || failing_since.get_or_insert_with(Stopwatch::start).elapsed() >= STALL_TIMEOUT {
            break Err(reason);
        }
        tracing::debug!(intent = %copy.intent, reason, "retrying the copy of a volume");
        sleep(RETRY_PAUSE).await;
    };
    providers.agent.report(Command::Control(copy.intent, ExecutorReport::Copied { id: copy.id, result }.into())).await;
}

/// Returns the result of the copy, unless a provider refuses its stream.
async fn attempt(
    providers: &Providers,
    backups: &Backups,
    copy: &DataCopy,
    progress: &Progress,
) -> Result<Result<(), Error>, Refusal> {
    let sink = async { providers.stream(copy.to.0, &copy.to.1, true).await.map(Volumes::connect) };
    Ok(match &copy.from {
        CopySource::Replica(on, workload) => {
            let source = async { providers.stream(*on, workload, false).await.map(Volumes::connect) };
            let (source, sink) = tokio::try_join!(source, sink)?;
            transfer(providers, copy, workload, &source, sink, progress).await
        }
        CopySource::Backup { application, number } => {
            let keys = copy.keys.clone().unwrap_or_default();
            let sink = sink.await?.with_sizes(copy.sizes.of(keys.values().cloned().collect()));
            backups.restore(application, *number, &keys, &sink, progress).await
        }
    })
}

async fn transfer(
    providers: &Providers,
    copy: &DataCopy,
    workload: &str,
    source: &Volumes,
    sink: Volumes,
    progress: &Progress,
) -> Result<(), Error> {
    // Each provider starts a container for its first request.
    let (listing, _) = tokio::try_join!(source.list(), sink.list())?;
    if copy.is_final && listing.is_running {
        return Err(Error::InUse);
    }
    let target = |id| match &copy.keys {
        Some(keys) => keys.iter().find(|(from, _)| VolumeId::of(from) == id).map(|(_, to)| VolumeId::of(to)),
        None => Some(id),
    };
    let ids: Vec<_> = listing.volumes.iter().filter_map(|it| Some((it.id, target(it.id)?))).collect();
    // The new provider would create a lost volume again, empty.
    let intent = copy.intent;
    let known = providers.agent.read(move |managers, _| managers.orchestrator.volumes_of(&intent)).await;
    let mut known = known.map_err(|_| Error::Disconnected)?;
    known.retain(|volume| volume.workload == workload);
    for volume in &known {
        let has_data = volume.state != VolumeUse::Unused && volume.used > Some(0);
        if has_data && !listing.volumes.iter().any(|it| it.id == VolumeId::of(&volume.key)) {
            return Err(Error::Failed(format!("the provider no longer has the volume '{}'", volume.name)));
        }
    }
    let keys = match &copy.keys {
        Some(keys) => keys.values().cloned().collect(),
        None => known.into_iter().map(|volume| volume.key).collect(),
    };
    let sink = &sink.with_sizes(copy.sizes.of(keys));
    let transfer = Transfer { source, sink, volumes: &ids, progress };
    if copy.is_final { transfer.run().await.map(drop) } else { transfer.precopy().await }
}
