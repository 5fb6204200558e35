//! The settings with which the kernel ranks a guest's container against the other programs of the machine.
//!
//! A weight only counts among sibling control groups, so the container's group moves to the top of the hierarchy. The engine makes
//! all changes, and only to the groups of this node's containers.

use bollard::errors::Error;
use bollard::models::{ContainerUpdateBody, HostConfig};
use driver::spec::Limits;
use hyper::Method;
use serde_json::json;

use crate::engine::Engine;
use crate::usage::cgroups;

/// The default CPU weight of a control group, and the kernel's minimum.
const USUAL_SHARES: u64 = 1024;
const LEAST_SHARES: u64 = 2;
/// The CPU weight of guests that fill the machine. With much less, they would take seconds to answer a request.
const LOW_SHARES: u64 = 64;
/// The default weight of the disk scheduler BFQ, and the lowest one that engines accept.
const USUAL_DISK_WEIGHT: u16 = 100;
const LEAST_DISK_WEIGHT: u16 = 10;
/// The kernel kills a guest before any program that has less than nine tenths of the memory.
const OOM_SCORE: i64 = 900;
/// The groups in which Docker and Podman put containers by default. Any other one may have an administrator's limits.
const DEFAULT_PARENTS: [&str; 5] = ["docker", "libpod_parent", "system.slice", "machine.slice", "user.slice"];

/// The rank of a guest's container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Weight {
    /// It gets little more than the time that nobody else wants.
    Low,
    /// All guests together rank like one other program.
    Fair,
    /// It ranks like any other program.
    Full,
}

impl Weight {
    /// The kernel spreads a group's weight over the cores that it uses. With a fixed weight, many small guests would outweigh a
    /// program that uses the whole machine.
    fn shares(self, cpu_millis: u64, machine_cores: u64) -> u64 {
        let part = |all: u64| all * cpu_millis.div_ceil(1000).clamp(1, machine_cores) / machine_cores;
        match self {
            Self::Low => part(LOW_SHARES),
            Self::Fair => part(USUAL_SHARES),
            Self::Full => USUAL_SHARES,
        }
        .max(LEAST_SHARES)
    }
}

impl Engine {
    /// Returns a weight in the engine's units for the CPU and, if it can be set, for disks.
    pub(crate) fn weights(&self, weight: Weight, limits: Limits) -> (Option<i64>, Option<u16>) {
        let cores = self.profile().info.ncpu.unwrap_or(1).max(1).unsigned_abs();
        let disk = if weight == Weight::Low { LEAST_DISK_WEIGHT } else { USUAL_DISK_WEIGHT };
        let has_disk = self.disk.facts().has_disk_weights;
        (i64::try_from(weight.shares(limits.cpu_millis, cores)).ok(), has_disk.then_some(disk))
    }

    /// Returns whether the weights of a running container can change; `runtime` is the container's own, if it has one.
    pub(super) fn can_reweigh(&self, runtime: Option<&str>) -> bool {
        runtime.is_none() && self.disk.facts().can_change_weights
    }

    /// Makes a new container a guest. The container of its `namespace` must be running.
    pub(crate) async fn rank_as_guest(&self, host: &mut HostConfig, limits: Limits, namespace: &str, is_worker: bool) {
        let weight = if self.can_reweigh(host.runtime.as_deref()) { Weight::Fair } else { Weight::Low };
        (host.cpu_shares, host.blkio_weight) = self.weights(weight, limits);
        // A worker gives its task the highest score, and must outlive it.
        host.oom_score_adj = (!is_worker).then_some(OOM_SCORE);
        let parent = self.group_of(namespace).await.and_then(|group| group.parent_name());
        if parent.is_some_and(|parent| DEFAULT_PARENTS.contains(&&*parent)) {
            let has_systemd = self.profile().info.cgroup_driver.is_some_and(|driver| driver.as_ref() == "systemd");
            host.cgroup_parent = Some(if has_systemd { "-.slice" } else { "/" }.to_owned());
        }
    }

    pub(super) async fn group_of(&self, name: &str) -> Option<cgroups::Group> {
        let id = self.inspect(name).await.ok()?.id?;
        tokio::task::spawn_blocking(move || cgroups::Group::of(&id)).await.ok()?
    }

    /// Changes the weights of a running container.
    pub(super) async fn reweigh(&self, name: &str, weight: Weight, limits: Limits) -> Result<(), Error> {
        let (cpu_shares, blkio_weight) = self.weights(weight, limits);
        if self.profile().is_docker {
            let change = ContainerUpdateBody { cpu_shares, blkio_weight, ..ContainerUpdateBody::default() };
            return self.docker.update_container(name, change).await;
        }
        let change = json!({ "cpu": { "shares": cpu_shares }, "blockIO": blkio_weight.map(|weight| json!({ "weight": weight })) });
        // Podman 4 has this call only in its own API.
        self.call_podman(Method::POST, &format!("containers/{name}/update"), change.to_string()).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guests_share_one_weight_by_their_part_of_the_machine() {
        assert_eq!([0, 100, 1000, 2000, 9000].map(|cpu| Weight::Low.shares(cpu, 2)), [32, 32, 32, 64, 64]);
        assert_eq!([Weight::Low, Weight::Fair, Weight::Full].map(|weight| weight.shares(1000, 128)), [2, 8, 1024]);
    }
}
