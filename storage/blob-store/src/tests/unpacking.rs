//! Packed folders.

use std::{collections::BTreeMap, os::unix::fs::MetadataExt as _};

use super::*;
use crate::{
    Blob, StoreError,
    manifest::{self, Attributes, FileName, MAX_FILES, Manifest, Part},
};

const MANIFEST: Digest = Digest([7; 32]);

fn archive(store: &Store, names: &[&str]) -> Part {
    let mut builder = tar::Builder::new(Vec::new());
    for name in names {
        let mut header = tar::Header::new_gnu();
        header.set_size(name.len() as u64);
        builder.append_data(&mut header, name, name.as_bytes()).unwrap();
    }
    Part::Archive(store.add(builder.into_inner().unwrap().as_slice(), hours(0)).unwrap())
}

#[test]
fn a_folder_is_only_packed_if_other_tools_have_no_layout_for_it() {
    let blob = Blob { digest: Digest::of(b""), size: 0 };
    for (count, archives, is_packed) in [(MAX_FILES, 0, false), (MAX_FILES + 1, 0, true), (1, 1, true)] {
        let files: BTreeMap<FileName, _> =
            (0..count).map(|number| (number.to_string().parse().unwrap(), blob)).collect();
        let built = manifest::for_folder(&files, &vec![blob; archives], &BTreeMap::new()).unwrap();
        let manifest = Manifest::parse(&built.manifest).unwrap();
        assert_eq!(manifest.parts.len(), if is_packed { count + archives } else { 0 });
        assert_eq!(manifest.files().len(), if is_packed { 0 } else { count });
    }
}

#[test]
fn unpacked_files_count_until_their_folder_is_removed_even_after_a_restart() {
    let folder = Folder::new();
    let store = folder.open(1 << 20);
    let large = store.add(&b"weights"[..], hours(0)).unwrap();
    let parts = [archive(&store, &["cats/1", "dogs/1"]), Part::File("cats/large".parse().unwrap(), large, None)];
    let packed = store.used();

    let unpacking = store.begin_unpacking(MANIFEST, 5).unwrap();
    parts.iter().for_each(|part| unpacking.add(part, |_| ()).unwrap());
    assert_eq!(store.unpacked(MANIFEST), None);
    let path = unpacking.finish().unwrap();
    drop(unpacking);

    assert_eq!(fs::read_to_string(path.join("dogs/1")).unwrap(), "dogs/1");
    assert_eq!(fs::metadata(path.join("cats/large")).unwrap().nlink(), 2);
    for store in [store, folder.open(1 << 20)] {
        assert_eq!(store.used(), packed + 4 * 4096);
        assert_eq!(store.unpacked(MANIFEST).as_ref(), Some(&path));
    }
    let store = folder.open(1 << 20);
    store.remove_tree(MANIFEST).unwrap();
    assert_eq!(store.used(), packed);
    assert!(folder.names("files").is_empty());
}

#[test]
fn a_kill_leaves_no_part_of_a_folder() {
    let folder = Folder::new();
    let store = folder.open(1 << 20);
    let part = archive(&store, &["a", "b"]);
    let packed = store.used();
    let unpacking = store.begin_unpacking(MANIFEST, 5).unwrap();
    unpacking.add(&part, |_| ()).unwrap();
    std::mem::forget(unpacking);

    let store = folder.open(1 << 20);
    assert_eq!(store.unpacked(MANIFEST), None);
    assert_eq!(store.used(), packed);
    assert!(folder.names("partial").is_empty());
}

#[test]
fn unpacking_stops_at_the_quota_and_at_the_limit_on_files() {
    let folder = Folder::new();
    let store = folder.open(20_000);
    let part = archive(&store, &["a", "b", "c", "d"]);
    let few_files = store.begin_unpacking(MANIFEST, 1).unwrap();
    assert!(matches!(few_files.add(&part, |_| ()), Err(StoreError::Unpackable(_))));

    let asked = std::cell::Cell::new(0);
    let unpacking = store.begin_unpacking(MANIFEST, 5).unwrap();
    assert!(unpacking.add(&part, |bytes| asked.set(bytes)).unwrap_err().is_full());
    assert!(asked.get() >= 4096);
}

/// Unpacks a folder with one file that has this time, and returns the file.
fn with_time(store: &Store, blob: Blob, modified: u32) -> (Digest, std::path::PathBuf) {
    let files = BTreeMap::from([("genome".parse().unwrap(), blob)]);
    let attributes = BTreeMap::from([("genome".to_owned(), Attributes::new(modified, 0o660))]);
    let built = manifest::for_folder(&files, &[], &attributes).unwrap();
    let digest = Digest::of(&built.manifest);
    let parts = Manifest::parse(&built.manifest).unwrap().parts;
    let unpacking = store.begin_unpacking(digest, 5).unwrap();
    unpacking.add(&parts[0], |_| ()).unwrap();
    let file = unpacking.finish().unwrap().join("genome");
    store.repair_unpacked(digest, &parts).unwrap();
    (digest, file)
}

#[test]
fn a_single_file_has_its_time_is_stored_once_and_is_not_read_after_a_restart() {
    let folder = Folder::new();
    let store = folder.open(100);
    let blob = store.add(&b"genome"[..], hours(0)).unwrap();
    let (_, file) = with_time(&store, blob, 1000);
    for store in [store, folder.open(100)] {
        assert!(!store.needs_check(blob.digest));
        store.verify(blob.digest).unwrap();
        let found = fs::metadata(&file).unwrap();
        assert_eq!((found.mtime(), found.mtime_nsec(), found.mode() & 0o777), (1000, 0, 0o644));
        assert_eq!((found.nlink(), store.used()), (2, 6));
    }
    fs::write(&file, "GENOME").unwrap();
    assert_eq!(folder.open(100).file(blob.digest), None);
}

#[test]
fn no_folder_shows_the_time_of_another() {
    let folder = Folder::new();
    let store = folder.open(100);
    let blob = store.add(&b"genome"[..], hours(0)).unwrap();
    let time = |file: &std::path::Path| fs::metadata(file).unwrap().mtime();
    let plain = |store: &Store| {
        let files = BTreeMap::from([("genome".parse().unwrap(), blob.digest)]);
        store.tree(MANIFEST, &files).unwrap().join("genome")
    };
    let (first, first_file) = with_time(&store, blob, 1000);
    let store = folder.open(100);
    assert_eq!(store.trees_in_the_way(&[(blob.digest, Some(Attributes::new(1000, 0o644)))]), []);
    assert_eq!(store.trees_in_the_way(&[(blob.digest, None)]), [first]);
    let (second, second_file) = with_time(&store, blob, 2000);
    for _ in 0..2 {
        assert!(time(&plain(&store)) > 2000);
        assert_eq!([time(&first_file), time(&second_file)], [1000, 2000]);
        assert_eq!(store.used(), 18);
    }

    [first, second, MANIFEST].into_iter().for_each(|manifest| store.remove_tree(manifest).unwrap());
    let store = folder.open(100);
    assert!(time(&plain(&store)) > 2000);
    assert_eq!(store.used(), 6);
}
