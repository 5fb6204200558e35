//! OCI manifests: which blobs belong together, and the names of the files among them.
//!
//! [`Manifest::parse`] reads one; callers keep the received bytes, because the digest depends on them. [`for_files`],
//! [`for_component`] and [`for_folder`] build new ones.

mod build;
mod names;
mod tree;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use kernel::Digest;
use serde::{Deserialize, Deserializer, Serialize, de};

pub use self::{
    build::{Built, Interfaces, for_component, for_files, for_folder},
    names::{FileName, InvalidName},
    tree::TreeLayers,
};

/// The media type of image manifests, which artifacts use, too.
pub const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
/// The media type of an index.
pub const INDEX: &str = "application/vnd.oci.image.index.v1+json";
/// The largest manifest, in bytes: the limit that the OCI Distribution specification suggests to registries.
pub const MAX_BYTES: usize = 4 << 20;
/// The most files that a manifest may name. Models have some dozens.
pub const MAX_FILES: usize = 256;
/// The most parts of a packed folder.
pub const MAX_PARTS: usize = 2048;

/// Docker's names for the same formats.
const DOCKER_MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
const DOCKER_INDEX: &str = "application/vnd.docker.distribution.manifest.list.v2+json";
/// The configurations of images, which an engine can run.
const IMAGE_CONFIGS: [&str; 2] =
    ["application/vnd.oci.image.config.v1+json", "application/vnd.docker.container.image.v1+json"];
const COMPONENT_CONFIG: &str = "application/vnd.wasm.config.v0+json";
const COMPONENT: &str = "application/wasm";
/// ModelPack's types: of the manifest, and of the configuration.
const MODEL: [&str; 2] = ["application/vnd.cncf.model.manifest.v1+json", "application/vnd.cncf.model.config.v1+json"];
/// The annotations that name a layer's file, for ModelPack and for ORAS.
const MODEL_PATH: &str = "org.cncf.model.filepath";
const TITLE: &str = "org.opencontainers.image.title";
/// ORAS sets this annotation to `true` for a folder, which it packs into one layer.
const UNPACK: &str = "io.deis.oras.content.unpack";
/// The artifact type of a packed folder.
const FOLDER: &str = "application/vnd.tombolo.folder.v1";
/// The annotation that names a part of a packed folder that is a single file. It differs from [`TITLE`], or programs that know no
/// packed folders would take these files for the whole.
const FOLDER_PATH: &str = "io.tombolo.path";
/// The annotations with the [`Attributes`] of such a file, as decimal numbers.
const FOLDER_MODIFIED: &str = "io.tombolo.modified";
const FOLDER_MODE: &str = "io.tombolo.mode";

/// A complete blob, whose content has been checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Blob {
    /// The SHA-256 of the content.
    pub digest: Digest,
    /// The number of bytes.
    pub size: u64,
}

/// The kind of a manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A container image.
    Image,
    /// A model in the format of ModelPack.
    Model,
    /// Another artifact, such as files that ORAS has pushed.
    Artifact,
    /// A WebAssembly component or module.
    Component,
    /// A list of manifests, such as those of an image for several processors.
    Index,
}

/// The parts of a manifest that the library uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Manifest {
    pub kind: Kind,
    /// The configuration; `None` for an index.
    pub config: Option<Descriptor>,
    /// The layers: parts of an image, or files.
    pub layers: Vec<Descriptor>,
    /// The manifests that an index lists.
    pub manifests: Vec<Descriptor>,
    /// The manifest that this one describes, such as the image of a signature.
    pub subject: Option<Digest>,
    /// The type of an artifact.
    pub artifact_type: Option<String>,
    /// The annotations, such as `org.opencontainers.image.licenses`.
    pub annotations: BTreeMap<String, String>,
    /// The layers of a packed folder; empty for any other manifest.
    pub parts: Vec<Part>,
    /// The layers of a tree; `None` for any other manifest.
    pub tree: Option<TreeLayers>,
}

/// A part of a *packed folder*, which may have any number of files, links and folders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Part {
    /// A large file. It is mounted as it is, so it takes no further space.
    File(FileName, Blob, Option<Attributes>),
    /// A tar archive of neighbouring files.
    Archive(Blob),
}

/// The time and the permissions of a single file in a packed folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Attributes {
    /// Seconds since 1970.
    modified: u32,
    mode: u32,
}

impl Attributes {
    /// Everybody may read the file, because workloads run as other users. Only its owner may change it.
    pub const fn new(modified: u32, mode: u32) -> Self {
        Self { modified, mode: mode & 0o755 | 0o444 }
    }

    pub(crate) fn time(self) -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(self.modified.into())
    }

    pub(crate) const fn mode(self) -> u32 {
        self.mode
    }
}

impl Part {
    pub const fn blob(&self) -> Blob {
        match self {
            Self::File(_, blob, _) | Self::Archive(blob) => *blob,
        }
    }
}

