//! Stores each version of a tree as its changes to an earlier one, and reads its content from its packs.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read},
    ops::Range,
    os::unix::fs::FileExt as _,
};

use ::tree::{Changes, Extent, Extents, Index, Moving, Outline, Repacking, Salt};
use kernel::{Digest, Time};

use crate::{Blob, Store, StoreError, error::During as _, manifest::TreeLayers};

pub(crate) const READ: &str = "read a stored folder";

/// A tree whose content can be read.
pub struct StoredTree {
    pub layers: TreeLayers,
    extents: Extents,
}

/// The blobs from which the next version of a tree is made.
pub struct NewTree {
    pub base: Option<TreeLayers>,
    /// `None` if it is the same as its base.
    pub changes: Option<Digest>,
    pub packs: Vec<Digest>,
}

/// A tree whose index is in memory.
#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) index: Index,
    pub(crate) extents: Extents,
    pub(crate) packs: Vec<Blob>,
}

/// The bytes of some extents, one after the other.
struct Joined<'a> {
    store: &'a Store,
    packs: &'a [Blob],
    /// What is left, in reverse order.
    extents: Vec<Extent>,
    open: Option<(u32, File)>,
}

impl Store {
    /// Stores a version of a tree, and returns the digest of its manifest.
    pub fn add_tree(&self, new: NewTree, salt: &Salt, now: Time) -> Result<Digest, StoreError> {
        self.add_manifest(&self.add_contents(&self.contents_of(new)?, Moving::Sparse, salt, now)?, now)
    }

    pub(crate) fn contents_of(&self, NewTree { base, changes, packs }: NewTree) -> Result<Contents, StoreError> {
        let find = |digest| self.size(digest).map(|size| Blob { digest, size }).ok_or(StoreError::UnknownBlob(digest));
        let mut contents = Contents::default();
        if let Some(base) = base {
            contents.index = Index::decode(self.read_whole(base.folder_index())?).map_err(invalid)?;
            contents.extents = Extents::decode(&self.read_whole(base.extents)?).map_err(invalid)?;
            contents.packs = base.packs;
        }
        if let Some(changes) = changes {
            let changes = Changes::decode(self.read_whole(find(changes)?)?).map_err(invalid)?;
            let applied = changes.apply(&contents.index, &contents.extents, contents.packs.len() as u32);
            (contents.index, contents.extents) = applied.map_err(invalid)?;
        }
        for digest in packs {
            contents.packs.push(find(digest)?);
        }
        Ok(contents)
    }

    /// Stores all blobs of a tree but its manifest.
    pub(crate) fn add_contents(
        &self,
        Contents { index, extents, packs }: &Contents,
        moving: Moving,
        salt: &Salt,
        now: Time,
    ) -> Result<TreeLayers, StoreError> {
        let (packs, extents) = match self.repack(extents, packs, moving, salt, now) {
            Err(error) if error.is_full() => self.repack(extents, packs, Moving::Nothing, salt, now)?,
            repacked => repacked?,
        };
        Ok(TreeLayers {
            outline: self.add(Outline::of(index).encode().as_slice(), now)?,
            index: self.add(index.as_bytes(), now)?,
            extents: self.add(extents.encode().as_slice(), now)?,
            packs,
            files: BTreeMap::new(),
            space: index.space(),
            series: Digest::of(salt),
        })
    }

    pub(crate) fn add_manifest(&self, layers: &TreeLayers, now: Time) -> Result<Digest, StoreError> {
        let built = layers.build(self.read_whole(layers.outline)?);
        let built = built.map_err(|error| StoreError::Unpackable(error.to_string()))?;
        Ok(self.add(built.manifest.as_slice(), now)?.digest)
    }

    pub fn open_tree(&self, layers: TreeLayers) -> Result<StoredTree, StoreError> {
        let extents = Extents::decode(&self.read_whole(layers.extents)?).map_err(invalid)?;
        Ok(StoredTree { layers, extents })
    }

