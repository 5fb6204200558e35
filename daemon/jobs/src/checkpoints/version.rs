//! The file of one version of a checkpoint.
//!
//! ```text
//! version   description as a line of JSON  extents  index
//! ```

use std::{
    fs::{self, File},
    io::{self, BufRead as _, BufReader, Write},
    path::Path,
    time::{SystemTime, UNIX_EPOCH},
};

use kernel::{Digest, Time};
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;
use tree::{Entry, Extents, Index, Kind, Stored};
use worker::delta::{INDEX, Stage, Summary};

/// What can be known about a version without reading its index.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Description {
    pub summary: Summary,
    /// The size of its tar archive.
    pub size: u64,
    /// The digest of its index.
    pub index: Digest,
    pub(super) packs: Vec<String>,
    extents_bytes: usize,
    #[serde(skip)]
    pub saved_at: Time,
}

/// A version whose packs stay until it is dropped.
pub struct Version {
    pub description: Description,
    pub tree: Stored,
    _lock: File,
}

impl Description {
    pub(super) fn read(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let saved_at = file.metadata()?.modified()?;
        let mut line = Vec::new();
        BufReader::new(file).read_until(b'\n', &mut line)?;
        Ok(Self { saved_at: time_of(saved_at), ..serde_json::from_slice(&line).map_err(|_| damaged())? })
    }

    /// Returns whether the task's next run starts from it, in a job that `resumes` or not.
    pub const fn is_resumed(&self, resumes: bool) -> bool {
        self.summary.resumes || resumes && matches!(self.summary.stage, Stage::Interrupted | Stage::Failed)
    }
}

impl Version {
    pub(super) fn new(tree: Stored, summary: Summary, lock: File) -> io::Result<Self> {
        let packs = tree.packs.iter().map(|pack| pack.file_name().unwrap_or_default().display().to_string());
        let description = Description {
            summary,
            size: tree.tar_size()? + 2 * archive::BLOCK,
            index: tree.index.digest(),
            packs: packs.collect(),
            extents_bytes: tree.extents.encode().len(),
            saved_at: Time::default(),
        };
        Ok(Self { description, tree, _lock: lock })
    }

    pub(super) fn read(path: &Path, lock: File) -> io::Result<Self> {
        let bytes = fs::read(path)?;
        let (line, rest) = bytes.split_at(bytes.iter().position(|byte| *byte == b'\n').ok_or_else(damaged)? + 1);
        let description: Description = serde_json::from_slice(line).map_err(|_| damaged())?;
        let (extents, index) = rest.split_at_checked(description.extents_bytes).ok_or_else(damaged)?;
        let index = Index::decode(index.to_vec())?;
        if index.digest() != description.index {
            return Err(damaged());
        }
        let packs = description.packs.iter().map(|name| path.with_file_name(name)).collect();
        Ok(Self { tree: Stored { index, extents: Extents::decode(extents)?, packs }, description, _lock: lock })
    }

    pub(super) fn write(&self, path: &Path) -> io::Result<()> {
        let mut file = NamedTempFile::new_in(path.parent().unwrap_or(path))?;
        let line = serde_json::to_vec(&self.description)?;
        file.write_all(&[&line[..], b"\n", &self.tree.extents.encode(), self.tree.index.as_bytes()].concat())?;
        file.as_file().sync_data()?;
        file.persist(path)?;
        Ok(())
    }

    /// Writes its files as a tar archive.
    ///
    /// # Errors
    /// `InvalidData` if it is damaged.
    pub fn write_archive(&self, mut to: &mut dyn Write) -> io::Result<()> {
        self.tree.write_tar(to)?;
        archive::write_end(&mut to)
    }

    /// Returns the entry that a worker gets before that archive, so that its next checkpoint can build on this one.
    pub(crate) fn index_entry(&self) -> io::Result<Vec<u8>> {
        let mut index = self.tree.index.as_bytes();
        let mut bytes = Vec::new();
        Entry { size: index.len() as u64, ..Entry::new(INDEX, Kind::File) }.write_tar(&mut index, &mut bytes)?;
        Ok(bytes)
    }
}

fn time_of(time: SystemTime) -> Time {
    Time(time.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64))
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "the checkpoint is damaged")
}
