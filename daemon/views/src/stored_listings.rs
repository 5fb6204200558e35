//! Keeps the listings in sled up to date, and reads them there.
//!
//! The agent is only asked for a copy if it has handled an event since the last one. The copy is stored on another thread.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use agent::Managers;
use axum::body::Bytes;
use daemon_host::{clock::Clock, host::AgentHandle};
use ledger::store::{SharedStore, Store, StoreError};
use tokio::sync::Mutex;

use crate::listings::Listing;

/// How far the stored flavours and allocations may lag while nobody reads them, which a user only sees after a crash.
const STORE_INTERVAL: Duration = Duration::from_secs(2);

/// The stored listings of a running node; cheap to clone.
#[derive(Clone)]
pub struct StoredListings {
    agent: AgentHandle,
    store: SharedStore,
    clock: Arc<Clock>,
    /// The agent's change counter when each listing was copied. Locked while listings are read or written.
    copied_at: Arc<Mutex<BTreeMap<Listing, u64>>>,
}

impl StoredListings {
    pub fn new(agent: AgentHandle, store: SharedStore, clock: Arc<Clock>) -> Self {
        Self { agent, store, clock, copied_at: Arc::default() }
    }

    /// Returns a listing as JSON, with all changes whose response was sent before this call. `None` if it can't be stored.
    pub async fn read(&self, listing: Listing) -> Option<Bytes> {
        let mut copied_at = self.copied_at.lock().await;
        self.update(listing, &mut copied_at).await?;
        let now = self.clock.read();
        self.with_store(move |store| listing.read(store, now)).await?
    }

    /// Brings listings up to date on the disk.
    pub async fn save(&self, listings: &[Listing]) {
        let mut copied_at = self.copied_at.lock().await;
        for listing in listings {
            self.update(*listing, &mut copied_at).await;
        }
        self.with_store(Store::flush_lazily).await;
    }

    /// Saves all listings, and then keeps saving those of the node's own capacity. Candidates change whenever another node reports
    /// one, and are soon useless after a crash.
    pub async fn save_regularly(self) {
        let mut listings = &Listing::ALL[..];
        loop {
            let saved_at = self.agent.changes();
            self.save(listings).await;
            listings = &[Listing::Flavours, Listing::Allocations];
            tokio::time::sleep(STORE_INTERVAL).await;
            while self.agent.changes() == saved_at {
                tokio::time::sleep(STORE_INTERVAL).await;
            }
        }
    }

    /// Stores a listing again if the agent may have changed it. Returns `None` if that fails.
    async fn update(&self, listing: Listing, copied_at: &mut BTreeMap<Listing, u64>) -> Option<()> {
        let changes = self.agent.changes();
        if copied_at.get(&listing) == Some(&changes) {
            return Some(());
        }
        let copy = move |managers: &Managers, now| {
            if listing.is_too_long(managers, now) { None } else { Some(listing.gather(managers, now)) }
        };
        let render = self.agent.read(copy).await.ok()?;
        self.with_store(move |store| listing.write(store, render.map(|render| render()))).await?;
        copied_at.insert(listing, changes);
        Some(())
    }

    async fn with_store<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&Store) -> Result<T, StoreError> + Send + 'static,
    ) -> Option<T> {
        let store = self.store.clone();
        tokio::task::spawn_blocking(move || store.with(operation)).await.ok()?
    }
}
