//! Reads the mounted files and folders that travel with an application.

use std::path::{Path, PathBuf};

use rear_proto::pod::{MAX_BUNDLE, MAX_FILES};

use crate::{
    context::Context,
    machine::{Found, Kind},
};

/// The most entries that the walk through a folder visits. Links can form circles.
const MAX_ENTRIES: usize = 8 * MAX_FILES;
/// The remedy for more files than a pod can take along.
pub(crate) const LIBRARY: &str =
    "publish the files with 'tombolo library publish NAME:1 FOLDER', and mount the published item with 'type: image'";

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
        Self { path: "file".to_owned(), bytes, mode }
    }
}

/// Reads a file, or all files of a folder, and records them as sent.
pub(crate) fn read(root: &Found, cx: &Context<'_>) -> Result<Vec<Content>, String> {
    let too_much = |what: String| format!("{} has more than {what}: {LIBRARY}", cx.shown(&root.path));
    let mut open = vec![(String::new(), root.clone())];
    let mut files = Vec::new();
    let mut entries = 0;
    let mut total = 0_u64;
    while let Some((inner, Found { path, kind })) = open.pop() {
        match kind {
            Kind::File { size, mode } => {
                total = total.saturating_add(size);
                files.push((inner, path, mode));
            }
            Kind::Folder => {
                let names = cx.machine.list(&path).map_err(|why| cx.unreadable(&path, &why))?;
                if !names.is_empty() {
                    cx.check_travel(&path)?;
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
        if files.len() > MAX_FILES || entries > MAX_ENTRIES {
            return Err(too_much(format!("{MAX_FILES} files")));
        }
        if total > MAX_BUNDLE as u64 {
            return Err(too_much(format!("{} MiB", MAX_BUNDLE >> 20)));
        }
    }
    // The order of a folder differs between file systems, and another order would be a changed application.
    files.sort();
    let content = |(inner, path, mode): (String, PathBuf, u32)| {
        let file = Content::single(bytes(&path, cx)?, mode & 0o777);
        Ok(if inner.is_empty() { file } else { Content { path: inner, ..file } })
    };
    files.into_iter().map(content).collect()
}

fn bytes(file: &Path, cx: &Context<'_>) -> Result<Vec<u8>, String> {
    cx.check_travel(file)?;
    let bytes = cx.machine.bytes(file).map_err(|why| cx.unreadable(file, &why))?;
    cx.grow(bytes.len())?;
    cx.sent.borrow_mut().files.insert(cx.shown(file), bytes.len() as u64);
    Ok(bytes)
}
