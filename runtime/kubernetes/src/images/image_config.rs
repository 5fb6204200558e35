//! The configurations of a pod's images. Kubernetes doesn't tell them, so this node reads them from the library or the registry.
//!
//! That isn't possible for an image that was loaded into the cluster's machines by hand, or if only they reach its registry.

mod fetching;
mod known;

use std::collections::BTreeMap;
use std::time::Duration;

use driver::image::{ImageConfig, logins};
use driver::library::Library;
use driver::lifecycle::Ended;
use driver::pod::{PodSpec, content};
use driver::{Cause, Reason};
use rear_proto::library::Reference;
use rear_proto::pod::{Container, Value};

use self::fetching::Failure;

/// Time limit for the few small requests about one image.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The configurations that this node could read, by the references of their images.
#[derive(Debug, Default)]
pub(crate) struct ImageConfigs {
    configs: BTreeMap<String, ImageConfig>,
    /// The `VOLUME`s that an inspection has found in the other images.
    pub(crate) inspected: BTreeMap<String, Vec<String>>,
    /// Sentences for the borrower, about configurations that are missing because of a registry's limit.
    pub(crate) notes: Vec<String>,
}

impl ImageConfigs {
    /// Reads the configurations for the containers that need them.
    ///
    /// # Errors
    /// If a registry is there, but can't respond now.
    pub(crate) async fn read(
        spec: &PodSpec,
        library: &dyn Library,
        is_needed: impl Fn(&Container) -> bool,
    ) -> Result<Self, Ended> {
        let mut references: Vec<_> = spec
            .pod
            .all_containers()
            .filter(|container| is_needed(container))
            .map(|container| &container.image)
            .collect();
        references.sort();
        references.dedup();
        let mut configs = BTreeMap::new();
        let mut notes = Vec::new();
        for reference in references {
            let file = if Reference::is_one(reference) {
                from_library(spec, library, reference).await
            } else {
                from_registry(spec, library, reference).await
            };
            match file.and_then(|file| ImageConfig::parse(&file).map_err(Failure::lasting)) {
                Ok(config) => drop(configs.insert(reference.clone(), config)),
                Err(Failure::Lasting(error)) => {
                    tracing::info!(id = spec.id, image = reference, error, "cannot read the configuration of an image");
                }
                Err(Failure::Limited) => {
                    let text = format!(
                        "cannot read the configuration of image '{reference}', because the pull rate limit of its \
                         registry has been reached: run `docker login` and pass --with-registry-auth"
                    );
                    if needs_entry_point(spec, reference) {
                        return Err(Ended::Failure(Reason::new(Cause::NotStarted, text)));
                    }
                    // The machines may have the image, or get it from a mirror.
                    notes.push(text);
                }
                Err(Failure::Passing(error)) => {
                    tracing::warn!(id = spec.id, image = reference, error, "cannot read the configuration of an image");
                    let text = format!("cannot get image '{reference}': its registry is busy or failing");
                    return Err(Ended::Failure(Reason::new(Cause::NotStarted, text)));
                }
            }
        }
        Ok(Self { configs, inspected: BTreeMap::new(), notes })
    }

    /// Returns the configuration of a container's image; `None` if it is unknown.
    pub(crate) fn of(&self, container: &Container) -> Option<&ImageConfig> {
        self.configs.get(&container.image)
    }
}

/// Returns whether a worker has to run the entry point of an image, which only its configuration tells.
fn needs_entry_point(spec: &PodSpec, reference: &str) -> bool {
    let mut workers = spec.pod.all_containers().filter(|container| container.worker);
    workers.any(|worker| worker.image == reference && worker.command.is_empty())
}

async fn from_library(spec: &PodSpec, library: &dyn Library, reference: &str) -> Result<Vec<u8>, Failure> {
    let stored = library.image(&spec.id, reference).await.map_err(Failure::passing)?;
    tokio::fs::read(stored.config).await.map_err(Failure::passing)
}

async fn from_registry(spec: &PodSpec, library: &dyn Library, reference: &str) -> Result<Vec<u8>, Failure> {
    let secrets = spec.pod.pull_secrets.iter().filter_map(|number| content(spec, &Value::Bundled(*number)).ok());
    let files: Vec<_> = secrets.chain(library.registry_access(&spec.id).await.logins).collect();
    let fetching = fetching::config(reference, &spec.place.architecture, logins(reference, &files));
    tokio::time::timeout(TIMEOUT, fetching).await.unwrap_or_else(|late| Err(Failure::passing(late)))
}
