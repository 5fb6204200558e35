//! Follows a pod until it ends.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use driver::lifecycle::Ended;
use driver::spec::Restart;
use driver::{Cause, Reason, Status};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use kernel::Quantity;
use tokio_util::task::AbortOnDropHandle;

use super::{PodTask, RETRY_PAUSE};
use crate::errors::message;
use crate::status::{self, Meaning};
use crate::workload::Workload;
use crate::{output, report};

/// Time for the last lines of a pod that has ended.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a pod waits for capacity on the machine whose capacity was sold.
const PLACEHOLDER_TIMEOUT: Duration = Duration::from_secs(10);

impl PodTask {
    /// Reports the pod's status until it ends.
    pub(super) async fn follow(&self, claims: &BTreeSet<String>) -> Result<Status, Ended> {
        let Workload { spec, lifecycle, logs, cluster, key, report, .. } = &*self.workload;
        let memory = Quantity::bytes(spec.limits.memory_bytes).to_string();
        let mut pod = cluster.pods.follow(key);
        let outputs = spec.pod.all_containers().map(|container| {
            let (pods, name, pod) = (cluster.api::<Pod>(&key.0), key.1.clone(), pod.clone());
            let copying = output::copy(pods, name, container.name.clone(), pod, Arc::clone(logs));
            AbortOnDropHandle::new(tokio::spawn(copying))
        });
        let outputs: Vec<_> = outputs.collect();
        let (mut last, mut has_way) = (Status::Starting, false);
        let mut unchanged = std::pin::pin!(tokio::time::sleep(PLACEHOLDER_TIMEOUT));
        let ended = loop {
            let now = pod.borrow_and_update().clone();
            if let Some(pod) = &now {
                report.send_if_modified(|known| std::mem::replace(known, report::of(pod)) != *known);
                // Until then the claims are empty, and must not tie the workload to this provider.
                if status::has_started(pod) {
                    self.workload.data.found(claims.clone(), lifecycle).await;
                }
            }
            let meaning = match &now {
                Some(pod) => status::of(pod, &memory),
                None if self.is_gone(&cluster.api(&key.0)).await => {
                    Meaning::Lost("the cluster removed its pod".to_owned())
                }
                None => Meaning::Status(last.clone()),
            };
            match meaning {
                // It may have done a part of its work.
                Meaning::Lost(reason) if !self.workload.data.resumes(spec.restart) => {
                    break Ok(Status::Failed { reason: Reason::new(Cause::Lost, reason) });
                }
                Meaning::Lost(reason) => break Err(Ended::Failure(Reason::new(Cause::Lost, reason))),
                // The next pod starts with an empty disk.
                Meaning::Status(Status::Failed { reason })
                    if reason.cause == Some(Cause::DiskLimit) && spec.restart != Restart::Never =>
                {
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
            let has_no_room = now.as_ref().is_some_and(|pod| status::is_unschedulable(pod));
            if let Some(waiting) = now.as_ref().filter(|_| has_no_room && !has_way) {
                match cluster.make_way(spec, key, waiting).await {
                    Ok(()) => has_way = true,
                    Err(error) => {
                        tracing::warn!(
                            id = spec.id,
                            error = message(&error),
                            "cannot free a contract's reserved capacity yet"
                        );
                    }
                }
            }
            // The pod may never change again.
            let repeats_call = now.is_none() || (has_no_room && !has_way);
            let may_move = has_no_room && spec.place.machine.is_some() && !self.is_moved.load(Ordering::Relaxed);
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
                    self.is_moved.store(true, Ordering::Relaxed);
                    // Otherwise the next attempt would adopt this pod, which the scheduler can't place elsewhere.
                    self.remove_pod().await;
                    break Err(Ended::Failure(Reason::new(Cause::NotStarted, "the cluster machine that \
                        provides the contract's capacity has no room for the pod")));
                }
            }
        };
        let _ = tokio::time::timeout(LAST_LINES_TIMEOUT, join_all(outputs)).await;
        ended
    }
}
