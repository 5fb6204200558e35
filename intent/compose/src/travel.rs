//! Reads the mounted files and folders that travel with an application.

use std::path::{Path, PathBuf};

use intent::local_folder;
use rear_proto::pod::MAX_FILES;

use crate::{
    LargeMount,
    context::Context,
    machine::{Found, Kind},
};

/// The most entries that the walk through a folder visits. Links can form circles.
const MAX_ENTRIES: usize = 8 * MAX_FILES;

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
}

impl Content {
    /// Creates the only file of a volume.
    pub(crate) fn single(bytes: Vec<u8>, mode: u32) -> Self {
        Self { path: SINGLE_FILE.to_owned(), bytes, mode }
    }
}

/// Reads a file, or all files of a folder, and records them as sent.
pub(crate) fn read(root: &Found, cx: &Context<'_>) -> Result<Travel, String> {
    let Some(files) = list(root, cx)? else { return pack(root, cx).map(Travel::Packed) };
    let mut contents = Vec::new();
    for ListedFile { inner, path, mode } in files {
        let file = Content::single(bytes(&path, cx)?, mode & 0o777);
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

/// Lists the files of a mount; `None` if they aren't small.
fn list(root: &Found, cx: &Context<'_>) -> Result<Option<Vec<ListedFile>>, String> {
    let mut open = vec![(String::new(), root.clone())];
    let mut files = Vec::new();
    let mut entries = 0;
    let mut total = 0_u64;
    // A packed folder keeps its links, so a link that leads out of the project only matters if the folder is small.
    let mut refusal = None;
    while let Some((inner, Found { path, kind })) = open.pop() {
        match kind {
            Kind::File { size, mode } => {
                total = total.saturating_add(size);
                files.push(ListedFile { inner, path, mode });
            }
            Kind::Folder => {
                let names = cx.machine.list(&path).map_err(|why| cx.unreadable(&path, &why))?;
                if !names.is_empty()
                    && let Err(why) = cx.check_travel(&path)
                {
                    refusal.get_or_insert(why);
                    continue;
                }
                entries += names.len();
                for name in names.iter().take(MAX_ENTRIES) {
                    let inner = if inner.is_empty() { name.clone() } else { format!("{inner}/{name}") };
                    // A broken link has no content.
                    open.extend(cx.find(&path.join(name))?.map(|found| (inner, found)));
                }
            }
            Kind::Special => {}
        }
        if files.len() > cx.small.files || entries > MAX_ENTRIES || total > cx.small.bytes {
            return Ok(None);
        }
    }
    // The order of a folder differs between file systems, and another order would be a changed application.
    files.sort();
    refusal.map_or(Ok(Some(files)), Err)
}

/// Records a mount for the caller to pack, and returns the reference that stands for it until then.
fn pack(root: &Found, cx: &Context<'_>) -> Result<String, String> {
    cx.check_travel(&root.path)?;
    cx.check_whole_folder(&root.path)?;
    let reference = local_folder::reference(&root.path).map_err(|refusal| refusal.text())?.to_string();
    let mount = LargeMount { path: root.path.clone(), shown: cx.shown(&root.path), volume_size: None };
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
