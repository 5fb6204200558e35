//! Storage for the Wasm components of workloads, by digest. The tunnel sends components from here and stores received
//! ones here.

use kernel::Digest;
use rear_proto::{Code, Refusal};
use wasm_driver::{Cache, CacheError};

/// Stores components.
#[async_trait::async_trait]
pub trait Modules: Send + Sync + 'static {
    /// Returns whether a component is stored.
    fn has(&self, digest: &Digest) -> bool;

    /// Returns a component's bytes.
    ///
    /// # Errors
    /// `NotFound`, or the reason why it can't be read.
    async fn load(&self, digest: Digest) -> Result<Vec<u8>, Refusal>;

    /// Stores a component if its content matches the digest.
    ///
    /// # Errors
    /// `Malformed` if it doesn't match, or the reason why it can't be stored.
    async fn keep(&self, digest: Digest, bytes: Vec<u8>) -> Result<(), Refusal>;
}

#[async_trait::async_trait]
impl Modules for std::sync::Arc<Cache> {
    fn has(&self, digest: &Digest) -> bool {
        self.contains(*digest)
    }

    async fn load(&self, digest: Digest) -> Result<Vec<u8>, Refusal> {
        let cache = Self::clone(self);
        on_disk(move || cache.get(digest)).await
    }

    async fn keep(&self, digest: Digest, bytes: Vec<u8>) -> Result<(), Refusal> {
        let cache = Self::clone(self);
        on_disk(move || cache.put_expecting(digest, &bytes)).await
    }
}

/// Runs file operations on a thread that may block.
async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, CacheError> + Send + 'static,
) -> Result<T, Refusal> {
    let done = tokio::task::spawn_blocking(work).await.map_err(|error| {
        tracing::error!(%error, "cannot access the module cache");
        Refusal::new(Code::Unavailable, "this node cannot access its module cache")
    })?;
    done.map_err(|error| {
        let refusal = Refusal::new(code_of(&error), error.public_reason());
        if let CacheError::Disk { .. } = error {
            // The operator needs the path, which the refusal leaves out.
            tracing::warn!(error = format!("{:#}", anyhow::Error::from(error)), "cannot load or store a component");
        }
        refusal
    })
}

/// Returns the code with which to refuse a request that fails with this error.
pub const fn code_of(error: &CacheError) -> Code {
    match error {
        CacheError::OtherContent { .. } => Code::Malformed,
        CacheError::TooLarge { .. } => Code::TooLarge,
        CacheError::Unknown(_) | CacheError::Damaged(_) => Code::NotFound,
        CacheError::Full { .. } | CacheError::Disk { .. } => Code::Storage,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::sync::Arc;

    use wasm_driver::CacheLimits;

    use super::*;

    #[tokio::test]
    async fn refusals_for_other_nodes_name_no_local_path() {
        let directory = tempfile::tempdir().unwrap();
        let cache = Arc::new(Cache::open(directory.path().join("modules"), CacheLimits::default()).unwrap());
        std::fs::remove_dir(directory.path().join("modules")).unwrap();
        let digest = Digest::of(b"component");
        let refusal = cache.keep(digest, b"component".to_vec()).await.unwrap_err();
        assert_eq!(refusal.code(), Code::Storage);
        assert!(!refusal.text().contains(&directory.path().display().to_string()), "{refusal}");
    }
}
