//! Kept volumes that start with files of the pod. The engine itself copies those of images.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::Path;

use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, HostConfig};
use bollard::query_parameters::CreateContainerOptionsBuilder;
use durable::atomic::sync_parent;
use serde::{Deserialize, Serialize};

use super::engine::Engine;
use super::uploads::Owner;

/// Any user can add files to the folders: many images start as root, and then change their user.
const FOLDER_MODE: u32 = 0o777;
/// A file that exists while a volume gets its first files, and so before any container has used it.
const UNFINISHED: &str = ".tombolo-unfinished";

/// The first files of a volume, before the ids of their owner are known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PlannedSeed {
    /// Number of the volume.
    pub(super) volume: usize,
    /// The owner, as `USER[:GROUP]`; empty for root.
    pub(super) user: String,
    /// The id of the image that knows this user.
    pub(super) image: String,
    /// Paths, contents and permissions.
    pub(super) files: Vec<(String, Vec<u8>, u32)>,
}

/// The first files of a volume, for the program in the namespace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Seed {
    pub(super) volume: usize,
    owner: Owner,
    files: Vec<(String, Vec<u8>, u32)>,
}

impl Engine {
    /// Finds the ids of the files' owner.
    pub(super) async fn resolve_seed(&self, id: &str, seed: PlannedSeed) -> Result<Seed, Error> {
        let PlannedSeed { volume, user, image, files } = seed;
        if user.is_empty() {
            return Ok(Seed { volume, owner: Owner::default(), files });
        }
        // Engines read files only from containers. This one never starts, and its labels get it removed with the pod.
        let name = format!("{}-users", self.name(id));
        let body = ContainerCreateBody {
            image: Some(image),
            entrypoint: Some(vec!["/".to_owned()]),
            labels: Some(self.labels(id, "")),
            host_config: Some(HostConfig { network_mode: Some("none".to_owned()), ..HostConfig::default() }),
            ..ContainerCreateBody::default()
        };
        self.remove(&name).await?;
        self.docker.create_container(Some(CreateContainerOptionsBuilder::default().name(&name).build()), body).await?;
        let owner = self.owner(&name, &user).await;
        self.remove(&name).await?;
        Ok(Seed { volume, owner, files })
    }
}

impl Seed {
    /// Writes the files if the folder is empty, so it has no links of containers either. An attempt that has failed or was
    /// interrupted is repeated from the start.
    pub(super) fn fill(self, root: &Path) -> io::Result<()> {
        let mark = root.join(UNFINISHED);
        if mark.symlink_metadata().is_ok() {
            undo(root)?;
        }
        if fs::read_dir(root)?.next().is_some() {
            return Ok(());
        }
        File::create_new(&mark)?;
        sync_parent(&mark)?;
        if let Err(error) = self.write(root) {
            return undo(root).and(Err(error));
        }
        fs::remove_file(&mark)?;
        sync_parent(&mark)
    }

    fn write(self, root: &Path) -> io::Result<()> {
        let Owner(user, group) = self.owner;
        let hand_over = |path: &Path, mode: u32| {
            chown(path, Some(user), Some(group))?;
            fs::set_permissions(path, Permissions::from_mode(mode & 0o777))
        };
        hand_over(root, FOLDER_MODE)?;
        for (path, content, mode) in self.files {
            let path = root.join(path);
            let folders: Vec<_> = path.ancestors().skip(1).take_while(|folder| *folder != root).collect();
            for folder in folders.into_iter().rev().filter(|folder| !folder.exists()) {
                fs::create_dir(folder)?;
                hand_over(folder, FOLDER_MODE)?;
            }
            fs::write(&path, content)?;
            File::open(&path)?.sync_all()?;
            hand_over(&path, mode)?;
        }
        Ok(())
    }
}

/// Empties a volume that has only a part of its first files. The mark goes last.
fn undo(root: &Path) -> io::Result<()> {
    let mut paths = fs::read_dir(root)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort_by_key(|path| path.ends_with(UNFINISHED));
    paths.iter().try_for_each(|path| fs::remove_file(path).or_else(|_| fs::remove_dir_all(path)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    fn fill(root: &Path, paths: &[&str]) -> io::Result<()> {
        let own = fs::metadata(root).unwrap();
        let files = paths.iter().map(|path| ((*path).to_owned(), b"first".to_vec(), 0o4640)).collect();
        Seed { volume: 0, owner: Owner(own.uid(), own.gid()), files }.fill(root)
    }

    #[test]
    fn only_an_empty_volume_gets_the_files() {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join("etc/app/settings");
        fill(root.path(), &["etc/app/settings"]).unwrap();
        assert_eq!(fs::metadata(&file).unwrap().mode() & 0o7777, 0o640);
        fs::write(&file, "changed").unwrap();
        fill(root.path(), &["etc/app/settings", "other"]).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "changed");
        assert!(!root.path().join("other").exists());
    }

    #[test]
    fn interrupted_attempt_is_repeated() {
        let root = tempfile::tempdir().unwrap();
        [UNFINISHED, "a"].iter().for_each(|name| fs::write(root.path().join(name), "").unwrap());
        fill(root.path(), &["a", "b"]).unwrap();
        let contents = fs::read_dir(root.path()).unwrap().map(|it| fs::read_to_string(it.unwrap().path()).unwrap());
        assert_eq!(contents.collect::<Vec<_>>(), ["first"; 2]);
    }

    #[test]
    fn failure_leaves_the_volume_empty_for_the_next_attempt() {
        let root = tempfile::tempdir().unwrap();
        fill(root.path(), &["a/b", "file", "file/below"]).unwrap_err();
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 0);
    }
}
