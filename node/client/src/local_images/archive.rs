//! Reads an image archive in Docker's or the OCI format in a single pass, and stores its blobs.
//!
//! The list of layers usually comes last, so each layer is stored as it passes. The manifest is written anew, without names or
//! times, so the same image always gets the same digest.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, BufReader, Read, Write},
};

use anyhow::{Context as _, bail, ensure};
use archive::{Kind, Unreadable};
use flate2::{Compression, read::MultiGzDecoder, write::GzEncoder};
use kernel::Digest;
use rear_proto::library::Blob;
use serde::{Deserialize, de::DeserializeOwned};

use super::oci::{self, Config, Descriptor, Manifest, Platform, digits};

const GZIP: &[u8] = &[0x1f, 0x8b];
const ZSTD: &[u8] = &[0x28, 0xb5, 0x2f, 0xfd];
/// Nearly as small as the default level, and about twice as fast.
const LEVEL: Compression = Compression::new(2);
/// The largest JSON document, as in registries.
const MAX_DOCUMENT: u64 = 4 << 20;
/// Limits the memory for the documents and names of an archive.
const MAX_METADATA: usize = 128 << 20;
const SEVERAL_IMAGES: &str = "the archive has several images: save each to its own file";
const NOT_AN_IMAGE: &str =
    "this is not a complete image archive: create one with `docker save`, either uncompressed or compressed with gzip";

/// Where blobs go.
pub(super) trait Store {
    /// Returns a stored layer by the digest of its uncompressed or compressed content.
    fn layer(&self, digest: &str) -> Option<Descriptor>;

    fn add(&self, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> anyhow::Result<Blob>;
}

#[derive(Debug)]
pub struct Imported {
    pub manifest: Digest,
    /// The size of the layers that no earlier import has.
    pub(crate) new_bytes: u64,
}

/// An image with the paths of its files, as in Docker's `manifest.json`.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    config: String,
    layers: Vec<String>,
}

struct Layer {
    stored: Descriptor,
    /// The digest of its content, if the archive has it uncompressed.
    diff_id: Option<Digest>,
}

/// The files of an archive by path.
#[derive(Default)]
struct Contents {
    documents: BTreeMap<String, Vec<u8>>,
    layers: BTreeMap<String, Layer>,
    /// Docker links to a layer that occurs twice.
    symlinks: BTreeMap<String, String>,
}

pub(super) fn read(mut input: impl Read, store: &impl Store) -> anyhow::Result<Imported> {
    let start = head(&mut input, GZIP.len() as u64)?;
    let input = BufReader::new(start.as_slice().chain(input));
    let mut input: Box<dyn Read> = if start == GZIP { Box::new(MultiGzDecoder::new(input)) } else { Box::new(input) };
    let contents = Contents::read(&mut input, store)?;
    // This verifies gzip's checksum, and lets the writer of a pipe finish.
    io::copy(&mut input, &mut io::sink()).context(NOT_AN_IMAGE)?;
    let mut images = BTreeMap::new();
    let mut new_bytes = 0;
    for listed in contents.images()? {
        let (platform, manifest) = contents.store_image(&listed, store, &mut new_bytes)?;
        ensure!(images.insert(platform, manifest).is_none(), SEVERAL_IMAGES);
    }
    let manifest = match Vec::from_iter(images.values())[..] {
        [] => bail!(NOT_AN_IMAGE),
        [only] => *only,
        _ => {
            let entry =
                |(platform, blob)| Descriptor { platform: Some(platform), ..Descriptor::new(oci::MANIFEST, blob) };
            let index =
                Manifest { manifests: Some(images.into_iter().map(entry).collect()), ..Manifest::new(oci::INDEX) };
            store.add(|to| Ok(serde_json::to_writer(to, &index)?))?
        }
    };
    Ok(Imported { manifest: manifest.digest, new_bytes })
}

impl Contents {
    fn read(input: impl Read, store: &impl Store) -> anyhow::Result<Self> {
        let mut contents = Self::default();
        let mut metadata = 0;
        let result = archive::read(input, |mut entry| {
            let path = entry.path.to_string_lossy().into_owned();
            metadata += path.len();
            if let Kind::Symlink(target) | Kind::HardLink(target) = &entry.kind {
                metadata += target.as_os_str().len();
                contents.symlinks.insert(path, relative(&target.to_string_lossy()).to_owned());
            } else if entry.kind == Kind::File {
                let start = head(&mut entry.content, MAX_DOCUMENT).context(NOT_AN_IMAGE)?;
                if serde_json::from_slice::<serde::de::IgnoredAny>(&start).is_ok() {
                    check_digest(&path, Digest::of(&start))?;
                    metadata += start.len();
                    contents.documents.insert(path, start);
                } else if digest_in(&path).is_some() || path.ends_with("/layer.tar") {
                    let layer = store_layer(&path, &start, entry.content, store)?;
                    contents.layers.insert(path, layer);
                }
            }
            ensure!(metadata <= MAX_METADATA, NOT_AN_IMAGE);
            Ok(())
        });
        match result.map_err(anyhow::Error::downcast) {
            // Engines don't require the end marker either, and the manifest reveals missing files.
            Ok(()) | Err(Ok(Unreadable::Unterminated)) => Ok(contents),
            Err(Ok(_)) => bail!(NOT_AN_IMAGE),
            Err(Err(error)) => Err(error),
        }
    }

