//! The disk space that pods may use outside their volumes, beyond what their contracts reserve.
//!
//! This node can't measure that use, and a pod's limit is fixed. So the limits themselves must fit the customer's storage budget.

use std::collections::BTreeMap;

use driver::data::DataOptions;
use driver::pod::PodSpec;
use parking_lot::Mutex;

use super::watching::Key;

/// The allowance of each pod.
#[derive(Default)]
pub(super) struct Allowances(Mutex<BTreeMap<Key, Grant>>);

struct Grant {
    budget: Option<kernel::Key>,
    bytes: u64,
}

/// Returns the part of a customer's storage budget that neither this pod's reservation nor stopped workloads take.
pub(super) fn spare_budget(spec: &PodSpec, options: &DataOptions) -> u64 {
    let spare = options.budget.map(|budget| budget.limit.saturating_sub(budget.stopped));
    spare.map_or(u64::MAX, |spare| spare.saturating_sub(spec.limits.storage_bytes))
}

impl Allowances {
    /// Decides the allowance of a new pod. It gets at most half of what is left of its budget, since other pods may follow.
    pub(super) fn grant(&self, key: &Key, spec: &PodSpec, options: &DataOptions) {
        let (mut all, budget) = (self.0.lock(), options.budget.map(|budget| budget.id));
        all.remove(key);
        let others = all.values().filter(|other| budget.is_some() && other.budget == budget);
        let left = others.map(|other| other.bytes).fold(spare_budget(spec, options), u64::saturating_sub);
        all.insert(key.clone(), Grant { budget, bytes: options.allowance.min(left / 2) });
    }

    /// Replaces a grant with the allowance of a pod that is already running.
    pub(super) fn adopt(&self, key: &Key, bytes: u64) {
        self.0.lock().entry(key.clone()).and_modify(|grant| grant.bytes = bytes);
    }

    pub(super) fn forget(&self, key: &Key) {
        self.0.lock().remove(key);
    }

    pub(super) fn of(&self, key: &Key) -> u64 {
        self.0.lock().get(key).map_or(0, |grant| grant.bytes)
    }

    pub(super) fn of_namespace(&self, namespace: &str) -> u64 {
        let all = self.0.lock();
        all.iter().filter(|(key, _)| key.0 == namespace).map(|(_, grant)| grant.bytes).fold(0, u64::saturating_add)
    }
}
