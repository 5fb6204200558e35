//! The manifest of an image from a library, which only stores the configuration and the layers.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::library::StoredImage;

/// An OCI manifest, with the files that it names.
pub struct Manifest {
    /// Its digest, as `sha256:…`.
    pub digest: String,
    /// Its JSON.
    pub text: String,
    /// The files of the configuration and the layers, by their digests.
    pub blobs: BTreeMap<String, PathBuf>,
}

impl Manifest {
    /// The media type of manifests.
    pub const MEDIA_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";

    /// Writes the manifest of an image.
    ///
    /// # Errors
    /// If one of the image's files can't be read.
    pub fn of(StoredImage { config, layers }: StoredImage) -> io::Result<Self> {
        let mut blobs = BTreeMap::new();
        let config = describe(config, "application/vnd.oci.image.config.v1+json", &mut blobs)?;
        let mut described = Vec::new();
        for layer in layers {
            let kind = format!("application/vnd.oci.image.layer.v1.tar{}", compression(&layer)?);
            described.push(describe(layer, &kind, &mut blobs)?);
        }
        let manifest =
            json!({ "schemaVersion": 2, "mediaType": Self::MEDIA_TYPE, "config": config, "layers": described });
        let text = manifest.to_string();
        Ok(Self { digest: format!("sha256:{}", hex::encode(Sha256::digest(&text))), text, blobs })
    }
}

/// Returns the entry for a file, and adds the file to `blobs`.
fn describe(path: PathBuf, kind: &str, blobs: &mut BTreeMap<String, PathBuf>) -> io::Result<serde_json::Value> {
    // The library names files by their digests.
    let digest = format!("sha256:{}", path.file_name().unwrap_or_default().to_string_lossy());
    let size = path.metadata()?.len();
    blobs.insert(digest.clone(), path);
    Ok(json!({ "mediaType": kind, "digest": digest, "size": size }))
}

/// Returns the end of a layer's media type.
fn compression(layer: &Path) -> io::Result<&'static str> {
    let mut start = Vec::new();
    File::open(layer)?.take(4).read_to_end(&mut start)?;
    Ok(match &*start {
        [0x1f, 0x8b, ..] => "+gzip",
        [0x28, 0xb5, 0x2f, 0xfd] => "+zstd",
        _ => "",
    })
}
