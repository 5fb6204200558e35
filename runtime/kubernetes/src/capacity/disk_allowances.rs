//! The disk space that pods may use beyond what their contracts reserve: outside their volumes, and in the volumes of their images.
//!
//! A pod's limit and a claim's size are fixed in advance, so they must themselves fit the borrower's storage budget.

use std::collections::BTreeMap;

use driver::data::DataOptions;
use driver::pod::PodSpec;
use parking_lot::Mutex;

use crate::cluster::own_pods::Key;

/// The allowance of each pod.
#[derive(Default)]
pub(crate) struct Allowances(Mutex<BTreeMap<Key, Grant>>);

struct Grant {
    budget: Option<kernel::Key>,
    /// For files outside its volumes.
    bytes: u64,
    /// Its reserved storage, and the sizes of its other claims.
    claimed: u64,
}

/// Returns the part of a borrower's storage budget that neither this pod's reservation nor stopped workloads take.
fn spare_budget(spec: &PodSpec, options: &DataOptions) -> u64 {
    let spare = options.budget.map(|budget| budget.limit.saturating_sub(budget.stopped));
    spare.map_or(u64::MAX, |spare| spare.saturating_sub(spec.limits.storage_bytes))
}

impl Allowances {
    /// Decides the allowance of a new pod. It gets at most half of what is left of its budget, since other pods may follow.
    pub(crate) fn grant(&self, key: &Key, spec: &PodSpec, options: &DataOptions) {
        let mut all = self.0.lock();
        let budget = options.budget.map(|budget| budget.id);
        let claimed = all.remove(key).map_or(spec.limits.storage_bytes, |earlier| earlier.claimed);
        let others = all.values().filter(|other| budget.is_some() && other.budget == budget);
        let left = others.map(|other| other.bytes).fold(spare_budget(spec, options), u64::saturating_sub);
        all.insert(key.clone(), Grant { budget, bytes: options.allowance.min(left / 2), claimed });
    }

    /// Plans the claims of a pod that has a grant. `plan` gets the bytes for the volumes of its images, by the same rule, and also
    /// returns the sizes of the claims that the contract doesn't reserve.
    pub(crate) fn plan_claims<T>(
        &self,
        key: &Key,
        spec: &PodSpec,
        options: &DataOptions,
        plan: impl FnOnce(u64) -> (T, u64),
    ) -> T {
        let mut all = self.0.lock();
        let budget = options.budget.map(|budget| budget.id);
        let others = all.iter().filter(|(other, grant)| *other != key && budget.is_some() && grant.budget == budget);
        let left = others.map(|(_, other)| other.claimed).fold(spare_budget(spec, options), u64::saturating_sub);
        let (layout, unreserved) = plan(options.allowance.min(left / 2));
        let claimed = spec.limits.storage_bytes.saturating_add(unreserved);
        all.entry(key.clone()).and_modify(|grant| grant.claimed = claimed);
        layout
    }

    /// Replaces a grant with the allowance of a pod that is already running.
    pub(crate) fn adopt(&self, key: &Key, bytes: u64) {
        self.0.lock().entry(key.clone()).and_modify(|grant| grant.bytes = bytes);
    }

    pub(crate) fn forget(&self, key: &Key) {
        self.0.lock().remove(key);
    }

    pub(crate) fn of(&self, key: &Key) -> u64 {
        self.0.lock().get(key).map_or(0, |grant| grant.bytes)
    }

    pub(crate) fn of_namespace(&self, namespace: &str) -> u64 {
        let all = self.0.lock();
        all.iter().filter(|(key, _)| key.0 == namespace).map(|(_, grant)| grant.bytes).fold(0, u64::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use driver::pod::sample;
    use rear_proto::data::StorageBudget;
    use rear_proto::pod::{Container, Pod};

    use super::*;

    #[test]
    fn volumes_of_images_share_what_the_reservations_leave_of_a_budget() {
        let allowances = Allowances::default();
        let mut options = DataOptions::default();
        (options.allowance, options.budget) = (400, Some(StorageBudget::new(kernel::Key([1; 16]), 700, 100)));
        let sizes = [("a", 200), ("b", 0), ("c", 0), ("c", 0)].map(|(name, reserved)| {
            let key = (name.to_owned(), String::new());
            let mut spec = sample(Pod::single(Container::default()));
            spec.limits.storage_bytes = reserved;
            allowances.grant(&key, &spec, &options);
            allowances.plan_claims(&key, &spec, &options, |size| (size, size))
        });
        assert_eq!(sizes, [200, 100, 50, 50]);
    }
}
