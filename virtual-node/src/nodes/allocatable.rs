//! The allocatable resources of a virtual node.
//!
//! The scheduler compares requests, the provider limits. A pod that the scheduler has bound stays on its node, even if the
//! provider refuses it. So the node admits only as many pods as the waiting ones whose limits fit.

use kernel::{Quantity, Resource, Resources};

use super::requests::PodSize;

/// Returns the resources that the scheduler may give to pods. The difference between the limits and the requests of running
/// pods is left out, and the number of pods is that of those that fit. `waiting` has the limits of the pods that need a node, and
/// `daemon_pods` are the DaemonSets' pods that wait for this one. It admits them all: those that its provider doesn't run are
/// reported as running.
pub(super) fn allocatable(
    capacity: &Resources,
    running: &[PodSize],
    waiting: &[Resources],
    daemon_pods: &[PodSize],
) -> Resources {
    let free = capacity.saturating_sub(&sum(running.iter().map(|pod| pod.limits)));
    let mut left = free;
    let mut further = 0;
    let mut unused = Resources::default();
    for PodSize { requests, limits } in daemon_pods {
        further += 1;
        let (rest, used) = left.checked_sub(limits).map_or((left, Resources::default()), |rest| (rest, *limits));
        left = rest;
        unused = unused.saturating_add(&requests.saturating_sub(&used));
    }
    let fitting: Vec<_> = waiting.iter().filter(|size| left.holds(size).is_ok()).copied().collect();
    if !fitting.is_empty() {
        // Pods of very different sizes come one after the other.
        further += count(&left, &fitting.iter().fold(Resources::default(), larger)).max(1);
    }
    let pods = Quantity::units((running.len() as u64).saturating_add(further));
    Resources { pods, ..sum(running.iter().map(|pod| pod.requests)).saturating_add(&free).saturating_add(&unused) }
}

pub(super) fn sum(all: impl Iterator<Item = Resources>) -> Resources {
    all.fold(Resources::default(), |sum, one| sum.saturating_add(&one))
}

/// Returns the larger amount of each resource.
pub(super) fn larger(mut one: Resources, other: &Resources) -> Resources {
    for resource in Resource::ALL {
        *one.of_mut(resource) = one.of(resource).max(other.of(resource));
    }
    one
}

/// Returns how many more pods of the size `each` fit into `free`.
fn count(free: &Resources, each: &Resources) -> u64 {
    let of = |resource: Resource| {
        let each = each.of(resource).nanos();
        (each > 0).then(|| free.of(resource).nanos() / each)
    };
    let least = Resource::ALL.into_iter().filter_map(of).min().unwrap_or_default();
    u64::try_from(least).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(cpu: u64, pods: u64) -> Resources {
        Resources {
            cpu: Quantity::millis(cpu),
            memory: Quantity::bytes(100 << 20),
            pods: Quantity::units(pods),
            ..Resources::default()
        }
    }

    /// A pod that has requested 100m, and takes 400m.
    fn pod() -> PodSize {
        let of = |cpu| Resources { memory: Quantity::bytes(1 << 20), ..size(cpu, 1) };
        PodSize { requests: of(100), limits: of(400) }
    }

    fn cpu_and_pods(running: &[PodSize], waiting: &[Resources]) -> (u64, u64) {
        let allocatable = allocatable(&size(1000, 10), running, waiting, &[]);
        (allocatable.cpu.to_millis(), allocatable.pods.to_units())
    }

    #[test]
    fn scheduler_never_gets_more_than_the_provider_accepts() {
        let waiting = Resources { memory: Quantity::bytes(1 << 20), ..size(400, 1) };
        assert_eq!(cpu_and_pods(&[], &[waiting]), (1000, 2), "two of the waiting pods fit");
        assert_eq!(cpu_and_pods(&[pod()], &[waiting]), (700, 2));
        assert_eq!(cpu_and_pods(&[pod(), pod()], &[waiting]), (400, 2), "no third one fits");
        assert_eq!(cpu_and_pods(&[], &[]), (1000, 0), "the limits of the next pod are unknown");
    }

    #[test]
    fn pod_of_a_daemon_set_has_capacity_beside_the_others() {
        let agent = size(10, 1);
        let web = size(50, 1);
        let pods = |memory: u64| {
            let capacity = Resources { memory: Quantity::bytes(memory << 20), ..size(60, 2) };
            let agent = PodSize { requests: agent, limits: agent };
            allocatable(&capacity, &[], &[web], &[agent]).pods.to_units()
        };
        assert_eq!(pods(200), 2);
        assert_eq!(pods(100), 1, "each of them needs 100 MiB");
    }

    #[test]
    fn pod_of_a_daemon_set_that_needs_a_machine_takes_no_capacity_from_others() {
        let agent = PodSize { requests: size(100, 1), limits: Resources::default() };
        let sold = Resources { memory: Quantity::bytes(100 << 20), ..size(500, 1) };
        let admitted = allocatable(&sold, &[], &[sold], &[agent]);
        assert_eq!((admitted.cpu.to_millis(), admitted.pods.to_units()), (600, 2));
        let admitted = allocatable(&sold, &[agent], &[sold], &[]);
        assert_eq!((admitted.cpu.to_millis(), admitted.pods.to_units()), (600, 2), "also once it is there");
        let large = PodSize { requests: size(900, 1), limits: size(900, 1) };
        let admitted = allocatable(&sold, &[], &[sold], &[large]);
        assert_eq!((admitted.cpu.to_millis(), admitted.pods.to_units()), (1400, 2), "its DaemonSet would wait for it");
    }

    #[test]
    fn pods_that_fit_nowhere_take_no_capacity_from_others() {
        let small = Resources { memory: Quantity::bytes(1 << 20), ..size(500, 1) };
        assert_eq!(cpu_and_pods(&[], &[size(64_000, 1), small]), (1000, 2));
    }

    #[test]
    fn number_of_further_pods_is_that_of_the_scarcest_resource() {
        let cores =
            |cpu, pods| Resources { cpu: Quantity::units(cpu), pods: Quantity::units(pods), ..Resources::default() };
        assert_eq!(count(&cores(7, 10), &cores(2, 1)), 3);
    }
}
