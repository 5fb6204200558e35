//! The volumes of a pod, as volumes of the engine.
//!
//! The container that holds the pod's namespace mounts all of them, so that its program can fill and measure them.
//!
//! | file | contents |
//! |---|---|
//! | `seeds.rs` | the submitted files of writable volumes |
//! | `single_files.rs` | notices when a single mounted file becomes data |
//! | `notes.rs` | what the node stores about persistent volumes |
//! | `access.rs`, `access_locks.rs` | the owner's streams to whole volumes; their locks |

pub(crate) mod access;
pub(crate) mod access_locks;
pub(crate) mod notes;
mod seeds;
pub(crate) mod single_files;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use bollard::errors::Error;
use bollard::models::{SystemInfo, VolumeCreateRequest};
use driver::library::Folders;
use driver::pod::{PodSpec, content, memory_of, modified};
use kernel::Quantity;
use pod_files::keys::{file_key, image_key};
use pod_files::merge::{Files, InlineFile};
use pod_files::user;
use rear_proto::library::Reference;
use rear_proto::pod::{Container, File, Mount, Pod, SeedSource, Volume, VolumeSource};
use rustix::param::page_size;
use volume_sync::VolumeId;

use crate::engine::Engine;
use crate::engine::labels::KEPT;
use crate::engine::parts::Parts;
use crate::images::Image;
use crate::namespace::sockets::Preparation;

/// Size limit of the memory for all files of ConfigMaps and Secrets.
const FILES_BYTES: u64 = 16 << 20;
/// Permissions that memory volumes start with.
const MEMORY_MODE: &str = "1777";

/// The volumes of a pod; their numbers are their places in the list.
#[derive(Debug, Default)]
pub(super) struct Volumes(pub(super) Vec<PlannedVolume>);

/// A volume of the engine.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PlannedVolume {
    /// Distinguishes it from the pod's others, also after a restart.
    pub(super) key: String,
    pub(super) place: Storage,
    /// Work to do before containers start; `None` if the first container's image or a seed fills it.
    pub(super) preparation: Option<Preparation>,
    /// The submitted files that containers may change.
    pub(super) seed: Option<PlannedSeed>,
    /// The names of the containers that mount it, with the paths.
    pub(super) paths: Vec<(String, String)>,
}

/// The submitted files of a writable volume, before the ids of their owner are known.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PlannedSeed {
    /// The owner, as `USER[:GROUP]`; empty for root.
    pub(super) user: String,
    /// The id of the image that knows this user.
    pub(super) image: String,
    pub(super) files: Files,
    /// A folder of the library whose contents are submitted instead of `files`.
    pub(super) original: Option<PathBuf>,
}

/// Where a volume stores its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Storage {
    /// On the disk; persistent only with Docker's lifetimes.
    Disk,
    /// On the disk, and persistent.
    Kept,
    Memory {
        bytes: u64,
    },
}

/// A volume in a container.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PlannedMount {
    pub(super) source: Source,
    pub(super) path: String,
    pub(super) read_only: bool,
    /// The one file of the volume to mount.
    pub(super) file: Option<String>,
    /// Whether the engine copies the image's files at this path into the empty volume.
    pub(super) copies_image: bool,
}

/// The files of a mount.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Source {
    /// The volume with this number.
    Volume(usize),
    /// A folder or a file of the library, which containers can only read.
    Here(PathBuf),
    /// The same in one of the operator's own folders, which the engine must leave as it is.
    DataSet(PathBuf),
}

impl PlannedVolume {
    /// Returns the options of the engine's local driver.
    pub(super) fn options(&self, engine: &SystemInfo) -> Vec<(&'static str, String)> {
        // Otherwise a volume in memory belongs to this machine's root, and containers can't change its permissions.
        let owner = remapped_root(engine).map(|(user, group)| format!(",uid={user},gid={group}")).unwrap_or_default();
        match self.place {
            Storage::Disk | Storage::Kept => Vec::new(),
            Storage::Memory { bytes } => vec![
                ("type", "tmpfs".to_owned()),
                ("device", "tmpfs".to_owned()),
                // Podman takes `size` for a quota of the disk, which most file systems lack.
                ("o", format!("nr_blocks={},mode={MEMORY_MODE}{owner}", bytes.div_ceil(page_size() as u64))),
            ],
        }
    }

    /// Returns whether it holds one writable file.
    pub(super) fn is_single_file(&self) -> bool {
        self.place == Storage::Disk && self.seed.is_some()
    }

