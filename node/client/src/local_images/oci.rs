//! The parts of an image's JSON documents that an import reads and writes.

use rear_proto::library::Blob;
use serde::{Deserialize, Serialize};

pub(super) const INDEX: &str = "application/vnd.oci.image.index.v1+json";
pub(super) const DOCKER_INDEX: &str = "application/vnd.docker.distribution.manifest.list.v2+json";
pub(super) const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
pub(super) const CONFIG: &str = "application/vnd.oci.image.config.v1+json";
pub(super) const GZIP_LAYER: &str = "application/vnd.oci.image.layer.v1.tar+gzip";
pub(super) const ZSTD_LAYER: &str = "application/vnd.oci.image.layer.v1.tar+zstd";

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Descriptor {
    pub(super) media_type: String,
    pub(super) digest: String,
    pub(super) size: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) platform: Option<Platform>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Platform {
    architecture: String,
    pub(super) os: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    variant: Option<String>,
}

/// The manifest of an image, or an index of manifests.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Manifest {
    pub(super) schema_version: u8,
    pub(super) media_type: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) config: Option<Descriptor>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) layers: Option<Vec<Descriptor>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) manifests: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
pub(super) struct Config {
    #[serde(flatten)]
    pub(super) platform: Platform,
    pub(super) rootfs: Rootfs,
}

#[derive(Deserialize)]
pub(super) struct Rootfs {
    /// The digests of the uncompressed layers.
    #[serde(default)]
    pub(super) diff_ids: Vec<String>,
}

impl Descriptor {
    pub(super) fn new(media_type: &str, Blob { digest, size }: Blob) -> Self {
        Self { media_type: media_type.to_owned(), digest: format!("sha256:{digest}"), size, platform: None }
    }
}

impl Manifest {
    pub(super) fn new(media_type: &str) -> Self {
        Self { schema_version: 2, media_type: media_type.to_owned(), ..Self::default() }
    }
}

/// Returns a digest without its algorithm.
pub(super) fn digits(digest: &str) -> &str {
    digest.trim_prefix("sha256:")
}
