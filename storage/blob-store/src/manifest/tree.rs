//! The manifest of a *tree*: a folder of the user's machine, as an index and packs. The crate `tree` has their formats.

use std::collections::BTreeMap;

use kernel::Digest;

use super::{
    Blob, Built, Descriptor, FileName, Manifest, ManifestError,
    build::{self, build},
};

const TREE: &str = "application/vnd.tombolo.tree.v1";
/// The media types of its configuration, of its first two layers, and of the others that have no name.
const OUTLINE: &str = "application/vnd.tombolo.tree.outline.v1";
const INDEX: &str = "application/vnd.tombolo.tree.index.v1";
const EXTENTS: &str = "application/vnd.tombolo.tree.extents.v1";
const PACK: &str = "application/vnd.tombolo.tree.pack.v1";
/// The annotation with [`TreeLayers::space`], as a decimal number.
const SPACE: &str = "io.tombolo.space";
/// The annotation with [`TreeLayers::series`].
const SERIES: &str = "io.tombolo.salt-digest";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TreeLayers {
    pub outline: Blob,
    pub index: Blob,
    pub extents: Blob,
    pub packs: Vec<Blob>,
    /// The named files of a job's input.
    pub files: BTreeMap<FileName, Blob>,
    /// The disk space that it takes at a provider.
    pub space: u64,
    /// The digest of a salt, which is the same for all versions of a folder. It keeps the manifests of different users and folders
    /// apart, even if they have no pack.
    pub series: Digest,
}

impl TreeLayers {
    pub(super) fn of(manifest: &Manifest) -> Option<Self> {
        let blob = |descriptor: &Descriptor| Blob { digest: descriptor.digest, size: descriptor.size };
        let outline = manifest.config.as_ref().filter(|_| manifest.artifact_type.as_deref() == Some(TREE))?;
        let [index, extents, others @ ..] = manifest.layers.as_slice() else { return None };
        Some(Self {
            outline: blob(outline),
            index: blob(index),
            extents: blob(extents),
            packs: others.iter().filter(|layer| layer.file.is_none()).map(blob).collect(),
            files: others.iter().filter_map(|layer| Some((layer.file.clone()?, blob(layer)))).collect(),
            space: manifest.annotations.get(SPACE)?.parse().ok()?,
            series: manifest.annotations.get(SERIES)?.parse().ok()?,
        })
    }

    pub fn blobs(&self) -> impl Iterator<Item = Blob> {
        [self.outline, self.index, self.extents]
            .into_iter()
            .chain(self.packs.iter().chain(self.files.values()).copied())
    }

    /// Returns the index of the user's own files: all of a mount, or the working folder of an input.
    pub fn folder_index(&self) -> Blob {
        let named = self.files.iter().find(|(name, _)| name.as_str() == ::tree::input::INDEX);
        named.map_or(self.index, |(_, blob)| *blob)
    }

    /// Builds the manifest. `outline` has the bytes of that blob.
    pub(crate) fn build(&self, outline: Vec<u8>) -> Result<Built, ManifestError> {
        let packs = self.packs.iter().map(|pack| (PACK, *pack));
        let layers = [(INDEX, self.index), (EXTENTS, self.extents)].into_iter().chain(packs);
        let layers = layers.map(|(media_type, blob)| build::Descriptor::new(media_type, blob));
        let layers = layers.chain(self.files.iter().map(|(name, blob)| build::Descriptor::file(name, *blob))).collect();
        let annotations = [(SPACE, self.space.to_string()), (SERIES, self.series.to_string())];
        let annotations = BTreeMap::from(annotations.map(|(name, value)| (name.to_owned(), value)));
        build(Some(TREE), OUTLINE, outline, layers, &annotations)
    }
}