    /// Returns whether it has submitted files whose record containers would see if that was in the volume.
    pub(super) fn has_outer_record(&self) -> bool {
        self.place == Storage::Kept && self.seed.is_some()
    }

    /// Returns the size that the pod declares for it.
    pub(super) fn size(&self, pod: &Pod) -> Option<u64> {
        let declared = pod.volumes.iter().find(|volume| self.key.split('/').next() == Some(&volume.name))?;
        if let VolumeSource::Kept { size } = declared.source { Some(size) } else { None }
    }

    pub(super) const fn is_on_disk(&self) -> bool {
        matches!(self.place, Storage::Disk | Storage::Kept)
    }
}

impl Volumes {
    /// Plans the mounts of one container, and the volumes that they need. `written_files` names the volumes of writable files.
    ///
    /// # Errors
    /// A sentence for the borrower, if the pod's values can't be read.
    pub(super) fn mounts(
        &mut self,
        spec: &PodSpec,
        container: &Container,
        image: &Image,
        folders: &Folders,
        written_files: &BTreeSet<&str>,
    ) -> Result<Vec<PlannedMount>, String> {
        let mut mounts = Vec::new();
        for mount in &container.mounts {
            let Some(volume) = spec.pod.volumes.iter().find(|volume| volume.name == mount.volume) else {
                return Err(format!("there is no volume '{}'", mount.volume));
            };
            let files = matches!(volume.source, VolumeSource::Files { .. });
            let is_written_file = written_files.contains(&*volume.name);
            let original = spec.pod.original_of(&volume.name).and_then(|name| folders.get(name));
            // Submitted files that containers can't write need no copy.
            let uncopied = original.filter(|_| files && !is_written_file);
            if let Some(folder) = folders.get(&volume.name).or(uncopied) {
                mounts.push(library_mount(volume, mount, folder)?);
                continue;
            }
            // The engine would follow links that containers put into a volume. So a folder of a volume gets a volume of
            // its own, and only volumes to which containers can't add files have mounts of a single one.
            let key = match &mount.sub_path {
                Some(path) if !files => format!("{}/{path}", volume.name),
                _ if is_written_file => file_key(&volume.name),
                _ => volume.name.clone(),
            };
            let number = match self.0.iter().position(|known| known.key == key) {
                Some(number) => number,
                None => self.add(key, spec, volume, (container, image), original)?,
            };
            mounts.push(PlannedMount {
                source: Source::Volume(number),
                path: mount.path.clone(),
                read_only: mount.read_only || files && !is_written_file,
                file: mount.sub_path.clone().filter(|_| files),
                copies_image: spec.pod.seed(&volume.name) == Some(&SeedSource::Image),
            });
        }
        for path in &image.volumes {
            let covers = |mount: &PlannedMount| mount.path.trim_end_matches('/') == path.trim_end_matches('/');
            if !mounts.iter().any(covers) {
                let key = image_key(&container.name, path);
                self.0.push(PlannedVolume {
                    key,
                    place: Storage::Disk,
                    preparation: None,
                    seed: None,
                    paths: Vec::new(),
                });
                let source = Source::Volume(self.0.len() - 1);
                let path = path.clone();
                mounts.push(PlannedMount { source, path, read_only: false, file: None, copies_image: true });
            }
        }
        for mount in &mounts {
            if let Source::Volume(number) = mount.source {
                self.0[number].paths.push((container.name.clone(), mount.path.clone()));
            }
        }
        Ok(mounts)
    }

    /// Gives another key to each volume in memory that would have the name of a persistent one, which is then left unmounted.
    ///
    /// # Errors
    /// A sentence for the borrower, if two volumes have the same name in the engine.
    pub(super) fn separate(&mut self, engine: &Engine, id: &str, parts: &Parts) -> Result<(), String> {
        let mut names = BTreeSet::new();
        for volume in &mut self.0 {
            let other = format!("{}.memory", volume.key);
            let is_taken = parts.persistent.contains(&engine.volume(id, volume));
            if !volume.is_on_disk() && (is_taken || parts.in_memory.contains(&engine.volume_by_key(id, &other))) {
                volume.key = other;
            }
            if !names.insert(engine.volume(id, volume)) {
                return Err(format!(
                    "the name of volume '{}' collides with another volume's name: rename one of them",
                    volume.key
                ));
            }
        }
        Ok(())
    }

