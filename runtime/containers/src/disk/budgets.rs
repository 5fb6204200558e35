//! Adds up what each partner with a storage limit has on the disk, and decides which of its pods may start and write.
//!
//! This works like a disk quota: while the sum is over the limit, new pods are refused, and a pod that grows is stopped.

use std::collections::BTreeMap;
use std::path::PathBuf;

use kernel::Key;
use rear_proto::data::StorageBudget;

/// The growth that doesn't stop a pod, so that servers with a few lines of logs survive the excess of another pod.
const SLACK: u64 = 1 << 20;
/// The same for a pod that may be a database: one segment of PostgreSQL's write-ahead log.
const WIDE_SLACK: u64 = 16 << 20;

/// The sizes of the images in the engine, by the budget for which each was fetched and by its id.
pub(crate) type Charges = BTreeMap<(Key, String), u64>;

/// The sizes of what a pod only reads. Each item counts once for a budget, however many pods use it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Inputs {
    /// The images that this node has fetched, by their ids.
    pub(crate) images: BTreeMap<String, u64>,
    /// The folders from the borrower's library.
    pub(crate) folders: BTreeMap<PathBuf, u64>,
}

/// A use beyond a budget's limit, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Overuse {
    pub(crate) used: u64,
    pub(crate) limit: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Budgets {
    /// Also those without a budget, since they may get one at any time.
    pods: BTreeMap<String, Pod>,
    pub(crate) charges: Charges,
}

#[derive(Debug, Default)]
struct Pod {
    budget: Option<StorageBudget>,
    /// The storage that it has reserved.
    request: u64,
    inputs: Inputs,
    bytes: u64,
    /// The most bytes that it may have while the budget is exceeded; `None` before its first measurement.
    ceiling: Option<u64>,
    /// Whether the limit has stopped it or refused its inputs.
    is_blocked: bool,
}

impl Budgets {
    pub(crate) fn enter(&mut self, id: &str, request: u64, budget: Option<StorageBudget>) {
        self.pods.insert(id.to_owned(), Pod { budget, request, ..Pod::default() });
    }

    pub(crate) fn adjust(&mut self, id: &str, budget: Option<StorageBudget>) {
        self.change(id, |pod| pod.budget = budget);
    }

    pub(crate) fn remove(&mut self, id: &str) {
        self.pods.remove(id);
    }

    /// Replaces what a pod reads.
    pub(super) fn reads(&mut self, id: &str, inputs: Inputs) {
        self.change(id, |pod| pod.inputs = inputs);
    }

    /// Notes the bytes of a pod.
    pub(super) fn holds(&mut self, id: &str, bytes: u64) {
        self.change(id, |pod| pod.bytes = bytes);
    }

    pub(crate) fn block(&mut self, id: &str) {
        self.change(id, |pod| pod.is_blocked = true);
    }

    pub(crate) fn is_blocked(&self, id: &str) -> bool {
        self.pods.get(id).is_some_and(|pod| pod.is_blocked)
    }

    /// Returns the use of a pod's budget with `more` inputs, if that is beyond the limit.
    pub(super) fn overuse(&self, id: &str, more: &Inputs) -> Option<Overuse> {
        let budget = self.pods.get(id)?.budget?;
        Overuse::of(self.used(budget, more), budget)
    }

    /// Lets a pod use its inputs. For one that `returns` to its data, no data counts: its owner must be able to delete files.
    pub(super) fn admit(&mut self, id: &str, inputs: Inputs, returns: bool) -> Result<(), Overuse> {
        let of_inputs = |budget: StorageBudget| Overuse::of(self.inputs(budget.id, &inputs).bytes(), budget);
        let overuse =
            if returns { self.pods.get(id).and_then(|pod| of_inputs(pod.budget?)) } else { self.overuse(id, &inputs) };
        if let Some(overuse) = overuse {
            self.block(id);
            return Err(overuse);
        }
        self.reads(id, inputs);
        Ok(())
    }

