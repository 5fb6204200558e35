//! The contents of a store: for each chunk, the blocks in which it differs from an earlier chunk, its *base*. A store of backups has a
//! file for each, so that it can remove any of them.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, BufReader, Cursor, Read, Write as _},
    path::PathBuf,
    sync::Arc,
};

use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use super::{
    originals::{ArchiveFile, Originals},
    pack::Pack,
};
use crate::{
    Error,
    blocks::{BLOCK, Blocks, CHUNK, Digest, Digests, Hash},
    frames,
};

/// The most bases behind a chunk. Longer chains save little more space, and are slow to read.
const MAX_DEPTH: u8 = 16;

#[derive(Clone)]
pub(super) struct Chunks {
    pub(super) folder: PathBuf,
    pub(super) keep_free: u64,
    pub(super) lock: Arc<File>,
    /// Whether this process has written all of them, and needs them only until it ends.
    pub(super) are_temporary: bool,
    pub(super) pack: Option<Arc<Pack>>,
    pub(super) originals: Originals,
    pub(super) archive: Option<Arc<ArchiveFile>>,
}

/// The start of a chunk's file. Its [`Blocks`] follow.
#[derive(Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) digests: Digests,
    base: Option<Digest>,
    depth: u8,
}

impl Chunks {
    pub(super) fn new(folder: PathBuf, keep_free: u64, lock: File) -> Self {
        Self {
            folder,
            keep_free,
            lock: Arc::new(lock),
            are_temporary: false,
            pack: None,
            originals: Originals::default(),
            archive: None,
        }
    }

    pub(super) fn has(&self, id: Digest) -> bool {
        self.pack.as_ref().map_or_else(|| self.header(id).is_some(), |pack| pack.has(id))
    }

    /// Returns whether it is known to have no chunk.
    pub(super) fn is_empty(&self) -> Result<bool, Error> {
        match &self.pack {
            _ if self.originals.0.is_some() => Ok(false),
            Some(pack) => Ok(pack.is_empty()),
            None => Ok(fs::read_dir(&self.folder)?.next().is_none()),
        }
    }

    /// Returns `None` if the chunk is missing, or a crash has left it empty.
    pub(super) fn header(&self, id: Digest) -> Option<Header> {
        self.open(id).ok().map(|(header, _)| header)
    }

    /// Returns a chunk's verified content.
    pub(super) fn load(&self, id: Digest, hash: Hash) -> Result<Vec<u8>, Error> {
        self.load_within(id, hash, MAX_DEPTH).map(|(_, chunk)| chunk)
    }

    /// Stores the chunk that results from these changes to `base`. It is neither verified nor durable yet.
    pub(super) fn add(&self, mut blocks: Blocks, mut base: Option<Header>) -> Result<(), Error> {
        let id = blocks.digests.id();
        if self.has(id) {
            return Ok(());
        }
        self.check_space()?;
        base.take_if(|_| blocks.mask.count() as usize == blocks.digests.count());
        if let Some(deep) = base.take_if(|base| base.depth >= MAX_DEPTH) {
            let mut chunk = self.load_or_discard(deep.digests.id())?;
            patch(&mut chunk, &blocks, Hash::Blake3)?;
            blocks = Blocks::of(&blocks.digests, &chunk)?;
        }
        let depth = base.as_ref().map_or(0, |base| base.depth + 1);
        let header =
            Header { digests: std::mem::take(&mut blocks.digests), base: base.map(|base| base.digests.id()), depth };
        let mut bytes = Vec::new();
        frames::write(&mut bytes, &header)?;
        frames::write(&mut bytes, &blocks)?;
        if let Some(pack) = &self.pack {
            return Ok(pack.append(id, &bytes)?);
        }
        let mut file = NamedTempFile::new_in(&self.folder)?;
        file.write_all(&bytes)?;
        let path = self.path(id);
        path.parent().map(fs::create_dir_all).transpose()?;
        file.persist(path).map_err(io::Error::from)?;
        Ok(())
    }

