//! Random operations with restarts in between, compared with a simple model: it has all pieces of all blobs in memory.
//!
//! `PROPTEST_RNG_SEED` chooses other operations, and `PROPTEST_CASES` more.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Digest, Time};
use proptest::prelude::*;

use super::{Folder, HOUR, read};
use crate::{Copy, Piece, Store, StoreError, UploadId};

/// The sizes of the blobs: none, some and many pieces of 10 bytes.
const SIZES: [usize; 5] = [0, 7, 20, 35, 61];
/// Fits some of them at once.
const QUOTA: u64 = 130;
const DAY: u64 = 24 * HOUR;

#[derive(Debug, Clone)]
enum Step {
    BeginUpload(usize),
    /// Appends up to so many bytes, from the right offset or from another.
    Append(usize, usize, bool),
    /// Ends an upload, with the right digest or with another.
    FinishUpload(usize, bool),
    CancelUpload(usize),
    BeginCopy(usize),
    /// Claims so many pieces, and writes so many bytes of each; wrong ones, if the flag is set.
    Fetch(usize, u64, usize, bool),
    FinishCopy(usize),
    DropCopy(usize),
    Touch(usize),
    Open(usize),
    /// Cleans after so many minutes, and keeps one of the blobs.
    Clean(u64, usize),
    Tree(usize),
    RemoveTree(usize),
    /// Opens the folder again, as after a kill.
    Restart,
}

fn step() -> impl Strategy<Value = Step> {
    let blob = 0..SIZES.len();
    let any = 0..8_usize;
    let rarely = || prop::bool::weighted(0.1);
    prop_oneof![
        2 => blob.clone().prop_map(Step::BeginUpload),
        6 => (any.clone(), 0..40_usize, rarely()).prop_map(|(at, bytes, wrong)| Step::Append(at, bytes, wrong)),
        2 => (any.clone(), rarely()).prop_map(|(at, wrong)| Step::FinishUpload(at, wrong)),
        1 => any.clone().prop_map(Step::CancelUpload),
        3 => blob.clone().prop_map(Step::BeginCopy),
        8 => (any.clone(), 0..5_u64, 1..14_usize, prop::bool::weighted(0.03))
            .prop_map(|(at, most, bytes, wrong)| Step::Fetch(at, most, bytes, wrong)),
        3 => any.clone().prop_map(Step::FinishCopy),
        1 => any.prop_map(Step::DropCopy),
        1 => blob.clone().prop_map(Step::Touch),
        1 => blob.clone().prop_map(Step::Open),
        2 => (prop_oneof![0..90_u64, 600..1500_u64], blob.clone()).prop_map(|(time, keep)| Step::Clean(time, keep)),
        1 => blob.clone().prop_map(Step::Tree),
        1 => blob.prop_map(Step::RemoveTree),
        2 => Just(Step::Restart),
    ]
}

fn content(blob: usize) -> Vec<u8> {
    (0..SIZES[blob]).map(|at| (at * 7 + blob) as u8).collect()
}

fn digest(blob: usize) -> Digest {
    Digest::of(&content(blob))
}

/// The digest of the manifest whose only file is this blob.
fn manifest(blob: usize) -> Digest {
    Digest::of(&[blob as u8])
}

/// The earliest and the latest time that the store may take for the last use. It doesn't know the times of all uses.
#[derive(Clone, Copy)]
struct Used {
    earliest: u64,
    latest: u64,
    /// The earliest time that the store may find after a restart.
    noted: u64,
}

impl Used {
    fn at(now: u64) -> Self {
        Self { earliest: now, latest: u64::MAX, noted: now }
    }

    fn again(&mut self, now: u64) {
        *self = Self { noted: self.noted, ..Self::at(now) };
    }

    fn restart(&mut self) {
        *self = Self { earliest: self.noted, latest: u64::MAX, noted: self.noted };
    }
}

struct ModelUpload {
    id: UploadId,
    blob: usize,
    length: usize,
    used: Used,
}

