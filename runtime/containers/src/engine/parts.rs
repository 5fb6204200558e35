//! Lists the containers and volumes that pods have in the engine, and tells which of them are data.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bollard::errors::Error;
use bollard::models::ContainerSummaryStateEnum as State;
use bollard::query_parameters::{ListContainersOptionsBuilder, ListVolumesOptionsBuilder};

use super::Engine;
use super::labels::{GPUS, KEPT, OWNER, WORKLOAD};
use super::responses::read;
use crate::namespace::pod_folder::KEEPS_FILES;

/// Follows the pod's name in the names of its [`Parts::helpers`].
pub(crate) const HELPER: &str = "access-";
/// Ends the name of the volume of a single file.
const SINGLE_FILE: &str = "-file";
/// Length of the id of a container.
const ID_LENGTH: usize = 64;

/// The containers and volumes of one pod, by their names.
#[derive(Debug, Clone, Default)]
pub(crate) struct Parts {
    /// The containers with its programs.
    pub(crate) members: BTreeSet<String>,
    /// Whether these keep their files.
    pub(crate) keeps_files: bool,
    /// The container that holds its network namespace.
    pub(crate) namespace: Option<String>,
    /// Short-lived containers with which the driver reads volumes and images, and a one-off container.
    pub(crate) readers: BTreeSet<String>,
    /// Those of all these containers that may be running.
    pub(crate) running: BTreeSet<String>,
    /// The containers that serve its volumes to their owner. They outlast its starts and stops.
    pub(crate) helpers: BTreeSet<String>,
    pub(crate) gpus: Vec<String>,
    /// The volumes that only a deletion removes.
    pub(crate) persistent: BTreeSet<String>,
    /// Its other volumes on the disk.
    pub(crate) scratch: BTreeSet<String>,
    pub(crate) in_memory: BTreeSet<String>,
}

impl Parts {
    pub(crate) fn has_data(&self) -> bool {
        !self.persistent.is_empty() || self.keeps_files && !self.members.is_empty()
    }

    pub(crate) fn runs(&self) -> bool {
        !self.members.is_disjoint(&self.running)
    }

    /// Applies Docker's lifetimes. The volume of a [single file](crate::volumes::single_files) needs a mark in the pod's folder.
    pub(crate) fn keep_all(&mut self) {
        self.keeps_files = true;
        self.persistent.extend(self.scratch.extract_if(.., |name| !name.ends_with(SINGLE_FILE)));
    }
}

impl Engine {
    /// Returns the parts of all pods of this node, by their ids.
    pub(crate) async fn pods(&self) -> Result<BTreeMap<String, Parts>, Error> {
        let mut pods = self.list(None).await?;
        pods.iter_mut().for_each(|(id, parts)| self.keep_doubtful(id, parts));
        Ok(pods)
    }

    /// Returns the parts of a pod that has no task.
    pub(crate) async fn parts(&self, id: &str) -> Result<Parts, Error> {
        let mut parts = self.marked_parts(id).await?;
        self.keep_doubtful(id, &mut parts);
        Ok(parts)
    }

    /// Returns the parts of a pod, of which only those that are marked count as data.
    pub(crate) async fn marked_parts(&self, id: &str) -> Result<Parts, Error> {
        Ok(self.list(Some(id)).await?.remove(id).unwrap_or_default())
    }

    /// Without the pod's folder, as after a restore, nothing shows that a volume is mere scratch space.
    fn keep_doubtful(&self, id: &str, parts: &mut Parts) {
        if !self.pod_folder(id).is_dir() {
            parts.persistent.append(&mut parts.scratch);
        }
    }

    async fn list(&self, only: Option<&str>) -> Result<BTreeMap<String, Parts>, Error> {
        // Engines differ in how they combine two labels.
        let label = only.map_or_else(|| format!("{OWNER}={}", self.owner), |id| format!("{WORKLOAD}={id}"));
        let filters = HashMap::from([("label", vec![label])]);
        let (containers, volumes) = tokio::join!(
            self.docker
                .list_containers(Some(ListContainersOptionsBuilder::default().all(true).filters(&filters).build())),
            self.docker.list_volumes(Some(ListVolumesOptionsBuilder::default().filters(&filters).build())),
        );
        let id_in = |labels: &HashMap<String, String>| {
            labels.get(WORKLOAD).filter(|_| labels.get(OWNER) == Some(&self.owner)).cloned()
        };
        let mut pods = BTreeMap::<String, Parts>::new();
        for container in read(containers)? {
            let labels = container.labels.unwrap_or_default();
            let (Some(id), Some(name)) = (id_in(&labels), container.names.iter().flatten().next()) else { continue };
            let name = name.trim_start_matches('/').to_owned();
            let prefix = format!("{}-", self.name(&id));
            let parts = pods.entry(id).or_default();
            if name.starts_with(&format!("{prefix}{HELPER}")) {
                parts.helpers.insert(name);
                continue;
            }
            // An exited container is `STOPPED` until Podman has cleaned up after it.
            if !matches!(container.state, Some(State::CREATED | State::EXITED | State::STOPPED | State::DEAD)) {
                parts.running.insert(name.clone());
            }
            parts.keeps_files |= labels.contains_key(KEPT);
            parts.gpus.extend(labels.get(GPUS).into_iter().flat_map(|all| all.split(' ')).map(str::to_owned));
            match name.strip_prefix(&prefix) {
                Some("net") => parts.namespace = Some(name),
                // A namespace may have the id of its predecessor as its name.
                None if name.len() == ID_LENGTH => parts.namespace = Some(name),
                Some(suffix) if suffix.parse::<usize>().is_err() => parts.readers.extend([name]),
                _ => parts.members.extend([name]),
            }
        }
        for volume in volumes?.volumes.unwrap_or_default() {
            let Some(parts) = id_in(&volume.labels).map(|id| pods.entry(id).or_default()) else { continue };
            if volume.labels.contains_key(KEPT) {
                parts.persistent.insert(volume.name);
            } else if volume.options.get("type").is_some_and(|kind| kind == "tmpfs") {
                parts.in_memory.insert(volume.name);
            } else {
                parts.scratch.insert(volume.name);
            }
        }
        // A pod may consist of saved files alone.
        only.map(|id| pods.entry(id.to_owned()).or_default());
        for (id, parts) in pods.iter_mut().filter(|(id, _)| self.pod_folder(id).join(KEEPS_FILES).exists()) {
            parts.members.extend(self.saved_members(id));
            parts.persistent.extend(parts.scratch.extract_if(.., |name| self.pod_folder(id).join(name).exists()));
            parts.keep_all();
        }
        Ok(pods)
    }
}
