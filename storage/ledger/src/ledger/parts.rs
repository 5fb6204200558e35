//! A body that is too long for one frame: it is cut into parts, which take one frame each.
//!
//! ```text
//! part = version:u8 kind:u8 seq:u64 durable:u64 previous[32] following:u32 bytes
//! ```
//! The version is 2, so earlier programs refuse such a ledger as newer. The next four fields repeat those of the whole body, so that
//! each part tells which batches were on the disk. `following` counts the later parts. The hash chain has the hash of the whole body.

use super::frame::{self, BODY_MIN};

/// The version in the frame of a part.
pub(super) const VERSION: u8 = 2;
/// The offset of `following`.
const FOLLOWING: usize = BODY_MIN - 4;

/// Appends a body to `out` in frames whose bodies have at most `max` bytes. Returns `None` if there would be more than 2³².
pub(super) fn split(out: &mut Vec<u8>, max: usize, body: &[u8]) -> Option<()> {
    let chunks = body.chunks(max.saturating_sub(BODY_MIN).max(1));
    let count = u32::try_from(chunks.len()).ok()?;
    for (chunk, following) in chunks.zip((0..count).rev()) {
        let start = frame::begin(out);
        out.push(VERSION);
        out.extend_from_slice(&body[1..FOLLOWING]);
        out.extend_from_slice(&following.to_le_bytes());
        out.extend_from_slice(chunk);
        frame::finish(out, start);
    }
    Some(())
}

/// The parts of one body that were read so far.
#[derive(Default)]
pub(super) struct Parts {
    pub(super) body: Vec<u8>,
    /// The fields of the last part before `following`, and that number.
    last: Option<([u8; FOLLOWING], u32)>,
}

impl Parts {
    /// Adds the next frame, and returns whether the body is complete; `None` if the frame is not the next part.
    pub(super) fn add(&mut self, frame: &[u8]) -> Option<bool> {
        let (fields, rest) = frame.split_first_chunk::<FOLLOWING>()?;
        let (following, bytes) = rest.split_first_chunk()?;
        let following = u32::from_le_bytes(*following);
        let is_next =
            |(known, left): ([u8; FOLLOWING], u32)| known == *fields && left.checked_sub(1) == Some(following);
        if !self.last.is_none_or(is_next) {
            return None;
        }
        self.last = Some((*fields, following));
        self.body.extend_from_slice(bytes);
        Some(following == 0)
    }
}