    /// Returns some ranges of a tree's content. The caller limits their length.
    pub fn read_content(&self, tree: &StoredTree, ranges: &[Range<u64>]) -> Result<Vec<u8>, StoreError> {
        let mut extents = Vec::new();
        for range in ranges {
            extents.extend(tree.extents.locate(range.clone()).map_err(invalid)?);
        }
        self.read_extents(&tree.layers.packs, extents)
    }

    /// Returns some ranges of a blob. The caller limits their length.
    pub fn read_ranges(&self, blob: Blob, ranges: &[Range<u64>]) -> Result<Vec<u8>, StoreError> {
        let extent = |range: &Range<u64>| Extent { pack: 0, offset: range.start, length: range.end - range.start };
        self.read_extents(&[blob], ranges.iter().filter(|range| !range.is_empty()).map(extent).collect())
    }

    fn read_whole(&self, blob: Blob) -> Result<Vec<u8>, StoreError> {
        if blob.size > Changes::MAX_BYTES {
            return Err(StoreError::Unpackable("it has too many files, or they are too large".to_owned()));
        }
        self.read_ranges(blob, std::slice::from_ref(&(0..blob.size)))
    }

    fn read_extents(&self, packs: &[Blob], extents: Vec<Extent>) -> Result<Vec<u8>, StoreError> {
        let mut bytes = vec![0; extents.iter().map(|extent| extent.length as usize).sum()];
        Joined::new(self, packs, extents).read_exact(&mut bytes).map_err(|error| match error.downcast() {
            Ok(error) => error,
            Err(error) => invalid(error),
        })?;
        Ok(bytes)
    }

    /// Returns the packs that a tree keeps, and its content in them.
    fn repack(
        &self,
        extents: &Extents,
        packs: &[Blob],
        moving: Moving,
        salt: &Salt,
        now: Time,
    ) -> Result<(Vec<Blob>, Extents), StoreError> {
        let sizes: Vec<_> = packs.iter().map(|pack| pack.size).collect();
        let Repacking { kept, moved, mut extents } = extents.repack(&sizes, moving).map_err(invalid)?;
        let mut kept: Vec<_> = kept.into_iter().map(|number| packs[number]).collect();
        for pack in &kept {
            self.touch(pack.digest, now).ok_or(StoreError::UnknownBlob(pack.digest))?;
        }
        for moved in moved {
            let added = self.add(salt.as_slice().chain(Joined::new(self, packs, moved)), now);
            kept.push(added.map_err(|error| match error {
                StoreError::Source(source) => source.downcast().unwrap_or_else(StoreError::Source),
                error => error,
            })?);
        }
        let packs = extents.renumber().into_iter().map(|number| kept[number]).collect();
        Ok((packs, extents))
    }
}

impl<'a> Joined<'a> {
    fn new(store: &'a Store, packs: &'a [Blob], mut extents: Vec<Extent>) -> Self {
        extents.reverse();
        Self { store, packs, extents, open: None }
    }

    fn read_next(&mut self, buffer: &mut [u8]) -> Result<usize, StoreError> {
        let Some(extent) = self.extents.last_mut() else { return Ok(0) };
        let pack = self.packs.get(extent.pack as usize).filter(|pack| extent.offset + extent.length <= pack.size);
        let digest = pack.ok_or_else(|| StoreError::Unpackable("it has no such bytes".to_owned()))?.digest;
        let file = match self.open.take() {
            Some((number, file)) if number == extent.pack => file,
            Some(_) | None => self.store.open_blob(digest).map_err(|_| StoreError::UnknownBlob(digest))?,
        };
        let length = usize::try_from(extent.length).unwrap_or(usize::MAX).min(buffer.len());
        file.read_exact_at(&mut buffer[..length], extent.offset).during(READ, &self.store.folders.blob(digest))?;
        self.open = Some((extent.pack, file));
        extent.offset += length as u64;
        extent.length -= length as u64;
        if extent.length == 0 {
            self.extents.pop();
        }
        Ok(length)
    }
}

impl Read for Joined<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.read_next(buffer).map_err(io::Error::other)
    }
}

pub(crate) fn invalid(error: io::Error) -> StoreError {
    StoreError::Unpackable(error.to_string())
}
