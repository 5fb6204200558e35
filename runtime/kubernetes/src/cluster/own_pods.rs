//! This node's pods in the cluster, as the API server reports them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use futures::TryStreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt as _};
use parking_lot::Mutex;
use tokio::sync::watch;

/// Namespace and name of a pod.
pub(crate) type Key = (String, String);
type Seen = watch::Sender<Option<Arc<Pod>>>;

/// Returns the disk space that a pod has reserved, and its allowance on top of that. Its first container has both.
pub(crate) fn disk_of(pod: &Pod) -> Option<(u64, u64)> {
    let amounts = pod.spec.as_ref()?.containers.first()?.resources.as_ref()?;
    let bytes = |amounts| crate::capacity::machine::resources(amounts).storage.to_units();
    let limit = bytes(amounts.limits.as_ref()?);
    let reserved = amounts.requests.as_ref().map(bytes).filter(|bytes| *bytes > 0).unwrap_or(limit);
    Some((reserved, limit.saturating_sub(reserved)))
}

/// The latest known state of each pod.
#[derive(Default)]
pub(crate) struct Pods(Mutex<BTreeMap<Key, Seen>>);

impl Pods {
    /// Returns the states of a pod, from now on; `None` while it doesn't exist, or isn't known yet.
    pub(crate) fn follow(&self, key: &Key) -> watch::Receiver<Option<Arc<Pod>>> {
        self.0.lock().entry(key.clone()).or_default().subscribe()
    }

    /// Returns the address of a pod. Another pod may already have the address of one that has ended.
    pub(crate) fn address(&self, key: &Key) -> Option<IpAddr> {
        let status = self.find(key)?.status.clone()?;
        status.pod_ip.filter(|_| !matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")))?.parse().ok()
    }

    /// Returns the latest state of a pod that exists.
    pub(crate) fn find(&self, key: &Key) -> Option<Arc<Pod>> {
        self.0.lock().get(key)?.borrow().clone()
    }

    /// Notes a pod that is about to be created.
    pub(crate) fn expect(&self, key: &Key) {
        self.0.lock().entry(key.clone()).or_default();
    }

    /// Returns the number of pods that a namespace has or expects.
    pub(crate) fn count(&self, namespace: &str) -> u64 {
        self.0.lock().keys().filter(|key| key.0 == namespace).count() as u64
    }

    /// Returns the disk space that each pod of a namespace has reserved.
    pub(crate) fn reserved_disk(&self, namespace: &str) -> Vec<u64> {
        let of = |(_, seen): (&Key, &Seen)| seen.borrow().as_deref().and_then(disk_of).map(|(reserved, _)| reserved);
        self.0.lock().iter().filter(|(key, _)| key.0 == namespace).filter_map(of).collect()
    }

    /// Forgets a pod that nobody follows any more.
    pub(crate) fn forget(&self, key: &Key) {
        self.0.lock().remove(key);
    }

    pub(crate) fn set(&self, key: &Key, pod: Option<Pod>) {
        let mut seen = self.0.lock();
        match pod {
            Some(pod) => drop(seen.entry(key.clone()).or_default().send_replace(Some(Arc::new(pod)))),
            None => {
                if let Some(known) = seen.get(key) {
                    known.send_replace(None);
                }
            }
        }
    }

    /// Records a pod that this node has just created, unless the watch was faster: its state may be a later one.
    pub(crate) fn add(&self, key: &Key, pod: Pod) {
        self.0.lock().entry(key.clone()).or_default().send_if_modified(|known| {
            let is_new = known.as_ref().is_none_or(|known| known.uid() != pod.uid());
            if is_new {
                *known = Some(Arc::new(pod));
            }
            is_new
        });
    }

    /// Keeps the states up to date, for ever.
    pub(crate) async fn run(&self, client: Client, selector: String) {
        let config = watcher::Config::default().labels(&selector);
        let mut events = std::pin::pin!(watcher::watcher(Api::<Pod>::all(client), config).default_backoff());
        let mut listed = Vec::new();
        loop {
            match events.try_next().await {
                Ok(Some(Event::Init)) => listed.clear(),
                Ok(Some(Event::InitApply(pod))) => {
                    let key = key_of(&pod);
                    self.set(&key, Some(pod));
                    listed.push(key);
                }
                Ok(Some(Event::InitDone)) => {
                    let missing: Vec<_> = self.0.lock().keys().filter(|key| !listed.contains(key)).cloned().collect();
                    missing.iter().for_each(|key| self.set(key, None));
                }
                Ok(Some(Event::Apply(pod))) => self.set(&key_of(&pod), Some(pod)),
                Ok(Some(Event::Delete(pod))) => self.set(&key_of(&pod), None),
                Ok(None) => return,
                // The stream goes on after a pause.
                Err(error) => tracing::debug!(%error, "the cluster's updates about pods were interrupted"),
            }
        }
    }
}

fn key_of(pod: &Pod) -> Key {
    (pod.namespace().unwrap_or_default(), pod.name_any())
}
