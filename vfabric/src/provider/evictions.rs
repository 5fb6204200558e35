//! Tells borrowers that the owner of this machine has evicted their workloads, and refuses to start those workloads
//! again.
//!
//! A workload that must not start is *barred*. An evicted workload may return under another contract, where it is
//! recognised by its *fingerprint*: a hash of its name and its program.

use kernel::{AllocationId, Key};
use manager_messages::{Deployment, Program};
use rear_proto::{
    Refusal,
    wire::codec,
    workload::{Cause, Reason, Status},
};

use super::Provider;
use crate::{context::Context, replicas::Replicas};

/// The workloads that must not start on an allocation.
#[derive(Debug, Default)]
pub(super) struct Bars {
    /// Set if the allocation itself is being evicted, which bars every workload.
    all: Option<Refusal>,
    /// Workloads that were evicted from other allocations, by their fingerprints.
    some: Vec<(Key, Refusal)>,
}

impl Provider {
    /// Returns the values by which this node recognises an allocation's workloads under other contracts.
    pub fn fingerprints(&self, id: AllocationId) -> Vec<Key> {
        let hosted = self.workloads_on(id).map(|(_, hosted)| &*hosted.workload);
        let survivors =
            self.dormant.on(id).filter(|(_, dormant)| dormant.may_run()).map(|(_, dormant)| &dormant.record.workload);
        hosted.chain(survivors).map(fingerprint).collect()
    }

    /// Replaces the list of workloads that must not start on an allocation.
    pub(crate) fn bar_workloads(&mut self, id: AllocationId, workloads: Vec<(Key, Refusal)>) {
        self.bars.entry(id).or_default().some = workloads;
    }

    /// Bars all workloads from an allocation, and tells its borrower of the eviction.
    pub(crate) fn announce_eviction(
        &mut self,
        cx: &mut Context<'_>,
        replicas: &mut Replicas,
        id: AllocationId,
        refusal: Refusal,
    ) {
        // Add no entry for an allocation that is merely reserved and isn't hosted: nothing would ever remove the entry.
        if !self.hosted_allocations.contains_key(&id) {
            return;
        }
        let reason = Reason::new(Cause::Lost, refusal.text());
        self.bars.entry(id).or_default().all = Some(refusal);

        // From here on, every status report to the borrower carries the eviction.
        let workloads: Vec<_> =
            self.workloads_on(id).map(|(instance, hosted)| (instance, hosted.fails_if_stopped())).collect();
        for (instance, fails_if_stopped) in workloads {
            if fails_if_stopped {
                self.instance_status(cx, replicas, &instance, Status::Failed { reason: reason.clone() });
            } else {
                self.report_status(cx, &instance, false);
            }
        }
    }

    /// Returns the explanation for the borrower, if an allocation is being evicted.
    pub(super) fn eviction(&self, id: AllocationId) -> Option<&Refusal> {
        self.bars.get(&id)?.all.as_ref()
    }

    /// Returns the refusal for a workload's Deploy if the workload is barred from an allocation.
    pub(super) fn bar(&self, id: AllocationId, workload: &Deployment) -> Option<Refusal> {
        let bars = self.bars.get(&id)?;
        if let Some(refusal) = &bars.all {
            // Make the refusal temporary. A final refusal would make the workload fail, whereas the end of its
            // contract, which follows, lets it move to another provider.
            return Some(refusal.clone().retry_after(self.config.longest_retry));
        }

        let wanted = fingerprint(workload);
        let (_, refusal) = bars.some.iter().find(|(barred, _)| *barred == wanted)?;
        Some(refusal.clone())
    }
}

fn fingerprint(workload: &Deployment) -> Key {
    // Leave out a worker's name, which differs between the workers of one job. The job's key, which is part of each
    // worker's pod, identifies them.
    let name = if workload.has_worker() { "" } else { &workload.name };

    // Stored evictions contain fingerprints, so these bytes must never change.
    let program = match &workload.program {
        Program::Component { digest, size, mounts } if mounts.is_empty() => codec::encode(&(0u8, digest, size)),
        Program::Container(image) => codec::encode(&(1u8, image)),
        Program::Pod(pod) => codec::encode(&(2u8, pod.to_json())),
        Program::Account { service } => codec::encode(&(3u8, service, 0u8)),
        Program::Component { digest, size, mounts } => codec::encode(&(4u8, digest, size, mounts, 0u8)),
    };
    Key::derive("fingerprint", &[name.as_bytes(), &program])
}
