//! Files of this machine that a snapshot may use in place of its chunks, so that unchanged data neither travels nor takes space.

use std::{fs::File, ops::Range, os::unix::fs::FileExt as _, path::Path, sync::Arc};

use crate::blocks::{Digest, Digests, padded};

/// Opens the file that may have the same content as a path of the volume.
type Open = dyn Fn(&Path) -> Option<File> + Send + Sync;

#[derive(Clone, Default)]
pub(super) struct Originals(pub(super) Option<Arc<Open>>);

impl Originals {
    /// Returns a chunk of the volume's file, if the original has the same one in the same place.
    pub(super) fn load(&self, path: &Path, range: &Range<u64>, id: Digest) -> Option<Vec<u8>> {
        let file = self.0.as_ref()?(path)?;
        let length = range.end - range.start;
        let mut chunk = padded(length);
        file.read_exact_at(&mut chunk[..length as usize], range.start).ok()?;
        (Digests::of(&chunk).id() == id).then_some(chunk)
    }
}