    fn document<T: DeserializeOwned>(&self, path: &str) -> Option<T> {
        serde_json::from_slice(self.documents.get(relative(path))?).ok()
    }

    fn layer(&self, path: &str) -> Option<&Layer> {
        let path = relative(path);
        self.layers.get(path).or_else(|| self.layers.get(self.symlinks.get(path)?))
    }

    /// Returns the image for each platform.
    fn images(&self) -> anyhow::Result<Vec<Listed>> {
        let path = |blob: &Descriptor| format!("blobs/sha256/{}", digits(&blob.digest));
        let mut open = vec!["index.json".to_owned()];
        let mut seen = BTreeSet::new();
        let mut images = Vec::new();
        while let Some(next) = open.pop() {
            // An index also lists attestations, and platforms that the engine hasn't pulled.
            let Some(Manifest { config, layers, manifests, .. }) = self.document(&next) else { continue };
            open.extend(manifests.iter().flatten().map(path).filter(|path| seen.insert(path.clone())));
            let is_image =
                |path: &String| self.document::<Config>(path).is_some_and(|config| config.platform.os != "unknown");
            let layers: Vec<_> = layers.iter().flatten().map(path).collect();
            if layers.iter().all(|path| self.layer(path).is_some()) {
                images.extend(config.as_ref().map(path).filter(is_image).map(|config| Listed { config, layers }));
            }
        }
        // Docker's own list has only one platform of each image.
        let listed: Vec<Listed> = self.document("manifest.json").unwrap_or_default();
        ensure!(listed.len() <= 1, SEVERAL_IMAGES);
        Ok(if images.len() > listed.len() { images } else { listed })
    }

    fn store_image(&self, image: &Listed, store: &impl Store, new_bytes: &mut u64) -> anyhow::Result<(Platform, Blob)> {
        let config = self.documents.get(relative(&image.config)).context(NOT_AN_IMAGE)?;
        let Config { platform, rootfs } = serde_json::from_slice(config).context(NOT_AN_IMAGE)?;
        ensure!(rootfs.diff_ids.len() == image.layers.len(), NOT_AN_IMAGE);
        let mut layers = Vec::new();
        for (path, expected) in image.layers.iter().zip(&rootfs.diff_ids) {
            let Layer { stored, diff_id } = self.layer(path).context(NOT_AN_IMAGE)?;
            ensure!(diff_id.is_none_or(|diff_id| diff_id.to_string() == digits(expected)), damaged(path));
            // Providers may have the layer already, compressed differently.
            let known = store.layer(digits(expected));
            *new_bytes += if known.is_some() { 0 } else { stored.size };
            layers.push(known.unwrap_or_else(|| stored.clone()));
        }
        let config = Descriptor::new(oci::CONFIG, store.add(|to| to.write_all(config))?);
        let manifest = Manifest { config: Some(config), layers: Some(layers), ..Manifest::new(oci::MANIFEST) };
        Ok((platform, store.add(|to| Ok(serde_json::to_writer(to, &manifest)?))?))
    }
}

fn store_layer(path: &str, start: &[u8], rest: impl Read, store: &impl Store) -> anyhow::Result<Layer> {
    if let Some(stored) = digest_in(path).and_then(|digest| store.layer(&digest.to_string())) {
        return Ok(Layer { stored, diff_id: None });
    }
    let mut content = start.chain(rest);
    let formats = [(GZIP, oci::GZIP_LAYER), (ZSTD, oci::ZSTD_LAYER)];
    if let Some((_, media_type)) = formats.into_iter().find(|(magic, _)| start.starts_with(magic)) {
        let blob = store.add(|to| io::copy(&mut content, to).map(drop))?;
        check_digest(path, blob.digest)?;
        return Ok(Layer { stored: Descriptor::new(media_type, blob), diff_id: None });
    }
    let mut diff_id = None;
    let blob = store.add(|to| {
        let mut encoder = GzEncoder::new(to, LEVEL);
        diff_id = Some(Digest::of_content(Tee(content, &mut encoder))?);
        encoder.try_finish()
    })?;
    Ok(Layer { stored: Descriptor::new(oci::GZIP_LAYER, blob), diff_id })
}

/// Writes everything that is read. It fills each buffer, so that compression doesn't depend on how a pipe splits the data.
struct Tee<R, W>(R, W);

impl<R: Read, W: Write> Read for Tee<R, W> {
    fn read(&mut self, mut buffer: &mut [u8]) -> io::Result<usize> {
        let piece = head(&mut self.0, buffer.len() as u64)?;
        self.1.write_all(&piece)?;
        buffer.write(&piece)
    }
}

fn head(input: &mut impl Read, most: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(most).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn relative(path: &str) -> &str {
    path.trim_start_matches("./").trim_start_matches("../")
}

/// Returns the digest after which a file is named.
fn digest_in(path: &str) -> Option<Digest> {
    digits(path.rsplit('/').next()?.split('.').next()?).parse().ok()
}

fn check_digest(path: &str, actual: Digest) -> anyhow::Result<()> {
    ensure!(digest_in(path).is_none_or(|expected| expected == actual), damaged(path));
    Ok(())
}

fn damaged(path: &str) -> String {
    format!("{} in the archive is damaged: save the image again", path.escape_debug())
}

#[cfg(test)]
mod tests;
