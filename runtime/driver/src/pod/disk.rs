//! The disk space of a pod: its request, a part of its contract's storage, or the least that every pod gets.

use kernel::Resources;

use super::PodSpec;

/// Disk space that every pod gets, also if its contract has no storage: enough for log and process files.
pub const LEAST_DISK: u64 = 256 << 20;
/// The pods of a contract that states no number, as `vfabric.workloads-per-contract` permits by default.
const USUAL_PODS: u64 = 32;

impl PodSpec {
    /// Returns the most bytes that the pod may write to the disk. Without a request, it gets so much only while the other pods of
    /// its contract leave it.
    pub fn disk_bytes(&self) -> u64 {
        self.storage_bytes().max(LEAST_DISK)
    }

    /// Returns the pod's part of its contract's storage where nobody can measure the sum: its request, or an equal share.
    pub fn storage_share(&self) -> u64 {
        match self.limits.storage_bytes {
            0 => self.within.storage.to_units() / self.within.pods.to_units().max(1),
            requested => requested,
        }
    }

    pub(super) fn storage_bytes(&self) -> u64 {
        match self.limits.storage_bytes {
            0 => self.within.storage.to_units(),
            requested => requested,
        }
    }
}

/// Returns the most bytes that all pods of a contract may write to the disk.
pub fn contract_disk_bytes(within: &Resources) -> u64 {
    let pods = Some(within.pods.to_units()).filter(|pods| *pods > 0).unwrap_or(USUAL_PODS);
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
            assert!(spec.storage_share().max(LEAST_DISK) * pods <= contract_disk_bytes(&spec.within));
        }
        assert_eq!([pod(0, 800, 4), pod(0, 800, 0), pod(500, 800, 4)].map(|it| it.storage_share()), [200, 800, 500]);
    }

    #[test]
    fn pod_without_a_request_runs_on_when_its_node_is_upgraded() {
        assert_eq!(pod(0, 1 << 30, 4).digest(), pod(1 << 30, 1 << 30, 4).digest());
    }
}
