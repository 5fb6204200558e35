//! Follows a pod until it ends.

use std::sync::Arc;
use std::time::Duration;

use driver::lifecycle::{Ended, backing_off};
use driver::{Cause, Reason, Status};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kernel::Quantity;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use super::like_docker::needs_empty_shared_memory;
use super::room::Search;
use super::volumes::PodVolumes;
use super::{PodTask, RETRY_PAUSE};
use crate::cluster::errors::message;
use crate::pod::status::{self, Meaning};
use crate::pod::{Workload, output, report};

/// Time for the last lines of a pod that is lost or removed, whose output has no known end.
pub(super) const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for the rest of the output of a finished pod. A busy kubelet sends about 10,000 lines a second, and keeps 10 MB.
const WHOLE_OUTPUT_TIMEOUT: Duration = Duration::from_mins(1);
/// How long a pod waits for capacity on the machine whose capacity was sold.
const PLACEHOLDER_TIMEOUT: Duration = Duration::from_secs(10);
const PREEMPTED: &str = "the cluster has preempted the workload's pod, because the cluster's owner needs the machine";

impl PodTask {
    /// Reports the pod's status until it ends. Never returns for a preempted guest that could run again: its contract is about to end.
    pub(super) async fn follow(&self, volumes: &PodVolumes) -> Result<Status, Ended> {
        let Workload { spec, lifecycle, logs, cluster, key, report, notice, .. } = &*self.workload;
        let memory = Quantity::bytes(spec.limits.memory_bytes).to_string();
        let mut pod = cluster.pods.follow(key);
        let outputs = spec.pod.all_containers().map(|container| {
            let pods = cluster.api::<Pod>(&key.0);
            let name = key.1.clone();
            let pod = pod.clone();
            let copying = output::copy(pods, name, container.name.clone(), pod, Arc::clone(logs));
            AbortOnDropHandle::new(driver::tasks::spawn(copying))
        });
        *self.outputs.lock() = outputs.collect();
        let mut last = lifecycle.status();
        let mut has_way = false;
        let mut is_preempted = false;
        let mut inherits_room = false;
        let mut unchanged = std::pin::pin!(tokio::time::sleep(PLACEHOLDER_TIMEOUT));
        let ended = loop {
            let now = pod.borrow_and_update().clone();
            if let Some(pod) = &now {
                report.send_if_modified(|known| std::mem::replace(known, report::of(pod)) != *known);
                if status::is_bound(pod) {
                    self.note_room();
                }
                self.report_volumes(volumes, pod).await;
            }
            let has_no_room = now.as_deref().is_some_and(status::is_unschedulable);
            if let Some(waiting) = now.as_ref().filter(|_| has_no_room && !has_way) {
                match cluster.make_way(spec, key, waiting, notice.is_some()).await {
                    Ok(was_held) => (has_way, inherits_room) = (true, was_held),
                    Err(error) => {
                        tracing::warn!(
                            id = spec.id,
                            error = message(&error),
                            "cannot hand a contract's reserved capacity over to its pod yet"
                        );
                    }
                }
            }
            let is_reclaiming = has_no_room && *self.search.lock() == Search::Reclaiming;
            let mut meaning = match &now {
                // Room is being made for it, and the borrower would count each report as a failure.
                Some(pod) if (is_reclaiming || has_no_room && inherits_room) && !status::has_ended(pod) => {
                    Meaning::Status(Status::Starting)
                }
                Some(pod) => status::of(pod, &memory),
                None if self.is_gone(&cluster.api(&key.0)).await => {
                    Meaning::Lost("the cluster removed its pod".to_owned())
                }
                None => Meaning::Status(last.clone()),
            };
            if let (Meaning::Lost(reason), Some(lost)) = (&mut meaning, &now) {
                is_preempted = notice.is_some() && status::is_preempted(lost);
                if is_preempted {
                    cluster.displacements.note_preempted(&spec.id);
                    PREEMPTED.clone_into(reason);
                }
                // A guest's notice has just begun, and a worker still hands over its results.
                if is_preempted || spec.pod.has_worker() {
                    self.await_exit(&mut pod).await;
                }
            }
            match meaning {
                // It may have done a part of its work.
                Meaning::Lost(reason) if !self.workload.data.resumes(spec.restart) => {
                    break Ok(Status::Failed { reason: Reason::new(Cause::Lost, reason) });
                }
                Meaning::Lost(reason) => break Err(Ended::Failure(Reason::new(Cause::Lost, reason))),
                // The next pod starts with an empty disk.
                Meaning::Status(Status::Failed { reason })
                    if reason.cause == Some(Cause::DiskLimit) && spec.restart.after_failure() =>
                {
                    break Err(Ended::Failure(reason));
                }
                // Only a new pod gets rid of the files in its shared memory.
                Meaning::Status(Status::BackingOff { reason, .. })
                    if now.as_deref().is_some_and(|pod| needs_empty_shared_memory(pod, reason.cause)) =>
                {
                    self.remove_pod().await;
                    break Err(Ended::Failure(reason));
                }
                Meaning::Status(status) if status.has_ended() => break Ok(status),
                Meaning::Status(status) if status != last => {
                    if let Status::BackingOff { reason, .. } = &status {
                        logs.note(reason.text());
                    }
                    lifecycle.report(status.clone()).await;
                    last = status;
                }
                Meaning::Status(_) => {}
            }
            if has_no_room {
                cluster.displacements.note_waiting(&spec.id);
            }
            // The pod may never change again.
            let repeats_call = now.is_none() || (has_no_room && !has_way);
            let awaits_victims = is_reclaiming && now.as_deref().and_then(status::nomination).is_some();
            let may_move = has_no_room && !awaits_victims && self.next_search().is_some();
            tokio::select! {
                biased;
                changed = pod.changed() => {
                    if changed.is_err() {
                        break Err(Ended::Failure(Reason::new(Cause::Lost, "the API server stopped sending updates about pods")));
                    }
                    unchanged.set(tokio::time::sleep(PLACEHOLDER_TIMEOUT));
                }
                () = tokio::time::sleep(RETRY_PAUSE), if repeats_call => {}
                () = &mut unchanged, if may_move => {
                    let next = self.next_search().unwrap_or(Search::Anywhere);
                    *self.search.lock() = next;
                    // Otherwise the next attempt would adopt this pod, which the scheduler can't place elsewhere.
                    self.remove_pod().await;
                    if next == Search::Reclaiming {
                        break Ok(Status::Starting);
                    }
                    break Err(Ended::Failure(Reason::new(Cause::NotStarted, "the cluster machine that \
                        provides the contract's capacity has no room for the pod")));
                }
            }
        };
        let has_finished = pod.borrow().as_deref().is_some_and(status::has_finished);
        self.finish_output(if has_finished { WHOLE_OUTPUT_TIMEOUT } else { LAST_LINES_TIMEOUT }).await;
        match ended {
            Err(Ended::Failure(reason)) if is_preempted => {
                logs.note(reason.text());
                lifecycle.report(backing_off(reason, self.backoff.longest)).await;
                std::future::pending().await
            }
            Ok(status) if status.has_ended() && !is_preempted => {
                cluster.displacements.forget(|id| id == spec.id);
                Ok(status)
            }
            ended => ended,
        }
    }

    /// Waits for the last lines of a pod that has ended, and stops copying its output.
    pub(super) async fn finish_output(&self, limit: Duration) {
        let outputs = std::mem::take(&mut *self.outputs.lock());
        let _ = tokio::time::timeout(limit, join_all(outputs)).await;
    }

    /// Waits until the containers of a pod that the cluster is removing have exited, for at most their grace period.
    async fn await_exit(&self, pod: &mut watch::Receiver<Option<Arc<Pod>>>) {
        let Workload { grace, notice, .. } = &*self.workload;
        let exit = pod.wait_for(|pod| !pod.as_deref().is_some_and(status::may_run));
        drop(tokio::time::timeout(notice.unwrap_or(*grace), exit).await);
    }
}
