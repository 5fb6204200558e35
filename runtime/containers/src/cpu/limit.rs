//! The limit on a container's processor time.
//!
//! runc prepares a container within that limit, and needs about 50 ms of processor time: half a second for a tenth of a processor. So a
//! small container starts with one processor, and gets its own limit as soon as it runs.

use bollard::models::SystemInfo;
use driver::spec::Limits;

use crate::engine::finding::is_docker_with_runc;

/// Least processor time that Linux can limit a container to, in thousandths of a processor.
const LEAST: u64 = 10;
/// With this much, runc is done within the first period of the limit.
const ENOUGH_TO_START: u64 = 500;
const ONE_PROCESSOR: u64 = 1000;

/// The limits on processor time that an engine can set.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Processors {
    /// Thousandths of all processors of the machine.
    all: u64,
    /// Whether the engine is Docker with runc. Podman 4 and other runtimes may be unable to change a limit.
    can_change: bool,
}

impl Processors {
    pub(crate) fn read(info: &SystemInfo) -> Self {
        let count = info.ncpu.and_then(|count| u64::try_from(count).ok()).filter(|count| *count > 0);
        Self {
            all: count.map_or(u64::MAX, |count| count.saturating_mul(ONE_PROCESSOR)),
            can_change: is_docker_with_runc(info),
        }
    }

    pub(crate) const fn all(self) -> u64 {
        self.all
    }

    /// Returns the limit of a running container, in thousandths. The engine refuses less, and more than the machine has.
    pub(crate) fn limit(self, limits: Limits) -> u64 {
        limits.cpu_millis.min(self.all).max(LEAST)
    }

    /// Returns the limit during the start; `runtime` is the container's own, if it has one.
    pub(crate) fn limit_at_start(self, limits: Limits, runtime: Option<&str>) -> u64 {
        let limit = self.limit(limits);
        if self.can_change && runtime.is_none() && limit < ENOUGH_TO_START { ONE_PROCESSOR } else { limit }
    }
}

/// Returns a limit in the engine's unit.
pub(crate) fn billionths(thousandths: u64) -> i64 {
    i64::try_from(thousandths.saturating_mul(1_000_000)).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn engine(init: &str, runtime: &str) -> Processors {
        let init_binary = Some(init.to_owned());
        let default_runtime = Some(runtime.to_owned());
        Processors::read(&SystemInfo { ncpu: Some(2), init_binary, default_runtime, ..SystemInfo::default() })
    }

    #[test]
    fn only_small_containers_of_docker_with_runc_start_with_more_than_their_limit() {
        let limits = |cpu_millis| Limits { cpu_millis, memory_bytes: 0, storage_bytes: 0, wall: None };
        let docker = engine("docker-init", "runc");
        assert_eq!([1, 499, 500, 9000].map(|millicores| docker.limit(limits(millicores))), [10, 499, 500, 2000]);
        assert_eq!(
            [1, 499, 500, 9000].map(|millicores| docker.limit_at_start(limits(millicores), None)),
            [1000, 1000, 500, 2000]
        );
        assert_eq!(docker.limit_at_start(limits(100), Some("runsc")), 100);
        for other in [engine("docker-init", "runsc"), engine("", "runc"), engine("", "crun")] {
            assert_eq!(other.limit_at_start(limits(100), None), 100, "{other:?}");
        }
    }
}
