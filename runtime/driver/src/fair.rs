//! Shares a few slots for costly work among its owners, such as borrowers or workloads.
//!
//! Only the first requests of each owner wait for a slot, so owners alternate, however many requests each has. Callers limit the
//! number of requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

/// Slots of which each owner gets only a few at a time.
pub struct FairSemaphore {
    slots: Arc<Semaphore>,
    each: usize,
    owners: Mutex<BTreeMap<String, Arc<Semaphore>>>,
}

/// Occupies a slot until it is dropped.
pub struct FairPermit {
    _slot: OwnedSemaphorePermit,
    _owner: OwnedSemaphorePermit,
}

impl FairSemaphore {
    /// Creates `slots` slots, of which one owner may have `each`.
    pub fn new(slots: usize, each: usize) -> Self {
        Self { slots: Arc::new(Semaphore::new(slots)), each, owners: Mutex::default() }
    }

    /// Waits for the owner's earlier requests, and then for a slot.
    ///
    /// # Errors
    /// None in practice: nothing closes the slots.
    pub async fn take(&self, owner: &str) -> Result<FairPermit, AcquireError> {
        let queue = {
            let mut owners = self.owners.lock();
            owners.retain(|_, queue| Arc::strong_count(queue) > 1);
            Arc::clone(owners.entry(owner.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(self.each))))
        };
        let _owner = queue.acquire_owned().await?;
        Ok(FairPermit { _slot: Arc::clone(&self.slots).acquire_owned().await?, _owner })
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn a_borrower_has_one_slot_at_a_time() {
        let turns = FairSemaphore::new(2, 1);
        let first = turns.take("ada").await;
        let mut second = pin!(turns.take("ada"));
        assert!(poll!(&mut second).is_pending());
        assert!(poll!(pin!(turns.take("ben"))).is_ready());
        drop(first);
        assert!(poll!(&mut second).is_ready());
    }

    #[tokio::test]
    async fn another_borrower_overtakes_a_long_queue() {
        let turns = FairSemaphore::new(1, 1);
        let first = turns.take("ada").await;
        let mut second = pin!(turns.take("ada"));
        let mut other = pin!(turns.take("ben"));
        assert!(poll!(&mut second).is_pending());
        assert!(poll!(&mut other).is_pending());
        drop(first);
        assert!(poll!(&mut second).is_pending());
        assert!(poll!(&mut other).is_ready());
        assert!(poll!(&mut second).is_ready());
    }

    #[tokio::test]
    async fn idle_borrowers_are_forgotten() {
        let turns = FairSemaphore::new(1, 1);
        for borrower in ["ada", "ben", "cy"] {
            drop(turns.take(borrower).await);
        }
        assert_eq!(turns.owners.lock().len(), 1);
    }
}
