//! Records for which storage budgets each image was fetched. An image counts for them as long as it is in the engine.

use std::collections::BTreeMap;

use kernel::Key;

use super::{Images, listed_name};

impl Images {
    /// Returns those of these ids and sizes that this node has fetched. The machine's own images cost a customer nothing.
    pub(crate) async fn fetched(&self, images: Vec<(String, u64)>) -> BTreeMap<String, u64> {
        let pulled = self.pulled.lock().await;
        images.into_iter().filter(|(id, _)| pulled.values().any(|known| known.ids.contains(id))).collect()
    }

    pub(crate) async fn charge(&self, budget: Key, images: &BTreeMap<String, u64>) {
        let mut pulled = self.pulled.lock().await;
        let mut has_changed = false;
        for known in pulled.values_mut() {
            for (id, bytes) in images.iter().filter(|(id, _)| known.ids.contains(*id)) {
                let charged = known.charges.entry((budget, id.clone())).or_default();
                has_changed |= *charged < *bytes;
                *charged = (*charged).max(*bytes);
            }
        }
        if has_changed {
            self.save(&pulled);
        }
    }

    /// Removes an image that a budget's pods don't use, or leaves it to the pods that do. The engine keeps the image of a stopped
    /// container, which therefore still counts.
    pub(crate) async fn uncharge(&self, budget: Key, id: String) {
        let charge = (budget, id);
        let mut unused = Vec::new();
        let mut pulled = self.pulled.lock().await;
        let mut has_changed = false;
        for (name, known) in pulled.iter_mut() {
            if known.users > 0 {
                has_changed |= known.charges.remove(&charge).is_some();
            } else if known.charges.contains_key(&charge) {
                unused.push(name.clone());
            }
        }
        if has_changed {
            self.save(&pulled);
        }
        drop(pulled);
        for name in unused {
            self.remove(&name).await;
        }
    }

    /// Removes a fetched image now, unless a workload uses it.
    pub(crate) async fn discard(&self, reference: &str) {
        self.remove(&listed_name(reference)).await;
    }
}
