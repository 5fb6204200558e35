//! Keeps a one-off container within the resources that the other containers of its pod leave unused.
//!
//! It measures them instead of lowering their limits, which could kill a database, and would outlast a crash of the node. Between
//! measurements, the kernel holds it to the limits of the container whose settings it has.

use std::time::Duration;

use bollard::models::ContainerUpdateBody;
use driver::clock::now;
use driver::spec::Limits;
use kernel::Quantity;
use tokio::time::sleep;

use crate::container::Member;
use crate::cpu::limit::billionths;
use crate::pod::Workload;
use crate::pod::current_runs::Run;

/// Time between measurements of memory and processor time, which are cheap.
const USAGE_INTERVAL: Duration = Duration::from_secs(1);
/// Time between measurements of its own files, for which the engine visits each of them.
const DISK_INTERVAL: Duration = Duration::from_secs(3);
/// The bytes that it may always write, so that it can clean up a full volume.
const LEAST_DISK: u64 = 16 << 20;
/// It always gets a tenth of its processor time, so that it can examine a service that spins.
const LEAST_CPU_DIVISOR: u64 = 10;

/// Returns the reason once the container `name` must end.
pub(super) async fn enforce(run: &Run, member: &Member, name: &str) -> String {
    tokio::select! {
        reason = watch_usage(run, member, name) => reason,
        reason = watch_disk(&run.workload, name) => reason,
    }
}

pub(super) fn out_of_memory(limits: Limits) -> String {
    let limit = Quantity::bytes(limits.memory_bytes);
    format!("out of memory: a one-off container shares the memory limit of {limit} with its service; raise `mem_limit`")
}

async fn watch_usage(run: &Run, member: &Member, name: &str) -> String {
    let Workload { engine, spec, .. } = &*run.workload;
    let mut last = None;
    let mut quota = 0;
    loop {
        let mut memory = engine.usage(name).await.map_or(0, |own| own.memory);
        let mut busy = Duration::ZERO;
        for other in &run.members {
            let usage = engine.usage(&other.name).await.unwrap_or_default();
            memory = memory.saturating_add(usage.memory);
            busy += Duration::from_nanos(usage.cpu_time.unwrap_or_default());
        }
        if memory > spec.limits.memory_bytes {
            return out_of_memory(spec.limits);
        }
        let (before, since) = last.replace((busy, now())).unwrap_or_else(|| (busy, now()));
        let cpu_millis =
            spare_cpu(spec.limits.cpu_millis, member.limits.cpu_millis, busy.saturating_sub(before), now() - since);
        let wanted = engine.profile().processors.limit(Limits { cpu_millis, ..member.limits });
        let change = ContainerUpdateBody { nano_cpus: Some(billionths(wanted)), ..ContainerUpdateBody::default() };
        // Podman 4 can't change a limit.
        if wanted != quota && engine.docker.update_container(name, change).await.is_ok() {
            quota = wanted;
        }
        sleep(USAGE_INTERVAL).await;
    }
}

/// Returns the thousandths of a processor that are left if the other containers were `busy` during a `period`.
fn spare_cpu(of_pod: u64, of_member: u64, busy: Duration, period: Duration) -> u64 {
    let used = u64::try_from(busy.as_micros() / period.as_millis().max(1)).unwrap_or(u64::MAX);
    of_pod.saturating_sub(used).clamp(of_member / LEAST_CPU_DIVISOR, of_member)
}

/// Its writes to volumes count as those of the pod.
async fn watch_disk(Workload { engine, spec, .. }: &Workload, name: &str) -> String {
    loop {
        sleep(DISK_INTERVAL).await;
        let has_room = *engine.disk.has_room.borrow();
        let room = engine.disk.headroom(&spec.id).filter(|_| has_room).unwrap_or_default().max(LEAST_DISK);
        if engine.disk_use(name).await.is_ok_and(|bytes| bytes > room) {
            let remedy = if has_room { "raise `disk` in `x-tombolo`" } else { "the provider's disk is nearly full" };
            return format!(
                "the one-off container wrote more than the {} MiB of disk space that its service has left: {remedy}",
                room >> 20
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_off_container_gets_the_processor_time_that_its_pod_leaves() {
        let spare = |busy| spare_cpu(1000, 500, Duration::from_millis(busy), Duration::from_secs(2));
        assert_eq!([0, 1000, 1400, 2000, 9000].map(spare), [500, 500, 300, 50, 50]);
    }
}
