//! Records for which storage budgets each image was fetched. An image counts for them as long as it is in the engine.

use std::collections::BTreeMap;

use bollard::errors::Error;
use bollard::query_parameters::ListImagesOptionsBuilder;
use kernel::Key;

use super::{Image, Images, listed_name};

impl Images {
    /// Returns whether this node has pulled or loaded the image with this id. Any other one is the machine's own.
    pub(crate) async fn is_fetched(&self, id: &str) -> bool {
        self.pulled.lock().await.values().any(|known| known.ids.contains(id))
    }

    /// Returns the bytes that an image takes on this machine.
    pub(crate) async fn disk_use(&self, image: &Image) -> Result<u64, Error> {
        let in_engine = if self.disk.facts().uses_containerd { self.listed_size(image).await? } else { image.bytes };
        Ok(in_engine.saturating_add(image.library_bytes))
    }

    /// Containerd's store holds each layer both compressed and unpacked, and only the list of all images counts both. That list is slow,
    /// so the result is remembered.
    async fn listed_size(&self, image: &Image) -> Result<u64, Error> {
        if let Some(bytes) = self.sizes.lock().get(&image.id) {
            return Ok(*bytes);
        }
        let all = self.docker.list_images(Some(ListImagesOptionsBuilder::default().all(true).build())).await?;
        let Some(found) = all.iter().find(|listed| listed.id == image.id) else { return Ok(image.bytes) };
        let bytes = u64::try_from(found.size).unwrap_or_default().max(image.bytes);
        let mut sizes = self.sizes.lock();
        sizes.retain(|id, _| all.iter().any(|listed| listed.id == *id));
        sizes.insert(image.id.clone(), bytes);
        Ok(bytes)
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