/// A copy, with the received bytes of each piece, and its claimant.
struct ModelCopy {
    pieces: Vec<(usize, Option<usize>)>,
    has_wrong_bytes: Vec<bool>,
    used: Used,
}

/// A caller's part in a copy: the number of the caller, and the blob.
struct Caller {
    number: usize,
    blob: usize,
    copy: Copy,
}

#[derive(Default)]
struct Model {
    now: u64,
    blobs: BTreeMap<usize, Used>,
    uploads: Vec<ModelUpload>,
    copies: BTreeMap<usize, ModelCopy>,
    trees: BTreeSet<usize>,
    callers: Vec<Caller>,
    /// The number of callers so far.
    numbers: usize,
}

impl Model {
    fn used(&self) -> u64 {
        let blobs = self.blobs.keys().chain(self.copies.keys()).map(|blob| SIZES[*blob]);
        blobs.chain(self.uploads.iter().map(|upload| upload.length)).sum::<usize>() as u64
    }

    fn store(&mut self, blob: usize) {
        self.blobs.insert(blob, Used::at(self.now));
    }

    fn step(&mut self, store: &Store, step: Step) {
        let now = Time(self.now);
        match step {
            Step::BeginUpload(blob) => {
                let id = store.begin_upload(now).unwrap();
                self.uploads.push(ModelUpload { id, blob, length: 0, used: Used::at(self.now) });
            }
            Step::Append(at, bytes, is_wrong) => {
                let free = QUOTA - self.used();
                let Some(upload) = self.uploads.get_mut(at) else { return };
                let content = content(upload.blob);
                let bytes = &content[upload.length..(upload.length + bytes).min(content.len())];
                let offset = upload.length as u64 + u64::from(is_wrong);
                match store.append(upload.id, Some(offset), bytes, now) {
                    Ok(length) => {
                        upload.length += bytes.len();
                        upload.used.again(self.now);
                        assert!(!is_wrong);
                        assert!(length == upload.length as u64);
                        assert!(bytes.len() as u64 <= free);
                    }
                    Err(StoreError::WrongOffset { expected, .. }) => {
                        assert!(is_wrong);
                        assert!(expected + 1 == offset);
                    }
                    Err(StoreError::Full { .. }) => assert!(bytes.len() as u64 > free),
                    Err(error) => panic!("{error}"),
                }
            }
            Step::FinishUpload(at, is_wrong) => {
                if at >= self.uploads.len() {
                    return;
                }
                let ModelUpload { id, blob, length, .. } = self.uploads.remove(at);
                let is_complete = length == SIZES[blob] && !is_wrong;
                let expected = if is_wrong { manifest(0) } else { digest(blob) };
                match store.finish_upload(id, expected, now) {
                    Ok(stored) => {
                        assert!(is_complete);
                        assert!(stored.size == length as u64);
                    }
                    Err(StoreError::OtherContent { .. }) => assert!(!is_complete),
                    Err(error) => panic!("{error}"),
                }
                if is_complete {
                    self.store(blob);
                }
            }
            Step::CancelUpload(at) => {
                if at < self.uploads.len() {
                    store.cancel_upload(self.uploads.remove(at).id);
                }
            }
            Step::BeginCopy(blob) => self.begin_copy(store, blob),
            Step::Fetch(at, most, bytes, is_wrong) => self.fetch(at, most, bytes, is_wrong),
            Step::FinishCopy(at) => self.finish_copy(at),
            Step::DropCopy(at) => {
                if at < self.callers.len() {
                    let Caller { number, blob, .. } = self.callers.remove(at);
                    let pieces = self.copies.get_mut(&blob).map(|copy| &mut copy.pieces).into_iter().flatten();
                    pieces.filter(|piece| piece.1 == Some(number)).for_each(|piece| piece.1 = None);
                }
            }
            Step::Touch(blob) => {
                assert_eq!(store.touch(digest(blob), now).is_some(), self.blobs.contains_key(&blob));
                self.blobs.entry(blob).and_modify(|used| *used = Used::at(self.now));
            }
            Step::Open(blob) => {
                assert_eq!(store.open_blob(digest(blob)).is_ok(), self.blobs.contains_key(&blob));
                self.blobs.entry(blob).and_modify(|used| *used = Used::at(self.now));
            }
            Step::Clean(minutes, keep) => self.clean(store, minutes, keep),
            Step::Tree(blob) => {
                let files = BTreeMap::from([("folder/file".parse().unwrap(), digest(blob))]);
                let tree = store.tree(manifest(blob), &files);
                assert_eq!(tree.is_ok(), self.blobs.contains_key(&blob));
                if let Ok(tree) = tree {
                    assert_eq!(std::fs::read(tree.join("folder/file")).unwrap(), content(blob));
                    self.trees.insert(blob);
                    self.store(blob);
                }
            }
            Step::RemoveTree(blob) => {
                store.remove_tree(manifest(blob)).unwrap();
                if self.trees.remove(&blob) {
                    self.store(blob);
                }
            }
            Step::Restart => unreachable!("the caller opens the store"),
        }
    }

