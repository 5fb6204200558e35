//! The init containers that give volumes their first files. Each has one of the borrower's images, since only there can this program
//! read that image's files and users. Secrets carry their instructions.

use std::collections::BTreeSet;

use driver::pod::{PodSpec, content, modified};
use k8s_openapi::api::core::v1::{
    Container, EnvVar, Pod, PodSpec as PodObjectSpec, ProjectedVolumeSource, ResourceRequirements, SecretProjection,
    Volume, VolumeMount, VolumeProjection,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use pod_files::merge::{Files, InlineFile};
use pod_files::user;
use rear_proto::pod::{Container as Asked, File, SeedSource, VolumeSource};
use rear_proto::wire::codec;

use super::helper::as_root;
use super::inside::preparing::{Action, INSTRUCTIONS, Step};
use super::inside::{CLAIMS, COMMAND, PREPARE};
use super::layout::{Layout, MAX_SECRET, Origin, PlannedVolume};
use crate::images::image_config::ImageConfigs;
use crate::pod::{library_files, program};

/// The start of the names of the init containers, and the name of the volume with their instructions.
const PREPARER: &str = "tombolo-volumes";

/// Returns whether a container is one of these.
pub(crate) fn is_preparer(name: &str) -> bool {
    name.starts_with(PREPARER)
}

/// Adds the init containers to a pod. Returns the parts of their instructions, each with the name and the key of its Secret.
///
/// # Errors
/// A sentence for the borrower, if the pod's values can't be read.
pub(crate) fn add(
    pod: &mut PodObjectSpec,
    (spec, name): (&PodSpec, &str),
    layout: &Layout,
    images: &ImageConfigs,
) -> Result<Vec<(String, String, Vec<u8>)>, String> {
    let mut preparers = Vec::<Container>::new();
    let mut instructions = Vec::<Vec<Step>>::new();
    let mut written = BTreeSet::new();
    for asked in spec.pod.all_containers().filter(|_| layout.is_prepared) {
        let mut all = pod.init_containers.iter().flatten().chain(&pod.containers);
        let Some(like) = all.find(|container| container.name == asked.name) else { continue };
        let mut work = Vec::new();
        for volume in &layout.volumes {
            let Some(action) = action(spec, layout, volume, asked, images)? else { continue };
            let folder = layout.claim_of(volume).folder(volume.id);
            let record = layout.claim_of(volume).record(volume.id);
            work.push((layout.source_of(volume), Step { key: volume.key.clone(), folder, record, action }));
        }
        for volume in
            spec.pod.volumes.iter().filter(|volume| asked.mounts.iter().any(|mount| mount.volume == volume.name))
        {
            let Some(files) = layout.plain_files(spec, volume).filter(|_| written.insert(&volume.name)) else {
                continue;
            };
            let key = volume.name.clone();
            let action = Action::Write(read(spec, &volume.name, files)?);
            work.push((key.clone(), Step { key, folder: String::new(), record: None, action }));
        }
        for (source, step) in work {
            let number = preparers.iter().position(|preparer| preparer.image == like.image).unwrap_or_else(|| {
                preparers.push(preparer(spec, like, preparers.len()));
                instructions.push(Vec::new());
                preparers.len() - 1
            });
            let mount_path = format!("{CLAIMS}/{source}");
            let mounts = preparers[number].volume_mounts.get_or_insert_default();
            if let Action::MergeFolder { original, .. } = &step.action
                && mounts.iter().all(|mount| mount.mount_path != *original)
            {
                let name = original.rsplit('/').next().unwrap_or_default().to_owned();
                let mount_path = original.clone();
                mounts.push(VolumeMount { name, mount_path, read_only: Some(true), ..VolumeMount::default() });
            }
            let record = step.record.map(|record| format!("{mount_path}/{record}"));
            instructions[number].push(Step { folder: format!("{mount_path}/{}", step.folder), record, ..step });
            if mounts.iter().all(|mount| mount.name != source) {
                mounts.push(VolumeMount { name: source, mount_path, ..VolumeMount::default() });
            }
        }
    }
    if preparers.is_empty() {
        return Ok(Vec::new());
    }
    // The pod has the program now, so it can also measure the volumes and copy files.
    pod.containers.iter_mut().for_each(program::mount);
    // They may read the files that the receiver has written.
    let init = pod.init_containers.get_or_insert_default();
    let position = init.iter().take_while(|container| container.name == library_files::RECEIVER).count();
    init.splice(position..position, preparers);
    let bytes = codec::encode(&instructions);
    let part = |(number, part): (usize, &[u8])| (format!("{name}.files-{number}"), number.to_string(), part.to_vec());
    let parts: Vec<_> = bytes.chunks(MAX_SECRET).enumerate().map(part).collect();
    let sources = parts.iter().map(|(name, ..)| VolumeProjection {
        secret: Some(SecretProjection { name: name.clone(), ..SecretProjection::default() }),
        ..VolumeProjection::default()
    });
    let projected = Some(ProjectedVolumeSource { sources: Some(sources.collect()), default_mode: None });
    pod.volumes.get_or_insert_default().push(Volume { name: PREPARER.to_owned(), projected, ..Volume::default() });
    Ok(parts)
}

/// Returns what the image of a container does for a volume.
fn action(
    spec: &PodSpec,
    layout: &Layout,
    volume: &PlannedVolume,
    container: &Asked,
    images: &ImageConfigs,
) -> Result<Option<Action>, String> {
    let Some(position) = volume.paths.iter().position(|(name, _)| *name == container.name) else { return Ok(None) };
    let path = volume.paths[position].1.clone();
    let has_folders = layout.claim_of(volume).contents.has_folders;
    let merge = |name: &str, files: &[File], is_single_file| {
        let user = user(container).or_else(|| Some(images.of(container)?.user.clone())).unwrap_or_default();
        let mount = (container.name.clone(), path.clone());
        if let Some(original) = spec.pod.original_of(name) {
            let original = format!("{}/{original}", library_files::FOLDER);
            return Ok(Action::MergeFolder { user, original, mount, is_single_file });
        }
        Ok::<_, String>(Action::Merge { user, files: read(spec, name, files)?, mount, is_single_file })
    };
    let seed = match &volume.origin {
        Origin::Declared(name) => spec.pod.seed(name),
        Origin::Image => Some(&SeedSource::Image),
        Origin::File(name) => {
            let source = spec.pod.volumes.iter().find(|volume| volume.name == *name).map(|volume| &volume.source);
            let Some(VolumeSource::Files { files }) = source.filter(|_| position == 0) else { return Ok(None) };
            return merge(name, files, true).map(Some);
        }
    };
    Ok(match seed {
        Some(SeedSource::Image) => has_folders.then(|| Action::CopyFromImage(path.clone())),
        Some(SeedSource::Files(files)) if position == 0 => Some(merge(&volume.key, files, false)?),
        None if position == 0 && has_folders => Some(Action::Open),
        Some(SeedSource::Files(_)) | None => None,
    })
}

fn read(spec: &PodSpec, volume: &str, files: &[File]) -> Result<Files, String> {
    let inline = |file: &File| {
        let bytes = content(spec, &file.content)?;
        Ok(InlineFile { path: file.path.clone(), bytes, mode: file.mode, modified: modified(spec, volume, file) })
    };
    files.iter().map(inline).collect()
}

/// Returns an init container with the image of another. It runs alone, so it may use all resources of the pod.
fn preparer(spec: &PodSpec, like: &Container, number: usize) -> Container {
    let amounts = [("cpu", format!("{}m", spec.limits.cpu_millis)), ("memory", spec.limits.memory_bytes.to_string())];
    let limits = Some(amounts.map(|(name, amount)| (name.to_owned(), Quantity(amount))).into());
    let instructions =
        VolumeMount { name: PREPARER.to_owned(), mount_path: INSTRUCTIONS.to_owned(), ..Default::default() };
    let mut container = Container {
        name: format!("{PREPARER}-{number}"),
        image: like.image.clone(),
        image_pull_policy: like.image_pull_policy.clone(),
        command: Some(program::command(&[COMMAND, PREPARE, &number.to_string()])),
        // The image may name libraries that this program can't load, and a folder that only exists in a volume.
        env: Some(vec![EnvVar { name: "LD_PRELOAD".to_owned(), ..EnvVar::default() }]),
        working_dir: Some("/".to_owned()),
        volume_mounts: Some(vec![instructions]),
        resources: Some(ResourceRequirements { requests: Option::clone(&limits), limits, claims: None }),
        security_context: Some(as_root()),
        ..Container::default()
    };
    program::mount(&mut container);
    container
}

/// Returns what the init containers have reported: conflicts, or why they have failed.
pub(crate) fn warnings(pod: &Pod) -> Vec<String> {
    let statuses = pod.status.iter().flat_map(|status| status.init_container_statuses.iter().flatten());
    let messages = statuses.filter(|status| is_preparer(&status.name)).filter_map(|status| {
        let mut ends = status.state.iter().chain(&status.last_state).filter_map(|state| state.terminated.as_ref());
        // Other messages are not from this program, and tell about the cluster's machines.
        let end = ends.next().filter(|end| matches!(end.reason.as_deref(), Some("Completed" | "Error")))?;
        end.message.as_deref()
    });
    messages.flat_map(str::lines).map(str::to_owned).collect()
}
