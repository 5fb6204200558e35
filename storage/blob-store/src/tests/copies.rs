//! Copies: pieces from several callers, restarts, and bad content.

use std::{fs, os::unix::fs::FileExt as _};

use kernel::Digest;

use super::{Folder, hours, read};
use crate::{Arrived, Blob, Copy, Piece, Store, StoreError};

/// 35 bytes: three pieces, and a shorter one.
const MODEL: &[u8] = b"the weights of a model of the heart";

fn begin(store: &Store) -> Copy {
    store.begin_copy(Digest::of(MODEL), MODEL.len() as u64, hours(1)).unwrap()
}

fn piece(offset: u64, length: u64) -> Piece {
    Piece { offset, length }
}

fn write(copy: &Copy, piece: Piece) {
    let start = piece.offset as usize;
    let length = piece.length as usize;
    copy.write(piece.offset, &MODEL[start..start + length]).unwrap();
}

#[test]
fn two_callers_share_the_pieces_of_a_blob() {
    let folder = Folder::new();
    let store = folder.open(100);
    let first = begin(&store);
    let second = begin(&store);
    assert_eq!(store.used(), 35, "the whole size counts once, from the start");
    let pieces = first.missing(2);
    assert_eq!(pieces, [piece(0, 10), piece(10, 10)]);
    for piece in second.missing(9) {
        write(&second, piece);
    }
    assert!(matches!(second.finish(), Err(StoreError::Incomplete { missing: 20, .. })));
    write(&first, pieces[1]);
    write(&first, pieces[0]);
    let blob = second.finish().unwrap();
    assert_eq!(first.finish().unwrap(), blob);
    assert_eq!((read(&store, blob.digest), store.used()), (MODEL.to_vec(), 35));
    assert!(folder.names("partial").is_empty());
}

#[test]
fn complete_pieces_survive_a_kill() {
    let folder = Folder::new();
    let store = folder.open(100);
    let copy = begin(&store);
    copy.missing(4);
    write(&copy, piece(0, 10));
    write(&copy, piece(20, 10));
    write(&copy, piece(10, 9));
    drop((copy, store));
    let store = folder.open(100);
    assert_eq!(store.received(Digest::of(MODEL)), 20);
    let copy = begin(&store);
    assert_eq!(copy.received(), 20);
    let rest = copy.missing(9);
    assert_eq!(rest, [piece(10, 10), piece(30, 5)]);
    rest.into_iter().for_each(|piece| write(&copy, piece));
    copy.finish().unwrap();
    assert_eq!([store.received(Digest::of(MODEL)), store.received(Digest::of(b"other"))], [35, 0]);
}

#[test]
fn a_dropped_caller_frees_its_pieces() {
    let folder = Folder::new();
    let store = folder.open(100);
    let first = begin(&store);
    let second = begin(&store);
    first.missing(9);
    write(&first, piece(0, 4));
    assert_eq!(second.missing(9), []);
    drop(first);
    assert_eq!(second.missing(1), [piece(4, 6)]);
}

#[test]
fn blocks_may_have_any_length() {
    let folder = Folder::new();
    let store = folder.open(100);
    let copy = begin(&store);
    copy.missing(9);
    let mut offset = 0;
    for block in MODEL.chunks(13) {
        copy.write(offset, block).unwrap();
        offset += block.len() as u64;
    }
    assert!(copy.write(offset, b"more").is_err(), "nothing fits behind the end");
    copy.finish().unwrap();
}

#[test]
fn bad_content_ends_the_copy_for_all_and_the_next_one_starts_anew() {
    let folder = Folder::new();
    let store = folder.open(100);
    let first = begin(&store);
    let second = begin(&store);
    first.missing(9);
    first.write(0, &[7; 35]).unwrap();
    let found = Digest::of(&[7; 35]);
    assert!(matches!(first.finish(), Err(StoreError::OtherContent { found: digest, .. }) if digest == found));
    assert!(matches!(second.finish(), Err(StoreError::OtherContent { .. })));
    assert_eq!((store.used(), folder.names("partial").len()), (0, 0));
    let third = begin(&store);
    drop((first, second));
    third.missing(9).into_iter().for_each(|piece| write(&third, piece));
    third.finish().unwrap();
}

#[test]
fn a_blob_that_is_here_needs_no_copy() {
    let folder = Folder::new();
    let store = folder.open(100);
    let blob = store.add(MODEL, hours(1)).unwrap();
    let copy = begin(&store);
    assert_eq!((copy.missing(9), copy.received(), copy.finish().unwrap()), (vec![], 35, blob));
    assert!(matches!(store.begin_copy(blob.digest, 34, hours(1)), Err(StoreError::OtherSize { known: 35, .. })));
}

#[test]
fn a_wrong_size_blocks_a_blob_only_while_somebody_copies_it() {
    let folder = Folder::new();
    let store = folder.open(100);
    let wrong = store.begin_copy(Digest::of(MODEL), 50, hours(1)).unwrap();
    assert!(matches!(store.begin_copy(Digest::of(MODEL), 35, hours(1)), Err(StoreError::OtherSize { .. })));
    drop(wrong);
    let copy = begin(&store);
    assert_eq!(store.used(), 35);
    copy.missing(9).into_iter().for_each(|piece| write(&copy, piece));
    copy.finish().unwrap();
}

#[test]
fn a_copy_that_does_not_fit_is_refused_before_it_starts() {
    let folder = Folder::new();
    let store = folder.open(40);
    begin(&store);
    let error = store.begin_copy(Digest::of(b"another"), 7, hours(1)).err().unwrap();
    assert_eq!(error.to_string(), "the library has no space: 7 bytes needed, 5 free");
    assert_eq!(store.used(), 35);
}

