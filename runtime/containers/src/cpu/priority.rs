//! Decides when a guest's container has a low weight: always, unless it is starting, repeating a probe, hard to pause or leaving.

use std::convert::Infallible;
use std::time::Duration;

use driver::Status;
use driver::pod::{PodSpec, limits};
use rear_proto::pod::{Container, Probe};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::weights::Weight;
use crate::container::Member;
use crate::pod::Workload;

/// Time for a server without probes to open its ports, or for a worker to receive its first task.
const START_GRACE: Duration = Duration::from_secs(30);
/// A pod that never becomes ready must not keep its weight.
const START_TIMEOUT: Duration = Duration::from_mins(5);
/// Time between two looks at the status of a starting pod, which cost nothing.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
/// The engine refuses changes while a container is ending, or while it restarts itself.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The priority of one run of a guest's container.
#[derive(Default)]
pub(crate) struct Priority(watch::Sender<State>);

#[derive(Debug, Clone, Copy, Default)]
struct State {
    has_started: bool,
    repeated_probes: u32,
    resists_pause: bool,
    is_leaving: bool,
}

impl State {
    const fn weight(self) -> Weight {
        match self {
            Self { is_leaving: true, .. } | Self { resists_pause: true, .. } => Weight::Full,
            Self { has_started: true, repeated_probes: 0, .. } => Weight::Low,
            Self { .. } => Weight::Fair,
        }
    }
}

impl Priority {
    /// Keeps the container's weight up to date. It returns if that weight never changes.
    pub(crate) async fn follow(&self, workload: &Workload, member: &Member) -> Option<Infallible> {
        if !workload.changes_weight() {
            return None;
        }
        let start = async {
            let started = async {
                sleep(least_start(&workload.spec, &member.container)).await;
                while workload.lifecycle.status() == Status::Starting {
                    sleep(LOOK_INTERVAL).await;
                }
            };
            let _ = timeout(START_TIMEOUT, started).await;
            self.0.send_modify(|state| state.has_started = true);
        };
        let notice = async {
            workload.leaving.cancelled().await;
            self.0.send_modify(|state| state.is_leaving = true);
        };
        let pauses = async {
            let mut resists_pause = workload.resists_pause.subscribe();
            resists_pause.mark_changed();
            while resists_pause.changed().await.is_ok() {
                self.0.send_modify(|state| state.resists_pause = *resists_pause.borrow());
            }
        };
        tokio::join!(start, notice, pauses, self.apply(workload, member)).3
    }

    async fn apply(&self, workload: &Workload, Member { name, limits, .. }: &Member) -> Option<Infallible> {
        let mut states = self.0.subscribe();
        // A container that starts again, or is adopted, has the weight that it was last given.
        let found = workload.engine.inspect(name).await.ok().and_then(|found| found.host_config?.cpu_shares);
        let mut applied = (found == workload.engine.weights(Weight::Fair, *limits).0).then_some(Weight::Fair);
        let mut failures = 0_u64;
        loop {
            let wanted = states.wait_for(|state| Some(state.weight()) != applied).await.ok()?.weight();
            let result = workload.engine.reweigh(name, wanted, *limits).await;
            applied = result.is_ok().then_some(wanted);
            if let Err(error) = result {
                sleep(RETRY_PAUSE).await;
                failures += 1;
                if failures == 1 {
                    tracing::warn!(name, %error, "cannot change the priority of a container that belongs to another domain");
                }
            }
        }
    }

    /// Repeats a probe without the low weight.
    pub(crate) async fn raised<T>(&self, probe: impl Future<Output = T>) -> T {
        self.0.send_modify(|state| state.repeated_probes += 1);
        let result = probe.await;
        self.0.send_modify(|state| state.repeated_probes -= 1);
        result
    }
}

impl Workload {
    fn changes_weight(&self) -> bool {
        self.is_guest && self.engine.can_reweigh(self.spec.oci_runtime.as_deref())
    }

    /// Gives a container that is being stopped the processor time to save its work.
    pub(crate) async fn restore_weight(&self, container: &Container) {
        if self.changes_weight() {
            // It may have ended already.
            let _ = self.engine.reweigh(&self.name_of(container), Weight::Full, limits(&self.spec, container)).await;
        }
    }
}

/// Returns how long a container may be starting although its pod counts as ready.
fn least_start(spec: &PodSpec, container: &Container) -> Duration {
    let is_awaited = container.worker || spec.pod.all_ports || !spec.ports.is_empty();
    let until_restart = |probe: &Probe| u64::from(probe.delay) + u64::from(probe.period) * u64::from(probe.failures);
    let probed = Duration::from_secs(container.liveness_probe.as_ref().map_or(0, until_restart));
    if is_awaited { probed.max(START_GRACE) } else { probed }
}

#[cfg(test)]
mod tests {
    use driver::pod::sample;
    use rear_proto::pod::{Check, Pod};

    use super::*;

    #[tokio::test]
    async fn weight_is_low_between_the_start_and_the_notice_except_for_repeated_probes() {
        let priority = Priority::default();
        let weight = || priority.0.borrow().weight();
        assert_eq!(weight(), Weight::Fair);
        priority.0.send_modify(|state| state.has_started = true);
        let after_another = async {
            priority.raised(async {}).await;
            weight()
        };
        assert_eq!(priority.raised(after_another).await, Weight::Fair);
        assert_eq!(weight(), Weight::Low);
        priority.0.send_modify(|state| state.is_leaving = true);
        assert_eq!(priority.raised(async { weight() }).await, Weight::Full);
    }

    #[test]
    fn start_lasts_as_long_as_a_liveness_probe_allows() {
        let seconds = |ports: &[u16], liveness_probe| {
            let container = Container { liveness_probe, ..Container::default() };
            let spec = PodSpec { ports: ports.to_vec(), ..sample(Pod::single(container.clone())) };
            least_start(&spec, &container).as_secs()
        };
        let probe =
            Probe { check: Check::Tcp { port: 80 }, delay: 60, period: 10, timeout: 1, failures: 3, successes: 1 };
        assert_eq!([seconds(&[], None), seconds(&[80], None), seconds(&[80], Some(probe))], [0, 30, 90]);
    }
}
