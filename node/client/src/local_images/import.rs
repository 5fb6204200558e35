//! Stores an image as a revision of the library, reusing the layers of earlier imports.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read, Write},
    path::PathBuf,
    time::Duration,
};

use anyhow::{Context as _, ensure};
use daemon_schema::{ImportBody, Revision};
use kernel::Digest;
use orchestrator::local_images::IMPORTED;
use rear_proto::library::Blob;
use serde::de::DeserializeOwned;
use tokio::runtime::Handle;

use super::{
    archive::{self, Imported, Store},
    engine,
    oci::{self, Config, Descriptor, Manifest, digits},
    watched::Watched,
};
use crate::{
    Client,
    connection::resumable,
    events::{Activity, Metered},
    read, routes,
};

/// The longest silence of an engine. Docker copies the whole image before it sends the first byte, and a slow disk copies some
/// 50 GB in this time.
const EXPORT_TIMEOUT: Duration = Duration::from_mins(20);

pub enum Input {
    Engine(engine::Image),
    /// `-` is standard input.
    File(PathBuf),
}

/// The node's library, with what earlier imports have stored there.
struct Library {
    client: Client,
    /// By the digests of their uncompressed and compressed content.
    layers: BTreeMap<String, Descriptor>,
    /// The manifest and layers of the revision that is being replaced, by image id.
    current: BTreeMap<String, (Digest, Vec<Descriptor>)>,
}

impl Input {
    pub async fn from_engine(name: &str) -> anyhow::Result<Self> {
        engine::require(name).await.map(Self::Engine)
    }
}

pub async fn import(client: &Client, input: Input, item: &str, revision: &str) -> anyhow::Result<Imported> {
    let library = Library::open(client, item, revision).await?;
    let imported = tokio::task::spawn_blocking(move || match input {
        Input::Engine(image) => library.read_engine(&image),
        Input::File(path) if path.as_os_str() == "-" => library.read(io::stdin()),
        Input::File(path) => {
            library.read(File::open(&path).with_context(|| format!("cannot read {}", path.display()))?)
        }
    });
    let imported = imported.await??;
    let body = ImportBody { item: item.to_owned(), revision: revision.to_owned(), manifest: imported.manifest };
    client.post(routes::import_image(), &body).await?;
    Ok(imported)
}

impl Library {
    async fn open(client: &Client, item: &str, revision: &str) -> anyhow::Result<Self> {
        let mut library = Self { client: client.clone(), layers: BTreeMap::new(), current: BTreeMap::new() };
        let mut revisions: Vec<Revision> = client.read(routes::library()).await?;
        revisions.retain(|revision| {
            revision.from.is_none() && (revision.item == item || revision.item.starts_with(IMPORTED))
        });
        let is_current = |stored: &Revision| stored.item == item && stored.revision == revision;
        // The layers of the current revision take precedence, so that an unchanged image keeps its digest.
        revisions.sort_by_key(is_current);
        for revision in &revisions {
            library.learn(revision, is_current(revision)).await;
        }
        Ok(library)
    }

    /// Records the layers of a revision, if it is a readable image.
    async fn learn(&mut self, revision: &Revision, is_current: bool) -> Option<()> {
        let digest = revision.digest?;
        let Manifest { config, layers, .. } = self.document(&digest.to_string()).await?;
        let config = config.filter(|config| config.media_type == oci::CONFIG)?;
        let layers = layers?;
        let Config { rootfs, .. } = self.document(&config.digest).await?;
        for (layer, diff_id) in layers.iter().zip(&rootfs.diff_ids) {
            self.layers.extend([diff_id, &layer.digest].map(|key| (digits(key).to_owned(), layer.clone())));
        }
        self.current.extend(is_current.then(|| (digits(&config.digest).to_owned(), (digest, layers))));
        Some(())
    }

    async fn document<T: DeserializeOwned>(&self, digest: &str) -> Option<T> {
        read(&self.client.get(routes::blob(digits(digest))).await.ok()?).ok()
    }

    /// Returns whether a layer is still intact. The node then keeps it for the new revision.
    fn has(&self, layer: &Descriptor) -> bool {
        Handle::current().block_on(self.client.has(routes::blob(digits(&layer.digest)))).unwrap_or(false)
    }

    fn read_engine(&self, image: &engine::Image) -> anyhow::Result<Imported> {
        if let Some((manifest, layers)) = self.current.get(digits(&image.id))
            && layers.iter().all(|layer| self.has(layer))
        {
            return Ok(Imported { manifest: *manifest, new_bytes: 0 });
        }
        let mut child = image.save()?;
        let mut output =
            Watched::new(child.stdout.take().context("cannot read from the container engine")?, EXPORT_TIMEOUT);
        let imported = self.read(&mut output);
        // If there is more to read, the failure isn't the engine's.
        let has_more = !matches!(output.read(&mut [0]), Ok(0));
        if has_more {
            child.kill()?;
        }
        ensure!(
            child.wait()?.success() || has_more,
            "the container engine failed to export the image: see its output above"
        );
        ensure!(
            !output.has_stalled(),
            "the container engine stopped responding while exporting the image: restart the engine, and try again"
        );
        imported
    }

    fn read(&self, input: impl Read) -> anyhow::Result<Imported> {
        let meter = self.client.reporter.begin(Activity::Stream { name: "importing" });
        archive::read(Metered(input, meter), self)
    }
}

impl Store for Library {
    fn layer(&self, digest: &str) -> Option<Descriptor> {
        self.layers.get(digest).filter(|layer| self.has(layer)).cloned()
    }

    fn add(&self, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> anyhow::Result<Blob> {
        resumable::upload_once(&self.client, write)
    }
}
