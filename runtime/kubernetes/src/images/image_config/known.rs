//! The configurations that this node has downloaded. Docker Hub counts each download of a manifest as a pull.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::body::Bytes;
use parking_lot::Mutex;

/// When there are this many, all are forgotten.
const MAX_KNOWN: usize = 256;
/// Usual configurations have a few kilobytes.
const MAX_BYTES: usize = 256 << 10;

/// A configuration, once it is known. It is locked during its download, so that the pods of a job share one.
type Entry = Arc<tokio::sync::Mutex<Option<Bytes>>>;

static KNOWN: Mutex<BTreeMap<String, Entry>> = Mutex::new(BTreeMap::new());

/// Returns the configuration with a key, which must contain its digest. Only downloads it if it is unknown.
pub(super) async fn get_or<E>(key: String, download: impl Future<Output = Result<Bytes, E>>) -> Result<Bytes, E> {
    let entry = entry(key);
    let mut known = entry.lock().await;
    if let Some(config) = &*known {
        return Ok(config.clone());
    }
    let config = download.await?;
    if config.len() <= MAX_BYTES {
        *known = Some(config.clone());
    }
    Ok(config)
}

fn entry(key: String) -> Entry {
    let mut known = KNOWN.lock();
    if known.len() >= MAX_KNOWN && !known.contains_key(&key) {
        known.clear();
    }
    Arc::clone(known.entry(key).or_default())
}
