//! Which pieces of a blob are here, and which ones somebody is fetching: the bookkeeping of a copy, without any I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    path::PathBuf,
};

use kernel::Digest;
use parking_lot::{Mutex, RwLock};

use crate::{Blob, StoreError, prefix::Prefix};

/// Bytes that a copy lacks: a whole piece of the blob, or the rest of one that an earlier try began.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Piece {
    /// The offset of the first missing byte.
    pub offset: u64,
    /// The number of missing bytes, at least 1.
    pub length: u64,
}

/// The pieces of one blob. The work and memory depend on the pieces under way, not on the size of the blob.
#[derive(Clone)]
pub(crate) struct Pieces {
    size: u64,
    /// Bytes in each piece but the last.
    length: u64,
    /// The number of complete pieces before the first gap.
    front: u64,
    /// Complete pieces after that gap.
    beyond: BTreeSet<u64>,
    /// Pieces that have a claimant or some bytes.
    begun: BTreeMap<u64, Begun>,
}

#[derive(Clone, Default)]
struct Begun {
    received: u64,
    claimant: Option<u64>,
    /// Whether a write is under way. Only one may be: otherwise the file could have other bytes than those hashed.
    is_busy: bool,
}

impl Pieces {
    /// Creates the pieces of a blob of `size` bytes, of which the `complete` ones are on the disk.
    pub(crate) fn new(size: u64, length: u64, front: u64, beyond: BTreeSet<u64>) -> Self {
        let mut pieces = Self { size, length, front: 0, beyond, begun: BTreeMap::new() };
        let count = pieces.count();
        pieces.front = front.min(count);
        pieces.beyond.retain(|piece| *piece < count);
        pieces.close_gap();
        pieces
    }

    /// Returns the number of complete pieces before the first gap, and the complete ones after it.
    pub(crate) fn complete(&self) -> (u64, &BTreeSet<u64>) {
        (self.front, &self.beyond)
    }

    /// Returns the length of all pieces but the last.
    pub(crate) fn length(&self) -> u64 {
        self.length
    }

    /// Returns the number of bytes before the first piece that isn't complete on the disk.
    pub(crate) fn safe(&self) -> u64 {
        self.front.saturating_mul(self.length).min(self.size)
    }

    /// Returns the offset after the last complete piece.
    pub(crate) fn end(&self) -> u64 {
        let last = self.beyond.last().map_or(self.front, |last| last + 1);
        last.saturating_mul(self.length).min(self.size)
    }

    /// Returns the number of bytes before the first missing one.
    pub(crate) fn contiguous(&self) -> u64 {
        for piece in self.front..self.count() {
            let range = self.range(piece);
            let received = self.received_of(piece);
            if received < range.end - range.start {
                return range.start + received;
            }
        }
        self.size
    }

    /// Returns the number of missing bytes.
    pub(crate) fn missing(&self) -> u64 {
        let bytes = |piece: u64| self.range(piece).end - self.range(piece).start;
        let begun: u64 = self.begun.values().map(|begun| begun.received).sum();
        let beyond: u64 = self.beyond.iter().map(|piece| bytes(*piece)).sum();
        self.size - self.safe() - beyond - begun
    }

    /// Claims up to `most` missing pieces, in the order of their offsets.
    pub(crate) fn claim(&mut self, most: u64, claimant: u64) -> Vec<Piece> {
        let mut claimed = Vec::new();
        for piece in self.front..self.count() {
            if claimed.len() as u64 >= most {
                break;
            }
            let range = self.range(piece);
            let received = self.received_of(piece);
            let is_taken = self.begun.get(&piece).is_some_and(|begun| begun.claimant.is_some() || begun.is_busy);
            let length = range.end - range.start - received;
            if length > 0 && !is_taken {
                self.begun.entry(piece).or_default().claimant = Some(claimant);
                claimed.push(Piece { offset: range.start + received, length });
            }
        }
        claimed
    }

    /// Gives back the piece that contains `offset`, if this claimant has it. Its received bytes stay.
    pub(crate) fn release(&mut self, offset: u64, claimant: u64) {
        self.release_where(claimant, |piece, length| piece == offset / length);
    }

    /// Gives back all pieces of a claimant.
    pub(crate) fn release_all(&mut self, claimant: u64) {
        self.release_where(claimant, |_, _| true);
    }

    fn release_where(&mut self, claimant: u64, is_meant: impl Fn(u64, u64) -> bool) {
        self.begun.retain(|piece, begun| {
            if begun.claimant == Some(claimant) && is_meant(*piece, self.length) {
                begun.claimant = None;
            }
            begun.claimant.is_some() || begun.is_busy || begun.received > 0
        });
    }

    /// Begins a write at `offset`, and returns how many bytes it may have. [`Self::end_write`] must follow.
    pub(crate) fn begin_write(&mut self, offset: u64, claimant: u64) -> Result<u64, StoreError> {
        let piece = offset / self.length;
        let range = self.range(piece);
        let begun = self.begun.get_mut(&piece).filter(|begun| begun.claimant == Some(claimant) && !begun.is_busy);
        let begun = begun.ok_or(StoreError::Unclaimed { offset })?;
        let expected = range.start + begun.received;
        if offset != expected || offset >= range.end {
            return Err(StoreError::WrongOffset { offset, expected });
        }
        begun.is_busy = true;
        Ok(range.end - offset)
    }

    /// Ends a write that put `bytes` into the file, or 0 if it failed. Returns the piece if it has all bytes now.
    pub(crate) fn end_write(&mut self, offset: u64, bytes: u64) -> Option<u64> {
        let piece = offset / self.length;
        let range = self.range(piece);
        let begun = self.begun.get_mut(&piece)?;
        begun.is_busy = false;
        begun.received += bytes;
        (range.start + begun.received == range.end).then_some(piece)
    }

