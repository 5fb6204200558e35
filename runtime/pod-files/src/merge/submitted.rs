//! The files that are merged into a volume: either bytes that came with the pod, or the contents of a folder from the library.

use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use kernel::Digest;
use tree::{Kind, Listed, Source};

use super::{Files, InlineFile, Record};

/// The mode of links, which have no permissions of their own.
const SYMLINK_MODE: u32 = 0o777;

#[derive(Default)]
pub(super) struct Submitted {
    pub(super) files: Vec<SubmittedFile>,
    pub(super) empty_folders: Vec<String>,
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
    pub(super) fn bytes(&self) -> io::Result<Vec<u8>> {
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
            submitted.empty_folders.pop_if(|folder| entry.path.starts_with(folder));
            let (content, digest, mode) = match entry.kind {
                Kind::Folder => {
                    submitted.empty_folders.extend((!path.is_empty()).then_some(path));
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

    pub(super) fn record(&self) -> Record {
        self.files.iter().map(|file| (file.path.clone(), (file.digest, file.mode))).collect()
    }
}

/// Returns what stands for a link in a record.
pub fn digest_of_symlink(target: &Path) -> Digest {
    Digest::of(&[b"\0link\0", target.as_os_str().as_bytes()].concat())
}
