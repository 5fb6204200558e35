//! Tells customers that their workloads are evicted, and refuses to start those again.

use kernel::{AllocationId, Key};
use manager_messages::Deployment;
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
    /// Set if the allocation itself is being evicted.
    all: Option<Refusal>,
    /// Workloads that were evicted from other allocations, by their fingerprints.
    some: Vec<(Key, Refusal)>,
}

impl Provider {
    /// Returns the values by which this node recognises an allocation's workloads under other contracts.
    pub fn fingerprints(&self, id: AllocationId) -> Vec<Key> {
        let survivors = self.dormant.on(id).filter(|(_, dormant)| dormant.may_run());
        let survivors = survivors.map(|(_, dormant)| fingerprint(&dormant.workload));
        self.workloads_on(id).map(|(_, it)| fingerprint(&it.workload)).chain(survivors).collect()
    }

    /// Replaces the list of workloads that must not start on an allocation.
    pub(crate) fn bar_workloads(&mut self, id: AllocationId, workloads: Vec<(Key, Refusal)>) {
        self.bars.entry(id).or_default().some = workloads;
    }

    pub(crate) fn announce_eviction(
        &mut self,
        cx: &mut Context<'_>,
        replicas: &mut Replicas,
        id: AllocationId,
        refusal: Refusal,
    ) {
        // Nothing would ever remove the entry of a mere hold.
        if !self.hosted_allocations.contains_key(&id) {
            return;
        }
        let reason = Reason::new(Cause::Lost, refusal.text());
        self.bars.entry(id).or_default().all = Some(refusal);
        for (instance, fails) in
            Vec::from_iter(self.workloads_on(id).map(|(instance, it)| (instance, it.fails_if_stopped())))
        {
            if fails {
                self.instance_status(cx, replicas, &instance, Status::Failed { reason: reason.clone() });
            } else {
                self.report_status(cx, &instance, false);
            }
        }
    }

    /// Returns the explanation for the customer, if an allocation is being evicted.
    pub(super) fn eviction(&self, id: AllocationId) -> Option<&Refusal> {
        self.bars.get(&id)?.all.as_ref()
    }

    /// Returns the response to the Deploy of a workload that must not start.
    pub(super) fn bar(&self, id: AllocationId, workload: &Deployment) -> Option<Refusal> {
        let Bars { all, some } = self.bars.get(&id)?;
        // A final refusal would make the workload fail, whereas the end of its contract lets it move.
        let until_the_end = all.clone().map(|refusal| refusal.retry_after(self.config.longest_retry));
        let wanted = fingerprint(workload);
        until_the_end.or_else(|| some.iter().find(|(key, _)| *key == wanted).map(|(_, refusal)| refusal.clone()))
    }
}

fn fingerprint(workload: &Deployment) -> Key {
    // The workers of a job have different names, but its key is in their pod.
    let name = if workload.has_worker() { "" } else { &workload.name };
    Key::derive("fingerprint", &[name.as_bytes(), &codec::encode(workload.original())])
}