/// A blob or a manifest that a manifest names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Descriptor {
    /// The SHA-256 of the content.
    pub digest: Digest,
    /// The number of bytes.
    pub size: u64,
    pub media_type: String,
    /// The name of the file, except in images.
    pub file: Option<FileName>,
    /// Whether the content is a tar of the file or folder `file`.
    pub is_archive: bool,
    /// For a manifest in an index: the system and the processor of its image, as in `linux/amd64`.
    pub platform: Option<String>,
}

/// Why a manifest is refused.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    /// The manifest has too many bytes.
    #[error("the manifest has {0} bytes, over the limit of {MAX_BYTES}")]
    TooLarge(usize),
    /// The text is not the JSON of a manifest.
    #[error("invalid manifest: {0}")]
    Json(#[from] serde_json::Error),
    /// The format is unknown, such as that of Docker before 2016.
    #[error("unsupported manifest: {0}")]
    Unsupported(String),
    /// The name of a file is invalid.
    #[error(transparent)]
    Name(#[from] InvalidName),
    /// Two files have the same name, or one has the name of another's folder.
    #[error("the manifest has two files at '{0}'")]
    SameName(FileName),
    /// The manifest names too many files.
    #[error("the manifest names {0} files, over the limit of {MAX_FILES}")]
    TooManyFiles(usize),
    /// A packed folder has too many parts.
    #[error("the folder has {0} parts, over the limit of {MAX_PARTS}")]
    TooManyParts(usize),
    /// The manifest names no file.
    #[error("a manifest needs at least one file")]
    NoFiles,
    /// The manifest states two sizes for one digest.
    #[error("the manifest gives two different sizes for blob {0}")]
    TwoSizes(Digest),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Received {
    schema_version: u64,
    media_type: Option<String>,
    artifact_type: Option<String>,
    config: Option<ReceivedDescriptor>,
    layers: Option<Vec<ReceivedDescriptor>>,
    manifests: Option<Vec<ReceivedDescriptor>>,
    subject: Option<ReceivedDescriptor>,
    annotations: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReceivedDescriptor {
    media_type: String,
    #[serde(deserialize_with = "oci_digest")]
    digest: Digest,
    size: u64,
    annotations: Option<BTreeMap<String, String>>,
    platform: Option<ReceivedPlatform>,
}

#[derive(Deserialize)]
struct ReceivedPlatform {
    architecture: String,
    os: String,
}

impl Manifest {
    /// Parses a manifest or an index, and checks its files' names. Ignores unknown fields.
    pub fn parse(bytes: &[u8]) -> Result<Self, ManifestError> {
        if bytes.len() > MAX_BYTES {
            return Err(ManifestError::TooLarge(bytes.len()));
        }
        let received: Received = serde_json::from_slice(bytes)?;
        if received.schema_version != 2 {
            return Err(ManifestError::Unsupported(format!("version {}", received.schema_version)));
        }
        let kind = received.kind()?;
        let parts = if kind == Kind::Artifact { received.parts()? } else { Vec::new() };
        let Received { artifact_type, config, layers, manifests, subject, annotations, .. } = received;
        let describe = |received: ReceivedDescriptor| received.describe(kind);
        let all = |received: Option<Vec<_>>| received.unwrap_or_default().into_iter().map(describe).collect();
        let layers: Result<Vec<_>, _> = all(layers);
        let manifests: Result<Vec<_>, _> = all(manifests);
        let manifest = Self {
            kind,
            config: config.map(|config| config.describe(Kind::Image)).transpose()?,
            layers: layers?,
            manifests: manifests?,
            subject: subject.map(|subject| subject.digest),
            artifact_type,
            annotations: annotations.unwrap_or_default(),
            parts,
            tree: None,
        };
        names::check(manifest.layers.iter().filter_map(|layer| layer.file.as_ref()))?;
        manifest.check_sizes()?;
        Ok(Self { tree: TreeLayers::of(&manifest).filter(|_| kind == Kind::Artifact), ..manifest })
    }

    /// Returns the files that are blobs of their own, for [`Store::tree`](crate::Store::tree). Archives are not among
    /// them.
    pub fn files(&self) -> BTreeMap<FileName, Digest> {
        let raw = self.layers.iter().filter(|layer| !layer.is_archive);
        raw.filter_map(|layer| Some((layer.file.clone()?, layer.digest))).collect()
    }

    /// Returns whether it describes a packed folder.
    pub const fn is_packed(&self) -> bool {
        !self.parts.is_empty()
    }

    /// Returns about the space that a packed folder takes besides its blobs: that of its archives once more, and that of equal
    /// files with different attributes, which can't be links to one blob. For a tree, it is all its space.
    pub fn unpacked_size(&self) -> u64 {
        if let Some(tree) = &self.tree {
            return tree.space;
        }
        let mut first_attributes = BTreeMap::new();
        let copied = self.parts.iter().filter(|part| match part {
            Part::File(_, blob, attributes) => {
                *first_attributes.entry(blob.digest).or_insert(*attributes) != *attributes
            }
            Part::Archive(_) => true,
        });
        copied.map(|part| part.blob().size).fold(0, u64::saturating_add)
    }

    /// Returns the configuration and the layers, each blob once, with its size.
    pub fn blobs(&self) -> BTreeMap<Digest, u64> {
        self.config.iter().chain(&self.layers).map(|descriptor| (descriptor.digest, descriptor.size)).collect()
    }

    fn check_sizes(&self) -> Result<(), ManifestError> {
        let mut seen = BTreeMap::new();
        for descriptor in self.config.iter().chain(&self.layers).chain(&self.manifests) {
            if *seen.entry(descriptor.digest).or_insert(descriptor.size) != descriptor.size {
                return Err(ManifestError::TwoSizes(descriptor.digest));
            }
        }
        Ok(())
    }
}

impl Received {
    fn parts(&self) -> Result<Vec<Part>, ManifestError> {
        let mut parts = Vec::new();
        if self.artifact_type.as_deref() != Some(FOLDER) {
            return Ok(parts);
        }
        for layer in self.layers.iter().flatten() {
            let blob = Blob { digest: layer.digest, size: layer.size };
            let annotation = |name: &str| layer.annotations.as_ref()?.get(name);
            let number = |name: &str| annotation(name)?.parse().ok();
            let attributes = || Some(Attributes::new(number(FOLDER_MODIFIED)?, number(FOLDER_MODE)?));
            match annotation(FOLDER_PATH) {
                Some(name) => parts.push(Part::File(name.parse()?, blob, attributes())),
                None => parts.push(Part::Archive(blob)),
            }
        }
        if parts.len() > MAX_PARTS {
            return Err(ManifestError::TooManyParts(parts.len()));
        }
        Ok(parts)
    }

    fn kind(&self) -> Result<Kind, ManifestError> {
        let unsupported = |reason: &str| Err(ManifestError::Unsupported(reason.to_owned()));
        let is_index = match self.media_type.as_deref() {
            Some(INDEX | DOCKER_INDEX) => true,
            Some(MANIFEST | DOCKER_MANIFEST) => false,
            Some(other) => return unsupported(&format!("media type '{}'", other.chars().take(80).collect::<String>())),
            None => self.manifests.is_some(),
        };
        // With the fields of both, two programs could read different contents from the same digest.
        if is_index {
            let is_pure = self.config.is_none() && self.layers.is_none();
            return if is_pure {
                Ok(Kind::Index)
            } else {
                unsupported("an index must not have a configuration or layers")
            };
        }
        let (Some(config), None) = (&self.config, &self.manifests) else {
            return unsupported(
                "the manifest of an image or artifact must have a configuration, and must not list other manifests",
            );
        };
        // Some clients write `null` for an empty list.
        let layers = self.layers.as_deref().unwrap_or_default();
        let config = config.media_type.as_str();
        let types: BTreeSet<_> = layers.iter().map(|layer| layer.media_type.as_str()).collect();
        Ok(
            if MODEL.contains(&config)
                || self.artifact_type.as_deref().is_some_and(|artifact_type| MODEL.contains(&artifact_type))
            {
                Kind::Model
            } else if config == COMPONENT_CONFIG || types == BTreeSet::from([COMPONENT]) {
                Kind::Component
            } else if IMAGE_CONFIGS.contains(&config) {
                Kind::Image
            } else {
                Kind::Artifact
            },
        )
    }
}

impl ReceivedDescriptor {
    fn describe(self, kind: Kind) -> Result<Descriptor, ManifestError> {
        let Self { media_type, digest, size, annotations, platform } = self;
        let platform = platform.map(|ReceivedPlatform { architecture, os }| format!("{os}/{architecture}"));
        let annotations = annotations.unwrap_or_default();
        let name = match kind {
            Kind::Image | Kind::Index => None,
            Kind::Model => annotations.get(MODEL_PATH).or_else(|| annotations.get(TITLE)),
            Kind::Artifact | Kind::Component => annotations.get(TITLE),
        };
        // For files, ORAS uses the media type of tars by default.
        let is_archive = match kind {
            Kind::Image => media_type.contains(".tar"),
            Kind::Model => media_type.contains(".tar"),
            Kind::Artifact | Kind::Component => annotations.get(UNPACK).is_some_and(|unpack| unpack == "true"),
            Kind::Index => false,
        };
        let file = name.map(|name| name.parse()).transpose()?;
        Ok(Descriptor { digest, size, media_type, file, is_archive, platform })
    }
}

/// Parses a digest of the form `sha256:…`, as in manifests and in the OCI Distribution API. Others aren't supported.
pub fn parse_digest(text: &str) -> Option<Digest> {
    text.strip_prefix("sha256:")?.parse().ok()
}

/// Returns the form `sha256:…` of a digest.
pub fn digest_text(digest: Digest) -> String {
    format!("sha256:{digest}")
}

fn oci_digest<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Digest, D::Error> {
    let text = String::deserialize(deserializer)?;
    parse_digest(&text).ok_or_else(|| de::Error::custom("a digest must be 'sha256:' followed by 64 hexadecimal digits"))
}

#[cfg(test)]
mod tests;
