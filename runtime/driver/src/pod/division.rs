//! Division of a pod's limits among its containers and memory volumes. `intent/manifests/src/resources.rs` decides how much a
//! container without limits adds to its pod.

use rear_proto::pod::{Container, Pod, VolumeSource};

use super::PodSpec;
use crate::spec::Limits;

/// Size of memory volumes without one, as engines give to `/dev/shm`.
const MEMORY_BYTES: u64 = 64 << 20;

/// Returns the limits of one container.
pub fn limits(spec: &PodSpec, container: &Container) -> Limits {
    let sidecars = || spec.pod.init_containers.iter().filter(|init| init.sidecar);
    let together: Vec<_> = sidecars().chain(&spec.pod.containers).collect();
    let share = |total: u64, of: fn(&Container) -> u64| {
        let shares = shares(total, &together.iter().map(|container| of(container)).collect::<Vec<_>>());
        if let Some(number) = together.iter().position(|other| other.name == container.name) {
            return shares[number];
        }
        // An init container runs alone, except for sidecars.
        let rest = total.saturating_sub(shares.iter().take(sidecars().count()).sum());
        if of(container) == 0 { rest } else { rest.min(of(container)) }.max(1)
    };
    let memory = spec.limits.memory_bytes.saturating_sub(memory_of_all(spec));
    Limits {
        cpu_millis: share(spec.limits.cpu_millis, |resources| resources.cpu.to_millis()),
        memory_bytes: share(memory, |resources| resources.memory.to_units()),
        ..spec.limits
    }
}

/// Divides a total among containers that run at the same time. Those without a limit of their own, which is zero here, share
/// the rest equally. If the limits exceed the total, each gets less.
fn shares(total: u64, own: &[u64]) -> Vec<u64> {
    let count = |number: usize| u64::try_from(number).unwrap_or(u64::MAX).max(1);
    let open = count(own.iter().filter(|limit| **limit == 0).count());
    let rest = total.saturating_sub(own.iter().fold(0, |sum, limit| sum.saturating_add(*limit))) / open;
    // Something is left for them, even if the others take everything.
    let rest = rest.max(total / count(own.len()) / 4).max(1);
    let wanted: Vec<u64> = own.iter().map(|limit| if *limit == 0 { rest } else { *limit }).collect();
    let sum: u128 = wanted.iter().map(|limit| u128::from(*limit)).sum();
    let scaled = |limit: u64| u64::try_from(u128::from(limit) * u128::from(total) / sum).unwrap_or(limit).max(1);
    if sum > u128::from(total) { wanted.into_iter().map(scaled).collect() } else { wanted }
}

/// Returns the size of a memory volume that asks for `size`: its part of the memory for all of them.
pub fn memory_of(spec: &PodSpec, size: u64) -> u64 {
    let part = u128::from(memory_size(size));
    let whole = u128::from(wanted_memory(&spec.pod));
    u64::try_from(u128::from(memory_of_all(spec)) * part / whole).unwrap_or(u64::MAX)
}

const fn memory_size(size: u64) -> u64 {
    if size == 0 { MEMORY_BYTES } else { size }
}

fn wanted_memory(pod: &Pod) -> u64 {
    let sizes = pod.volumes.iter().map(|volume| match volume.source {
        VolumeSource::Empty { memory: true, size } => memory_size(size),
        _ => 0,
    });
    sizes.fold(0, u64::saturating_add)
}

/// Returns the memory that all memory volumes of a pod may take. Its containers get the rest, since files
/// there outlive the containers that wrote them.
fn memory_of_all(spec: &PodSpec) -> u64 {
    let wanted = wanted_memory(&spec.pod);
    let all = spec.limits.memory_bytes;
    if wanted < all { wanted } else { all / 2 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_together_never_get_more_than_the_pod() {
        assert_eq!(shares(100, &[0]), [100]);
        assert_eq!(shares(100, &[40, 0, 0]), [40, 30, 30]);
        assert_eq!(shares(100, &[100, 100]), [50, 50]);
        assert_eq!(shares(100, &[100, 0]), [89, 10], "a container without a limit gets a part in any case");
    }
}
