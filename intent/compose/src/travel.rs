//! Reads the mounted files and folders that travel with an application.

use std::{
    path::{Path, PathBuf},
    time::UNIX_EPOCH,
};

use intent::local_folder;

use crate::{
    LargeMount,
    context::Context,
    machine::{Found, Kind, Member},
};

/// The name that a mounted file has in its volume.
pub const SINGLE_FILE: &str = "file";

/// How the files of a mount get to the provider.
pub(crate) enum Travel {
    InPod(Vec<Content>),
    /// As a packed folder with this reference, which the caller stores in the library.
    Packed(String),
}

/// A file with its path in a volume.
#[derive(Clone)]
pub(crate) struct Content {
    pub(crate) path: String,
    pub(crate) bytes: Vec<u8>,
    pub(crate) mode: u32,
    /// In nanoseconds since 1970.
    pub(crate) modified: Option<u64>,
}

impl Content {
    /// Creates the only file of a volume.
    pub(crate) fn single(bytes: Vec<u8>, mode: u32) -> Self {
        Self { path: SINGLE_FILE.to_owned(), bytes, mode, modified: None }
    }
}

/// Reads a file, or the files of a folder, and records them as sent.
pub(crate) fn read(root: &Found, cx: &Context<'_>) -> Result<Travel, String> {
    let Some(files) = list(root, cx)? else { return pack(root, cx).map(Travel::Packed) };
    // Only a packed mount can take along the list of what has come home.
    if !files.is_empty() && cx.machine.has_come_home(&root.path) {
        return pack(root, cx).map(Travel::Packed);
    }
    let mut contents = Vec::new();
    for ListedFile { inner, path, mode } in files {
        let since_epoch = cx.machine.modified(&path).map(|time| time.duration_since(UNIX_EPOCH).unwrap_or_default());
        let modified = since_epoch.map(|span| u64::try_from(span.as_nanos()).unwrap_or(u64::MAX));
        let file = Content { modified, ..Content::single(bytes(&path, cx)?, mode & 0o777) };
        contents.push(if inner.is_empty() { file } else { Content { path: inner, ..file } });
    }
    Ok(Travel::InPod(contents))
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ListedFile {
    /// Its path in the mount.
    inner: String,
    /// Its path on this machine.
    path: PathBuf,
    mode: u32,
}

/// Lists the files of a mount; `None` if they can't travel inside a pod.
fn list(root: &Found, cx: &Context<'_>) -> Result<Option<Vec<ListedFile>>, String> {
    let path = &root.path;
    let members = match root.kind {
        Kind::File { size, mode } => vec![(PathBuf::new(), Member::File { path: path.clone(), size, mode })],
        Kind::Folder if !cx.machine.list(path).map_err(|why| cx.unreadable(path, &why))?.is_empty() => {
            cx.check_travel(path)?;
            cx.check_whole_folder(path)?;
            cx.machine.mounted(path, &cx.permitted())?
        }
        Kind::Folder | Kind::Special => Vec::new(),
    };
    let mut files = Vec::new();
    let mut total = 0_u64;
    for (inner, member) in members {
        let (Some(inner), Member::File { path, size, mode }) = (inner.to_str(), member) else { return Ok(None) };
        total = total.saturating_add(size);
        files.push(ListedFile { inner: inner.to_owned(), path, mode });
        if files.len() > cx.small.files || total > cx.small.bytes {
            return Ok(None);
        }
    }
    // Another order would be a changed application.
    files.sort();
    Ok(Some(files))
}

/// Records a mount for the caller to pack, and returns the reference that stands for it until then.
fn pack(root: &Found, cx: &Context<'_>) -> Result<String, String> {
    cx.check_travel(&root.path)?;
    let reference = local_folder::reference(&root.path).map_err(|refusal| refusal.text())?.to_string();
    let mount = LargeMount {
        path: root.path.clone(),
        shown: cx.shown(&root.path),
        volume_size: None,
        permitted: cx.permitted(),
    };
    cx.sent.borrow_mut().large_mounts.entry(reference.clone()).or_insert(mount);
    Ok(reference)
}

/// Reads a file, and records it as sent.
pub(crate) fn bytes(file: &Path, cx: &Context<'_>) -> Result<Vec<u8>, String> {
    cx.check_travel(file)?;
    let bytes = cx.machine.bytes(file).map_err(|why| cx.unreadable(file, &why))?;
    cx.grow(bytes.len())?;
    cx.sent.borrow_mut().files.insert(cx.shown(file), bytes.len() as u64);
    Ok(bytes)
}
