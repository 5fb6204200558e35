//! The borrowers of workloads, and their shares of the stored components and of the compiled code in memory.
//!
//! All replicas of a component use one file and one copy of its code, so each counts once for a borrower.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use driver::spec::{Digest, Spec};
use parking_lot::Mutex;

use crate::mib;

/// Compiled code that a borrower may have beyond the memory of its components: enough for one with a language runtime.
const CODE_ALLOWANCE: u64 = 64 << 20;

/// Tells the driver for which borrower a workload runs.
#[async_trait]
pub trait Borrowers: Send + Sync {
    /// Returns a name that all workloads of the same borrower have; `None` for a workload of the node's owner.
    async fn of(&self, id: &str) -> Option<String>;
}

/// Why a workload exceeds its borrower's share.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum OverShare {
    #[error(
        "your components would take up {} MiB on this provider, over the limit of {} MiB; delete one, or ask the \
         provider to raise `runtime.modules-mib`",
        mib(*total), mib(*limit)
    )]
    Modules { total: u64, limit: u64 },
    #[error(
        "the compiled code of your components would take up {} MiB, over the limit of {} MiB. The limit is the memory \
         that your components request plus {} MiB, so request more memory",
        mib(*total), mib(*limit), mib(CODE_ALLOWANCE)
    )]
    Code { total: u64, limit: u64 },
}

/// The components that the workloads of each borrower use.
pub(crate) struct Shares {
    /// Most bytes of modules that one borrower may keep from eviction.
    module_bytes: u64,
    borrowers: Mutex<BTreeMap<String, Share>>,
}

#[derive(Default)]
struct Share {
    memory: u128,
    components: BTreeMap<Digest, Used>,
}

struct Used {
    workloads: usize,
    module_bytes: u64,
    code_bytes: u64,
}

/// The part of one workload in its borrower's share, until it is dropped.
pub(crate) struct Part {
    shares: Arc<Shares>,
    borrower: String,
    digest: Digest,
    memory: u128,
}

impl Shares {
    pub(crate) fn new(module_bytes: u64) -> Self {
        Self { module_bytes, borrowers: Mutex::default() }
    }

    /// Counts a workload whose module has `module_bytes`.
    pub(crate) fn admit(self: &Arc<Self>, borrower: &str, spec: &Spec, module_bytes: u64) -> Result<Part, OverShare> {
        let digest = spec.component;
        let memory = u128::from(spec.limits.memory_bytes);
        let mut borrowers = self.borrowers.lock();
        let total = borrowers.get(borrower).map_or(0, |share| share.others(digest, |used| used.module_bytes));
        // A module from before the limit was lowered may still run alone.
        if total > 0 && total + module_bytes > self.module_bytes {
            return Err(OverShare::Modules { total: total + module_bytes, limit: self.module_bytes });
        }
        let share = borrowers.entry(borrower.to_owned()).or_default();
        share.memory += memory;
        share.components.entry(digest).or_insert(Used { workloads: 0, module_bytes, code_bytes: 0 }).workloads += 1;
        Ok(Part { shares: Arc::clone(self), borrower: borrower.to_owned(), digest, memory })
    }
}

impl Share {
    fn others(&self, digest: Digest, bytes: fn(&Used) -> u64) -> u64 {
        self.components.iter().filter(|(other, _)| **other != digest).map(|(_, used)| bytes(used)).sum()
    }
}

impl Part {
    /// Counts the workload's compiled code.
    pub(crate) fn admit_code(&self, bytes: u64) -> Result<(), OverShare> {
        let mut borrowers = self.shares.borrowers.lock();
        let Some(share) = borrowers.get_mut(&self.borrower) else { return Ok(()) };
        let total = share.others(self.digest, |used| used.code_bytes).saturating_add(bytes);
        let limit = u64::try_from(share.memory).unwrap_or(u64::MAX).saturating_add(CODE_ALLOWANCE);
        match share.components.get_mut(&self.digest) {
            Some(used) if used.code_bytes < bytes && total > limit => return Err(OverShare::Code { total, limit }),
            Some(used) => used.code_bytes = bytes,
            None => {}
        }
        Ok(())
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        let mut borrowers = self.shares.borrowers.lock();
        let Some(share) = borrowers.get_mut(&self.borrower) else { return };
        share.memory -= self.memory;
        share.components.entry(self.digest).and_modify(|used| used.workloads -= 1);
        share.components.retain(|_, used| used.workloads > 0);
        if share.components.is_empty() {
            borrowers.remove(&self.borrower);
        }
    }
}

#[cfg(test)]
mod tests {
    use driver::spec::{Allow, Limits, Restart};

    use super::*;

    fn spec(module: u8, memory_bytes: u64) -> Spec {
        Spec {
            id: "w".into(),
            component: Digest([module; 32]),
            args: Vec::new(),
            env: BTreeMap::new(),
            ports: Vec::new(),
            limits: Limits { memory_bytes, cpu_millis: 1, storage_bytes: 0, wall: None },
            restart: Restart::Never,
            allow: Allow::default(),
        }
    }

    #[test]
    fn a_borrower_keeps_only_its_share_of_the_stored_modules() {
        let shares = Arc::new(Shares::new(100));
        let replicas = [(); 3].map(|()| shares.admit("ada", &spec(1, 1), 60).unwrap());
        assert_eq!(shares.admit("ada", &spec(2, 1), 60).err(), Some(OverShare::Modules { total: 120, limit: 100 }));
        assert!(shares.admit("ben", &spec(2, 1), 60).is_ok());
        drop(replicas);
        assert!(shares.admit("ada", &spec(2, 1), 60).is_ok());
        assert!(shares.borrowers.lock().is_empty());
    }

    #[test]
    fn compiled_code_of_a_borrower_is_limited_by_its_memory() {
        let shares = Arc::new(Shares::new(100));
        let [first, replica, second] = [1, 1, 2].map(|module| shares.admit("ada", &spec(module, 10), 1).unwrap());
        assert_eq!((first.admit_code(CODE_ALLOWANCE), replica.admit_code(CODE_ALLOWANCE)), (Ok(()), Ok(())));
        let total = CODE_ALLOWANCE + 31;
        let limit = CODE_ALLOWANCE + 30;
        assert_eq!(second.admit_code(31), Err(OverShare::Code { total, limit }));
        assert_eq!(second.admit_code(30), Ok(()));
    }
}
