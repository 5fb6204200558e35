//! The task of one pod: observes it, and carries out the decisions.

use std::{sync::Arc, time::Duration};

use k8s_openapi::api::core::v1::Pod;
use kernel::{ContractId, IntentId};
use kube::{Error, Resource as _, ResourceExt as _};
use kubernetes::with_timeout;
use rear_proto::{Code, pod::PodReport, workload::Reason};
use tokio::{sync::watch, time::sleep};

use super::{
    api,
    decide::{Action, Observed, PodManager},
    files::{FileState, Files, first_start},
    stop::stop_again,
};
use crate::{
    Context, application::application, eviction::evict, objects::has_ended, pod_id::PodId, pool::NodeClaim,
    remote_pods::RemotePod,
};

/// Pause after a call that the API server has not accepted.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The task of one pod.
pub(super) struct PodTask {
    context: Arc<Context>,
    id: PodId,
    node: String,
    claim: IntentId,
    contract: ContractId,
    manager: PodManager,
    /// Closed when the cluster has removed the pod.
    pod: watch::Receiver<Arc<Pod>>,
    report: watch::Receiver<Option<PodReport>>,
    start_error: Option<Reason>,
    has_stopped: bool,
    is_stop_stored: bool,
    files: FileState,
}

impl PodTask {
    pub(super) fn new(
        context: &Arc<Context>,
        id: PodId,
        (node, claim): (&str, &NodeClaim),
        contract: ContractId,
        pod: watch::Receiver<Arc<Pod>>,
        report: watch::Receiver<Option<PodReport>>,
    ) -> Self {
        Self {
            context: Arc::clone(context),
            id,
            node: node.to_owned(),
            claim: claim.id,
            contract,
            manager: PodManager::new(claim.place.clone(), context.settings.address.to_string()),
            pod,
            report,
            start_error: None,
            has_stopped: false,
            is_stop_stored: false,
            files: FileState::Unknown,
        }
    }

    /// Continues the stop that the node has stored.
    pub(super) fn with_stored_stop(self) -> Self {
        Self { is_stop_stored: true, ..self }
    }

    /// Runs until the pod is gone from the cluster and from its provider.
    pub(super) async fn run(mut self) {
        let mut changes = self.context.pool.changes();
        loop {
            changes.mark_unchanged();
            let observed = self.observe().await;
            let actions = self.manager.decide(self.context.now(), &observed);
            let pod = &observed.pod;
            // Its successor may have the same name.
            if self.manager.is_started() && !observed.is_removed {
                let remote = RemotePod { id: self.id, contract: self.contract, pod: Arc::clone(pod) };
                self.context.pods.insert(remote);
            } else if !observed.is_removed {
                self.context.pods.remove(pod);
            }
            let mut is_due = false;
            let mut has_failed = false;
            let had_stopped = self.has_stopped;
            for action in actions {
                let is_start = action == Action::Start;
                let is_end = matches!(action, Action::Confirm | Action::Forget);
                match with_timeout(self.act(pod, action)).await {
                    Ok(()) if is_end => return self.context.pods.remove(pod),
                    Ok(()) => is_due |= is_start,
                    Err(error) => {
                        if is_start {
                            self.start_error = Some(error.to_string().into());
                        }
                        tracing::debug!(pod = pod.name_any(), %error, "cannot update a pod yet");
                        has_failed = true;
                    }
                }
            }
            if has_failed {
                sleep(RETRY_PAUSE).await;
            }
            if is_due || has_failed || self.has_stopped != had_stopped {
                continue;
            }
            let wake_at = self.manager.wake_at();
            let pause = wake_at.map_or(Duration::MAX, |at| self.context.now().until(at).to_std());
            tokio::select! {
                // Closed when the cluster has removed the pod, which is a change, too.
                _ = self.pod.changed(), if !observed.is_removed => {}
                Ok(()) = self.report.changed() => {}
                Ok(()) = changes.changed() => {}
                () = sleep(pause) => {}
            }
        }
    }

