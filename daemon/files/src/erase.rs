//! Deletes a node's files. Any folder can be a data directory, so this goes by the names that a node gives its files.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use durable::{
    atomic,
    inventory::{CONFIG, ENTRIES},
};
use ledger::{LEDGER, store::TABLES};

use crate::data_dir::{DataDir, DataDirError};

/// The folders in which an operator may have put other files.
const SHARED: [&str; 9] =
    ["accounts", "archives", "bundles", "compiled", "containers", "library", "modules", "results", "volume-backups"];
/// The node's files that the inventory doesn't list.
const UNLISTED: [&str; 6] =
    [LEDGER, "node.key", "domain.key", "compiled/loading", "containers/program", "containers/volumes"];
/// These go last, in this order. As long as the key exists, an interrupted removal can be repeated.
const LAST: [&str; 4] = [CONFIG, LEDGER, "lock", "node.key"];
/// The digits of the shortest id that names a file.
const SHORTEST_ID: usize = 16;

/// Deletes the files of a stopped node, and the directory if that empties it. Returns the files that stay.
///
/// # Errors
/// If a file can't be deleted.
pub fn erase(data: &DataDir) -> Result<Vec<PathBuf>, DataDirError> {
    let root = data.path();
    let mut left = Vec::new();
    for path in members(root)? {
        let name = relative(root, &path);
        if SHARED.contains(&name) && path.is_dir() {
            let (own, other): (Vec<_>, Vec<_>) =
                members(&path)?.into_iter().partition(|member| is_own(relative(root, member)));
            own.iter().try_for_each(|path| remove(path))?;
            // It may also be a link or a mount point.
            if fs::remove_dir(&path).is_err() && other.is_empty() {
                left.push(path);
            }
            left.extend(other);
        } else if !is_own(name) || path == data.authorities() {
            left.push(path);
        } else if !LAST.contains(&name) {
            remove(&path)?;
        }
    }
    LAST.iter().try_for_each(|name| remove(&root.join(name)))?;
    let _ = fs::remove_dir(root);
    left.sort();
    Ok(left)
}

fn is_own(path: &str) -> bool {
    let path = path.strip_suffix(".damaged").or_else(|| path.strip_suffix(".new")).unwrap_or(path);
    if UNLISTED.contains(&path) || ENTRIES.iter().any(|entry| entry.name == path) {
        return true;
    }
    let is_id = |name: &str| name.as_bytes().get(..SHORTEST_ID).is_some_and(|id| id.iter().all(u8::is_ascii_hexdigit));
    match path.split_once('/') {
        None => path.strip_prefix(TABLES).is_some_and(|rest| rest.starts_with(".damaged-")),
        Some(("archives", name)) => {
            name.strip_suffix(".archive").and_then(|name| name.rsplit('-').next()).is_some_and(is_id)
        }
        Some(("containers", name)) => {
            name.strip_prefix("tombolo-").is_some_and(is_id) || name.starts_with("tombolo.trial-")
        }
        Some(("compiled", name)) => {
            is_id(name) || name.strip_suffix(".part").is_some_and(|number| number.parse::<u64>().is_ok())
        }
        Some((_, name)) => is_id(name),
    }
}

fn relative<'a>(root: &Path, path: &'a Path) -> &'a str {
    path.strip_prefix(root).ok().and_then(Path::to_str).unwrap_or_default()
}

fn members(folder: &Path) -> Result<Vec<PathBuf>, DataDirError> {
    let paths: io::Result<_> = fs::read_dir(folder).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    paths.map_err(|source| DataDirError::new("read", folder, source))
}

fn remove(path: &Path) -> Result<(), DataDirError> {
    atomic::remove(path).map_err(|source| DataDirError::new("delete", path, source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_of_the_node_are_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        let own = [
            "node.key",
            "ledger",
            "ledger.before-upgrade",
            "tables.damaged-2/db",
            "tokens.json.damaged",
            "results/0123456789abcdef/1",
            "library/blobs/a",
        ];
        let other =
            ["0123456789abcdef", "archives/mail.archive", "authorities.pem", "library/thesis.pdf", "results/plot.png"];
        for path in own.iter().chain(&other).map(|name| root.join(name)) {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        std::os::unix::fs::symlink("archives", root.join("scratch")).unwrap();
        assert_eq!(erase(&DataDir::new(root)).unwrap(), other.map(|name| root.join(name)));
        assert_eq!(own.map(|name| root.join(name).exists()), [false; 7]);
        assert_eq!(other.map(|name| root.join(name).exists()), [true; 5]);
    }
}
