//! Limits the connections of a contract that this node is still opening; further ones wait for their turn.
//!
//! The remote end counts each as [`INBOUND`] until it has accepted it. So more would be refused, and leave no room for requests.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

use super::limits::INBOUND;

const OF_CONTRACT: usize = INBOUND - 8;
/// A workload that accepts nothing leaves the rest to the others.
const OF_WORKLOAD: usize = OF_CONTRACT - 8;

/// The turns of one contract.
pub(super) struct Openings {
    all: Semaphore,
    workloads: Mutex<BTreeMap<String, Weak<Semaphore>>>,
}

impl Openings {
    pub(super) const fn new() -> Self {
        Self { all: Semaphore::const_new(OF_CONTRACT), workloads: Mutex::new(BTreeMap::new()) }
    }

    /// Waits for a turn, which lasts until the result is dropped.
    pub(super) async fn turn(&self, workload: &str) -> Option<(OwnedSemaphorePermit, SemaphorePermit<'_>)> {
        Some((self.of(workload).acquire_owned().await.ok()?, self.all.acquire().await.ok()?))
    }

    fn of(&self, workload: &str) -> Arc<Semaphore> {
        let mut workloads = self.workloads.lock();
        workloads.get(workload).and_then(Weak::upgrade).unwrap_or_else(|| {
            let turns = Arc::new(Semaphore::new(OF_WORKLOAD));
            workloads.retain(|_, turns| turns.strong_count() > 0);
            workloads.insert(workload.to_owned(), Arc::downgrade(&turns));
            turns
        })
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_workload_that_accepts_nothing_leaves_turns_to_others() {
        let openings = Openings::new();
        let take_all = |workload| std::iter::from_fn(|| openings.turn(workload).now_or_never()).collect::<Vec<_>>();
        let hung = take_all("hung");
        let other = take_all("other");
        assert_eq!((hung.len(), other.len()), (48, 8));
        drop(hung);
        assert_eq!(take_all("third").len(), 48);
    }
}
