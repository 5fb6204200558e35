//! The provider's reports about the containers of all pods on a node.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use kernel::ContractId;
use parking_lot::Mutex;
use rear_proto::pod::PodReport;
use tokio::{
    sync::{mpsc, watch},
    time::sleep,
};

use crate::{Context, pod_id::PodId};

/// Reports that may wait for their pods.
const MAX_REPORTS: usize = 64;
/// Pause before a lost connection to the provider is opened again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The latest report about each pod.
#[derive(Default)]
pub(super) struct Reports(Mutex<BTreeMap<String, watch::Sender<Option<PodReport>>>>);

impl Reports {
    pub(super) fn subscribe(&self, id: PodId) -> watch::Receiver<Option<PodReport>> {
        self.0.lock().entry(id.workload()).or_default().subscribe()
    }

    fn insert(&self, workload: String, report: PodReport) {
        let mut all = self.0.lock();
        all.entry(workload).or_default().send_replace(Some(report));
        all.retain(|_, sender| sender.receiver_count() > 0);
    }
}

/// Follows the reports of a provider, for ever.
pub(super) async fn follow_reports(
    context: Arc<Context>,
    contract: ContractId,
    names: watch::Receiver<BTreeSet<String>>,
    reports: Arc<Reports>,
) {
    loop {
        let (sender, mut receiver) = mpsc::channel(MAX_REPORTS);
        let receiving = async {
            while let Some((workload, report)) = receiver.recv().await {
                reports.insert(workload, report);
            }
        };
        let (ended, ()) = tokio::join!(context.pool.follow(contract, names.clone(), sender), receiving);
        if let Err(refusal) = ended {
            tracing::debug!(%contract, %refusal, "cannot get status updates for a contract's pods");
        }
        sleep(RETRY_PAUSE).await;
    }
}
