//! Converts the checkpoints of versions up to 0.6: a tar archive in `checkpoints/TASK`, which becomes the only pack of a tree.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    os::unix::fs::FileExt as _,
    path::Path,
};

use archive::BLOCK;
use kernel::{Digest, Span};
use tree::{Kind, Stored};
use worker::delta::{MANIFEST, OUTPUTS, SCRATCH, STREAMS, Stage, Summary, Tally};

use super::{Checkpoints, KEPT};

/// The folder of a job with such archives.
pub(crate) const FOLDER: &str = "checkpoints";

impl Checkpoints {
    /// Takes over an archive. It is only removed once the tree is on the disk.
    pub(crate) fn migrate(&self, archive: &Path) -> io::Result<()> {
        if !is_intact(archive)? {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "it is damaged"));
        }
        if self.describe().is_none() {
            fs::create_dir_all(&self.0)?;
            let pack = self.new_pack();
            fs::hard_link(archive, &pack)
                .or_else(|_| fs::copy(archive, &pack).and_then(|_| File::open(&pack)?.sync_all()))?;
            let (tree, summary) = read_archive(&pack)?;
            self.store(KEPT, tree, summary, self.lock()?)?;
            File::options().write(true).open(self.0.join(KEPT))?.set_modified(archive.metadata()?.modified()?)?;
        }
        fs::remove_file(archive)
    }
}

pub(super) fn read_archive(archive: &Path) -> io::Result<(Stored, Summary)> {
    let tree = Stored::of_tar(archive)?;
    let mut unique = Tally::default();
    for entry in tree.index.entries().filter(|entry| entry.kind != Kind::Folder) {
        if !entry.path.starts_with(MANIFEST) && !entry.path.starts_with(STREAMS) {
            unique.add(entry.path.trim_prefix(OUTPUTS).trim_prefix(SCRATCH), entry.size);
        }
    }
    Ok((tree, Summary { stage: Stage::Running, resumes: true, duration: Span::default(), unique }))
}

/// Returns whether an archive matches the digest that follows its last block. Those of version 0.3 have none, and pass.
fn is_intact(archive: &Path) -> io::Result<bool> {
    let file = File::open(archive)?;
    let length = file.metadata()?.len();
    let end = length - length % BLOCK;
    let mut digest = [0; 32];
    if length - end != digest.len() as u64 {
        return Ok(length == end);
    }
    file.read_exact_at(&mut digest, end)?;
    Ok(Digest::of_content(file.take(end))? == Digest(digest))
}