    /// Notes that all bytes of a piece are safe on the disk.
    pub(crate) fn finish(&mut self, piece: u64) {
        if self.begun.remove(&piece).is_some() {
            self.beyond.insert(piece);
            self.close_gap();
        }
    }

    fn close_gap(&mut self) {
        while self.beyond.remove(&self.front) {
            self.front += 1;
        }
        self.beyond = self.beyond.split_off(&self.front);
    }

    fn received_of(&self, piece: u64) -> u64 {
        let range = self.range(piece);
        if piece < self.front || self.beyond.contains(&piece) {
            return range.end - range.start;
        }
        self.begun.get(&piece).map_or(0, |begun| begun.received)
    }

    fn count(&self) -> u64 {
        self.size.div_ceil(self.length)
    }

    fn range(&self, piece: u64) -> Range<u64> {
        let start = piece.saturating_mul(self.length).min(self.size);
        start..start.saturating_add(self.length).min(self.size)
    }
}

/// The shared state of a copy.
pub(crate) struct Transfer {
    pub(crate) blob: Blob,
    /// See [`Store::copy_name`](crate::Store::copy_name).
    pub(crate) name: Digest,
    pub(crate) path: PathBuf,
    /// Locked for reading during each write, so that the end waits for them.
    pub(crate) stage: RwLock<Stage>,
    pub(crate) pieces: Mutex<Pieces>,
    /// The hash of the received bytes up to the first gap. Locked before `pieces`.
    pub(crate) prefix: Mutex<Prefix>,
    /// Held while the progress is written to the disk, so that a newer note follows an older one.
    pub(crate) saving: Mutex<()>,
}

/// How far a copy has got.
pub(crate) enum Stage {
    Running,
    /// The blob is in the store.
    Stored,
    /// The content had this digest.
    Refused(Digest),
    /// The file was damaged.
    Damaged,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pieces(size: u64) -> Pieces {
        Pieces::new(size, 10, 0, BTreeSet::new())
    }

    fn piece(offset: u64, length: u64) -> Piece {
        Piece { offset, length }
    }

    fn write(pieces: &mut Pieces, offset: u64, bytes: u64) -> Option<u64> {
        assert!(pieces.begin_write(offset, 1).unwrap() >= bytes);
        pieces.end_write(offset, bytes)
    }

    #[test]
    fn two_claimants_get_different_pieces() {
        let mut pieces = pieces(35);
        assert_eq!(pieces.claim(2, 1), [piece(0, 10), piece(10, 10)]);
        assert_eq!(pieces.claim(9, 2), [piece(20, 10), piece(30, 5)]);
        assert_eq!(pieces.claim(9, 1), []);
    }

    #[test]
    fn a_released_piece_keeps_its_received_bytes() {
        let mut pieces = pieces(35);
        pieces.claim(2, 1);
        assert_eq!(write(&mut pieces, 10, 4), None);
        pieces.release(14, 2);
        assert_eq!(pieces.claim(1, 2), [piece(20, 10)], "only its claimant can release a piece");
        pieces.release(14, 1);
        assert_eq!(pieces.claim(1, 2), [piece(14, 6)]);
        assert_eq!(pieces.missing(), 31);
    }

    #[test]
    fn a_piece_released_during_a_write_is_free_after_it() {
        let mut pieces = pieces(10);
        pieces.claim(1, 1);
        pieces.begin_write(0, 1).unwrap();
        pieces.release(0, 1);
        assert_eq!(pieces.claim(1, 2), []);
        pieces.end_write(0, 4);
        assert_eq!(pieces.claim(1, 2), [piece(4, 6)]);
    }

    #[test]
    fn bytes_must_continue_a_claimed_piece() {
        let mut pieces = pieces(35);
        assert!(matches!(pieces.begin_write(0, 1), Err(StoreError::Unclaimed { offset: 0 })));
        pieces.claim(4, 1);
        assert!(matches!(pieces.begin_write(0, 1), Ok(10)));
        assert!(matches!(pieces.begin_write(0, 1), Err(StoreError::Unclaimed { .. })), "one write at a time");
        assert!(matches!(pieces.begin_write(31, 1), Err(StoreError::WrongOffset { offset: 31, expected: 30 })));
        assert!(matches!(pieces.begin_write(35, 1), Err(StoreError::WrongOffset { .. })));
        assert!(matches!(pieces.begin_write(u64::MAX, 1), Err(StoreError::Unclaimed { .. })));
    }

    #[test]
    fn the_front_advances_over_pieces_that_arrived_before() {
        let mut pieces = pieces(35);
        pieces.claim(4, 1);
        assert_eq!(write(&mut pieces, 10, 10), Some(1));
        pieces.finish(1);
        assert_eq!((pieces.contiguous(), pieces.end(), pieces.missing()), (0, 20, 25));
        write(&mut pieces, 0, 10);
        write(&mut pieces, 20, 3);
        assert_eq!(pieces.contiguous(), 23);
        pieces.finish(0);
        assert_eq!(pieces.complete(), (2, &BTreeSet::new()));
    }

    #[test]
    fn huge_sizes_and_foreign_pieces_are_harmless() {
        let mut pieces = Pieces::new(u64::MAX, 16 << 20, 0, BTreeSet::new());
        assert_eq!(pieces.claim(1, 1), [piece(0, 16 << 20)]);
        assert_eq!(pieces.missing(), u64::MAX);
        let pieces = Pieces::new(25, 10, 1, BTreeSet::from([0, 1, 7, u64::MAX]));
        assert_eq!((pieces.complete(), pieces.missing()), ((2, &BTreeSet::new()), 5));
    }
}
