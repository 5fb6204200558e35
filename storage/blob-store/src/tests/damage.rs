//! Blobs and trees whose files have changed on the disk.

use std::{collections::BTreeMap, fs, io::ErrorKind, os::unix::fs::PermissionsExt as _, path::Path};

use kernel::Digest;

use super::{Folder, hours, read};

fn overwrite(path: &Path, text: &str) {
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).and_then(|()| fs::write(path, text)).unwrap();
}

#[test]
fn a_blob_with_other_bytes_is_never_returned_and_can_come_again() {
    for other in ["a lung!", "a he", ""] {
        let folder = Folder::new();
        let digest = folder.open(100).add(&b"a heart"[..], hours(1)).unwrap().digest;
        assert!(!folder.open(100).needs_check(digest), "a start reads no unchanged blob");
        overwrite(&folder.path(&format!("blobs/{digest}")), other);
        let store = folder.open(100);
        assert_eq!(store.open_blob(digest).unwrap_err().kind(), ErrorKind::NotFound);
        assert_eq!((store.file(digest), store.used()), (None, 0));
        store.add(&b"a heart"[..], hours(1)).unwrap();
        assert_eq!(read(&store, digest), b"a heart");
    }
}

#[test]
fn a_new_copy_replaces_a_damaged_blob_that_nobody_has_read() {
    let folder = Folder::new();
    let store = folder.open(100);
    let digest = store.add(&b"a heart"[..], hours(1)).unwrap().digest;
    overwrite(&folder.path(&format!("blobs/{digest}")), "a lung!");
    store.add(&b"a heart"[..], hours(1)).unwrap();
    assert_eq!((read(&store, digest), store.used()), (b"a heart".to_vec(), 7));
}

#[test]
fn a_tree_gets_its_files_back() {
    let folder = Folder::new();
    let store = folder.open(100);
    let add = |name: &str| (name.parse().unwrap(), store.add(name.as_bytes(), hours(1)).unwrap().digest);
    let names = ["one", "two", "deep/three"];
    let manifest = Digest::of(b"manifest");
    let files: BTreeMap<_, _> = names.map(add).into();
    let tree = store.tree(manifest, &files).unwrap();
    let used = store.used();
    fs::rename(tree.join("one"), tree.join("two")).unwrap();
    fs::remove_dir_all(tree.join("deep")).and_then(|()| fs::write(tree.join("deep"), "no folder")).unwrap();
    let store = folder.open(100);
    store.tree(manifest, &files).unwrap();
    assert_eq!(names.map(|name| fs::read_to_string(tree.join(name)).unwrap()), names);
    assert_eq!(store.used(), used);
}
