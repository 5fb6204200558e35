//! The keys by which owners know the volumes of a pod: `NAME`, `NAME/FOLDER`, and those below.

use std::collections::BTreeSet;

use rear_proto::pod::{Pod, Volume, VolumeSource};

use crate::merge::ACCESS_LIST;

/// The name that a single mounted file of a compose project has in its volume.
pub const SINGLE_FILE: &str = "file";

/// Returns the names of the volumes that consist of one file, which containers mount on its own and want to write.
pub fn written_files(pod: &Pod) -> BTreeSet<&str> {
    let is_written = |volume: &&Volume| {
        let mounts =
            || pod.all_containers().flat_map(|container| &container.mounts).filter(|mount| mount.volume == volume.name);
        let VolumeSource::Files { files } = &volume.source else { return false };
        files.iter().map(|file| &file.path).filter(|path| *path != ACCESS_LIST).eq([SINGLE_FILE])
            && mounts().all(|mount| mount.sub_path.as_deref() == Some(SINGLE_FILE))
            && mounts().any(|mount| !mount.read_only)
    };
    pod.volumes.iter().filter(is_written).map(|volume| &*volume.name).collect()
}

/// Returns the key of such a volume, which no folder can have.
pub fn file_key(volume: &str) -> String {
    format!("{volume}.file")
}

/// Returns the key of a `VOLUME` in a container's image.
pub fn image_key(container: &str, path: &str) -> String {
    format!("{container}:{path}")
}
