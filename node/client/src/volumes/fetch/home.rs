//! The user's side of a mount: where each file of a volume belongs, and which version is there.

use std::{
    fs::{self, File},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use kernel::Digest;
use layout::{EARLIER, Place, Scope, is_trusted, name_in_mount};
use pod_files::merge::digest_of_symlink;

use crate::packing::listing::{symlink_in, version_of};

#[derive(Clone)]
pub(super) struct Home {
    pub(super) path: PathBuf,
    pub(super) is_file: bool,
    /// Whether the workload has gone on with another copy of the volume.
    pub(super) is_outdated: bool,
}

impl Home {
    /// Returns that of an existing file or folder.
    pub(super) fn of(path: &Path) -> Self {
        Self { path: path.to_owned(), is_file: path.is_file(), is_outdated: false }
    }

    /// Returns where a file goes. A mount that the user's tools trust, such as `~/.ssh`, is set aside as a whole.
    pub(super) fn place(&self, name: &Path) -> Place {
        let root = if self.is_file { self.path.parent().unwrap_or(&self.path) } else { &self.path };
        let is_plain = |part: &&std::ffi::OsStr| !is_trusted(part) || *part == EARLIER;
        let folder: PathBuf = root.iter().take_while(is_plain).collect();
        let name = self.local(name).iter().skip(folder.iter().count()).collect();
        Place { folder, in_project: PathBuf::new(), inner: PathBuf::new(), name, scope: Scope::Mount }
    }

    pub(super) fn is_trusted(&self, name: &Path) -> bool {
        self.local(name).iter().any(is_trusted)
    }

    pub(super) fn local(&self, name: &Path) -> PathBuf {
        if self.is_file { self.path.clone() } else { self.path.join(name) }
    }

    pub(super) fn has(&self, name: &Path) -> bool {
        self.local(name).symlink_metadata().is_ok()
    }

    /// Returns the permissions of the user's file, if it is a regular one.
    pub(super) fn mode(&self, name: &Path) -> Option<u32> {
        self.local(name).symlink_metadata().ok().filter(fs::Metadata::is_file).map(|file| file.mode() & 0o777)
    }

    /// Returns the digest of the user's file or link.
    pub(super) fn version(&self, name: &Path) -> Option<Digest> {
        version_of(&self.local(name))
    }

    /// Returns the copy of a file or a link that was set aside, with the digest of the version that it stands for.
    pub(super) fn set_aside(&self, name: &Path) -> Option<(PathBuf, Digest)> {
        let Place { folder, name: own, .. } = self.place(name);
        let [as_file, as_symlink] =
            [false, true].map(|is_symlink| folder.join(name_in_mount(&folder, &own, is_symlink)));
        if as_file != folder.join(own) && as_file.is_file() {
            let digest = Digest::of_content(File::open(&as_file).ok()?).ok()?;
            return Some((as_file, digest));
        }
        let digest = digest_of_symlink(&symlink_in(&as_symlink).ok()?);
        Some((as_symlink, digest))
    }
}
