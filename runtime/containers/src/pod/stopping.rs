//! Stops the containers of a pod. Dependencies and sidecars stop last, because the others may need them to save their work.

use std::time::Duration;

use driver::clock::now;
use futures::future::join_all;
use tokio_util::sync::CancellationToken;

use super::Workload;
use crate::container::supervisor;

impl Workload {
    /// Asks all containers to stop, and waits at most for the grace period, which may become shorter meanwhile.
    pub(crate) async fn stop(&self) {
        // Paused programs could not react. After a failure, the release tries again.
        let _ = self.engine.resume(&self.spec.id).await;
        let mut order = self.lifecycle.stop_order();
        // A worker may use all of a notice.
        let longest = if self.spec.pod.has_worker() { Duration::MAX } else { self.grace };
        loop {
            let grace = order.borrow_and_update().map_or(self.grace, |ordered| ordered.min(longest));
            tokio::select! {
                () = self.stop_within(grace) => return,
                _ = order.changed() => {}
            }
        }
    }

    /// Stops containers that no longer have a supervisor, and copies their remaining output to the log.
    pub(super) async fn stop_with_output(&self) {
        let ended = &CancellationToken::new();
        let mut copies = Vec::new();
        // The output of a task is part of its result.
        for container in self.spec.pod.all_containers().filter(|container| !container.worker) {
            let name = self.name_of(container);
            let copied = self.log_positions.lock().get(&name).copied();
            let from = match copied {
                Some(position) => position,
                None if self.engine.runs(&name).await => self.end_of_output(&name).await,
                None => continue,
            };
            let prefix = self.log_prefix(&container.name);
            copies.push(async move { self.copy_output(&name, &prefix, from, ended).await });
        }
        let stopping = async {
            self.stop().await;
            ended.cancel();
        };
        tokio::join!(stopping, join_all(copies));
    }

    /// Leaves each container at least half of the grace period.
    async fn stop_within(&self, grace: Duration) {
        let since = now();
        let ranks = self.data.options().stop_order.map(|order| order.containers).unwrap_or_default();
        let ranked = self.spec.pod.all_containers().zip(ranks);
        let all = Vec::from_iter(
            ranked.map(|(container, rank)| (container, (rank, container.sidecar), CancellationToken::new())),
        );
        let mut stops = Vec::new();
        for (container, step, ended) in &all {
            let earlier =
                join_all(all.iter().filter(|(_, other, _)| other < step).map(|(.., token)| token.cancelled()));
            stops.push(async move {
                let _ = tokio::time::timeout(grace / 2, earlier).await;
                supervisor::stop(self, container, grace.saturating_sub(now() - since)).await;
                ended.cancel();
            });
        }
        join_all(stops).await;
    }
}
