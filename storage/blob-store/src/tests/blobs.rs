//! Blobs, their files on the disk, cleaning, and trees.

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error as _,
    fs,
    os::unix::fs::MetadataExt as _,
};

use kernel::{Digest, Span};

use super::{Folder, hours, read};
use crate::{Blob, Cleaned, Limits, Store, StoreError};

fn none() -> BTreeSet<Digest> {
    BTreeSet::new()
}

#[test]
fn a_restart_finds_blobs_and_removes_torn_files() {
    let folder = Folder::new();
    let blob = folder.open(100).add(&b"a heart"[..], hours(1)).unwrap();
    fs::write(folder.path("partial/3.tmp"), "torn").unwrap();
    fs::write(folder.path("partial/00.json"), "{}").unwrap();
    fs::write(folder.path("blobs/notes.txt"), "somebody's").unwrap();
    let store = folder.open(100);
    assert_eq!((store.size(blob.digest), store.used()), (Some(7), 7));
    assert!(folder.names("partial").is_empty());
    assert!(folder.names("blobs").contains("notes.txt"), "foreign files stay");
}

#[test]
fn a_smaller_quota_keeps_everything_and_accepts_nothing() {
    let folder = Folder::new();
    let blob = folder.open(100).add(&b"a heart"[..], hours(1)).unwrap();
    let store = folder.open(5);
    assert_eq!((store.size(blob.digest), store.used(), store.free()), (Some(7), 7, 0));
    assert!(matches!(store.add(&b"x"[..], hours(1)), Err(StoreError::Full { needed: 1, free: 0 })));
}

#[test]
fn a_blob_whose_file_was_deleted_or_cut_can_come_again() {
    let folder = Folder::new();
    let store = folder.open(100);
    let Blob { digest, .. } = store.add(&b"a heart"[..], hours(1)).unwrap();
    let path = folder.path(&format!("blobs/{digest}"));
    for damage in [|path| fs::remove_file(path), |path| fs::remove_file(path).and_then(|()| fs::write(path, "a h"))] {
        damage(&path).unwrap();
        let error = store.open_blob(digest).unwrap_err();
        assert_eq!(error.to_string(), format!("blob {digest} is not in the library"));
        assert_eq!((store.size(digest), store.used()), (None, 0));
        store.add(&b"a heart"[..], hours(1)).unwrap();
        assert_eq!(read(&store, digest), b"a heart");
    }
}

#[test]
fn texts_for_other_nodes_have_no_paths_but_their_sources_do() {
    let folder = Folder::new();
    fs::write(folder.path("file"), "").unwrap();
    let error = Store::open(folder.path("file"), Limits { bytes: 1, floor: 0 }).err().unwrap();
    assert_eq!(error.to_string(), "cannot create a folder of the library: not a directory");
    let source = error.source().unwrap().to_string();
    assert!(source.contains("/file/blobs: Not a directory"), "{source}");
}

#[test]
fn cleaning_keeps_named_and_recently_used_blobs() {
    let folder = Folder::new();
    let store = folder.open(100);
    let [named, touched, read, old] =
        ["named", "touched", "read", "old"].map(|text| store.add(text.as_bytes(), hours(1)).unwrap().digest);
    assert_eq!(store.clean(hours(1), &none()).unwrap(), Cleaned::default());
    assert_eq!(store.touch(touched, hours(2)), Some(7));
    store.open_blob(read).unwrap();
    let cleaned = store.clean(hours(2), &BTreeSet::from([named])).unwrap();
    assert_eq!(cleaned, Cleaned { blobs: 1, transfers: 0, bytes: 3 });
    assert_eq!([named, touched, read, old].map(|digest| store.size(digest).is_some()), [true, true, true, false]);
    assert_eq!(store.clean(hours(3), &none()).unwrap().blobs, 3);
    assert_eq!((store.used(), folder.names("blobs").len()), (0, 0));
}

#[test]
fn a_full_store_keeps_replaced_blobs_for_a_minute_only() {
    let folder = Folder::new();
    let store = folder.open(100);
    let [old, new] = [hours(1), hours(1) + Span::secs(61)].map(|at| {
        let digest = store.add(&at.0.to_le_bytes()[..], at).unwrap().digest;
        store.touch(digest, at).unwrap();
        digest
    });
    // Nothing has needed this one yet: the other files of its upload still arrive.
    let coming = store.add(&b"coming"[..], hours(1)).unwrap().digest;
    let now = hours(1) + Span::secs(62);
    store.note_replaced(&[old, new]);
    assert_eq!(store.clean(now, &none()).unwrap().blobs, 0);
    assert_eq!(store.make_room(now, &none()).unwrap().blobs, 1);
    assert_eq!([old, new, coming].map(|digest| store.size(digest)), [None, Some(8), Some(6)]);
}

