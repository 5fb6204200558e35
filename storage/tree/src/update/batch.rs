//! Groups the chunks that an update lacks.

use std::ops::Range;

use crate::index::Place;

/// A batch ends at this size. Several are in memory at once, and each costs a round trip.
const BYTES: u64 = 2 << 20;

/// Some ranges of a tree's content, in order.
#[derive(Debug)]
pub struct Batch {
    /// The file of the first range.
    pub(super) first: Place,
    ranges: Vec<Range<u64>>,
    bytes: u64,
}

#[derive(Default)]
pub(super) struct Batches(Vec<Batch>);

impl Batch {
    /// So many ranges fit into a request of 4 KiB.
    pub const MAX_RANGES: usize = 200;

    pub fn ranges(&self) -> &[Range<u64>] {
        &self.ranges
    }

    /// Returns the length of all its ranges.
    pub const fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl Batches {
    /// Adds a chunk of a file, which comes after all earlier ones.
    pub(super) fn add(&mut self, file: Place, chunk: Range<u64>) {
        let range = file.content + chunk.start..file.content + chunk.end;
        let bytes = chunk.end - chunk.start;
        let open = self.0.last_mut().filter(|batch| batch.bytes < BYTES && batch.ranges.len() < Batch::MAX_RANGES);
        let Some(batch) = open else { return self.0.push(Batch { first: file, ranges: vec![range], bytes }) };
        batch.bytes += bytes;
        match batch.ranges.last_mut() {
            Some(last) if last.end == range.start => last.end = range.end,
            Some(_) | None => batch.ranges.push(range),
        }
    }

    pub(super) fn finish(self) -> Vec<Batch> {
        self.0
    }
}
