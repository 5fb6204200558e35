//! Holds pods back while the engine is missing or has failed its trial.

use std::time::Duration;

use driver::lifecycle::{RestartTimes, Restarts, backing_off};
use driver::pod::PodSpec;
use driver::spec::Restart;
use driver::{Cause, Reason, Status};
use tokio::time::sleep;

use super::Workload;
use crate::engine::Admission;

const WAITING: &str = "the provider's container engine is unavailable";
/// Time after which a pod without volumes is better off elsewhere. An upgrade of the engine, or its start after a boot, takes less.
const OUTAGE_GRACE: Duration = Duration::from_secs(180);

impl Workload {
    /// Waits until the pod may start, or has to stop.
    pub(crate) async fn until_admitted(&self, backoff: RestartTimes) {
        let is_known = self.folder.exists() || !self.data.known().is_empty();
        let needed = if is_known { Admission::Known } else { Admission::All };
        let report = |cause, pause| self.lifecycle.report(backing_off(Reason::new(cause, WAITING), pause));
        let reporting = async {
            self.logs.note(WAITING);
            let mut attempts = Restarts::new(Restart::OnFailure, backoff);
            loop {
                // After a few failed attempts, the owner of a new pod tries another provider.
                let pause = attempts.pause(Duration::ZERO);
                self.lifecycle.report(Status::Starting).await;
                report(Cause::NotStarted, pause).await;
                if is_known {
                    break;
                }
                sleep(pause).await;
            }
            sleep(OUTAGE_GRACE).await;
            if can_move(&self.spec, !self.data.known().is_empty()) {
                // Owners of all versions leave a provider for this cause, even if the pod has run there.
                report(Cause::TooLarge, backoff.first).await;
            }
            std::future::pending().await
        };
        let admitted = async {
            drop(self.engine.admission.subscribe().wait_for(|admitted| *admitted >= needed).await);
            if self.engine.must_cover(&self.spec) {
                drop(self.engine.covers.subscribe().wait_for(Option::is_some).await);
            }
        };
        tokio::select! {
            biased;
            () = admitted => {}
            () = self.lifecycle.stop_requested() => {}
            () = self.lifecycle.closing() => {}
            () = reporting => {}
        }
    }
}

/// Returns whether a pod that has run here may run again elsewhere. The tasks of a worker can be repeated.
fn can_move(spec: &PodSpec, has_volumes: bool) -> bool {
    spec.pod.has_worker() || spec.restart != Restart::Never && !spec.pod.keeps_data() && !has_volumes
}

#[cfg(test)]
mod tests {
    use rear_proto::pod::{Container, Pod};

    use super::*;

    #[test]
    fn pods_with_volumes_or_a_single_run_wait_for_their_engine() {
        let pod = |worker, restart| PodSpec {
            restart,
            ..driver::pod::sample(Pod::single(Container { worker, ..Container::default() }))
        };
        assert!(can_move(&pod(false, Restart::Always), false));
        assert!(can_move(&pod(true, Restart::Never), true));
        assert!(!can_move(&pod(false, Restart::Always), true));
        assert!(!can_move(&pod(false, Restart::Never), false));
    }
}
