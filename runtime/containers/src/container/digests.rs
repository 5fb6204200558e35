//! Recognises whether the settings of a container have changed, and who has changed them.

use std::path::Path;

use bollard::models::ContainerInspectResponse;
use driver::library::Folders;
use driver::pod::{PodSpec, limits, memory_of};
use pod_files::keys::written_files;
use rear_proto::pod::{Container, VolumeSource};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::covers::Covers;
use crate::engine::label;
use crate::engine::labels::{DEFINITION, SETTINGS, SPEC};
use driver::variables::Variables;

/// Digests of the settings that an engine fixes when it creates a container, except for the id of its image.
#[derive(Debug)]
pub(crate) struct Digests {
    /// All of them. A container starts again only if they are the same.
    pub(crate) settings: String,
    /// Without those that this machine chooses (GPUs, the OCI runtime and its own paths), and those that depend on the pod's other
    /// containers. A container keeps its files while this is the same.
    pub(crate) definition: String,
}

impl Digests {
    /// A guest's control group is among the settings that this machine chooses.
    pub(crate) fn of_guest(self) -> Self {
        Self { settings: format!("{}-guest", self.settings), ..self }
    }

    /// So are its covers.
    pub(crate) fn with_covers(self, covers: Option<&Covers>) -> Self {
        Self { settings: self.settings + &covers.map(Covers::suffix).unwrap_or_default(), ..self }
    }
}

/// Returns the digests of a container. `folder` is that of the pod.
///
/// A change of this function makes all containers lose their files after an upgrade.
pub(crate) fn digests(
    spec: &PodSpec,
    container: &Container,
    gpus: &[String],
    libraries: &Folders,
    folder: &Path,
) -> Result<Digests, String> {
    let mut alone = spec.clone();
    alone.pod.grace_seconds = None;
    alone.pod.groups.clear();
    let mut own = container.clone();
    own.mounts.iter_mut().for_each(|mount| mount.volume.clear());
    Ok(Digests {
        settings: digest(spec, container, gpus, spec.oci_runtime.as_deref(), libraries, folder)?,
        definition: digest(&alone, &own, &[], None, &Folders::default(), Path::new(""))?,
    })
}

fn digest(
    spec: &PodSpec,
    container: &Container,
    gpus: &[String],
    oci_runtime: Option<&str>,
    libraries: &Folders,
    folder: &Path,
) -> Result<String, String> {
    let pod = &spec.pod;
    let limits = limits(spec, container);
    let container = &container.as_written();
    let mounted = pod.volumes.iter().filter(|volume| container.mounts.iter().any(|mount| mount.volume == volume.name));
    let sources = mounted.map(|volume| match volume.source {
        VolumeSource::Empty { memory: true, size } => json!(memory_of(spec, size)),
        VolumeSource::Empty { memory: false, .. } | VolumeSource::Kept { .. } => json!("disk"),
        VolumeSource::Files { .. } if written_files(pod).contains(&*volume.name) => json!("file"),
        VolumeSource::Files { .. } => match pod.original_of(&volume.name) {
            Some(original) => json!(libraries.get(original)),
            None => json!("files"),
        },
        VolumeSource::Library { .. } => {
            json!(libraries.get(&volume.name).and_then(|path| Some(path.canonicalize().ok()?.display().to_string())))
        }
    });
    let mounts =
        container.mounts.iter().map(|mount| json!([mount.volume, mount.path, mount.sub_path, mount.read_only]));
    let settings = json!([
        [container.name, container.image, container.command, container.args, container.working_dir],
        [container.user, container.group, container.user_name, container.drop_capabilities, container.add_capabilities],
        [container.read_only, container.stdin, container.worker],
        [pod.share_processes, pod.grace_seconds, pod.fs_group, pod.groups],
        [limits.cpu_millis, limits.memory_bytes, gpus, oci_runtime, folder.to_string_lossy()],
        [Variables::of(spec, container)?.to_engine(), mounts.collect::<Vec<_>>(), sources.collect::<Vec<_>>()],
    ]);
    Ok(hex::encode(Sha256::digest(settings.to_string())))
}

