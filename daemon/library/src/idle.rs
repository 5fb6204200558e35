//! Chooses the folders that a cleaning removes.

use std::collections::BTreeSet;

use blob_store::Store;
use kernel::Digest;

/// What happens to the folders that nothing mounts or keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Idle {
    Removed,
    /// A borrower's folder stays until its manifest expires, since the next job usually needs most of the last one's input.
    Expiring,
}

/// Returns the folders to remove. It reads no manifest, because that would keep it from expiring.
pub(crate) fn folders(store: &Store, idle: Idle, mounted: &BTreeSet<Digest>, needed: &BTreeSet<Digest>) -> Vec<Digest> {
    // A manifest that this node needs itself never expires.
    let is_recent = |manifest: &Digest| !needed.contains(manifest) && store.size(*manifest).is_some();
    let mut folders = store.trees();
    folders.retain(|manifest| !(mounted.contains(manifest) || idle == Idle::Expiring && is_recent(manifest)));
    folders
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use blob_store::Limits;
    use kernel::Time;

    use super::*;

    #[test]
    fn an_idle_folder_goes_once_its_manifest_has_expired() {
        let folder = tempfile::tempdir().unwrap();
        let store = Store::open(folder.path(), Limits { bytes: 1 << 20, floor: 0 }).unwrap();
        let [manifest, file] = ["manifest", "file"].map(|text| store.add(text.as_bytes(), Time(0)).unwrap().digest);
        store.tree(manifest, &[("file".parse().unwrap(), file)].into()).unwrap();
        let none = BTreeSet::new();
        assert_eq!(folders(&store, Idle::Expiring, &none, &none), []);
        assert_eq!(folders(&store, Idle::Removed, &none, &none), [manifest]);
        assert_eq!(folders(&store, Idle::Expiring, &none, &[manifest].into()), [manifest]);

        for minutes in (0..90).step_by(10) {
            folders(&store, Idle::Expiring, &none, &none);
            store.clean(Time(minutes * 60_000), &none).unwrap();
        }
        assert_eq!(folders(&store, Idle::Expiring, &none, &none), [manifest]);
    }
}