#[test]
fn a_continued_copy_notices_damage_to_its_first_pieces() {
    let folder = Folder::new();
    let store = folder.open(100);
    let copy = begin(&store);
    // The second piece arrives first, so that its bytes are hashed later than written.
    for piece in [piece(10, 10), piece(0, 10)] {
        copy.missing(2);
        write(&copy, piece);
    }
    drop((copy, store));
    let file = fs::File::options().write(true).open(folder.path(&format!("partial/{}.copy", Digest::of(MODEL))));
    file.unwrap().write_all_at(b"other", 0).unwrap();
    let store = folder.open(100);
    let copy = begin(&store);
    copy.missing(9).into_iter().for_each(|piece| write(&copy, piece));
    assert!(matches!(copy.finish(), Err(StoreError::OtherContent { .. })));
}

#[test]
fn a_copy_waits_for_space_on_a_full_disk() {
    let folder = Folder::new();
    let store = folder.open(100);
    let copy = begin(&store);
    let pieces = copy.missing(9);
    write(&copy, pieces[0]);
    let path = folder.path(&format!("partial/{}.copy", Digest::of(MODEL)));
    fs::rename(&path, folder.path("aside")).unwrap();
    std::os::unix::fs::symlink("/dev/full", &path).unwrap();
    let error = copy.write(10, &MODEL[10..20]).unwrap_err();
    assert_eq!(error.to_string(), "cannot write to the copy of a blob: no storage space");
    assert!(error.is_full());
    fs::rename(folder.path("aside"), &path).unwrap();
    pieces[1..].iter().for_each(|piece| write(&copy, *piece));
    copy.finish().unwrap();
}

#[test]
fn a_truncated_note_or_file_starts_the_copy_again() {
    for (name, length) in [("json", 20), ("json", 0), ("copy", 5)] {
        let folder = Folder::new();
        let store = folder.open(100);
        let copy = begin(&store);
        copy.missing(1);
        write(&copy, piece(0, 10));
        drop((copy, store));
        let path = folder.path(&format!("partial/{}.{name}", Digest::of(MODEL)));
        fs::File::options().write(true).open(path).unwrap().set_len(length).unwrap();
        let store = folder.open(100);
        assert_eq!(store.used(), 0);
        assert_eq!(begin(&store).missing(1), [piece(0, 10)]);
    }
}

#[test]
fn a_file_deleted_during_the_copy_ends_it_with_a_message() {
    let folder = Folder::new();
    let store = folder.open(100);
    let copy = begin(&store);
    copy.missing(9);
    write(&copy, piece(0, 10));
    fs::remove_file(folder.path(&format!("partial/{}.copy", Digest::of(MODEL)))).unwrap();
    let error = copy.write(10, b"more").unwrap_err();
    let digest = Digest::of(MODEL);
    let expected = format!("the unfinished copy of blob {digest} was damaged on disk and has been removed");
    assert_eq!(error.to_string(), expected);
    assert_eq!((store.used(), begin(&store).received()), (0, 0));
}

#[test]
fn many_threads_copy_one_blob() {
    let folder = Folder::new();
    let store = folder.open(10_000);
    let content: Vec<u8> = (0..1_500_u32).map(|byte| (byte % 251) as u8).collect();
    let digest = Digest::of(&content);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let copy = store.begin_copy(digest, 1_500, hours(1)).unwrap();
                loop {
                    let pieces = copy.missing(3);
                    if pieces.is_empty() {
                        break;
                    }
                    for piece in pieces.iter().rev() {
                        let start = piece.offset as usize;
                        let bytes = &content[start..start + piece.length as usize];
                        bytes
                            .chunks(4)
                            .zip(0..)
                            .for_each(|(block, at)| copy.write(piece.offset + at * 4, block).unwrap());
                    }
                }
            });
        }
    });
    let copy = store.begin_copy(digest, 1_500, hours(1)).unwrap();
    copy.finish().unwrap();
    assert_eq!(read(&store, digest), content);
}

#[test]
fn a_reader_follows_a_copy_up_to_its_first_gap_and_ends_once_it_is_verified() {
    let folder = Folder::new();
    let store = folder.open(100);
    let mut reader = store.arriving(Blob { digest: Digest::of(MODEL), size: 35 });
    assert_eq!(reader.read().unwrap(), Arrived::Nothing);
    let copy = begin(&store);
    copy.missing(4);
    [piece(0, 4), piece(10, 10)].into_iter().for_each(|piece| write(&copy, piece));
    assert_eq!(reader.read().unwrap(), Arrived::Bytes(MODEL[..4].to_vec()));
    assert_eq!(reader.read().unwrap(), Arrived::Nothing);
    [piece(4, 6), piece(20, 15)].into_iter().for_each(|piece| write(&copy, piece));
    assert_eq!(reader.read().unwrap(), Arrived::Bytes(MODEL[4..].to_vec()));
    assert_eq!(reader.read().unwrap(), Arrived::Nothing);
    copy.finish().unwrap();
    assert_eq!(reader.read().unwrap(), Arrived::All);
}

#[test]
fn a_reader_of_wrong_bytes_fails_even_if_a_second_copy_succeeds() {
    let folder = Folder::new();
    let store = folder.open(100);
    let wrong = begin(&store);
    let mut reader = store.arriving(wrong.blob());
    wrong.missing(4);
    wrong.write(0, &[0; 35]).unwrap();
    assert_eq!(reader.read().unwrap(), Arrived::Bytes(vec![0; 35]));
    assert!(matches!(wrong.finish(), Err(StoreError::OtherContent { .. })));
    assert_eq!(reader.read().unwrap(), Arrived::Nothing);
    let right = begin(&store);
    right.missing(4).into_iter().for_each(|piece| write(&right, piece));
    right.finish().unwrap();
    assert!(reader.read().is_err());
}
