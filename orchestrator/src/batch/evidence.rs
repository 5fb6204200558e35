//! What the ends of tasks reveal about their providers.
//!
//! A provider is *proven* once a task has succeeded there, and *suspect* if it has failed several tasks and is not
//! proven. Suspect providers count as *faulty* once another provider has shown that the job's tasks can succeed.

use std::collections::{BTreeMap, BTreeSet};

use kernel::NodeId;
use rear_proto::tasks::TaskEnd;

/// The number of failed tasks that makes a provider suspect. One or two failures are often caused by the values that
/// these particular tasks were given.
pub(super) const SUSPICIOUS: usize = 3;

/// The number of searches in a row that may find only faulty providers, before the job uses these providers again. The
/// pauses between that many searches add up to several minutes.
const MAX_REJECTIONS: u32 = 16;

/// The experience of a job with its providers.
#[derive(Debug, Default)]
pub(crate) struct Providers {
    /// The providers at which a task has succeeded.
    pub(super) proven: BTreeSet<NodeId>,
    /// The tasks that have failed at each of the other providers, each with the number of its failures that have not
    /// been forgiven yet.
    pub(super) failures: BTreeMap<NodeId, BTreeMap<u32, u32>>,
    /// Whether the job has a slot at a provider that is not suspect.
    pub(super) has_alternative: bool,
    /// The number of new slots at faulty providers that the job has given up since it last had such an alternative.
    pub(super) rejections: u32,
}

impl Providers {
    pub(crate) fn note(&mut self, node: NodeId, end: &TaskEnd) {
        if end.failure.is_none() {
            self.proven.insert(node);
            self.failures.remove(&node);
        } else if self.proven.contains(&node) {
            // A task that also fails at a proven provider is no evidence against the other providers.
            for tasks in self.failures.values_mut() {
                tasks.remove(&end.attempt.task);
            }
        } else {
            *self.failures.entry(node).or_default().entry(end.attempt.task).or_default() += 1;
        }
    }

    pub(super) fn has_only_failed(&self, node: NodeId) -> bool {
        self.failures.contains_key(&node)
    }

    pub(super) fn is_suspect(&self, node: NodeId) -> bool {
        self.failures.get(&node).is_some_and(|tasks| tasks.len() >= SUSPICIOUS)
    }

    /// Returns whether suspect providers count as faulty.
    pub(super) fn blames_suspects(&self) -> bool {
        !self.proven.is_empty() && self.rejections < MAX_REJECTIONS
    }

    /// Returns whether another provider has yet to show if the failures so far are the fault of the job.
    pub(super) fn is_undecided(&self) -> bool {
        self.proven.is_empty() && self.has_alternative && self.failures.keys().any(|node| self.is_suspect(*node))
    }
}