    /// Adds a volume for the first container that mounts it. `original` is the folder from which it gets its files, if any.
    fn add(
        &mut self,
        key: String,
        spec: &PodSpec,
        volume: &Volume,
        (container, image): (&Container, &Image),
        original: Option<&PathBuf>,
    ) -> Result<usize, String> {
        let seed = |files| {
            let user = user(container).unwrap_or_else(|| image.user.clone());
            let files = if original.is_some() { Vec::new() } else { self.read(spec, &volume.name, files)? };
            Ok::<_, String>(Some(PlannedSeed { user, image: image.id.clone(), files, original: original.cloned() }))
        };
        let (place, files) = match &volume.source {
            VolumeSource::Files { .. } if key == file_key(&volume.name) => (Storage::Disk, Vec::new()),
            VolumeSource::Empty { memory: false, .. } => (Storage::Disk, Vec::new()),
            VolumeSource::Empty { memory: true, size } => {
                let bytes = memory_of(spec, *size) / folders(&spec.pod, &volume.name);
                (Storage::Memory { bytes: bytes.max(1) }, Vec::new())
            }
            VolumeSource::Kept { .. } => (Storage::Kept, Vec::new()),
            VolumeSource::Library { reference } => return Err(format!("{reference} is not on this machine")),
            VolumeSource::Files { files } => {
                (Storage::Memory { bytes: FILES_BYTES }, self.read(spec, &volume.name, files)?)
            }
        };
        let number = self.0.len();
        let preparation = Some(Preparation { volume: number, group: spec.pod.fs_group, files });
        let (preparation, seed) = match (spec.pod.seed(&volume.name), &volume.source) {
            (None, VolumeSource::Files { files }) if place == Storage::Disk => (None, seed(files)?),
            (None, _) => (preparation, None),
            // It keeps the owner and the permissions of the image's folder.
            (Some(SeedSource::Image), _) => (None, None),
            (Some(SeedSource::Files(files)), _) => (None, seed(files)?),
        };
        self.0.push(PlannedVolume { key, place, preparation, seed, paths: Vec::new() });
        Ok(number)
    }

    /// Reads the files of a volume, within the limit for all volumes.
    fn read(&self, spec: &PodSpec, volume: &str, files: &[File]) -> Result<Files, String> {
        let prepared = self.0.iter().flat_map(|volume| &volume.preparation).flat_map(|preparation| &preparation.files);
        let seeds = self.0.iter().flat_map(|volume| &volume.seed).flat_map(|seed| &seed.files);
        let mut bytes: usize = prepared.chain(seeds).map(|file| file.bytes.len()).sum();
        let mut read = Vec::new();
        for file in files {
            let content = content(spec, &file.content)?;
            bytes += content.len();
            if bytes as u64 > FILES_BYTES {
                return Err(format!("the pod's files exceed {}", Quantity::bytes(FILES_BYTES)));
            }
            let modified = modified(spec, volume, file);
            read.push(InlineFile { path: file.path.clone(), bytes: content, mode: file.mode, modified });
        }
        Ok(read)
    }
}

/// Plans the mount of a folder that the library has provided, or of something in it.
fn library_mount(volume: &Volume, mount: &Mount, folder: &Path) -> Result<PlannedMount, String> {
    let path = match &mount.sub_path {
        Some(inner) => resolve_inside(folder, inner).ok_or_else(|| {
            format!(
                "'{}' is missing in volume '{}', or is a link that leads out of it",
                inner.escape_debug(),
                volume.name
            )
        })?,
        None => folder.to_owned(),
    };
    let is_data_set = match &volume.source {
        VolumeSource::Library { reference } => {
            reference.parse::<Reference>().is_ok_and(|parsed| parsed.data_set().is_some())
        }
        VolumeSource::Empty { .. } | VolumeSource::Files { .. } | VolumeSource::Kept { .. } => false,
    };
    let source = if is_data_set { Source::DataSet(path) } else { Source::Here(path) };
    Ok(PlannedMount { source, path: mount.path.clone(), read_only: true, file: None, copies_image: false })
}

/// Returns a path in a folder, unless links lead out of that. The engine follows the links in the source of a mount on this
/// machine, while those below it are followed inside the container.
fn resolve_inside(folder: &Path, inner: &str) -> Option<PathBuf> {
    let real_folder = folder.canonicalize().ok()?;
    let real = folder.join(inner).canonicalize().ok()?;
    Some(folder.join(real.strip_prefix(real_folder).ok()?))
}

