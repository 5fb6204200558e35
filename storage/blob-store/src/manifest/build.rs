//! New manifests. The same contents always give the same bytes, and so the same digest.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{
    Attributes, COMPONENT, COMPONENT_CONFIG, FOLDER, FOLDER_MODE, FOLDER_MODIFIED, FOLDER_PATH, FileName, MANIFEST,
    MAX_FILES, MAX_PARTS, ManifestError, TITLE, digest_text, names,
};
use crate::Blob;

/// The type that ORAS gives to artifacts without one of their own.
const ARTIFACT: &str = "application/vnd.unknown.artifact.v1";
/// The type and the content of a configuration that says nothing.
const EMPTY_CONFIG: (&str, &[u8]) = ("application/vnd.oci.empty.v1+json", b"{}");
const FILE: &str = "application/octet-stream";
const ARCHIVE: &str = "application/vnd.oci.image.layer.v1.tar";
/// Clients insist on a time in a component's configuration. A real one would change the digest.
const NO_TIME: &str = "1970-01-01T00:00:00Z";

/// A new manifest and its configuration. Both must be stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Built {
    pub manifest: Vec<u8>,
    /// The configuration: a blob that the manifest names.
    pub config: Vec<u8>,
}

/// The interfaces of a component, such as `wasi:http/incoming-handler@0.2.0`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct Interfaces {
    /// The interfaces that the component needs.
    pub imports: Vec<String>,
    /// The interfaces that the component offers.
    pub exports: Vec<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Manifest<'a> {
    schema_version: u8,
    media_type: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    artifact_type: Option<&'a str>,
    config: Descriptor<'a>,
    layers: Vec<Descriptor<'a>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    annotations: &'a BTreeMap<String, String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Descriptor<'a> {
    media_type: &'a str,
    digest: String,
    size: u64,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    annotations: BTreeMap<&'a str, String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ComponentConfig<'a> {
    created: &'a str,
    architecture: &'a str,
    os: &'a str,
    layer_digests: [String; 1],
    component: &'a Interfaces,
}

/// Builds the manifest of files in the layout of ORAS: a layer for each file, with its name as the title.
pub fn for_files(
    files: &BTreeMap<FileName, Blob>,
    annotations: &BTreeMap<String, String>,
) -> Result<Built, ManifestError> {
    if files.is_empty() {
        return Err(ManifestError::NoFiles);
    }
    names::check(files.keys())?;
    let layers = files.iter().map(|(name, blob)| Descriptor::file(name, *blob));
    let (media_type, config) = EMPTY_CONFIG;
    build(Some(ARTIFACT), media_type, config.to_vec(), layers.collect(), annotations)
}

/// Builds the manifest of a folder that consists of single files and archives. It is only a packed folder if [`for_files`] can't
/// describe it, because other tools only know that layout.
pub fn for_folder(
    files: &BTreeMap<FileName, Blob>,
    archives: &[Blob],
    attributes: &BTreeMap<String, Attributes>,
) -> Result<Built, ManifestError> {
    let annotations = BTreeMap::new();
    if archives.is_empty() && attributes.is_empty() && files.len() <= MAX_FILES {
        return for_files(files, &annotations);
    }
    if files.len() + archives.len() > MAX_PARTS {
        return Err(ManifestError::TooManyParts(files.len() + archives.len()));
    }
    let mut layers: Vec<_> = archives.iter().map(|blob| Descriptor::new(ARCHIVE, *blob)).collect();
    for (name, blob) in files {
        let mut annotations = BTreeMap::from([(FOLDER_PATH, name.to_string())]);
        if let Some(Attributes { modified, mode }) = attributes.get(name.as_str()) {
            annotations.extend([(FOLDER_MODIFIED, modified.to_string()), (FOLDER_MODE, mode.to_string())]);
        }
        layers.push(Descriptor { annotations, ..Descriptor::new(FILE, *blob) });
    }
    let (media_type, config) = EMPTY_CONFIG;
    build(Some(FOLDER), media_type, config.to_vec(), layers, &annotations)
}

/// Builds the manifest of a WebAssembly component.
pub fn for_component(
    component: Blob,
    interfaces: &Interfaces,
    annotations: &BTreeMap<String, String>,
) -> Result<Built, ManifestError> {
    let config = serde_json::to_vec(&ComponentConfig {
        created: NO_TIME,
        architecture: "wasm",
        os: "wasip2",
        layer_digests: [digest_text(component.digest)],
        component: interfaces,
    })?;
    build(None, COMPONENT_CONFIG, config, vec![Descriptor::new(COMPONENT, component)], annotations)
}

pub(super) fn build(
    artifact_type: Option<&str>,
    config_type: &str,
    config: Vec<u8>,
    layers: Vec<Descriptor<'_>>,
    annotations: &BTreeMap<String, String>,
) -> Result<Built, ManifestError> {
    let blob = Blob { digest: kernel::Digest::of(&config), size: config.len() as u64 };
    let manifest = serde_json::to_vec(&Manifest {
        schema_version: 2,
        media_type: MANIFEST,
        artifact_type,
        config: Descriptor::new(config_type, blob),
        layers,
        annotations,
    })?;
    Ok(Built { manifest, config })
}

impl<'a> Descriptor<'a> {
    pub(super) fn file(name: &FileName, blob: Blob) -> Self {
        Self { annotations: BTreeMap::from([(TITLE, name.to_string())]), ..Self::new(FILE, blob) }
    }

    pub(super) fn new(media_type: &'a str, Blob { digest, size }: Blob) -> Self {
        Self { media_type, digest: digest_text(digest), size, annotations: BTreeMap::new() }
    }
}