    /// Lets the containers of a pod run, unless the limit has stopped them and is still exceeded.
    pub(super) fn start(&mut self, id: &str) -> Result<(), Overuse> {
        let overuse = self.overuse(id, &Inputs::default());
        let Some(pod) = self.pods.get_mut(id) else { return Ok(()) };
        match overuse {
            Some(overuse) if pod.is_blocked => return Err(overuse),
            // A database writes before its owner can delete anything.
            Some(_) => pod.ceiling = pod.ceiling.or(Some(pod.bytes.saturating_add(WIDE_SLACK))),
            None => pod.raise_ceiling(),
        }
        pod.is_blocked = false;
        Ok(())
    }

    /// Returns the overuse for which a pod must stop after its latest measurement.
    pub(super) fn judge(&mut self, id: &str) -> Option<Overuse> {
        let overuse = self.overuse(id, &Inputs::default());
        let pod = self.pods.get_mut(id)?;
        if overuse.is_none() || pod.ceiling.is_none() {
            pod.raise_ceiling();
        }
        overuse.filter(|_| Some(pod.bytes) > pod.ceiling)
    }

    /// Returns the bytes that a pod may still write; `None` if it has no budget.
    pub(super) fn headroom(&self, id: &str) -> Option<u64> {
        let pod = self.pods.get(id)?;
        let budget = pod.budget?;
        let left = budget.limit.saturating_sub(self.used(budget, &Inputs::default()));
        Some(left.max(pod.ceiling.unwrap_or_default().saturating_sub(pod.bytes)))
    }

    /// Returns the inputs of a budget's pods, together with `more`.
    pub(super) fn inputs(&self, budget: Key, more: &Inputs) -> Inputs {
        let mut all = more.clone();
        for pod in self.pods_of(budget) {
            all.images.extend(pod.inputs.images.clone());
            all.folders.extend(pod.inputs.folders.clone());
        }
        all
    }

    /// Returns the ids of the images that count for a budget, although neither its pods nor `more` need them.
    pub(super) fn idle_images(&self, budget: Key, more: &Inputs) -> Vec<String> {
        let needed = self.inputs(budget, more).images;
        self.charged(budget).map(|(image, _)| image).filter(|image| !needed.contains_key(image)).collect()
    }

    fn used(&self, budget: StorageBudget, more: &Inputs) -> u64 {
        let mut inputs = self.inputs(budget.id, more);
        inputs.images.extend(self.charged(budget.id));
        self.pods_of(budget.id).map(|pod| pod.bytes).chain([inputs.bytes()]).fold(budget.stopped, u64::saturating_add)
    }

    fn charged(&self, budget: Key) -> impl Iterator<Item = (String, u64)> {
        self.charges.iter().filter(move |((of, _), _)| *of == budget).map(|((_, image), bytes)| (image.clone(), *bytes))
    }

    fn pods_of(&self, budget: Key) -> impl Iterator<Item = &Pod> {
        self.pods.values().filter(move |pod| pod.budget.is_some_and(|own| own.id == budget))
    }

    fn change(&mut self, id: &str, change: impl FnOnce(&mut Pod)) {
        if let Some(pod) = self.pods.get_mut(id) {
            change(pod);
        }
    }
}

impl Pod {
    /// A pod within its reservation gets more slack, since it is hardly the cause of an excess.
    fn raise_ceiling(&mut self) {
        self.ceiling =
            Some(self.bytes.saturating_add(self.request.saturating_sub(self.bytes).clamp(SLACK, WIDE_SLACK)));
    }
}

impl Inputs {
    pub(super) fn bytes(&self) -> u64 {
        self.images.values().chain(self.folders.values()).copied().fold(0, u64::saturating_add)
    }
}

impl Overuse {
    fn of(used: u64, budget: StorageBudget) -> Option<Self> {
        (used > budget.limit).then_some(Self { used, limit: budget.limit })
    }
}

#[cfg(test)]
mod tests;