    fn begin_copy(&mut self, store: &Store, blob: usize) {
        let size = SIZES[blob] as u64;
        let is_known = self.blobs.contains_key(&blob) || self.copies.contains_key(&blob);
        let fits = size <= QUOTA - self.used();
        let copy = match store.begin_copy(digest(blob), size, Time(self.now)) {
            Ok(copy) => copy,
            Err(StoreError::Full { .. }) => {
                assert!(!is_known);
                assert!(!fits);
                return;
            }
            Err(error) => panic!("{error}"),
        };
        assert!(is_known || fits);
        if self.blobs.contains_key(&blob) {
            self.store(blob);
            assert!(copy.missing(9).is_empty());
            assert!(copy.finish().is_ok());
        } else {
            let count = SIZES[blob].div_ceil(10);
            let pieces = vec![(0, None); count];
            let has_wrong_bytes = vec![false; count];
            let new = ModelCopy { pieces, has_wrong_bytes, used: Used::at(self.now) };
            self.copies.entry(blob).or_insert(new);
            self.numbers += 1;
            self.callers.push(Caller { number: self.numbers, blob, copy });
        }
    }

    fn fetch(&mut self, at: usize, most: u64, bytes: usize, is_wrong: bool) {
        let Some(Caller { number, blob, copy }) = self.callers.get(at) else { return };
        let model = self.copies.get_mut(blob).unwrap();
        let content = content(*blob);
        let length = |piece: usize| (content.len() - piece * 10).min(10);
        let mut expected = Vec::new();
        for (piece, (received, claimant)) in model.pieces.iter_mut().enumerate() {
            if claimant.is_none() && *received < length(piece) && (expected.len() as u64) < most {
                *claimant = Some(*number);
                let offset = (piece * 10 + *received) as u64;
                let length = (length(piece) - *received) as u64;
                expected.push(Piece { offset, length });
            }
        }
        let pieces = copy.missing(most);
        assert_eq!(pieces, expected);
        for piece in pieces.into_iter().rev() {
            let start = piece.offset as usize;
            let index = piece.offset as usize / 10;
            let mut block = content[start..start + bytes.min(piece.length as usize)].to_vec();
            if is_wrong {
                block[0] ^= 1;
                model.has_wrong_bytes[index] = true;
            }
            copy.write(piece.offset, &block).unwrap();
            model.pieces[index].0 += block.len();
            model.used.again(self.now);
            // Some callers keep a piece, and do nothing.
            if model.pieces[index].0 < length(index) && bytes != 5 {
                copy.release(piece);
                model.pieces[index].1 = None;
            }
        }
    }

