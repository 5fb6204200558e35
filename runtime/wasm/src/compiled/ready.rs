//! Keeps compiled modules in memory, so that a second start takes milliseconds.
//!
//! Compiled code is two to four times as large as its module, so the limit is in bytes. Code that a workload uses is in
//! memory anyway and counts too; unused code is dropped first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use driver::spec::Digest;
use tokio::sync::{SetOnce, watch};

use super::Program;

/// Limits for compiled code in memory.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) programs: usize,
    pub(crate) bytes: u64,
}

/// The modules that are compiled, or for which workloads wait.
#[derive(Default)]
pub(super) struct Ready {
    /// Each with its last use.
    slots: BTreeMap<Digest, (u64, Arc<Compilation>)>,
    uses: u64,
}

/// The place for the program of one module.
#[derive(Default)]
pub(super) struct Compilation {
    pub(super) compiled: SetOnce<Compiled>,
    /// Whether the budget of a small module has been too low.
    pub(super) is_hard: AtomicBool,
    is_claimed: watch::Sender<bool>,
}

pub(super) struct Compiled {
    pub(super) program: Program,
    /// Size of machine code and data, in bytes.
    pub(super) bytes: u64,
}

/// The sole right to compile or load a module, until it is dropped.
pub(super) struct Claim(pub(super) Arc<Compilation>);

impl Ready {
    pub(super) fn slot(&mut self, digest: Digest) -> Arc<Compilation> {
        self.uses += 1;
        let (last_use, slot) = self.slots.entry(digest).or_default();
        *last_use = self.uses;
        Arc::clone(slot)
    }

    /// Drops code that no workload uses, least recently used first, until the rest is within the limits.
    pub(super) fn trim(&mut self, limits: Limits, is_used: impl Fn(Digest) -> bool) {
        self.slots.retain(|_, (_, slot)| slot.compiled.initialized() || Arc::strong_count(slot) > 1);
        while self.slots.len() > limits.programs || self.bytes() > limits.bytes {
            let unused =
                self.slots.iter().filter(|(digest, (_, slot))| slot.compiled.initialized() && !is_used(**digest));
            let Some((&oldest, _)) = unused.min_by_key(|(_, (last_use, _))| *last_use) else { break };
            self.slots.remove(&oldest);
            tracing::debug!(digest = %oldest, "dropped compiled code");
        }
    }

    /// Returns the modules for which workloads wait.
    pub(super) fn awaited(&self) -> BTreeSet<Digest> {
        self.slots.iter().filter(|(_, (_, slot))| !slot.compiled.initialized()).map(|(digest, _)| *digest).collect()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.slots.values().filter_map(|(_, slot)| slot.compiled.get()).map(|compiled| compiled.bytes).sum()
    }

    #[cfg(test)]
    pub(super) fn has(&self, digest: Digest) -> bool {
        self.slots.contains_key(&digest)
    }
}

impl Compilation {
    /// Returns the claim, unless another workload has it.
    pub(super) fn claim(self: &Arc<Self>) -> Option<Claim> {
        self.is_claimed.send_if_modified(|is| !std::mem::replace(is, true)).then(|| Claim(Arc::clone(self)))
    }

    pub(super) async fn until_unclaimed(&self) {
        let _ = self.is_claimed.subscribe().wait_for(|is| !is).await;
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.0.is_claimed.send_replace(false);
    }
}
