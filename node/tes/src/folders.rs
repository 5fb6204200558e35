//! Turns the URLs of a task into paths inside the folders that the user has named.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Component, Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};

/// The folders that tasks may use. Where one contains another, the inner one decides.
#[derive(Debug)]
pub struct Folders {
    /// Each path without links, and whether tasks may write there.
    named: BTreeMap<PathBuf, bool>,
}

/// The file or the folder of an input.
#[derive(Debug)]
pub(crate) struct Source {
    /// Without links.
    pub(crate) path: PathBuf,
    pub(crate) bytes: u64,
    pub(crate) files: u64,
}

/// The place of an output. No part of it leads through a link to a folder.
#[derive(Debug)]
pub(crate) struct Destination {
    /// A named folder, to which the other paths are relative.
    pub(crate) root: PathBuf,
    /// The innermost folder of the path that exists.
    pub(crate) existing: PathBuf,
    pub(crate) path: PathBuf,
}

impl Folders {
    pub fn new(writable: &[PathBuf], read_only: &[PathBuf]) -> anyhow::Result<Self> {
        let mut named = BTreeMap::new();
        for (folders, is_writable) in [(writable, true), (read_only, false)] {
            for folder in folders {
                let path = folder.canonicalize().ok().filter(|path| path.is_dir());
                let path = path.with_context(|| format!("there is no folder {}: create it first", folder.display()))?;
                named.insert(path, is_writable);
            }
        }
        Ok(Self { named })
    }

    pub(crate) fn urls(&self) -> Vec<String> {
        self.named.keys().map(|folder| format!("file://{}", folder.display())).collect()
    }

    /// Finds an input, and checks every link in it.
    pub(crate) fn source(&self, url: &str) -> anyhow::Result<Source> {
        let path = self.readable(path_of(url)?)?;
        let mut source = Source { path: path.clone(), bytes: 0, files: 0 };
        let mut seen = BTreeSet::new();
        let mut rest = vec![path];
        while let Some(path) = rest.pop() {
            let metadata = path.symlink_metadata().with_context(|| unreadable(&path))?;
            if metadata.is_symlink() {
                // A dangling link is uploaded as it is.
                if path.exists() {
                    rest.push(self.readable(&path)?);
                }
            } else if !metadata.is_dir() {
                source.bytes = source.bytes.saturating_add(metadata.len());
                source.files += 1;
            } else if seen.insert(path.clone()) {
                for entry in fs::read_dir(&path).with_context(|| unreadable(&path))? {
                    rest.push(entry.with_context(|| unreadable(&path))?.path());
                }
            }
        }
        Ok(source)
    }

    /// Finds the place of an output. A link to a file there is replaced, not followed.
    pub(crate) fn destination(&self, url: &str) -> anyhow::Result<Destination> {
        let written = path_of(url)?;
        let goes_up = written.components().any(|part| part == Component::ParentDir);
        ensure!(!goes_up, "cannot write to {url}: use a path without '..'");
        let folder = written.ancestors().find(|folder| folder.is_dir()).unwrap_or_else(|| Path::new("/"));
        let existing = folder.canonicalize().with_context(|| unreadable(folder))?;
        let root = self.writable_root(&existing.join(written.strip_prefix(folder)?))?;
        let existing = existing.strip_prefix(root).with_context(|| format!("{} has been removed", root.display()))?;
        let path = existing.iter().chain(written.strip_prefix(folder)?).collect();
        Ok(Destination { root: root.to_owned(), existing: existing.to_owned(), path })
    }

    /// Returns the named folder that lets tasks write to a path without links.
    pub(crate) fn writable_root(&self, path: &Path) -> anyhow::Result<&Path> {
        match self.innermost(path) {
            Some((root, true)) => Ok(root),
            Some((_, false)) | None => bail!(
                "tasks may not write to {}: restart `tombolo tes` with --folder for a folder that contains it",
                path.display()
            ),
        }
    }

    /// Returns a path without links, if tasks may read it.
    fn readable(&self, written: &Path) -> anyhow::Result<PathBuf> {
        let path = written.canonicalize().with_context(|| unreadable(written))?;
        let origin = if path == written { String::new() } else { format!(", to which {} leads", written.display()) };
        ensure!(
            self.innermost(&path).is_some(),
            "tasks may not read {}{origin}: restart `tombolo tes` with --read-only for a folder that contains it",
            path.display()
        );
        Ok(path)
    }

    fn innermost(&self, path: &Path) -> Option<(&Path, bool)> {
        let (root, is_writable) = path.ancestors().find_map(|folder| self.named.get_key_value(folder))?;
        Some((root, *is_writable))
    }
}

/// Engines don't percent-encode their URLs, so nothing is decoded.
fn path_of(url: &str) -> anyhow::Result<&Path> {
    let path = url.trim_prefix("file://");
    if path.starts_with('/') {
        return Ok(Path::new(path));
    }
    // The rest of a URL may hold a signature.
    match path.split_once("://") {
        Some((scheme, _)) => bail!("{scheme}:// URLs aren't supported: use a file on this machine"),
        None => bail!("cannot find {url}: use an absolute path"),
    }
}

fn unreadable(path: &Path) -> String {
    format!("cannot read {}", path.display())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn no_path_leads_out_of_the_named_folders() {
        let sandbox = tempfile::tempdir().unwrap();
        let top = sandbox.path().canonicalize().unwrap();
        let url = |name: &str| format!("file://{}/{name}", top.display());
        for file in ["work/a b%20", "work/genome/index", "work/leaky/deep/a", "work-2/secret", "data/a"] {
            fs::create_dir_all(top.join(file).parent().unwrap()).unwrap();
            fs::write(top.join(file), "123").unwrap();
        }
        symlink("../work-2", top.join("work/exit")).unwrap();
        symlink("../work-2/secret", top.join("work/link")).unwrap();
        symlink(top.join("work-2/secret"), top.join("work/leaky/deep/link")).unwrap();
        symlink("../../data", top.join("work/genome/data")).unwrap();
        symlink(".", top.join("data/loop")).unwrap();
        symlink("../work/leaky", top.join("work-2/entrance")).unwrap();
        let folders = Folders::new(&[top.join("work")], &[top.join("data"), top.join("work/genome")]).unwrap();

        assert_eq!(folders.source(&url("work/a b%20")).unwrap().bytes, 3);
        assert_eq!(folders.source(&url("work/../work/genome")).unwrap().files, 2);
        for outside in ["work-2/secret", "work/../work-2/secret", "work/exit/secret", "work/link", "work/leaky", ""] {
            let error = folders.source(&url(outside)).unwrap_err().to_string();
            assert!(error.starts_with("tasks may not read"), "{outside}: {error}");
        }

        let place = |name: &str| Some(folders.destination(&url(name)).ok()?.path);
        assert_eq!(place("work/new/file").unwrap(), Path::new("new/file"));
        assert_eq!(place("work/link").unwrap(), Path::new("link"));
        assert_eq!(place("work-2/entrance/new").unwrap(), Path::new("leaky/new"));
        assert_eq!(place("work").unwrap(), Path::new(""));
        for outside in ["work-2/a", "work/new/../../a", "work/exit", "work/exit/a/b", "data/b", "work/genome/b"] {
            assert_eq!(place(outside), None, "{outside}");
        }
        for other in ["s3://bucket/a", "work/a", "file://host/a"] {
            assert!(folders.source(other).is_err(), "{other}");
            assert!(folders.destination(other).is_err(), "{other}");
        }
    }
}
