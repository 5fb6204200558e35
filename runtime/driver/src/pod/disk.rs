//! The disk space of a pod: its request, a part of its contract's storage, or the least that every pod gets.

use kernel::Resources;

use super::PodSpec;

/// Disk space that every pod gets, also if its contract has no storage: enough for log and process files.
pub const LEAST_DISK: u64 = 256 << 20;

impl PodSpec {
    /// Returns the most bytes that the pod may write to the disk. Without a request, it gets so much only while the other pods of
    /// its contract leave it.
    pub fn disk_bytes(&self) -> u64 {
        self.storage_bytes().max(LEAST_DISK)
    }

    /// Returns the pod's part of its contract's storage where nobody can measure the sum: its request, or an equal share. If the
    /// contract has no number of pods, the share is in proportion to the pod's cores and memory.
    pub fn storage_share(&self) -> u64 {
        let Resources { cpu, memory, storage, pods, .. } = self.within;
        let part = |own: u64, all: u64| match all {
            0 => u128::from(storage.to_units()),
            all => u128::from(storage.to_units()) * u128::from(own.min(all)) / u128::from(all),
        };
        match (self.limits.storage_bytes, pods.to_units()) {
            (0, 0) => {
                let mean = part(self.limits.cpu_millis, cpu.to_millis())
                    .midpoint(part(self.limits.memory_bytes, memory.to_units()));
                u64::try_from(mean).unwrap_or(u64::MAX)
            }
            (0, pods) => storage.to_units() / pods,
            (requested, _) => requested,
        }
    }

    pub(super) fn storage_bytes(&self) -> u64 {
        match self.limits.storage_bytes {
            0 => self.within.storage.to_units(),
            requested => requested,
        }
    }
}

/// Returns the most bytes that all pods of a contract may write to the disk. `present` counts if it has no number of pods.
pub fn contract_disk_bytes(within: &Resources, present: u64) -> u64 {
    let pods = Some(within.pods.to_units()).filter(|pods| *pods > 0).unwrap_or(present);
    within.storage.to_units().saturating_add(pods.saturating_mul(LEAST_DISK))
}

#[cfg(test)]
mod tests {
    use kernel::Quantity;
    use rear_proto::pod::{Container, Pod};

    use super::*;
    use crate::pod::sample;

    fn pod(request: u64, storage: u64, pods: u64) -> PodSpec {
        let mut spec = sample(Pod::single(Container::default()));
        spec.limits.storage_bytes = request;
        (spec.within.storage, spec.within.pods) = (Quantity::bytes(storage), Quantity::units(pods));
        spec
    }

    #[test]
    fn shares_of_all_pods_fit_their_contract() {
        for (storage, pods) in [(0, 1), (0, 110), (600 << 20, 64), (100 << 30, 110), (1 << 30, 1)] {
            let spec = pod(0, storage, pods);
            assert!(spec.storage_share().max(LEAST_DISK) * pods <= contract_disk_bytes(&spec.within, 1));
        }
        assert_eq!([pod(0, 800, 4), pod(500, 800, 4)].map(|pod| pod.storage_share()), [200, 500]);
    }

    #[test]
    fn without_a_number_of_pods_the_share_follows_cores_and_memory() {
        let share = |(cpu_millis, memory_bytes)| {
            let mut spec = pod(0, 800, 0);
            (spec.within.cpu, spec.within.memory) = (Quantity::units(4), Quantity::bytes(400));
            (spec.limits.cpu_millis, spec.limits.memory_bytes) = (cpu_millis, memory_bytes);
            spec.storage_share()
        };
        assert_eq!([(4000, 400), (1000, 100), (3000, 100), (1000, 300)].map(share), [800, 200, 400, 400]);
    }

    #[test]
    fn pod_without_a_request_runs_on_when_its_node_is_upgraded() {
        assert_eq!(pod(0, 1 << 30, 4).digest(), pod(1 << 30, 1 << 30, 4).digest());
    }
}