#[test]
fn a_replaced_blob_that_a_client_has_found_stays_for_its_next_revision() {
    let folder = Folder::new();
    let store = folder.open(100);
    let weights = store.add(&b"weights"[..], hours(1)).unwrap().digest;
    store.note_replaced(&[weights]);
    store.touch(weights, hours(2)).unwrap();
    assert_eq!(store.make_room(hours(2) + Span::secs(1800), &none()).unwrap().blobs, 0);
}

#[test]
fn guests_give_way_at_once_unless_somebody_needs_them() {
    let folder = Folder::new();
    let store = folder.open(100);
    let now = hours(1);
    let own = store.add(&b"own"[..], now).unwrap().digest;
    let [left, used, found, unfinished] = ["left", "used", "found", "unfinished"].map(|content| {
        let digest = Digest::of(content.as_bytes());
        store.expect_guests([own, digest]);
        let copy = store.begin_copy(digest, content.len() as u64, now).unwrap();
        if content != "unfinished" {
            copy.write(copy.missing(1)[0].offset, content.as_bytes()).unwrap();
            copy.finish().unwrap();
        }
        digest
    });
    assert_eq!(store.room_with(&[left, used, found, unfinished].into()), 97);
    store.touch(found, now).unwrap();
    assert_eq!(store.clean(now, &none()).unwrap().bytes, 0, "they stay while there is room");
    assert_eq!(store.make_room(now, &[used].into()).unwrap().bytes, 14);
    assert_eq!([own, left, used, found].map(|digest| store.size(digest)), [Some(3), None, Some(4), Some(5)]);
}

#[test]
fn a_store_that_is_far_from_full_lacks_room_for_a_large_blob() {
    let folder = Folder::new();
    let store = folder.open(100);
    store.add(&[1; 35][..], hours(1)).unwrap();
    assert_eq!([None, Some(65), Some(66)].map(|size| store.lacks_room_for(size)), [false, false, true]);
    store.add(&[2; 35][..], hours(1)).unwrap();
    assert_eq!([None, Some(30)].map(|size| store.lacks_room_for(size)), [true, false]);
}

#[test]
fn a_restart_protects_blobs_for_an_hour_after_the_next_cleaning() {
    let folder = Folder::new();
    folder.open(100).add(&b"a heart"[..], hours(1)).unwrap();
    let store = folder.open(100);
    assert_eq!(store.clean(hours(5), &none()).unwrap().blobs, 0);
    assert_eq!(store.clean(hours(6), &none()).unwrap().blobs, 1);
}

#[test]
fn a_long_push_keeps_the_layers_that_came_first() {
    let folder = Folder::new();
    let store = folder.open(100);
    let first = store.add(&b"first layer"[..], hours(1)).unwrap().digest;
    let id = store.begin_upload(hours(1)).unwrap();
    for half in 2..12 {
        let now = kernel::Time(half * super::HOUR / 2);
        store.append(id, None, b"x", now).unwrap();
        store.clean(now, &none()).unwrap();
        assert!(store.size(first).is_some(), "after {half} half hours");
    }
    store.cancel_upload(id);
    assert_eq!(store.clean(hours(7), &none()).unwrap().blobs, 1);
}

#[test]
fn transfers_expire_after_a_day_without_progress_also_across_restarts() {
    let folder = Folder::new();
    let mut store = folder.open(100);
    let id = store.begin_upload(hours(0)).unwrap();
    store.append(id, None, b"abc", hours(0)).unwrap();
    let copy = store.begin_copy(Digest::of(b"x"), 20, hours(0)).unwrap();
    copy.missing(1);
    copy.write(0, &[7; 10]).unwrap();
    drop(copy);
    let wanted = BTreeSet::from([Digest::of(b"x")]);
    for time in [1, 10, 20] {
        assert_eq!(store.clean(hours(time), &wanted).unwrap().transfers, 0);
        store = folder.open(100);
    }
    assert_eq!(store.clean(hours(25), &wanted).unwrap(), Cleaned { blobs: 0, transfers: 2, bytes: 23 });
    assert_eq!((store.used(), folder.names("partial").len()), (0, 0));
}

#[test]
fn a_copy_that_nothing_needs_any_more_leaves_after_an_hour() {
    let folder = Folder::new();
    let store = folder.open(100);
    drop(store.begin_copy(Digest::of(b"x"), 20, hours(0)).unwrap());
    assert_eq!(store.clean(hours(1), &none()).unwrap(), Cleaned { blobs: 0, transfers: 1, bytes: 20 });
}

#[test]
fn cleaning_never_removes_a_copy_that_somebody_continues() {
    let folder = Folder::new();
    let store = folder.open(100);
    let copy = store.begin_copy(Digest::of(b"x"), 1, hours(0)).unwrap();
    assert_eq!(store.clean(hours(99), &none()).unwrap().transfers, 0);
    copy.missing(1);
    copy.write(0, b"x").unwrap();
    copy.finish().unwrap();
}