/// Returns whether a container's owner has left its settings as they were.
pub(crate) fn has_definition(found: &ContainerInspectResponse, spec: &PodSpec, digests: &Digests) -> bool {
    if let Some(known) = label(found, SETTINGS) {
        return known == digests.settings || label(found, DEFINITION) == Some(&digests.definition);
    }
    let runtimes = [spec.oci_runtime.clone(), None, found.host_config.as_ref().and_then(|host| host.runtime.clone())];
    let mut specs = runtimes.into_iter().map(|oci_runtime| PodSpec { oci_runtime, ..spec.clone() });
    label(found, SPEC).is_some_and(|known| specs.any(|spec| spec.has_digest(known)))
}

/// Returns whether a container has the settings with this digest.
pub(crate) fn is_unchanged(found: &ContainerInspectResponse, spec: &PodSpec, digest: &str, gpus: &[String]) -> bool {
    if let Some(known) = label(found, SETTINGS) {
        return known == digest;
    }
    let requests = found.host_config.iter().flat_map(|host| host.device_requests.iter().flatten());
    label(found, SPEC).is_some_and(|known| spec.has_digest(known))
        // Version 0.3 has mounted them read-only.
        && written_files(&spec.pod).is_empty()
        && requests.flat_map(|request| request.device_ids.iter().flatten()).eq(gpus)
}

#[cfg(test)]
mod tests {
    use driver::pod::{detailed_sample, sample, samples_with_ulimits};
    use kernel::Quantity;
    use rear_proto::pod::Pod;

    use super::*;

    fn digest_after(change: fn(&mut PodSpec)) -> String {
        digests_after(change, &[], "/pod").settings
    }

    fn digests_after(change: fn(&mut PodSpec), gpus: &[String], folder: &str) -> Digests {
        let named = |name: &str| Container { name: name.to_owned(), ..Container::default() };
        let mut spec = sample(Pod { containers: vec![named("web"), named("ssh")], ..Pod::single(named("")) });
        change(&mut spec);
        digests(&spec, &spec.pod.containers[0], gpus, &Folders::default(), Path::new(folder)).unwrap()
    }

    #[test]
    fn choices_of_the_provider_and_of_other_containers_leave_the_definition_unchanged() {
        let before = digests_after(|_| {}, &[], "/pod");
        for after in [
            digests_after(|spec| spec.oci_runtime = Some("runsc".to_owned()), &[], "/pod"),
            digests_after(|_| {}, &["nvidia.com/gpu=1".to_owned()], "/pod"),
            digests_after(|_| {}, &[], "/moved"),
            digests_after(|spec| spec.pod.grace_seconds = Some(7), &[], "/pod"),
        ] {
            assert_ne!(after.settings, before.settings);
            assert_eq!(after.definition, before.definition);
        }
        assert_ne!(
            digests_after(|spec| spec.pod.containers[0].stdin = true, &[], "/pod").definition,
            before.definition
        );
    }

    #[test]
    fn digests_are_those_of_existing_containers() {
        let spec = detailed_sample();
        let gpus = ["nvidia.com/gpu=0".to_owned()];
        let libraries = Folders::from([("model".to_owned(), "/".into())]);
        let found = digests(&spec, &spec.pod.containers[0], &gpus, &libraries, Path::new("/pod")).unwrap();
        let pinned = [
            "01ac1671276fcfe980977c8af788c5fb428fbf6c40238ebdf1e24fb8d14da32a",
            "430a4bc5831cb5e077307c2668cbd6afca74ed5682331541dbe706e3b9b09247",
        ];
        assert_eq!([found.settings, found.definition], pinned);
    }

    #[test]
    fn fields_have_the_digests_of_their_stored_form() {
        let [typed, stored] = samples_with_ulimits().map(|spec| {
            let found = digests(&spec, &spec.pod.containers[0], &[], &Folders::default(), Path::new("/pod")).unwrap();
            [found.settings, found.definition]
        });
        assert_eq!(typed, stored);
    }

    #[test]
    fn digest_of_a_container_changes_only_with_its_own_settings() {
        let unchanged = "6e4f256c8ab1384702e7e6e8828c81b43e69c667f8313b31210160b783bf8548";
        assert_eq!(digest_after(|_| {}), unchanged);
        assert_eq!(digest_after(|spec| spec.within.storage = Quantity::bytes(7)), unchanged);
        assert_eq!(digest_after(|spec| spec.pod.containers[1].stdin = true), unchanged);
        assert_ne!(digest_after(|spec| spec.pod.containers[0].stdin = true), unchanged);
    }
}