    fn finish_copy(&mut self, at: usize) {
        let Some(Caller { blob, copy, .. }) = self.callers.get(at) else { return };
        let blob = *blob;
        let result = copy.finish();
        let model = &self.copies[&blob];
        let missing = SIZES[blob] - model.pieces.iter().map(|piece| piece.0).sum::<usize>();
        let is_wrong = model.has_wrong_bytes.contains(&true);
        match result {
            Ok(_) => {
                assert!(missing == 0);
                assert!(!is_wrong);
                self.store(blob);
            }
            Err(StoreError::Incomplete { missing: reported, .. }) => return assert_eq!(reported, missing as u64),
            Err(StoreError::OtherContent { .. }) => {
                assert!(missing == 0);
                assert!(is_wrong);
            }
            Err(error) => panic!("{error}"),
        }
        self.copies.remove(&blob);
        self.callers.retain(|caller| caller.blob != blob);
    }

    /// Checks which blobs and transfers had to stay, and which had to go. The model takes the rest from the store.
    fn clean(&mut self, store: &Store, minutes: u64, keep: usize) {
        self.now += minutes * 60_000;
        let now = self.now;
        store.clean(Time(now), &BTreeSet::from([digest(keep)])).unwrap();
        let must_stay = |used: &Used, grace| now < used.earliest + grace;
        let must_go = |used: &Used, grace| used.latest != u64::MAX && now >= used.latest + grace;
        let check = |is_here: bool, used: &mut Used, is_kept: bool, grace: u64| {
            assert!(is_here || !is_kept && !must_stay(used, grace), "something went too early");
            assert!(!is_here || is_kept || !must_go(used, grace), "something stayed too long");
            used.latest = used.latest.min(now);
            used.noted = used.earliest;
            is_here
        };
        self.uploads.retain_mut(|upload| check(store.length(upload.id).is_ok(), &mut upload.used, false, DAY));
        let has_transfers = !self.uploads.is_empty() || !self.copies.is_empty();
        let callers: BTreeSet<_> = self.callers.iter().map(|caller| caller.blob).collect();
        let state = store.state.lock();
        let is_here = |blob| state.copies.contains_key(&digest(blob));
        let grace = |blob| if blob == keep { DAY } else { HOUR };
        self.copies.retain(|blob, copy| check(is_here(*blob), &mut copy.used, callers.contains(blob), grace(*blob)));
        drop(state);
        self.blobs.retain(|blob, used| {
            let is_kept = *blob == keep || self.trees.contains(blob);
            let is_here = check(store.size(digest(*blob)).is_some(), used, is_kept, HOUR);
            if has_transfers {
                used.latest = now;
            }
            is_here
        });
    }

    /// Forgets the parts that a kill destroys: claims, and pieces that are not complete.
    fn restart(&mut self) {
        self.callers.clear();
        for (blob, copy) in &mut self.copies {
            copy.used.restart();
            for (piece, (received, claimant)) in copy.pieces.iter_mut().enumerate() {
                *claimant = None;
                if *received < (SIZES[*blob] - piece * 10).min(10) {
                    *received = 0;
                    copy.has_wrong_bytes[piece] = false;
                }
            }
        }
        self.uploads.iter_mut().for_each(|upload| upload.used.restart());
        self.blobs.values_mut().for_each(|used| used.latest = u64::MAX);
    }
}

/// Number of cases: half a second's worth, or the value of `PROPTEST_CASES`.
fn cases() -> u32 {
    let set = ProptestConfig::default().cases;
    if std::env::var_os("PROPTEST_CASES").is_some() { set } else { set / 4 }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_operations_and_restarts_agree_with_the_model(steps in prop::collection::vec(step(), 1..60)) {
        let folder = Folder::new();
        let mut store = folder.open(QUOTA);
        let mut model = Model::default();
        for step in steps {
            if let Step::Restart = step {
                model.restart();
                store = folder.open(QUOTA);
            } else {
                model.step(&store, step);
            }
            prop_assert_eq!(store.used(), model.used());
        }
        for blob in 0..SIZES.len() {
            prop_assert_eq!(store.size(digest(blob)).is_some(), model.blobs.contains_key(&blob));
            if model.blobs.contains_key(&blob) {
                prop_assert_eq!(read(&store, digest(blob)), content(blob));
            }
        }
    }
}
