//! The libraries of customers, from which pods get images and files.

use std::collections::BTreeMap;
use std::path::PathBuf;

use async_trait::async_trait;
use rear_proto::pod::{Pod, VolumeSource};
use rear_proto::{Code, Refusal};

use crate::lifecycle::Ended;
use crate::{Cause, Reason};

/// An image whose files are on this machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredImage {
    /// The configuration.
    pub config: PathBuf,
    /// The layers in order, compressed or not.
    pub layers: Vec<PathBuf>,
}

/// How a workload pulls its images from registries.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct RegistryAccess {
    /// The customer's node; `None` for this node's own workloads.
    pub customer: Option<kernel::NodeId>,
    /// Workloads of a customer with the same key may share one check of an image.
    pub submission: Option<kernel::Key>,
    /// The customer's logins, each in the format of Docker's `config.json`.
    pub logins: Vec<Vec<u8>>,
    /// Whether the customer didn't respond, so that logins may be missing.
    pub is_incomplete: bool,
}

/// Gets images and files for workloads from the libraries of their customers.
#[async_trait]
pub trait Library: Send + Sync {
    /// Returns an image, and copies it to this machine before if necessary. A customer gets only images that it has.
    ///
    /// # Errors
    /// If the customer doesn't have it, or the copy fails.
    async fn image(&self, id: &str, reference: &str) -> Result<StoredImage, Refusal>;

    /// Returns the folder with the files of a revision, in the same way. It stays as long as the workload may run.
    ///
    /// # Errors
    /// If the customer doesn't have them, or the copy fails.
    async fn folder(&self, id: &str, reference: &str) -> Result<PathBuf, Refusal>;

    /// Returns the bytes that are on this machine, and all bytes, while one of the calls above copies a revision.
    fn progress(&self, _id: &str, _reference: &str) -> Option<(u64, u64)> {
        None
    }

    /// Asks the customer of a workload for its current registry logins.
    async fn registry_access(&self, _id: &str) -> RegistryAccess {
        RegistryAccess::default()
    }
}

/// The folders with the files of volumes, by the names of the volumes.
pub type Folders = BTreeMap<String, PathBuf>;

/// Returns the references of a pod's volumes to the customer's library, by the names of the volumes.
pub fn references(pod: &Pod) -> impl Iterator<Item = (&String, &String)> {
    pod.volumes.iter().filter_map(|volume| match &volume.source {
        VolumeSource::Library { reference } => Some((&volume.name, reference)),
        _ => None,
    })
}

/// Gets files for a workload from the customer's library. Each reference has a name, under which it returns the folder.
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
        // Another provider may have the space.
        Code::Storage => Ended::Failure(Reason::new(Cause::TooLarge, reason)),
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