    async fn observe(&mut self) -> Observed {
        let is_removed = self.pod.has_changed().is_err();
        let pod = self.pod.borrow_and_update().clone();
        // Nothing changes for a pod that has ended until the cluster deletes it.
        let is_final = has_ended(&pod) && !is_removed && pod.meta().deletion_timestamp.is_none();
        Observed {
            progress: if is_final { None } else { self.context.pool.progress(self.id.0).await },
            pod,
            is_removed,
            report: self.report.borrow_and_update().clone(),
            start_error: self.start_error.take(),
            has_stopped: self.has_stopped,
            is_stop_stored: self.is_stop_stored,
            has_files: self.files != FileState::NoFiles,
        }
    }

    async fn act(&mut self, pod: &Arc<Pod>, action: Action) -> Result<(), Error> {
        let client = &self.context.client;
        match action {
            Action::Start => {
                self.has_stopped = false;
                self.start_error = self.start(pod).await.err();
            }
            Action::PublishStatus(status) => {
                if let Err(error) = api::publish_status(client, pod, &status).await {
                    self.manager.forget_published();
                    return Err(error);
                }
            }
            Action::Warn(reason) => self.context.warn(pod, "ProviderNotReady", "Start", reason.to_string()).await,
            Action::Evict => evict(client, pod).await?,
            Action::RefreshFiles => {
                let mut latest = self.pod.clone();
                tokio::select! {
                    () = self.refresh_files(pod) => {}
                    _ = latest.wait_for(|pod| pod.meta().deletion_timestamp.is_some()) => {}
                }
            }
            Action::Stop => {
                // The intent may be gone already, while its provider still has to confirm the end.
                let _ = self.context.pool.delete(self.id.0).await;
                self.has_stopped = true;
            }
            Action::StopAgain => match stop_again(&*self.context.pool, self.id, self.claim).await {
                Ok(()) => self.has_stopped = true,
                Err(refusal) => tracing::debug!(pod = %self.id.0, %refusal, "cannot stop a pod yet"),
            },
            Action::StoreStop => {
                api::store_stop(client, &self.node, self.id, true).await?;
                self.is_stop_stored = true;
            }
            Action::Forget if self.is_stop_stored => api::store_stop(client, &self.node, self.id, false).await?,
            Action::Forget => {}
            Action::Confirm => api::confirm_end(client, pod).await?,
        }
        Ok(())
    }

    async fn start(&mut self, pod: &Pod) -> Result<(), Reason> {
        let application = application(&self.context, pod, self.claim).await?;
        let files = Files::of(&application);
        self.files = files.map_or(FileState::NoFiles, |files| FileState::Known(files.digest, None));
        let submitted = self.context.pool.submit(self.id.0, application.intent, application.bundles).await;
        submitted.map_err(|refusal| refusal.text().into())
    }

    /// Sends the provider the files of the pod, if they have changed, or if it may have started again with the first ones.
    async fn refresh_files(&mut self, pod: &Pod) {
        let started = self.report.borrow().as_ref().and_then(first_start);
        let Ok(application) = application(&self.context, pod, self.claim).await else { return };
        let Some(files) = Files::of(&application) else {
            self.files = FileState::NoFiles;
            return;
        };
        if !self.files.needs_refresh(files.digest, started) {
            return;
        }
        let sent = FileState::Known(files.digest, started);
        let contract = self.contract;
        let workload = self.id.workload();
        match self.context.pool.refresh(contract, &workload, files.volumes, files.bundle).await {
            Ok(()) => self.files = sent,
            Err(refusal) => {
                tracing::debug!(pod = pod.name_any(), %refusal, "cannot update the files of a pod, so the pod keeps the old ones");
                if refusal.code() == Code::Malformed {
                    // It would need others, which only a new pod gets.
                    self.files = sent;
                }
            }
        }
    }
}
