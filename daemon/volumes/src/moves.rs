//! Runs the copies that the orchestrator needs to move volumes. The data passes through this node, but isn't stored here.

use std::{collections::BTreeMap, sync::atomic::Ordering::Relaxed, time::Duration};

use agent::Command;
use daemon_host::clock::Stopwatch;
use futures::future::BoxFuture;
use orchestrator::{
    messages::Control,
    volumes::{DataCopy, VolumeUse},
};
use rear_proto::{Code, Refusal};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use volume_sync::{Error, Progress, Transfer, VolumeId, Volumes};

use crate::access::Providers;

/// The shortest time between two checks for new copies. It adds to a service's downtime.
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(200);
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a copy may keep failing without progress: enough for a provider to reboot.
const STALL_TIMEOUT: Duration = Duration::from_secs(300);

/// Starts each copy that the orchestrator lists, and cancels it when it leaves the list.
pub fn follow_moves(providers: Providers) -> BoxFuture<'static, ()> {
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
                running
                    .entry(copy.id)
                    .or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(run(providers.clone(), copy))));
            }
            let _ = tokio::join!(timeout(MAX_CHECK_INTERVAL, changes.recv()), sleep(MIN_CHECK_INTERVAL));
        }
    })
}

async fn run(providers: Providers, copy: DataCopy) {
    let mut failing_since = None;
    let result = loop {
        let progress = Progress::default();
        let (reason, is_transient) = match connect(&providers, &copy).await {
            // A provider that has just restarted may not know the contract yet.
            Err(refusal) => (refusal.text(), refusal.code() != Code::UnsupportedVersion),
            Ok((source, sink)) => {
                let Err(error) = transfer(&providers, &copy, &source, &sink, &progress).await else { break Ok(()) };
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
    providers.agent.report(Command::Control(copy.intent, Control::Copied { id: copy.id, result })).await;
}

async fn connect(providers: &Providers, DataCopy { from, to, .. }: &DataCopy) -> Result<(Volumes, Volumes), Refusal> {
    tokio::try_join!(async { providers.stream(from.0, &from.1, false).await.map(Volumes::connect) }, async {
        providers.stream(to.0, &to.1, true).await.map(Volumes::connect)
    },)
}

async fn transfer(
    providers: &Providers,
    copy: &DataCopy,
    source: &Volumes,
    sink: &Volumes,
    progress: &Progress,
) -> Result<(), Error> {
    let listing = source.list().await?;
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
    for volume in known.map_err(|_| Error::Disconnected)? {
        let has_data = volume.workload == copy.from.1 && volume.state != VolumeUse::Unused && volume.used > Some(0);
        if has_data && !listing.volumes.iter().any(|it| it.id == VolumeId::of(&volume.key)) {
            return Err(Error::Failed(format!("the provider no longer has the volume '{}'", volume.name)));
        }
    }
    let transfer = Transfer { source, sink, volumes: &ids, progress };
    if copy.is_final { transfer.run().await.map(drop) } else { transfer.precopy().await }
}
