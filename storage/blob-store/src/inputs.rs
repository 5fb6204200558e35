//! Stores the input of a job as a tree.
//!
//! Its manifest also names the blobs that belong to the job, such as the values of its tasks. The tree has those that workers read, after
//! the working folder. That comes first, so its own index describes the start of the tree's content.

use std::{collections::BTreeMap, io, path::Path};

use ::tree::{Attributes, ChunkDigest, Entry, Kind, Listing, Moving, Places, Salt, input};
use kernel::{Digest, Time};

use crate::{
    Blob, Store, StoreError,
    error::During as _,
    manifest::{FileName, TreeLayers},
    packs::{Contents, NewTree, READ, invalid},
};

/// An input that is being put together.
#[derive(Default)]
pub struct NewInput {
    pub folder: Listing,
    pub files: BTreeMap<FileName, Blob>,
    /// Which earlier inputs a provider may start from: see [`TreeLayers::series`].
    pub series: Option<Digest>,
    places: Places,
    packs: Vec<Blob>,
}

impl NewInput {
    /// Returns whether its folder can have a chunk.
    pub fn has_chunk(&self, digest: &ChunkDigest) -> bool {
        self.places.contains(digest)
    }

    /// Adds a blob that has chunks at these offsets.
    pub fn add_pack(&mut self, digest: Digest, size: u64, chunks: impl IntoIterator<Item = (ChunkDigest, u64)>) {
        for (chunk, offset) in chunks {
            self.places.insert(chunk, self.packs.len() as u32, offset);
        }
        self.packs.push(Blob { digest, size });
    }

    /// Lets its folder have the chunks of a tree, and returns the files of that.
    fn add_contents(&mut self, Contents { index, extents, packs }: Contents) -> Result<Listing, StoreError> {
        self.places.add_tree(&index, &extents, self.packs.len() as u32).map_err(invalid)?;
        self.packs.extend(packs);
        Ok(Listing::of(&index))
    }
}

impl Store {
    /// Lets a new input have the chunks of an uploaded folder, and returns its files.
    pub fn open_folder(&self, upload: NewTree, new: &mut NewInput) -> Result<Listing, StoreError> {
        new.add_contents(self.contents_of(upload)?)
    }

    /// Lets a new input have the chunks of a stored one, and returns the files of its working folder.
    pub fn open_input(&self, stored: &TreeLayers, new: &mut NewInput) -> Result<Listing, StoreError> {
        self.open_folder(NewTree { base: Some(stored.clone()), changes: None, packs: Vec::new() }, new)
    }

    /// Stores an input, and returns the digest of its manifest. Its tree has the `visible` ones of its files.
    ///
    /// Its packs have nothing that it doesn't use, so a file is gone once all jobs that have it are.
    pub fn add_input(&self, mut new: NewInput, visible: &[&str], salt: &Salt, now: Time) -> Result<Digest, StoreError> {
        let index = self.add(new.folder.index().map_err(invalid)?.as_bytes(), now)?;
        let name = input::INDEX.parse().map_err(|error| invalid(io::Error::other(error)))?;
        new.files.insert(name, index);

        let mut all = std::mem::take(&mut new.folder).below(Path::new(input::FOLDER));
        for (name, blob) in new.files.clone() {
            if name.as_str() == input::INDEX || visible.contains(&name.as_str()) {
                let chunks = self.list_file(name.as_str(), blob, &mut all)?;
                new.add_pack(blob.digest, blob.size, chunks);
            }
        }
        let index = all.index().map_err(invalid)?;
        let extents = new.places.extents_of(&index).map_err(invalid)?;
        let layers = self.add_contents(&Contents { index, extents, packs: new.packs }, Moving::Unused, salt, now)?;
        let series = new.series.unwrap_or(layers.series);
        self.add_manifest(&TreeLayers { files: new.files, series, ..layers }, now)
    }

    /// Adds a blob to a listing as a file, and returns the offsets of its chunks.
    fn list_file(&self, name: &str, blob: Blob, listing: &mut Listing) -> Result<Vec<(ChunkDigest, u64)>, StoreError> {
        let attributes = Attributes { mode: Some(0o444), ..Attributes::default() };
        let entry = Entry { size: blob.size, attributes, ..Entry::new(name, Kind::File) };
        let mut content = self.open_blob(blob.digest).map_err(|_| StoreError::UnknownBlob(blob.digest))?;
        let mut chunks = Vec::new();
        let mut offset = 0;
        let listed = listing.insert(&entry, &mut content, &mut |digest, bytes| {
            chunks.push((digest, offset));
            offset += bytes.len() as u64;
            Ok(())
        });
        listed.during(READ, &self.folders.blob(blob.digest))?;
        Ok(chunks)
    }
}
