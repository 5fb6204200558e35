//! The facts that an engine reports about itself. The driver reads them again after the engine has changed.

use bollard::models::SystemInfo;

use super::finding;
use crate::cpu::limit::Processors;
use crate::usage::cgroups;

/// The first version of Docker that sets up the network of a container without starting itself again.
const FAST_NETWORK: u32 = 28;

pub(crate) struct Profile {
    pub(crate) info: SystemInfo,
    /// Whether it is Docker, and not Podman.
    pub(crate) is_docker: bool,
    /// Whether each stop of a container has an event. Podman 4 can omit it.
    pub(crate) reports_stops: bool,
    pub(crate) processors: Processors,
    /// Whether namespaces can start faster without the engine's network ([`has_slow_network`]).
    pub(crate) can_skip_network: bool,
}

impl Profile {
    pub(crate) fn new(info: SystemInfo) -> Self {
        let is_docker = finding::is_docker(&info);
        Self {
            is_docker,
            reports_stops: is_docker || major_version(&info).is_none_or(|version| version > 4),
            processors: Processors::read(&info),
            can_skip_network: has_slow_network(&info) && cgroups::are_visible(),
            info,
        }
    }

    /// Returns the settings that can change the result of a trial.
    pub(crate) fn settings(&self) -> impl PartialEq {
        let SystemInfo { server_version, runtimes, default_runtime, security_options, .. } = &self.info;
        let SystemInfo { docker_root_dir, driver, cgroup_driver, .. } = &self.info;
        (server_version, runtimes, default_runtime, security_options, docker_root_dir, driver, cgroup_driver)
    }
}

/// Returns whether an engine takes longer for the network `none` than for the rest of a container. The runtime creates the same
/// namespace without it, but the engine then has no statistics of the containers in there.
fn has_slow_network(info: &SystemInfo) -> bool {
    finding::is_docker_with_runc(info) && major_version(info).is_some_and(|version| version < FAST_NETWORK)
}

fn major_version(info: &SystemInfo) -> Option<u32> {
    info.server_version.as_deref()?.split('.').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_docker_before_28_has_a_slow_network() {
        let is_slow = |init: &str, version: &str| {
            let init_binary = Some(init.to_owned());
            let server_version = Some(version.to_owned());
            let default_runtime = Some("runc".to_owned());
            has_slow_network(&SystemInfo { init_binary, server_version, default_runtime, ..SystemInfo::default() })
        };
        assert!(is_slow("docker-init", "20.10.24+dfsg1"));
        assert!(is_slow("docker-init", "27.5.1"));
        assert!(!is_slow("docker-init", "28.0.0"));
        assert!(!is_slow("docker-init", "dev"));
        assert!(!is_slow("", "4.3.1"));
    }
}
