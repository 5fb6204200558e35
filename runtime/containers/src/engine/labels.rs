//! The labels of containers and volumes. An engine can't change them later.

/// The node that owns a container or a volume.
pub(crate) const OWNER: &str = "io.tombolo.node";
/// The workload's id.
pub(super) const WORKLOAD: &str = "io.tombolo.workload";
/// The digest of the pod's specification.
pub(crate) const SPEC: &str = "io.tombolo.spec";
/// The digest of the settings of one container. Those of version 0.3 have none.
pub(crate) const SETTINGS: &str = "io.tombolo.settings";
/// The digest of those settings that the container's owner has chosen.
pub(crate) const DEFINITION: &str = "io.tombolo.definition";
/// The GPUs of a pod, separated by spaces.
pub(crate) const GPUS: &str = "io.tombolo.gpus";
/// Marks persistent volumes, and containers that keep their files.
pub(crate) const KEPT: &str = "io.tombolo.kept";
/// The image as its owner has named it. The engine only knows its id.
pub(crate) const IMAGE: &str = "io.tombolo.image";
/// The start of the labels that name a workload and its owner.
pub(crate) const PREFIX: &str = "io.tombolo.";
