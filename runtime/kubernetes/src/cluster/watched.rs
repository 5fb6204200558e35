//! Follows objects of the cluster.

use std::{fmt::Debug, hash::Hash, sync::Arc};

use futures::StreamExt as _;
use kube::{
    Api, Resource,
    runtime::{
        WatchStreamExt as _,
        reflector::{self, Store},
        watcher,
    },
};
use serde::de::DeserializeOwned;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;

/// Objects of one kind, with all later changes.
pub struct Watched<K>
where
    K: Resource + Clone + 'static,
    K::DynamicType: Eq + Hash + Clone,
{
    store: Store<K>,
    _watching: AbortOnDropHandle<()>,
}

impl<K> Watched<K>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
    K::DynamicType: Eq + Hash + Clone + Unpin + Debug + Send + Sync,
{
    /// Follows objects for as long as the result lives; notifies `changed` of each change.
    pub fn new(api: Api<K>, config: watcher::Config, changed: Arc<Notify>) -> Self
    where
        K::DynamicType: Default,
    {
        Self::of(api, config, changed, K::DynamicType::default())
    }

    /// The same for a kind that only the cluster defines.
    pub fn of(api: Api<K>, config: watcher::Config, changed: Arc<Notify>, kind: K::DynamicType) -> Self {
        let writer = reflector::store::Writer::new(kind);
        let store = writer.as_reader();
        let events = reflector::reflector(writer, watcher::watcher(api, config)).default_backoff();
        let watching = async move {
            let mut events = std::pin::pin!(events);
            while let Some(event) = events.next().await {
                match event {
                    Ok(_) => changed.notify_one(),
                    // The stream goes on after a pause.
                    Err(error) => tracing::debug!(%error, "a watch was interrupted"),
                }
            }
        };
        Self { store, _watching: AbortOnDropHandle::new(driver::tasks::spawn(watching)) }
    }

    /// Waits until the first list is complete.
    pub async fn ready(&self) {
        // Fails only when the watch has ended, and then nothing ever becomes ready.
        if self.store.wait_until_ready().await.is_err() {
            std::future::pending().await
        }
    }

    /// Returns the latest objects.
    pub fn all(&self) -> Vec<Arc<K>> {
        self.store.state()
    }
}
