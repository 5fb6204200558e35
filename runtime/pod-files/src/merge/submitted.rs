//! The files that are merged into a volume: either bytes that came with the pod, or the contents of a folder from the library.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use kernel::Digest;
use tree::{Kind, Listed, Source};

use super::{ACCESS_LIST, AccessList, FOLDER, Files, InlineFile, Record, is_reserved};
use crate::Owner;

/// The mode of links, which have no permissions of their own.
const SYMLINK_MODE: u32 = 0o777;

#[derive(Default)]
pub(super) struct Submitted {
    pub(super) files: Vec<SubmittedFile>,
    /// The permissions of all folders below the top one.
    pub(super) folders: BTreeMap<String, u32>,
}

/// A file or a symbolic link.
pub(super) struct SubmittedFile {
    pub(super) path: String,
    pub(super) content: Content,
    pub(super) digest: Digest,
    pub(super) mode: u32,
}

pub(super) enum Content {
    Inline(InlineFile),
    /// That of the file at this path.
    File(PathBuf),
    /// A symbolic link with this target.
    Symlink(PathBuf),
}

impl Content {
    fn bytes(&self) -> io::Result<Vec<u8>> {
        match self {
            Self::Inline(file) => Ok(file.bytes.clone()),
            Self::File(path) => fs::read(path),
            Self::Symlink(_) => Ok(Vec::new()),
        }
    }
}

impl Submitted {
    pub(super) fn of_files(files: Files) -> Self {
        let mut submitted = Self::default();
        for file in files {
            submitted.folders.extend(parents_of(&file.path).map(|folder| (folder.to_owned(), 0)));
            submitted.files.push(SubmittedFile {
                path: file.path.clone(),
                digest: Digest::of(&file.bytes),
                mode: file.mode,
                content: Content::Inline(file),
            });
        }
        submitted
    }

    /// Lists a folder that nobody changes meanwhile, without following its links.
    pub(super) fn of_folder(root: &Path) -> io::Result<Self> {
        let mut submitted = Self::default();
        let mut walk = Source::open(root)?.walk(Path::new(""))?;
        while let Some(Listed { entry, .. }) = walk.next().transpose()? {
            let path = entry.path.to_str().map(str::to_owned).ok_or_else(|| {
                io::Error::other(format!("the name {} is not valid UTF-8: rename it", entry.path.display()))
            })?;
            let (content, digest, mode) = match entry.kind {
                Kind::Folder => {
                    submitted.folders.extend((!path.is_empty()).then_some((path, 0)));
                    continue;
                }
                Kind::Symlink(target) => (Content::Symlink(target.clone()), digest_of_symlink(&target), SYMLINK_MODE),
                Kind::File | Kind::HardLink(_) | Kind::Special | Kind::Outside => {
                    let digest = Digest::of_content(walk.source().read(&entry.path)?.0)?;
                    // The library's own copy may be read-only.
                    let mode = entry.attributes.mode.unwrap_or_default() & 0o777 | 0o200;
                    (Content::File(root.join(entry.path)), digest, mode)
                }
            };
            submitted.files.push(SubmittedFile { path, content, digest, mode });
        }
        submitted.files.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(submitted)
    }

    pub(super) fn bytes_of(&self, path: &str) -> io::Result<Option<Vec<u8>>> {
        self.files.iter().find(|file| file.path == path).map(|file| file.content.bytes()).transpose()
    }

    /// Leaves out the files of the merge itself, and gives the others their permissions. Returns the list of their owners, for a
    /// container with this `user`.
    pub(super) fn take_access(&mut self, user: Owner) -> io::Result<AccessList> {
        let sent: Option<AccessList> =
            self.bytes_of(ACCESS_LIST)?.and_then(|bytes| serde_json::from_slice(&bytes).ok());
        // A folder that was downloaded from a volume contains its record.
        self.files.retain(|file| !is_reserved(file.path.as_ref()));
        self.folders.retain(|path, _| !is_reserved(path.as_ref()));
        if let Some(sent) = &sent {
            for file in self.files.iter_mut().filter(|file| !matches!(file.content, Content::Symlink(_))) {
                file.mode = sent.of_file(&file.path, file.mode).mode;
            }
        }

        let has_owners = sent.is_some() && user.is_root();
        let mut list = sent.unwrap_or_default();
        if !has_owners {
            list.assign_to(user);
        }
        for (path, mode) in &mut self.folders {
            *mode = list.of_folder(path).mode;
        }
        Ok(list)
    }

    pub(super) fn record(&self) -> Record {
        let files = self.files.iter().map(|file| (file.path.clone(), (file.digest, file.mode)));
        files.chain(self.folders.iter().map(|(path, mode)| (path.clone(), (FOLDER, *mode)))).collect()
    }
}

/// Returns the folders that a path leads through.
pub(super) fn parents_of(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..end])
}

/// Returns what stands for a link in a record.
pub fn digest_of_symlink(target: &Path) -> Digest {
    Digest::of(&[b"\0link\0", target.as_os_str().as_bytes()].concat())
}
