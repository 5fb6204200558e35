//! The work of the init containers that give volumes their first files. After an interruption, the next run completes it.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use pod_files::Owner;
use pod_files::merge::{self, Files, Record, Seed};
use rear_proto::wire::codec;
use serde::{Deserialize, Serialize};
use volume_sync::{Progress, Transfer, VolumeId, Volumes};

/// The folder with the parts of the instructions, which are named by their numbers.
pub(crate) const INSTRUCTIONS: &str = "/.tombolo/instructions";

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Step {
    /// The key of the volume.
    pub(crate) key: String,
    pub(crate) folder: String,
    /// The file for the record of its submitted files.
    pub(crate) record: Option<String>,
    pub(crate) action: Action,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Action {
    /// Lets all users write to the volume.
    Open,
    /// Gives an empty volume the files, the owner and the permissions of this folder.
    CopyFromImage(String),
    /// Writes files that containers only read.
    Write(Files),
    /// Merges submitted files into the volume.
    Merge {
        /// Their owner, as `USER[:GROUP]`.
        user: String,
        files: Files,
        /// The name of a container that mounts the volume, and the path there.
        mount: (String, String),
        is_single_file: bool,
    },
    /// Does the same with the files of a folder from the library, which the container has at this path.
    MergeFolder { user: String, original: String, mount: (String, String), is_single_file: bool },
}

/// Carries out the steps of the init container with this number, and returns the warnings.
pub(super) async fn run(number: usize) -> io::Result<Vec<String>> {
    let parts = (0..).map_while(|part: u32| fs::read(format!("{INSTRUCTIONS}/{part}")).ok());
    let all: Vec<Vec<Step>> = codec::decode(&parts.flatten().collect::<Vec<_>>()).map_err(io::Error::other)?;
    let mut warnings = Vec::new();
    for Step { key, folder, record, action } in all.into_iter().nth(number).ok_or(io::ErrorKind::InvalidInput)? {
        let failed = |error| io::Error::other(format!("cannot copy the initial files into volume '{key}': {error}"));
        warnings.extend(action.apply(folder.as_ref(), record.map(PathBuf::from)).await.map_err(failed)?);
    }
    Ok(warnings)
}

impl Action {
    /// Returns a warning, if there is one.
    async fn apply(self, folder: &Path, record: Option<PathBuf>) -> io::Result<Option<String>> {
        // A volume that was deleted from a shared claim has left its record.
        if let Some(record) = &record
            && !fs::exists(folder)?
            && fs::exists(record)?
        {
            fs::remove_file(record)?;
        }
        fs::create_dir_all(folder)?;
        match self {
            // The kubelet marks the folders of a pod with a group.
            Self::Open => {
                fs::set_permissions(folder, Permissions::from_mode(fs::metadata(folder)?.permissions().mode() | 0o777))?
            }
            Self::CopyFromImage(path) if Path::new(&path).is_dir() && fs::read_dir(folder)?.next().is_none() => {
                // A part of the files would count as data.
                let staged = folder.with_extension("staged");
                copy_folder(path.as_ref(), &staged).await?;
                fs::rename(staged, folder)?;
                File::open(folder.join(".."))?.sync_all()?;
            }
            Self::CopyFromImage(_) => {}
            Self::Write(files) => {
                for file in files {
                    let path = folder.join(&file.path);
                    path.parent().map_or(Ok(()), fs::create_dir_all)?;
                    file.write_to(&File::create(&path)?)?;
                    fs::set_permissions(path, Permissions::from_mode(file.mode & 0o777))?;
                }
            }
            Self::Merge { user, files, mount, is_single_file } => {
                return merge_into(folder, Seed { files, record, ..empty_seed(&user) }, &mount, is_single_file);
            }
            Self::MergeFolder { user, original, mount, is_single_file } => {
                let seed = Seed { original: Some(original.into()), record, ..empty_seed(&user) };
                return merge_into(folder, seed, &mount, is_single_file);
            }
        }
        Ok(None)
    }
}

fn empty_seed(user: &str) -> Seed {
    let owner = Owner::of(user, &fs::read_to_string("/etc/passwd").unwrap_or_default());
    Seed { volume: 0, owner, files: Files::new(), original: None, record: None, earlier: Record::new() }
}

/// Returns a warning if there are conflicts.
fn merge_into(
    folder: &Path,
    seed: Seed,
    (container, path): &(String, String),
    is_single_file: bool,
) -> io::Result<Option<String>> {
    let conflicts = seed.merge(folder)?;
    let mut texts = merge::describe((container, path), is_single_file, &conflicts).into_iter();
    let more = if texts.len() > 1 { format!(" ({} files in all)", conflicts.len()) } else { String::new() };
    Ok(texts.next().map(|text| text + &more))
}

/// Makes a folder equal to another, and waits for the disk.
pub(super) async fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    let source = &Volumes::folder(from);
    let sink = &Volumes::writable_folder(to);
    let transfer =
        Transfer { source, sink, volumes: &[(VolumeId::ONLY, VolumeId::ONLY)], progress: &Progress::default() };
    transfer.run().await.map(drop).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::os::unix::fs::MetadataExt as _;

    use super::*;

    #[tokio::test]
    async fn only_an_empty_volume_gets_the_files_and_the_permissions_of_the_image() {
        let image = tempfile::tempdir().unwrap();
        let claim = tempfile::tempdir().unwrap();
        fs::write(image.path().join("a"), "image").unwrap();
        fs::set_permissions(image.path(), Permissions::from_mode(0o710)).unwrap();
        let volume = claim.path().join("volume");
        fs::create_dir(volume.with_extension("staged")).unwrap();
        fs::write(volume.with_extension("staged").join("interrupted"), "").unwrap();
        let copy = || Action::CopyFromImage(image.path().to_str().unwrap().to_owned()).apply(&volume, None);
        copy().await.unwrap();
        assert_eq!(fs::metadata(&volume).unwrap().mode() & 0o777, 0o710);
        assert_eq!([&volume, claim.path()].map(|folder| fs::read_dir(folder).unwrap().count()), [1, 1]);
        fs::write(volume.join("a"), "data").unwrap();
        copy().await.unwrap();
        assert_eq!(fs::read_to_string(volume.join("a")).unwrap(), "data");
    }

    #[tokio::test]
    async fn emptied_volume_stays_empty_but_a_deleted_one_is_filled_again() {
        let claim = tempfile::tempdir().unwrap();
        let own = fs::metadata(&claim).unwrap();
        let volume = claim.path().join("volume");
        let start = || {
            let user = format!("{}:{}", own.uid(), own.gid());
            let files =
                vec![merge::InlineFile { path: "a".to_owned(), bytes: Vec::new(), mode: 0o644, modified: None }];
            let merge = Action::Merge { user, files, mount: Default::default(), is_single_file: false };
            merge.apply(&volume, Some(claim.path().join("volume.record")))
        };
        start().await.unwrap();
        fs::remove_file(volume.join("a")).unwrap();
        start().await.unwrap();
        assert_eq!(fs::read_dir(&volume).unwrap().count(), 0);
        fs::remove_dir(&volume).unwrap();
        start().await.unwrap();
        assert!(volume.join("a").exists());
    }

    #[tokio::test]
    async fn conflict_becomes_a_warning() {
        let volume = tempfile::tempdir().unwrap();
        let own = fs::metadata(&volume).unwrap();
        let submit = |text: &str| {
            let user = format!("{}:{}", own.uid(), own.gid());
            let mount = ("web".to_owned(), "/srv".to_owned());
            let files =
                vec![merge::InlineFile { path: "a".to_owned(), bytes: text.into(), mode: 0o644, modified: None }];
            Action::Merge { user, files, mount, is_single_file: false }.apply(volume.path(), None)
        };
        assert_eq!(submit("1").await.unwrap(), None);
        fs::write(volume.path().join("a"), "2").unwrap();
        assert!(submit("3").await.unwrap().unwrap().starts_with("conflict: 'web' keeps its own version of /srv/a;"));
    }
}
