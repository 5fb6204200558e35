//! Uploads: the order of their bytes, and their end.

use std::fs;

use kernel::Digest;

use super::{Folder, hours, read};
use crate::{StoreError, UploadId};

#[test]
fn an_upload_becomes_a_read_only_blob() {
    let folder = Folder::new();
    let store = folder.open(100);
    let id = store.begin_upload(hours(1)).unwrap();
    assert_eq!(store.append(id, None, b"a hea", hours(1)).unwrap(), 5);
    assert_eq!(store.append(id, Some(5), b"rt", hours(1)).unwrap(), 7);
    let digest = Digest::of(b"a heart");
    let blob = store.finish_upload(id, digest, hours(1)).unwrap();
    assert_eq!((blob.digest, blob.size, store.size(digest), store.used()), (digest, 7, Some(7), 7));
    assert_eq!(read(&store, digest), b"a heart");
    let metadata = fs::metadata(folder.path(&format!("blobs/{digest}"))).unwrap();
    assert_eq!(std::os::unix::fs::PermissionsExt::mode(&metadata.permissions()) & 0o777, 0o444);
    assert!(folder.names("partial").is_empty());
}

#[test]
fn a_wrong_offset_is_refused_with_the_right_one() {
    let folder = Folder::new();
    let store = folder.open(100);
    let id = store.begin_upload(hours(1)).unwrap();
    store.append(id, Some(0), b"abc", hours(1)).unwrap();
    let error = store.append(id, Some(1), b"bcd", hours(1)).unwrap_err();
    assert_eq!(error.to_string(), "cannot accept data at offset 1: the expected offset is 3");
    assert_eq!((store.length(id).unwrap(), store.used()), (3, 3));
}

#[test]
fn an_upload_continues_after_a_restart() {
    let folder = Folder::new();
    let store = folder.open(100);
    let id = store.begin_upload(hours(1)).unwrap();
    store.append(id, None, b"a he", hours(1)).unwrap();
    drop(store);
    let store = folder.open(100);
    let id: UploadId = id.to_string().parse().unwrap();
    assert_eq!((store.length(id).unwrap(), store.used()), (4, 4));
    store.append(id, Some(4), b"art", hours(1)).unwrap();
    store.finish_upload(id, Digest::of(b"a heart"), hours(1)).unwrap();
}

#[test]
fn a_continued_upload_notices_damage_to_its_first_bytes() {
    let folder = Folder::new();
    let store = folder.open(100);
    let id = store.begin_upload(hours(1)).unwrap();
    store.append(id, None, b"a model of the", hours(1)).unwrap();
    drop(store);
    let file = fs::File::options().write(true).open(folder.path(&format!("partial/{id}.upload"))).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, b"other", 0).unwrap();
    let store = folder.open(100);
    store.append(id, None, b" heart", hours(1)).unwrap();
    let finished = store.finish_upload(id, Digest::of(b"a model of the heart"), hours(1));
    assert!(matches!(finished, Err(StoreError::OtherContent { .. })));
}

#[test]
fn other_content_is_removed_at_once() {
    let folder = Folder::new();
    let store = folder.open(100);
    let id = store.begin_upload(hours(1)).unwrap();
    store.append(id, None, b"a heart", hours(1)).unwrap();
    let error = store.finish_upload(id, Digest::of(b"a liver"), hours(1)).unwrap_err();
    assert!(matches!(error, StoreError::OtherContent { found, .. } if found == Digest::of(b"a heart")));
    assert!(matches!(store.length(id), Err(StoreError::UnknownUpload(_))));
    assert_eq!((store.used(), folder.names("partial").len()), (0, 0));
}

#[test]
fn an_upload_beyond_the_quota_keeps_its_earlier_bytes() {
    let folder = Folder::new();
    let store = folder.open(10);
    let id = store.begin_upload(hours(1)).unwrap();
    store.append(id, None, b"12345678", hours(1)).unwrap();
    let error = store.append(id, None, b"9ab", hours(1)).unwrap_err();
    assert_eq!(error.to_string(), "the library has no space: 3 bytes needed, 2 free");
    assert!(error.is_full());
    assert_eq!((store.length(id).unwrap(), store.free()), (8, 2));
    store.cancel_upload(id);
    assert_eq!(store.free(), 10);
}

#[test]
fn the_same_content_counts_once() {
    let folder = Folder::new();
    let store = folder.open(100);
    let first = store.add(&b"a heart"[..], hours(1)).unwrap();
    assert_eq!(store.add(&b"a heart"[..], hours(1)).unwrap(), first);
    assert_eq!((store.used(), folder.names("partial").len()), (7, 0));
}

#[test]
fn an_upload_whose_file_was_deleted_ends_with_a_message() {
    let folder = Folder::new();
    let store = folder.open(100);
    let id = store.begin_upload(hours(1)).unwrap();
    store.append(id, None, b"a he", hours(1)).unwrap();
    fs::remove_file(folder.path(&format!("partial/{id}.upload"))).unwrap();
    let error = store.append(id, None, b"art", hours(1)).unwrap_err();
    assert_eq!(error.to_string(), "cannot write to an upload: entity not found");
    assert!(matches!(store.append(id, None, b"art", hours(1)), Err(StoreError::UnknownUpload(_))));
    assert_eq!(store.used(), 0);
}

#[test]
fn a_damaged_note_of_an_upload_is_ignored() {
    let folder = Folder::new();
    let store = folder.open(100);
    let id = store.begin_upload(hours(1)).unwrap();
    store.append(id, None, b"a he", hours(1)).unwrap();
    drop(store);
    for note in ["", "{\"last_progress\":", "[]", "{\"last_progress\":1,\"prefix\":{\"length\":99,\"state\":\"00\"}}"] {
        fs::write(folder.path(&format!("partial/{id}.json")), note).unwrap();
        assert_eq!(folder.open(100).length(id).unwrap(), 4);
    }
    let store = folder.open(100);
    store.append(id, None, b"art", hours(1)).unwrap();
    store.finish_upload(id, Digest::of(b"a heart"), hours(1)).unwrap();
}

#[test]
fn a_named_upload_is_found_again_after_a_restart() {
    let folder = Folder::new();
    let id = UploadId::named(Digest::of(b"name"));
    let store = folder.open(100);
    store.open_upload(id, hours(1)).unwrap();
    store.append(id, Some(0), b"a hea", hours(1)).unwrap();
    drop(store);

    let store = folder.open(100);
    store.open_upload(id, hours(2)).unwrap();
    assert_eq!(store.append(id, Some(5), b"rt", hours(2)).unwrap(), 7);
    store.finish_upload(id, Digest::of(b"a heart"), hours(2)).unwrap();
}
