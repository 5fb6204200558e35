//! Senders: none of them can tell what another has sent.

use std::collections::BTreeSet;

use kernel::{Digest, Key};

use super::{Folder, hours, read};
use crate::{Arrived, Blob, Copy, Store, StoreError};

const SECRET: &[u8] = b"the genome of a patient";
const SIZE: u64 = SECRET.len() as u64;

fn senders(store: &Store) -> [Store; 2] {
    [1, 2].map(|number| store.for_sender(Some(Key([number; 16]))))
}

fn begin(store: &Store) -> Copy {
    store.begin_copy(Digest::of(SECRET), SIZE, hours(1)).unwrap()
}

/// Writes up to `most` pieces, and returns their bytes.
fn write(copy: &Copy, most: u64) -> u64 {
    let pieces = copy.missing(most);
    for piece in &pieces {
        let bytes = &SECRET[usize::try_from(piece.offset).unwrap()..][..usize::try_from(piece.length).unwrap()];
        copy.write(piece.offset, bytes).unwrap();
    }
    pieces.iter().map(|piece| piece.length).sum()
}

/// Completes a copy, and returns the bytes that it has asked for.
fn send(store: &Store) -> u64 {
    let copy = begin(store);
    let sent = write(&copy, 10);
    copy.finish().unwrap();
    sent
}

#[test]
fn each_sender_sends_a_blob_once_and_it_is_stored_once() {
    let folder = Folder::new();
    let [ana, ben] = senders(&folder.open(100));
    assert_eq!(send(&ana), SIZE);
    assert_eq!(ben.received(Digest::of(SECRET)), 0);

    let store = folder.open(100);
    let [ana, ben] = senders(&store);
    assert_eq!([send(&ana), send(&ben), send(&ben)], [0, SIZE, 0]);
    assert_eq!(store.used(), SIZE);
    assert_eq!(read(&store, Digest::of(SECRET)), SECRET);
}

#[test]
fn an_interrupted_copy_only_continues_for_its_sender() {
    let folder = Folder::new();
    let [ana, _] = senders(&folder.open(100));
    assert_eq!(write(&begin(&ana), 1), 10);

    let [ana, ben] = senders(&folder.open(100));
    assert_eq!([send(&ben), send(&ana)], [SIZE, SIZE - 10]);
}

#[test]
fn a_wrong_guess_fails_in_the_same_way_whether_or_not_the_blob_is_here() {
    let folder = Folder::new();
    let [ana, ben] = senders(&folder.open(100));
    for _ in 0..2 {
        let copy = ben.begin_copy(Digest::of(SECRET), 3, hours(1)).unwrap();
        copy.missing(1);
        copy.write(0, b"abc").unwrap();
        assert!(matches!(copy.finish(), Err(StoreError::OtherContent { .. })));
        assert_eq!(ben.received(Digest::of(SECRET)), 0);
        send(&ana);
    }
}

#[test]
fn a_receipt_goes_when_the_blob_would_have_gone_without_the_other_sender() {
    let folder = Folder::new();
    let store = folder.open(100);
    let [ana, ben] = senders(&store);
    let digest = Digest::of(SECRET);
    let kept_for_ana = BTreeSet::from([digest, ana.copy_name(digest)]);
    send(&ana);

    send(&ben);
    store.clean(hours(1), &kept_for_ana).unwrap();
    assert_eq!(ben.received(digest), SIZE);
    store.clean(hours(2), &kept_for_ana).unwrap();
    assert_eq!(send(&ben), SIZE);
    store.drop_replaced(hours(2), &kept_for_ana).unwrap();

    let [ana, ben] = senders(&folder.open(100));
    assert_eq!([ana.received(digest), ben.received(digest)], [SIZE, 0]);
}

#[test]
fn a_reader_follows_its_senders_copy_although_another_ends_first() {
    let folder = Folder::new();
    let [ana, ben] = senders(&folder.open(100));
    let mut reader = ben.arriving(Blob { digest: Digest::of(SECRET), size: SIZE });
    write(&begin(&ben), 1);
    assert_eq!(reader.read().unwrap(), Arrived::Bytes(SECRET[..10].to_vec()));
    send(&ana);
    assert_eq!(reader.read().unwrap(), Arrived::Nothing);
    send(&ben);
    assert_eq!(reader.read().unwrap(), Arrived::Bytes(SECRET[10..].to_vec()));
    assert_eq!(reader.read().unwrap(), Arrived::All);
}
