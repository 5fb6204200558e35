//! Joins the parts of a body that was too long for one frame.
//!
//! ```text
//! part = version:u8 kind:u8 seq:u64 durable:u64 previous[32] following:u32 bytes
//! ```
//! The version is 2, so earlier programs refuse such a ledger as newer. The next four fields repeat those of the whole body, so that
//! each part tells which batches were on the disk. `following` counts the later parts. The hash chain has the hash of the whole body.

use super::frame::FOLLOWING;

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