    /// Removes a damaged chunk and its damaged bases, so that the next copy fetches the data again.
    pub(super) fn load_or_discard(&self, id: Digest) -> Result<Vec<u8>, Error> {
        let loaded = self.load(id, Hash::Blake3);
        if loaded != Err(Error::Damaged) {
            return loaded;
        }
        let base = self.header(id).and_then(|header| header.base);
        match &self.pack {
            Some(pack) => pack.remove(id)?,
            None => durable::atomic::remove(&self.path(id))?,
        }
        base.map(|base| self.load_or_discard(base)).transpose()?;
        Err(Error::Changed)
    }

    pub(super) fn check_space(&self) -> Result<(), Error> {
        let disk = rustix::fs::fstatvfs(&self.lock)?;
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        if disk.f_blocks > 0 && free < self.keep_free.saturating_add(CHUNK) { Err(Error::DiskFull) } else { Ok(()) }
    }

    /// Adds a chunk and its bases to a set.
    pub(super) fn mark(&self, id: Digest, needed: &mut BTreeSet<Digest>) -> Result<(), Error> {
        let mut next = Some(id);
        while let Some(id) = next.filter(|id| needed.insert(*id)) {
            next = match self.open(id) {
                Err(Error::Damaged) => None,
                opened => opened?.0.base,
            };
        }
        Ok(())
    }

    /// Removes all other chunks, and temporary files.
    pub(super) fn sweep(&self, needed: &BTreeSet<Digest>) -> Result<(), Error> {
        for group in fs::read_dir(&self.folder)? {
            let group = group?;
            if !group.file_type()?.is_dir() {
                fs::remove_file(group.path())?;
                continue;
            }
            for entry in fs::read_dir(group.path())? {
                let entry = entry?;
                let id = hex::FromHex::from_hex(entry.file_name().as_encoded_bytes()).map(Digest::new);
                if id.is_ok_and(|id| !needed.contains(&id)) {
                    fs::remove_file(entry.path())?;
                }
            }
        }
        Ok(())
    }

    fn load_within(&self, id: Digest, hash: Hash, depth: u8) -> Result<(Digests, Vec<u8>), Error> {
        let (header, mut file) = self.open(id)?;
        let blocks = Blocks { digests: header.digests, ..frames::read(&mut file).or(Err(Error::Damaged))? };
        let base = header.base.map(|base| self.load_within(base, hash, depth.checked_sub(1).ok_or(Error::Damaged)?));
        let (digests, mut chunk) = base.transpose()?.unwrap_or_default();
        if !blocks.mask.contains(blocks.digests.missing_in(&digests)) || patch(&mut chunk, &blocks, hash).is_err() {
            return Err(Error::Damaged);
        }
        Ok((blocks.digests, chunk))
    }

    fn open(&self, id: Digest) -> Result<(Header, Box<dyn Read>), Error> {
        let opened = match &self.pack {
            Some(pack) => pack.read(id).map(|bytes| Box::new(Cursor::new(bytes)) as Box<dyn Read>),
            None => File::open(self.path(id)).map(|file| Box::new(BufReader::new(file)) as Box<dyn Read>),
        };
        let mut file = match opened {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(Error::Damaged),
            opened => opened?,
        };
        let header = frames::read::<Header>(&mut file).ok().filter(|header| header.digests.id() == id);
        Ok((header.ok_or(Error::Damaged)?, file))
    }

    fn path(&self, id: Digest) -> PathBuf {
        let name = hex::encode(*id);
        self.folder.join(&name[..2]).join(&name)
    }
}

fn patch(chunk: &mut Vec<u8>, blocks: &Blocks, hash: Hash) -> Result<(), Error> {
    if chunk.is_empty() {
        *chunk = vec![0; blocks.digests.count() * BLOCK];
    }
    blocks.unpack(hash, |offset, run| {
        chunk.get_mut(offset..offset + run.len()).ok_or(Error::Protocol)?.copy_from_slice(run);
        Ok(())
    })
}