#[test]
fn a_clock_that_was_far_ahead_delays_cleaning_by_an_hour_only() {
    let folder = Folder::new();
    let store = folder.open(100);
    let blob = store.add(&b"a heart"[..], hours(1)).unwrap();
    store.touch(blob.digest, hours(1_000_000));
    assert_eq!(store.clean(hours(5), &none()).unwrap().blobs, 0);
    assert_eq!(store.clean(hours(6), &none()).unwrap().blobs, 1);
}

#[test]
fn a_tree_links_blobs_under_their_names_and_keeps_them() {
    let folder = Folder::new();
    let store = folder.open(100);
    let blob = store.add(&b"a heart"[..], hours(1)).unwrap().digest;
    let files = BTreeMap::from([("model.gguf".parse().unwrap(), blob), ("docs/a/b.txt".parse().unwrap(), blob)]);
    let manifest = Digest::of(b"manifest");
    let tree = store.tree(manifest, &files).unwrap();
    assert_eq!(tree, folder.path(&format!("files/{manifest}")));
    assert_eq!(fs::read(tree.join("docs/a/b.txt")).unwrap(), b"a heart");
    let mode = fs::metadata(tree.join("docs/a")).unwrap().mode();
    assert_eq!(mode & 0o777, 0o755, "other users can list the folder");
    let inode = |path| fs::metadata(path).unwrap().ino();
    assert_eq!(inode(tree.join("model.gguf")), inode(folder.path(&format!("blobs/{blob}"))));
    assert_eq!((store.tree(manifest, &files).unwrap(), store.used()), (tree.clone(), 7));

    let store = folder.open(100);
    store.clean(hours(5), &none()).unwrap();
    assert_eq!((store.clean(hours(9), &none()).unwrap().blobs, store.used()), (0, 7));
    store.remove_tree(manifest).unwrap();
    store.remove_tree(manifest).unwrap();
    assert!(!tree.exists());
    store.clean(hours(9), &none()).unwrap();
    assert_eq!((store.clean(hours(10), &none()).unwrap().blobs, store.used()), (1, 0));
}

#[test]
fn a_tree_without_one_of_its_blobs_is_not_created() {
    let folder = Folder::new();
    let store = folder.open(100);
    let here = store.add(&b"a heart"[..], hours(1)).unwrap().digest;
    let missing = Digest::of(b"missing");
    let files = BTreeMap::from([("a".parse().unwrap(), here), ("b".parse().unwrap(), missing)]);
    let error = store.tree(Digest::of(b"manifest"), &files).unwrap_err();
    assert!(matches!(error, StoreError::UnknownBlob(digest) if digest == missing));
    let files = BTreeMap::from([("a".parse().unwrap(), here), ("a/b".parse().unwrap(), here)]);
    assert!(matches!(store.tree(Digest::of(b"manifest"), &files), Err(StoreError::Disk { .. })));
    assert!(folder.names("files").is_empty());
    assert!(folder.names("partial").is_empty());
}

#[test]
fn a_tree_whose_blob_was_deleted_still_counts() {
    let folder = Folder::new();
    let store = folder.open(100);
    let blob = store.add(&b"a heart"[..], hours(1)).unwrap().digest;
    let files = BTreeMap::from([("a".parse().unwrap(), blob)]);
    store.tree(Digest::of(b"manifest"), &files).unwrap();
    fs::remove_file(folder.path(&format!("blobs/{blob}"))).unwrap();
    assert_eq!((store.size(blob), store.used(), folder.open(100).used()), (None, 7, 7));
    store.remove_tree(Digest::of(b"manifest")).unwrap();
    assert_eq!(store.used(), 0);
}

#[test]
fn the_floor_of_the_disk_stays_free() {
    let folder = Folder::new();
    let store = Store::open(folder.0.path(), Limits { bytes: u64::MAX, floor: u64::MAX }).unwrap();
    let error = store.add(&b"x"[..], hours(1)).err().unwrap();
    assert!(matches!(error, StoreError::DiskFull { needed: 1, free: 0 }));
    assert!(error.is_full());
}

#[test]
fn replaced_blobs_are_dropped_at_once_as_a_last_resort_also_after_a_restart() {
    let folder = Folder::new();
    let now = hours(1);
    let earlier = folder.open(100).add(&b"earlier"[..], now).unwrap().digest;
    let store = folder.open(100);
    let [old, used, coming] = ["old", "used", "coming"].map(|text| store.add(text.as_bytes(), now).unwrap().digest);
    store.note_replaced(&[old, used]);
    assert!(!store.fits(90));
    store.drop_replaced(now, &[used].into()).unwrap();
    assert_eq!([earlier, old, used, coming].map(|digest| store.size(digest)), [None, None, Some(4), Some(6)]);
    assert!(store.fits(90));
}
