//! Follows how far providers have got with the folders and inputs of this node's workloads.
//!
//! Only a provider knows which files it lacks, so it says how many bytes it is about to fetch. This node counts those that it
//! sends.

use std::collections::{BTreeMap, BTreeSet};

use agent::Command;
use daemon_schema::CopyProgress;
use kernel::{Digest, FlavourId, IntentId, RequestId, Span, Time};
use orchestrator::messages::ExecutorReport;
use parking_lot::Mutex;

use super::Library;

/// A transfer counts as over if its provider has fetched nothing for this long.
const SILENCE_TIMEOUT: Span = Span::secs(30);

/// The offer through which a provider has sold its capacity, and the manifest that it fetches. Several replicas at that
/// provider share one transfer.
pub(super) type TransferId = (FlavourId, Digest);

#[derive(Default)]
pub(super) struct Transfers(Mutex<BTreeMap<TransferId, Transfer>>);

struct Transfer {
    replicas: BTreeSet<(IntentId, RequestId)>,
    sent: u64,
    total: u64,
    advanced: Time,
    /// The bytes that had been sent when the agent last heard of it.
    reported: u64,
}

impl Transfers {
    /// Notes that a replica waits until its provider has fetched this many bytes.
    pub(super) fn begin(&self, id: TransferId, replica: (IntentId, RequestId), total: u64, now: Time) {
        let mut all = self.0.lock();
        all.retain(|_, transfer| transfer.is_running(now));
        let new = Transfer { replicas: BTreeSet::new(), sent: 0, total, advanced: now, reported: 0 };
        let transfer = all.entry(id).or_insert(new);
        transfer.replicas.insert(replica);
        // After an interruption, the provider asks again for what it had only partly received.
        transfer.total = transfer.sent.saturating_add(total);
    }

    pub(super) fn count(&self, id: TransferId, bytes: u64, now: Time) {
        if let Some(transfer) = self.0.lock().get_mut(&id) {
            transfer.sent = transfer.sent.saturating_add(bytes);
            transfer.advanced = now;
        }
    }

    /// Returns the replicas whose transfers have advanced since the last call.
    fn take_advanced(&self, now: Time) -> BTreeSet<(IntentId, RequestId)> {
        let mut replicas = BTreeSet::new();
        let mut all = self.0.lock();
        all.retain(|_, transfer| transfer.is_running(now));
        for transfer in all.values_mut().filter(|transfer| transfer.sent > transfer.reported) {
            transfer.reported = transfer.sent;
            replicas.extend(&transfer.replicas);
        }
        replicas
    }
}

impl Transfer {
    fn is_running(&self, now: Time) -> bool {
        self.sent < self.total && now.since(self.advanced) < SILENCE_TIMEOUT
    }
}

impl Library {
    /// Returns the progress of all transfers that an intent is waiting for; `None` if there are none.
    pub fn sending(&self, intent: IntentId) -> Option<CopyProgress> {
        let now = self.0.clock.read();
        let mut progress = CopyProgress { done_bytes: 0, total_bytes: 0 };
        for transfer in self.0.transfers.0.lock().values() {
            if transfer.is_running(now) && transfer.replicas.iter().any(|(of, _)| *of == intent) {
                progress.done_bytes = progress.done_bytes.saturating_add(transfer.sent);
                progress.total_bytes = progress.total_bytes.saturating_add(transfer.total);
            }
        }
        if progress.total_bytes > 0 { Some(progress) } else { None }
    }

    /// Tells the agent which replicas are still getting their files, so that it doesn't give up on their providers.
    pub(super) async fn report_transfers(&self) {
        for (intent, request) in self.0.transfers.take_advanced(self.0.clock.read()) {
            self.0.agent.report(Command::Control(intent, ExecutorReport::SendingFiles(request).into())).await;
        }
    }
}
