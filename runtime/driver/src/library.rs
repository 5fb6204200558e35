//! The libraries of borrowers, from which pods get images and files.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use futures::future::{self, BoxFuture};
use futures::stream::{self, BoxStream, TryStreamExt as _};
use rear_proto::pod::{Pod, VolumeSource};
use rear_proto::{Code, Refusal};
use tokio_util::bytes::Bytes;
use tokio_util::io::ReaderStream;

use crate::lifecycle::Ended;
use crate::{Cause, Reason};

/// The buffer size for reading stored files.
const BLOCK: usize = 1 << 20;

/// An image whose files are on this machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredImage {
    /// The configuration.
    pub config: PathBuf,
    /// The layers in order, compressed or not.
    pub layers: Vec<PathBuf>,
}

/// An image whose files can be read while they are being copied to this machine.
pub struct ArrivingImage {
    /// The name of the configuration's file.
    pub config: String,
    /// The names of the layers' files, in order. Several layers may have the same file.
    pub layers: Vec<String>,
    /// The size and the bytes of each file. They arrive in the order of their names.
    pub files: BTreeMap<String, (u64, FileBytes)>,
}

/// The bytes of a file. The stream ends with an error if they turn out to be wrong.
pub type FileBytes = BoxStream<'static, io::Result<Bytes>>;

/// Copies the files of an [`ArrivingImage`] while it is awaited. The workload may only use the image if this succeeds.
pub type ImageCopy<'a> = BoxFuture<'a, Result<(), Refusal>>;

impl ArrivingImage {
    /// Returns an image with these files.
    pub const fn new(config: String, layers: Vec<String>, files: BTreeMap<String, (u64, FileBytes)>) -> Self {
        Self { config, layers, files }
    }

    /// Returns the size of all its files.
    pub fn bytes(&self) -> u64 {
        self.files.values().fold(0, |sum, (size, _)| sum.saturating_add(*size))
    }

    fn open(StoredImage { config, layers }: &StoredImage) -> io::Result<Self> {
        let name = |path: &Path| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let open = |path: &PathBuf| {
            let file = stream::once(tokio::fs::File::open(path.clone()));
            let bytes: FileBytes = Box::pin(file.map_ok(|file| ReaderStream::with_capacity(file, BLOCK)).try_flatten());
            Ok((name(path), (path.metadata()?.len(), bytes)))
        };
        let files = layers.iter().chain([config]).map(open).collect::<io::Result<_>>()?;
        Ok(Self::new(name(config), layers.iter().map(|layer| name(layer)).collect(), files))
    }
}

/// How a workload pulls its images from registries.
#[derive(Clone, Default)]
pub struct RegistryAccess {
    /// The borrower's node; `None` for this node's own workloads.
    pub borrower: Option<kernel::NodeId>,
    /// Workloads of a borrower with the same key may share one check of an image.
    pub submission: Option<kernel::Key>,
    /// The borrower's logins, each in the format of Docker's `config.json`.
    pub logins: Vec<Vec<u8>>,
    /// Whether the borrower didn't respond, so that logins may be missing.
    pub is_incomplete: bool,
}

/// Gets images and files for workloads from the libraries of their borrowers.
#[async_trait]
pub trait Library: Send + Sync {
    /// Returns an image, and copies it to this machine before if necessary. A borrower gets only images that it has.
    ///
    /// # Errors
    /// If the borrower doesn't have it, or the copy fails.
    async fn image(&self, id: &str, reference: &str) -> Result<StoredImage, Refusal>;

    /// Like [`Self::image`], but may return as soon as it knows which files the image has.
    ///
    /// # Errors
    /// If the borrower doesn't have the image.
    async fn arriving_image<'a>(
        &'a self,
        id: &'a str,
        reference: &'a str,
    ) -> Result<(ArrivingImage, ImageCopy<'a>), Refusal> {
        let image = ArrivingImage::open(&self.image(id, reference).await?);
        Ok((image.map_err(|error| Refusal::new(Code::Storage, error.to_string()))?, Box::pin(future::ok(()))))
    }

    /// Returns the folder with the files of a revision, in the same way. It stays as long as the workload may run.
    ///
    /// # Errors
    /// If the borrower doesn't have them, or the copy fails.
    async fn folder(&self, id: &str, reference: &str) -> Result<PathBuf, Refusal>;

    /// Returns the disk space that a folder from [`Self::folder`] takes for its borrower; `None` if the caller has to measure it.
    async fn folder_size(&self, _reference: &str) -> Option<u64> {
        None
    }

    /// Returns the bytes that are on this machine, and all bytes, while one of the calls above copies a revision.
    fn progress(&self, _id: &str, _reference: &str) -> Option<(u64, u64)> {
        None
    }

    /// Asks the borrower of a workload for its current registry logins.
    async fn registry_access(&self, _id: &str) -> RegistryAccess {
        RegistryAccess::default()
    }
}

/// The folders with the files of volumes, by the names of the volumes.
pub type Folders = BTreeMap<String, PathBuf>;

/// Returns the references of a pod's volumes to the borrower's library, by the names of the volumes.
pub fn references(pod: &Pod) -> impl Iterator<Item = (&String, &String)> {
    pod.volumes.iter().filter_map(|volume| match &volume.source {
        VolumeSource::Library { reference } => Some((&volume.name, reference)),
        _ => None,
    })
}

/// Gets files for a workload from the borrower's library. Each reference has a name, under which it returns the folder.
///
/// # Errors
/// The reason, with the reference.
pub async fn folders<'a>(
    id: &str,
    references: impl Iterator<Item = (&'a String, &'a String)>,
    library: &dyn Library,
) -> Result<Folders, Ended> {
    let mut folders = Folders::new();
    for (name, reference) in references {
        let folder = library.folder(id, reference).await;
        folders.insert(name.clone(), folder.map_err(|refusal| not_copied(reference, &refusal))?);
    }
    Ok(folders)
}

/// Returns the end of a workload without one of its images or files. Another attempt may help if they are on the way.
pub fn not_copied(reference: &str, refusal: &Refusal) -> Ended {
    let reason = format!("cannot get {reference}: {refusal}");
    match refusal.code() {
        Code::NotFound | Code::Malformed | Code::TooLarge => Ended::Final(reason),
        // Another provider may have the space. Without the digest, the sizes and the remedy fit in a status.
        Code::Storage => {
            let cause = if refusal.retry_after.is_some() { Cause::NoRoom } else { Cause::TooLarge };
            let name = reference.split_once('@').map_or(reference, |(name, _)| name);
            let name = name.rsplit_once('/').map_or(name, |(_, name)| name);
            Ended::Failure(Reason::new(cause, format!("cannot get {name}: {}", refusal.text())))
        }
        _ => Ended::Failure(Reason::new(Cause::NotStarted, reason)),
    }
}

/// A node without a library.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoLibrary;

#[async_trait]
impl Library for NoLibrary {
    async fn image(&self, _id: &str, _reference: &str) -> Result<StoredImage, Refusal> {
        Err(Refusal::new(Code::NotFound, "this node has no library"))
    }

    async fn folder(&self, _id: &str, _reference: &str) -> Result<PathBuf, Refusal> {
        Err(Refusal::new(Code::NotFound, "this node has no library"))
    }
}
