//! Moves spare CPU to the burstable containers that are busy.
//!
//! A daemon without root can't limit a group of containers. So each container has a quota, and these add up to the limit. They also
//! hold while the daemon is down.

mod division;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bollard::models::ContainerInspectResponse;
use driver::clock::now;
use driver::spec::Limits;
use futures::future::join_all;

use self::division::{Demand, divide};
use crate::container::Member;
use crate::engine::Engine;
use crate::pod::Workload;
use crate::pod::current_runs::CurrentRuns;
use crate::usage::cgroups::Group;

/// Five of the kernel's periods for quotas.
const MEASURE_INTERVAL: Duration = Duration::from_millis(500);
/// Each change costs the engine a process, so it waits this long unless a container is being throttled.
const SETTLE_INTERVAL: Duration = Duration::from_secs(3);
/// A container that uses this percentage of its quota counts as throttled.
const THROTTLED: u64 = 85;

/// A container that is burstable, or has been.
struct Tracked {
    demand: Demand,
    /// `None` until the engine has accepted one.
    quota: Option<u64>,
    /// `None` if only the engine can see it.
    group: Option<Group>,
    /// In nanoseconds; `None` while it doesn't run.
    cpu_time: Option<u64>,
    /// Whether the engine has confirmed that it doesn't run, so that it needs no measuring before its next start.
    has_ended: bool,
}

impl Workload {
    /// Returns whether a container's quota is set here.
    pub(crate) fn is_burstable(&self, member: &Member) -> bool {
        let position = self.spec.pod.all_containers().position(|container| container.name == member.container.name);
        position.is_some_and(|position| self.data.options().burstable.contains(position))
            && self.engine.can_reweigh(self.spec.oci_runtime.as_deref())
    }

    /// Returns a container's limits with its part of the CPU by which the contract was rounded up, if that has only this pod.
    fn bought_for(&self, member: &Member) -> Limits {
        let contract = self.spec.within;
        let requested = self.spec.limits.cpu_millis.max(1);
        let bought = if contract.pods.to_units() == 1 { contract.cpu.to_millis().max(requested) } else { requested };
        Limits { cpu_millis: member.limits.cpu_millis.saturating_mul(bought) / requested, ..member.limits }
    }
}

/// Keeps the quotas up to date; never ends.
pub(crate) async fn run(engine: Arc<Engine>, runs: Arc<CurrentRuns>) {
    let mut all = BTreeMap::new();
    let mut measured_at = now();
    let mut applied_at = now();
    loop {
        tokio::select! {
            () = engine.bursts.any.notified() => {}
            () = tokio::time::sleep(MEASURE_INTERVAL), if !all.is_empty() => {}
        }
        let has_changed = track(&engine, &runs, &mut all).await;
        let elapsed = now() - measured_at;
        if elapsed >= MEASURE_INTERVAL {
            measured_at += elapsed;
            join_all(all.iter_mut().map(|(name, container)| container.measure(&engine, name, elapsed))).await;
        }
        let running: Vec<_> = all.iter_mut().filter(|(_, container)| container.cpu_time.is_some()).collect();
        let demands: Vec<_> = running.iter().map(|(_, container)| container.demand).collect();
        let mut wanted: Vec<_> = running.into_iter().zip(divide(&demands, engine.profile().processors.all())).collect();
        wanted.retain(|((_, container), quota)| container.quota != Some(*quota));
        let is_urgent = has_changed || wanted.iter().any(|((_, container), quota)| container.needs(*quota));
        if wanted.is_empty() || !is_urgent && now() - applied_at < SETTLE_INTERVAL {
            continue;
        }
        applied_at = now();
        // Lowering comes first, so that the sum stays within the limit.
        wanted.sort_by_key(|((_, container), quota)| container.quota.is_some_and(|present| present < *quota));
        for ((name, container), quota) in wanted {
            let result = engine.set_quota(name, quota).await;
            container.quota = result.is_ok().then_some(quota);
            if let Err(error) = result {
                tracing::debug!(name, %error, "cannot change the CPU limit of a container");
            }
        }
    }
}

/// Adds and removes containers. Returns whether the terms of any have changed.
async fn track(engine: &Engine, runs: &CurrentRuns, all: &mut BTreeMap<String, Tracked>) -> bool {
    let started = std::mem::take(&mut *engine.bursts.started.lock());
    let mut before = std::mem::take(all);
    let mut has_changed = false;
    for run in runs.all() {
        for member in &run.members {
            let name = &member.name;
            let is_burstable = run.workload.is_burstable(member);
            let mut container = match before.remove(name) {
                None if !is_burstable => continue,
                Some(known) if !started.contains(name) => known,
                Some(_) | None => Tracked::find(engine, member).await,
            };
            let spare = run.workload.data.options().spare_cpu.filter(|_| is_burstable);
            let limits = if is_burstable { run.workload.bought_for(member) } else { member.limits };
            let demand = Demand { reserved: engine.profile().processors.limit(limits), spare, ..container.demand };
            has_changed |= std::mem::replace(&mut container.demand, demand) != demand;
            all.insert(name.clone(), container);
        }
    }
    // A container that is stopping still uses its quota.
    all.extend(before.into_iter().filter(|(_, container)| container.cpu_time.is_some()));
    has_changed
}

impl Tracked {
    async fn find(engine: &Engine, member: &Member) -> Self {
        let demand = Demand::default();
        let mut found =
            Self { demand, quota: None, group: engine.group_of(&member.name).await, cpu_time: None, has_ended: false };
        found.measure(engine, &member.name, MEASURE_INTERVAL).await;
        found
    }

    async fn measure(&mut self, engine: &Engine, name: &str, elapsed: Duration) {
        if self.has_ended {
            return;
        }
        let total = match &self.group {
            Some(group) => group.cpu_time(),
            None => engine.usage(name).await.and_then(|usage| usage.cpu_time),
        };
        let spent = total.zip(self.cpu_time).map_or(0, |(total, before)| total.saturating_sub(before));
        self.demand.used = u64::try_from(u128::from(spent) / elapsed.as_micros()).unwrap_or_default();
        self.cpu_time = total;
        let has_stopped = |found: Option<ContainerInspectResponse>| {
            found.and_then(|container| container.state?.running) != Some(true)
        };
        self.has_ended = total.is_none() && engine.find(name).await.is_ok_and(has_stopped);
    }

    /// Returns whether it can't wait for a new quota. A gain of less than a tenth can.
    fn needs(&self, quota: u64) -> bool {
        self.quota.is_none_or(|present| self.demand.used * 100 >= present * THROTTLED && quota > present + present / 10)
    }
}