/// Returns the number of a volume's folders that containers mount, of which each becomes a volume of the engine.
fn folders(pod: &Pod, volume: &str) -> u64 {
    let mounts = pod.all_containers().flat_map(|container| &container.mounts).filter(|mount| mount.volume == volume);
    mounts.map(|mount| &mount.sub_path).collect::<BTreeSet<_>>().len().max(1) as u64
}

/// Returns the ids that the root of containers has on this machine with Docker's `userns-remap`. Docker only reports them as the
/// name of its folder.
fn remapped_root(engine: &SystemInfo) -> Option<(u32, u32)> {
    engine.security_options.as_ref()?.iter().find(|option| *option == "name=userns")?;
    let (user, group) = engine.docker_root_dir.as_ref()?.rsplit('/').next()?.split_once('.')?;
    Some((user.parse().ok()?, group.parse().ok()?))
}

impl Engine {
    /// Returns the name of a pod's volume.
    pub(super) fn volume(&self, id: &str, volume: &PlannedVolume) -> String {
        self.volume_by_key(id, &volume.key)
    }

    pub(super) fn volume_by_key(&self, id: &str, key: &str) -> String {
        self.volume_by_id(id, VolumeId::of(key))
    }

    pub(super) fn volume_by_id(&self, id: &str, volume: VolumeId) -> String {
        format!("{}-{volume}", self.name(id))
    }

    /// Returns the id in the name of a pod's volume.
    pub(super) fn volume_id(&self, id: &str, name: &str) -> Option<VolumeId> {
        name.strip_prefix(&self.name(id))?.strip_prefix('-')?.parse().ok()
    }

    /// Creates a volume of a pod, unless it exists.
    pub(super) async fn create_volume(&self, id: &str, volume: &PlannedVolume, is_kept: bool) -> Result<(), Error> {
        let mut labels = self.labels(id, "");
        labels.extend(is_kept.then(|| (KEPT.to_owned(), String::new())));
        let options = volume
            .options(&self.profile().info)
            .into_iter()
            .map(|(option, value)| (option.to_owned(), value))
            .collect();
        let request = VolumeCreateRequest {
            name: Some(self.volume(id, volume)),
            driver_opts: Some(options),
            labels: Some(labels),
            ..VolumeCreateRequest::default()
        };
        let created = self.recorded(self.docker.create_volume(request).await)?;
        if created.options.contains_key("type") == volume.is_on_disk() {
            return Err(Error::DockerStreamError {
                error: "the container engine already has a volume with this name, but with a different type of storage"
                    .to_owned(),
            });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use pod_files::keys::written_files;

    use super::*;

    #[test]
    fn a_mount_of_part_of_a_folder_only_follows_links_that_stay_inside() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        std::fs::create_dir(folder.join("train")).unwrap();
        for (symlink, target) in [("latest", "train"), ("up", ".."), ("root", "/")] {
            std::os::unix::fs::symlink(target, folder.join(symlink)).unwrap();
        }
        assert_eq!(resolve_inside(folder, "latest"), Some(folder.join("train")));
        for outside in ["up", "root", "root/etc", "missing"] {
            assert_eq!(resolve_inside(folder, outside), None, "{outside}");
        }
    }

    /// A container could put a link there, which the engine would later follow on this machine.
    #[test]
    fn volume_of_a_single_file_cannot_be_mounted_as_a_folder() {
        let pod = |name: &str, more: &str| {
            let mount = format!(r#"{{"volume":"{name}","path":"/a","subPath":"file"}}{more}"#);
            let source = r#"{"files":{"files":[{"path":"file","content":{"text":""},"mode":420}]}}"#;
            let volumes = format!(r#""volumes":[{{"name":"{name}","source":{source}}}]"#);
            Pod::from_json(&format!(r#"{{"containers":[{{"name":"a","image":"a","mounts":[{mount}]}}],{volumes}}}"#))
        };
        assert_eq!(written_files(&pod("x", "").unwrap()), ["x"].into());
        assert!(written_files(&pod("x", r#",{"volume":"x","path":"/b"}"#).unwrap()).is_empty());
        assert!(pod(&file_key("x"), "").is_err());
        let keys = [&file_key("x"), "x-file", "x/y.file", "a:x.file"];
        assert_eq!(keys.map(|key| VolumeId::of(key).to_string().ends_with("-file")), [true, false, false, false]);
    }
}
