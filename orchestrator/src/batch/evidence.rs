//! What the ends of tasks reveal about their providers.

use std::collections::{BTreeMap, BTreeSet};

use kernel::NodeId;
use rear_proto::tasks::TaskEnd;

/// The failed tasks that make a provider suspect. One or two are often the fault of their values.
pub(super) const SUSPICIOUS: usize = 3;

/// The searches in a row that may find only faulty providers before the job uses them again. Their pauses take several minutes.
const MAX_REJECTIONS: u32 = 16;

/// The experience of a job with its providers.
#[derive(Debug, Default)]
pub(crate) struct Providers {
    /// Those at which a task has succeeded.
    pub(super) proven: BTreeSet<NodeId>,
    /// The tasks that each of the others has failed, with the number of failures that still count.
    pub(super) failures: BTreeMap<NodeId, BTreeMap<u32, u32>>,
    /// Whether the job has a slot at a provider that is not suspect.
    pub(super) has_alternative: bool,
    /// The slots that it has given up since it last had one.
    pub(super) rejections: u32,
}

impl Providers {
    pub(crate) fn note(&mut self, node: NodeId, end: &TaskEnd) {
        if end.failure.is_none() {
            self.proven.insert(node);
            self.failures.remove(&node);
        } else if self.proven.contains(&node) {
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
